//! Why a pod is not ready. Conditions, events and the kubectl plugin take their text from here.

use std::collections::BTreeSet;

use lws_api::names::{COMPUTE_DOMAIN_CLAIM, env};

use crate::{ContainerFault, Pod, wire};

/// The start of the message that describes an unschedulable pod.
pub const SCHEDULER_REPORT: &str = "The scheduler reports for pod ";
/// The maximum number of a pod's ResourceClaims that a message names.
const MAX_NAMED_CLAIMS: usize = 3;

/// Why a pod is not ready. The value stays the same across retries, and is equal for pods with the
/// same problem, so that each cause is reported once.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// Another program, such as Kueue, has yet to remove this scheduling gate.
    Gate(Box<str>),
    /// The scheduler waits for a ResourceClaim.
    Claim(AwaitedClaim),
    /// The scheduler has found no node. The value has [its
    /// reasons](crate::SchedulerReport::reasons).
    Unschedulable(Box<str>),
    /// The pod has a node, but [no sandbox](Pod::lacks_sandbox).
    NoSandbox,
    /// The kubelet fails to run the container with this name.
    Container(Box<str>, ContainerFault),
    /// The init container with this name is still running, for example to download a model.
    Initializing(Box<str>),
    /// Only the `group-ready` readiness gate keeps a leader unready.
    WorkersNotReady,
}

impl Cause {
    /// Returns why the pod is not ready, if its status shows a cause. If there are several, returns
    /// the one that occurs first while a pod starts.
    pub fn of(pod: &Pod) -> Option<Self> {
        if let Some(gate) = pod.foreign_gate() {
            Some(Self::Gate(gate.into()))
        } else if let Some(claim) = &pod.awaited_claim {
            Some(Self::Claim((**claim).clone()))
        } else if pod.scheduling_failed {
            let reasons = pod.scheduler_report.as_ref().map(|it| it.reasons.clone());
            Some(Self::Unschedulable(reasons.unwrap_or_default()))
        } else if let Some(blocked) = &pod.blocked_container {
            Some(Self::Container(blocked.name.clone(), blocked.fault.clone()))
        } else if let Some(container) = &pod.running_init_container {
            Some(Self::Initializing(container.clone()))
        } else if pod.lacks_sandbox() {
            Some(Self::NoSandbox)
        } else if pod.awaits_workers() {
            Some(Self::WorkersNotReady)
        } else {
            None
        }
    }

    /// Describes this cause of `pod`, in sentences without a final period.
    pub fn describe(&self, pod: &Pod) -> String {
        let name = &pod.key().name;
        match self {
            Self::Gate(gate) => format!(
                "Pod {name} is waiting for another program to remove the scheduling gate {gate}. \
                 If that is a queue, check its quota"
            ),
            Self::Claim(AwaitedClaim::Domain(domain)) => format!(
                "Pod {name} is waiting for its claim. The NVIDIA DRA driver must create the \
                 ResourceClaimTemplate of ComputeDomain {domain}"
            ),
            Self::Claim(AwaitedClaim::Template(template)) => format!(
                "Pod {name} is waiting for its claim. Check that ResourceClaimTemplate {template} \
                 exists, and that no quota rejects the claim"
            ),
            Self::Claim(AwaitedClaim::Named(claims)) => format!(
                "The scheduler has not considered pod {name}. Check that ResourceClaim {claims} \
                 exists, and that the scheduler is running"
            ),
            Self::Unschedulable(reasons) if reasons.is_empty() => {
                format!("The scheduler gives no reason for pod {name}")
            }
            Self::Unschedulable(reasons) => {
                format!("{SCHEDULER_REPORT}{name}: {reasons}")
            }
            Self::NoSandbox => format!(
                "Pod {name} has no sandbox on node {}, or is still pulling an image. Check its \
                 events for a missing network device or volume",
                pod.node
            ),
            Self::Container(container, fault) => {
                let blocked = pod.blocked_container.as_ref();
                let (reason, message) = blocked.map_or(("", ""), |it| (&it.reason, &it.message));
                let problem = match fault {
                    ContainerFault::Image(_) | ContainerFault::Config(_) => {
                        format!("is waiting ({reason})")
                    }
                    ContainerFault::Start => format!("cannot start ({reason})"),
                    ContainerFault::Crash(None) => format!("keeps crashing ({reason})"),
                    ContainerFault::Crash(Some(code)) => {
                        format!("keeps crashing ({reason}, exit code {code})")
                    }
                };
                let colon = if message.is_empty() { "" } else { ": " };
                format!("Container {container} of pod {name} {problem}{colon}{message}")
            }
            Self::Initializing(container) => format!(
                "Init container {container} of pod {name} is still running. Its log may show its \
                 progress"
            ),
            Self::WorkersNotReady => format!(
                "The leader {name} passes its own probe, but a worker is not ready. Workers that \
                 wait for the leader must use {}, because an ordinary Service omits it until they \
                 are ready",
                env::LEADER_ADDRESS
            ),
        }
    }
}

/// A ResourceClaim that an unscheduled pod may be waiting for. kube-scheduler skips a pod whose
/// claim is missing, and reports nothing in the pod's status. lws does not cache claims, so it
/// infers this from the pod.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AwaitedClaim {
    /// Kubernetes has not yet created the ResourceClaim through which the pod joins the
    /// ComputeDomain with this name.
    Domain(Box<str>),
    /// Kubernetes has not created the claim from this ResourceClaimTemplate.
    Template(Box<str>),
    /// The pod refers to ResourceClaims with these names. They may be missing, because no scheduler
    /// has reported trying to place the pod.
    Named(Box<str>),
}

impl AwaitedClaim {
    /// Returns the ResourceClaim that the pod may be waiting for, or `None` if the pod has a node
    /// or a scheduling gate. `was_tried` says whether a scheduler has reported trying to place the
    /// pod.
    pub(crate) fn of(
        spec: &wire::PodSpec,
        status: &wire::PodStatus,
        was_tried: bool,
    ) -> Option<Box<Self>> {
        let is_gated = spec.scheduling_gates.iter().flatten().next().is_some();
        if is_gated || spec.node_name.as_ref().is_some_and(|it| !it.is_empty()) {
            return None;
        }
        let claims = spec.resource_claims.as_ref()?;
        let created = status.resource_claim_statuses.iter().flatten();
        let created: BTreeSet<_> = created.map(|it| &it.name).collect();
        for claim in claims.iter().filter(|it| !created.contains(&it.name)) {
            match claim.resource_claim_template_name.as_deref() {
                Some(name) if claim.name == COMPUTE_DOMAIN_CLAIM => {
                    return Some(Box::new(Self::Domain(name.into())));
                }
                Some(name) => return Some(Box::new(Self::Template(name.into()))),
                None => {}
            }
        }
        let named = claims
            .iter()
            .filter_map(|it| it.resource_claim_name.as_deref());
        let named: Vec<_> = named.take(MAX_NAMED_CLAIMS).collect();
        if was_tried || named.is_empty() {
            return None;
        }
        Some(Box::new(Self::Named(named.join(" and ").into())))
    }
}
