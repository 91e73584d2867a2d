//! Finds the leader pods that must keep their scheduling gate until their ComputeDomain is usable.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use lws_api::names::ds_label;
use lws_cache::Cache;
use lws_model::state::compute_domain;
use lws_model::{DomainSupport, Kind, Lws, ObjectKey, Pod, Uid};

const UNEXPECTED_OWNER: &str = "UnexpectedComputeDomainOwner";
const UNAVAILABLE: &str = "ComputeDomainUnavailable";
/// The event and condition reasons which report that a ComputeDomain blocks a leader pod.
pub const BLOCKED_REASONS: [&str; 2] = [UNEXPECTED_OWNER, UNAVAILABLE];

/// The ComputeDomain that must be usable before a leader's scheduling gate is removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AwaitedDomain {
    name: Arc<str>,
    state: DomainState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DomainState {
    /// The state is unknown, because the manager cannot list ComputeDomains.
    Unknown,
    Missing,
    /// Someone has deleted the domain. It is created again once it is gone.
    Terminating,
    /// A ComputeDomain with this name has another owner. Joining it would share GPU memory with
    /// unrelated pods.
    Foreign,
}

impl AwaitedDomain {
    /// Returns the ComputeDomain that each leader of `lws` with a scheduling gate waits for, by the
    /// leader's UID. If the feature gate is off and the manager does not watch ComputeDomains, no
    /// leader waits.
    // Tests: `leader_waits_without_the_feature_gate_while_domains_are_maintained`,
    // `leader_without_gpus_waits_for_the_domain_of_its_slice`.
    pub(crate) fn of_leaders(
        lws: &Lws,
        leaders: &[Arc<Pod>],
        cache: &Cache,
    ) -> BTreeMap<Uid, Self> {
        let is_waiting = |leader: &&Arc<Pod>| leader.is_gated() && !leader.meta.is_terminating();
        let mut awaited = BTreeMap::new();
        let is_maintained = cache.capabilities().compute_domains != DomainSupport::Disabled
            || cache.has_listed_compute_domains();
        if !is_maintained || !leaders.iter().any(|leader| is_waiting(&leader)) {
            return awaited;
        }
        let slice_domain = lws.slice_domain();
        for leader in leaders.iter().filter(is_waiting) {
            let (name, owner) = match (compute_domain::name(&leader.meta), &slice_domain) {
                (Some(name), _) => (name, (&*lws.key().name, &lws.meta.uid)),
                (None, Some(name)) => (name.as_str(), slice_owner(lws)),
                (None, None) => continue,
            };
            let key = lws.key().sibling(name);
            if let Some(state) = unusable(&key, owner, cache) {
                let name = key.name;
                awaited.insert(leader.meta.uid.clone(), Self { name, state });
            }
        }
        awaited
    }

    /// Returns whether the only problem is that the ComputeDomain does not exist yet.
    pub(crate) fn is_missing(&self) -> bool {
        self.state == DomainState::Missing
    }

    /// Returns the reason to report (one of [`BLOCKED_REASONS`]), or `None` if the ComputeDomain
    /// just does not exist yet.
    pub(crate) fn problem(&self) -> Option<&'static str> {
        match self.state {
            DomainState::Missing => None,
            DomainState::Unknown | DomainState::Terminating => Some(UNAVAILABLE),
            DomainState::Foreign => Some(UNEXPECTED_OWNER),
        }
    }
}

impl fmt::Display for AwaitedDomain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ComputeDomain {} ", self.name)?;
        match self.state {
            DomainState::Missing => f.write_str("does not exist yet"),
            DomainState::Unknown => write!(
                f,
                "cannot be created: {} is not served, or the manager may not list it",
                Kind::ComputeDomain.api_version()
            ),
            DomainState::Terminating => f.write_str(
                "was deleted, and is created again once the pods that use it have ended",
            ),
            DomainState::Foreign => {
                f.write_str("has another owner, so no leader is scheduled into it")
            }
        }
    }
}

/// Returns why the pods of a set cannot join a domain, or `None` if they can.
// Tests: `leader_waits_for_a_live_domain_of_its_own_set`, `leader_reports_an_api_that_was_removed`.
fn unusable(key: &ObjectKey, (set, uid): (&str, &Uid), cache: &Cache) -> Option<DomainState> {
    if !cache.has_listed_compute_domains() {
        return Some(DomainState::Unknown);
    }
    let Some(domain) = cache.compute_domain(key) else {
        return Some(match cache.capabilities().compute_domains {
            DomainSupport::Unserved => DomainState::Unknown,
            DomainSupport::Served | DomainSupport::Disabled => DomainState::Missing,
        });
    };
    if !domain.belongs_to(set, uid.as_str()) {
        return Some(DomainState::Foreign);
    }
    if domain.meta.is_terminating() {
        return Some(DomainState::Terminating);
    }
    None
}

/// Returns the name and UID of the DisaggregatedSet that owns the LeaderWorkerSet `child`, and
/// therefore the ComputeDomain of its slice. If `child` is orphaned, the UID is that of `child`.
pub(super) fn slice_owner(child: &Lws) -> (&str, &Uid) {
    let uid = match child.meta.controller_of_kind(Kind::DisaggregatedSet) {
        Some(ds) => &ds.uid,
        None => &child.meta.uid,
    };
    (child.meta.label(ds_label::NAME), uid)
}
