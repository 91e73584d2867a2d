//! Selects the unready pods that the status names, each with its [`Cause`].

use jiff::SignedDuration;
use lws_api::names::label;
use lws_model::{Cause, Lws, Pod, Timers};

use crate::snapshot::LwsSnapshot;

/// How old a pod must be before the status reports that it waits for gates, claims or workers.
/// Every new pod waits briefly, which should cause no status write.
const ORDINARY_WAIT: SignedDuration = SignedDuration::from_secs(10);
/// How long a scheduled pod must lack a sandbox before the status reports it. Pulling a large image
/// looks the same, and takes minutes.
const SANDBOX_WAIT: SignedDuration = SignedDuration::from_mins(10);

/// A pod that is not ready, and why.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PodCause {
    pub cause: Cause,
    /// The description of the cause for the user.
    pub message: String,
    /// Whether the pod has an old revision, and a rollout is going to replace it.
    pub is_outdated: bool,
}

/// One example pod for each stage at which a pod's startup can be blocked.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Causes {
    /// A pod that gets no node.
    pub scheduling: Option<PodCause>,
    /// A pod whose ResourceClaim [has not been created](Pod::lacks_claim).
    pub claim: Option<PodCause>,
    /// A pod with a container that does not run.
    pub container: Option<PodCause>,
    /// A pod that waits for another controller's scheduling gate, for its sandbox or for an init
    /// container.
    pub wait: Option<PodCause>,
    /// A leader that waits for its workers.
    pub readiness: Option<PodCause>,
}

impl Causes {
    /// Picks one blocked pod for each startup stage. Prefers pods of the revision `revision_key`,
    /// and within a gang, the pod whose scheduler message is about nodes.
    pub fn find(snapshot: &LwsSnapshot, revision_key: &str, timers: &Timers) -> Self {
        let pending = snapshot.pending.iter().flat_map(|it| it.members().pods());
        let blocked = snapshot.blocked_pods.iter().map(|pod| &**pod);
        let mut pods: Vec<&Pod> = pending
            .filter(|pod| pod.is_unschedulable())
            .chain(blocked.filter(|pod| !waits_as_usual(pod, timers)))
            .filter(|pod| !snapshot.node_loss.affects(pod))
            .collect();
        let is_outdated = |pod| is_outdated(&snapshot.lws, pod, revision_key);
        let only_refers_to_gang = |pod: &Pod| pod.report().is_some_and(|it| !it.is_about_nodes);
        pods.sort_by_key(|pod| (is_outdated(pod), only_refers_to_gang(pod)));
        let mut causes = Self::default();
        for pod in pods {
            let Some(cause) = Cause::of(pod) else {
                continue;
            };
            let describe = || PodCause {
                message: cause.describe(pod),
                is_outdated: is_outdated(pod),
                cause: cause.clone(),
            };
            if pod.lacks_claim() {
                causes.claim.get_or_insert_with(describe);
            }
            let stage = match cause {
                Cause::Claim(_) | Cause::Unschedulable(_) => &mut causes.scheduling,
                Cause::Container(..) => &mut causes.container,
                Cause::Gate(_) | Cause::NoSandbox | Cause::Initializing(_) => &mut causes.wait,
                Cause::WorkersNotReady => &mut causes.readiness,
            };
            stage.get_or_insert_with(describe);
        }
        causes
    }
}

/// Returns whether a rollout replaces the group of `pod`: it has an old revision, and the partition
/// does not protect it.
pub(crate) fn is_outdated(lws: &Lws, pod: &Pod, revision_key: &str) -> bool {
    let partition = u32::try_from(lws.spec.partition()).unwrap_or_default();
    let is_protected = pod
        .meta
        .group_index()
        .is_some_and(|index| index < partition);
    pod.meta.label(label::REVISION) != revision_key && !is_protected
}

/// Returns whether a blocked pod has not yet waited long enough to be reported.
fn waits_as_usual(pod: &Pod, timers: &Timers) -> bool {
    let created = pod.meta.creation_timestamp;
    let (start, wait) = match Cause::of(pod) {
        None | Some(Cause::Container(..)) => return false,
        Some(Cause::NoSandbox) => (pod.conditions.scheduled_at().or(created), SANDBOX_WAIT),
        Some(_) => (created, ORDINARY_WAIT),
    };
    start.is_some_and(|start| !timers.has_expired(start, wait))
}
