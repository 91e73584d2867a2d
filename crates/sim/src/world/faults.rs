//! The rates of random faults.

/// Probabilities in thousandths, per step or per request. 0 disables a fault.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    /// A manager crashes.
    pub crash: u64,
    /// A watch stalls for up to a minute.
    pub lag: u64,
    /// A new manager's initial LISTs are stale.
    pub stale_lists: u64,
    /// Only the last of several events for an object is delivered.
    pub coalesce: u64,
    /// A watch disconnects and relists.
    pub disconnect: u64,
    /// A watch stalls for 5 minutes.
    pub hang: u64,
    /// A patch with a resourceVersion gets a spurious conflict.
    pub conflict: u64,
    /// A request fails or is throttled before it is committed.
    pub error: u64,
    /// A write is committed, but its response is lost.
    pub lost_response: u64,
    /// A second manager becomes active. With leader election, one freezes or shuts down instead.
    pub two_leaders: u64,
    /// One component, such as the kubelet, runs much less often than the others.
    pub slow: bool,
    /// A pod restarts, becomes unready or is evicted.
    pub pod_failure: u64,
    /// A user deletes or edits a child object.
    pub tampering: u64,
    /// A user edits the spec.
    pub edit: u64,
    /// The API server restarts.
    pub server_restart: u64,
    /// Pod creations are rejected for up to 2 minutes.
    pub reject_pods: u64,
    /// The manager's clock jumps by up to an hour.
    pub clock: u64,
    /// One component pauses for up to 10 minutes.
    pub pause: u64,
    /// A request takes 1 to 5 seconds.
    pub latency: u64,
    /// A node is unreachable for up to 15 minutes. No preset enables this.
    pub node_outage: u64,
}

impl Faults {
    /// Enables all faults except node outages.
    pub fn all() -> Self {
        Self {
            crash: 3,
            lag: 10,
            stale_lists: 300,
            coalesce: 300,
            disconnect: 5,
            hang: 1,
            conflict: 20,
            error: 20,
            lost_response: 15,
            two_leaders: 2,
            slow: true,
            pod_failure: 12,
            tampering: 12,
            edit: 10,
            server_restart: 2,
            reject_pods: 3,
            clock: 3,
            pause: 3,
            latency: 20,
            node_outage: 0,
        }
    }

    /// Enables the control plane faults, without pod failures, deletions or edits.
    pub fn control_plane() -> Self {
        Self {
            pod_failure: 0,
            tampering: 0,
            edit: 0,
            ..Self::all()
        }
    }

    /// Enables each fault of [`Faults::all`] with a probability of 50%.
    pub fn random_subset(rng: &mut crate::random::Rng) -> Self {
        let all = Self::all();
        let mut keep = |rate: u64| if rng.chance(500) { rate } else { 0 };
        Self {
            crash: keep(all.crash),
            lag: keep(all.lag),
            stale_lists: keep(all.stale_lists),
            coalesce: keep(all.coalesce),
            disconnect: keep(all.disconnect),
            hang: keep(all.hang),
            conflict: keep(all.conflict),
            error: keep(all.error),
            lost_response: keep(all.lost_response),
            two_leaders: keep(all.two_leaders),
            slow: keep(1) == 1,
            pod_failure: keep(all.pod_failure),
            tampering: keep(all.tampering),
            edit: keep(all.edit),
            server_restart: keep(all.server_restart),
            reject_pods: keep(all.reject_pods),
            clock: keep(all.clock),
            pause: keep(all.pause),
            latency: keep(all.latency),
            node_outage: all.node_outage,
        }
    }
}
