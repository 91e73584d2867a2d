//! The probabilities of random faults.

/// The probability of each fault, per simulation step or per request. 0 disables a fault. A manager
/// is a replica of `lws-manager`.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    /// A manager crashes.
    pub crash: f64,
    /// A watch stalls for up to a minute.
    pub lag: f64,
    /// A new manager's initial LISTs are stale.
    pub stale_lists: f64,
    /// Only the last of several events for an object is delivered.
    pub coalesce: f64,
    /// A watch disconnects and relists.
    pub disconnect: f64,
    /// A watch stalls for 5 minutes.
    pub hang: f64,
    /// A patch with a resourceVersion gets a spurious conflict.
    pub conflict: f64,
    /// A request fails or is throttled before it takes effect.
    pub error: f64,
    /// A write takes effect, but its response is lost.
    pub lost_response: f64,
    /// A second manager runs its controllers. With leader election, a manager is suspended or shuts
    /// down instead.
    pub two_leaders: f64,
    /// One component, such as the kubelet, runs much less often than the others.
    pub slow: bool,
    /// A pod restarts, becomes unready or is evicted.
    pub pod_failure: f64,
    /// A user deletes or edits an object that the controllers manage.
    pub tampering: f64,
    /// A user edits the spec.
    pub edit: f64,
    /// The API server restarts.
    pub server_restart: f64,
    /// Pod creations are rejected for up to 2 minutes.
    pub reject_pods: f64,
    /// The manager's clock jumps by up to an hour.
    pub clock: f64,
    /// One component pauses for up to 10 minutes.
    pub pause: f64,
    /// A request takes 1 to 5 seconds.
    pub latency: f64,
    /// A node is unreachable for up to 15 minutes. Scenarios must enable this explicitly.
    pub node_outage: f64,
}

impl Faults {
    /// Enables all faults except node outages.
    pub fn all() -> Self {
        Self {
            crash: 0.003,
            lag: 0.01,
            stale_lists: 0.3,
            coalesce: 0.3,
            disconnect: 0.005,
            hang: 0.001,
            conflict: 0.02,
            error: 0.02,
            lost_response: 0.015,
            two_leaders: 0.002,
            slow: true,
            pod_failure: 0.012,
            tampering: 0.012,
            edit: 0.01,
            server_restart: 0.002,
            reject_pods: 0.003,
            clock: 0.003,
            pause: 0.003,
            latency: 0.02,
            node_outage: 0.0,
        }
    }

    /// Enables the control plane faults, without pod failures, deletions or edits.
    pub fn control_plane() -> Self {
        Self {
            pod_failure: 0.0,
            tampering: 0.0,
            edit: 0.0,
            ..Self::all()
        }
    }

    /// Enables each fault of [`Faults::all`] with a probability of 50%.
    pub fn random_subset(rng: &mut crate::random::Rng) -> Self {
        let all = Self::all();
        let mut keep = |rate: f64| if rng.random_bool(0.5) { rate } else { 0.0 };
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
            slow: keep(1.0) > 0.0,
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
