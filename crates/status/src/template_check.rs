//! Checks with dry runs that the API server accepts a new template, before a rollout deletes any
//! group.
//!
//! Both the StatefulSet or Deployment and its pods are checked, because they fail for different
//! reasons. For example, a StatefulSet is rejected for `restartPolicy: Never`, and a pod for Pod
//! Security, a LimitRange or a missing ServiceAccount. A rejection is stored in the `Stalled`
//! condition and in `status.dryRunFailure`, so it survives a restart of the manager.

use std::collections::BTreeSet;

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, OwnerReference, Time};
use lws_api::dry_run::DryRunFailure;
use lws_api::leaderworkerset::{GroupIdentity, LeaderWorkerSetSpec};
use lws_api::names::{annotation, label};
use lws_api::record::RolloutPhase;
use lws_api::template::PodTemplate;
use lws_model::identity::group_key;
use lws_model::json::list_at;
use lws_model::{Kind, Lws, Meta, Pod, Target, Timers, clock, wire};
use lws_plan::denial::ApiDenial;
use lws_plan::dropped_fields::ExpectedTemplate;
use lws_plan::events::{Action, Event, Reference};
use lws_plan::outcome::{Outcome, StepResult};
use lws_plan::ownership::controller_reference;
use lws_plan::quota::GroupUsage;
use lws_plan::{FailedWrite, Intent, OnError, Purpose, Reason, Step, WriteId};
use lws_resources::group_size;
use lws_resources::leader_deployment::{DeploymentParameters, leader_deployment};
use lws_resources::leader_sts::{LeaderSts, leader_sts};
use lws_resources::leader_template::LeaderTemplate;
use lws_resources::requests::Requests;
use lws_resources::templates::normalize;
use lws_resources::worker_sts::{WorkerSts, worker_sts};
use serde_json::{Value, json};

use crate::conditions::{STALLED, find_changed, find_true};

/// Reason of the `Stalled` condition while the API server rejects a template.
pub const TEMPLATE_REJECTED: &str = "TemplateRejected";

/// How long a dry run may keep failing with a possibly temporary error before the set reports
/// `Stalled`. Helm and Flux fail a release as soon as they see `Stalled`. The delay gives the
/// release time to create a missing ServiceAccount or raise a quota.
const ERROR_TOLERANCE: SignedDuration = SignedDuration::from_secs(30);

/// The API server's refusal of a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The message of the `Stalled` condition.
    pub message: String,
    /// Whether the rejection is a validation error, which lasts until the template changes. A
    /// denial by an admission policy is not permanent.
    pub is_permanent: bool,
}

/// The status fields that report the dry runs of a revision.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    /// Why the template is rejected, if it is.
    pub rejection: Option<String>,
    /// The next `status.dryRunFailure`, or `None` to remove it.
    pub failure: Option<DryRunFailure>,
}

impl Report {
    /// Builds the status fields for a `rejection`, for dry runs that have failed since
    /// `first_error_time`, or for both.
    fn new(revision: &str, rejection: Option<Rejection>, first_error_time: Option<Time>) -> Self {
        if rejection.is_none() && first_error_time.is_none() {
            return Self::default();
        }
        Self {
            failure: Some(DryRunFailure {
                revision: revision.to_owned(),
                invalid: rejection.as_ref().is_some_and(|found| found.is_permanent),
                first_error_time,
            }),
            rejection: rejection.map(|found| found.message),
        }
    }
}

/// Returns a warning event about `set` if its `new` conditions report a rejected template, and the
/// `stored` conditions did not report the same rejection.
pub fn warning(
    set: impl Into<Reference>,
    stored: &[Condition],
    new: &[Condition],
) -> Option<Event> {
    let stalled = find_changed(stored, new, STALLED)?;
    if stalled.reason != TEMPLATE_REJECTED {
        return None;
    }
    let message = &stalled.message;
    Some(Event::warning(
        set,
        TEMPLATE_REJECTED,
        Action::Wait,
        message,
    ))
}

/// Returns whether the user has disabled the dry runs of a LeaderWorkerSet or DisaggregatedSet with
/// an annotation.
pub fn is_skipped(object: &Meta) -> bool {
    object.annotation(annotation::SKIP_DRY_RUN) == "true"
}

/// Returns the dry runs for a revision. If one fails, all later steps of the plan are skipped.
/// Events are about `set`, which is `lws` or its DisaggregatedSet. `running` is the spec that the
/// revision replaces.
pub fn steps(
    set: impl Into<Reference>,
    lws: &Lws,
    revision: &str,
    running: Option<&LeaderWorkerSetSpec>,
) -> Vec<Step> {
    let note = format!("Revision {revision} is rolled out without a complete dry run");
    let set: Reference = set.into();
    let forbidden = Event::warning(set.clone(), "DryRunForbidden", Action::Ignore, note);
    let dry_runs = objects(lws, revision).into_iter().map(|(target, body)| {
        let note = format!(
            "The API server drops fields from the pod template of {} {}. An upgrade of Kubernetes \
             that enables them can replace every group",
            target.kind.name(),
            target.key.name
        );
        let dropped = Event::warning(set.clone(), "TemplateFieldsDropped", Action::Ignore, note);
        let on_dropped = expected_template(&body).map(|expected| (expected, dropped));
        let running = running.and_then(|spec| running_pod(lws, spec, revision, &target));
        Intent::dry_run(target, body, forbidden.clone(), on_dropped, running)
    });
    let leader = lws.key().sibling(&format!("{}-0", lws.key().name));
    let quotas = Intent::CheckQuotas {
        target: Target::new(Kind::Pod, leader),
        usage: group_usage(lws),
    };
    let step = |intent| {
        Step::new(Reason::TemplateChanged, intent)
            .purpose(Purpose::TemplateCheck)
            .context(prefix(revision))
            .on_error(OnError::SkipToStatus)
    };
    dry_runs.chain([quotas]).map(step).collect()
}

/// Returns whether `step` is the dry run of the worker StatefulSet of `lws`, or of one of its pods.
pub fn is_of_workers(lws: &Lws, step: &Step) -> bool {
    let Target { kind, key } = step.intent.target();
    let suffix = key.name.strip_prefix(&*lws.key().name);
    matches!(
        (kind, suffix),
        (Kind::StatefulSet, Some("-0")) | (Kind::Pod, Some("-0-1"))
    )
}

/// Builds the pod `target` from the `running` spec. Returns `None` if `target` is no pod.
fn running_pod(
    lws: &Lws,
    running: &LeaderWorkerSetSpec,
    revision: &str,
    target: &Target,
) -> Option<Value> {
    if target.kind != Kind::Pod {
        return None;
    }
    let mut spec = running.clone();
    spec.leader_worker_template.size = lws.spec.leader_worker_template.size;
    let objects = objects(
        &Lws {
            spec,
            ..lws.clone()
        },
        revision,
    );
    Some(objects.into_iter().find(|(it, _)| it == target)?.1)
}

/// Returns the pod template that the API server should return from the dry run of a StatefulSet or
/// Deployment, in order to detect dropped fields. Returns `None` for a pod, because admission
/// changes pods in many ways.
pub fn expected_template(object: &Value) -> Option<ExpectedTemplate> {
    let mut normalized = normalize(&json!({"workerTemplate": object.pointer("/spec/template")?}));
    Some(ExpectedTemplate::new(
        normalized.get_mut("workerTemplate")?.take(),
    ))
}

/// Returns the total that one group of `lws` counts against a ResourceQuota. Dry runs check one pod
/// at a time, so they miss a group that exceeds the quota only as a whole.
pub fn group_usage(lws: &Lws) -> GroupUsage {
    let template = &lws.spec.leader_worker_template;
    let [leader_class, worker_class] = [template.leader_template(), &template.worker_template]
        .map(PodTemplate::priority_class_name);
    let priority_class = match leader_class {
        Some(class) if leader_class == worker_class => Some(class.to_owned()),
        _ => None,
    };
    GroupUsage {
        pods: group_size(&lws.spec),
        requests: Requests::for_group(&lws.spec).into_strings(),
        priority_class,
    }
}

fn prefix(revision: &str) -> String {
    format!("Dry run of revision {revision} failed")
}

/// Returns the rejection of `revision` that the status records. The status must be that of the
/// current generation.
///
/// `failure` is absent if an outdated CRD prunes `status.dryRunFailure`. The rejection then counts
/// as temporary until the next dry run.
pub fn recorded(
    phase: RolloutPhase,
    failure: Option<&DryRunFailure>,
    revision: &str,
    conditions: &[Condition],
) -> Option<Rejection> {
    if phase != RolloutPhase::Rejected || failure.is_some_and(|it| it.revision != revision) {
        return None;
    }
    // Keep displaying the same message, which quotes the API server.
    let message = find_true(conditions, STALLED).map(|it| it.message.clone());
    Some(Rejection {
        message: message.unwrap_or_else(|| prefix(revision)),
        is_permanent: failure.is_some_and(|failure| failure.invalid),
    })
}

/// The result of the dry runs of one reconcile.
pub enum DryRunResult {
    /// This reconcile needed no dry run.
    NotPlanned,
    /// The dry runs were skipped, because an earlier step failed.
    NotReached,
    /// All dry runs succeeded.
    Passed,
    /// The template failed validation with this error message.
    Invalid(String),
    /// A dry run was denied or had a server error with this message, and may pass later.
    Failed(String),
}

impl DryRunResult {
    /// Reads the result from the `outcome` of executing `steps`.
    pub fn new(steps: &[Step], outcome: &Outcome) -> Self {
        let dry_runs: Vec<_> = outcome
            .results_of(steps)
            .filter(|(step, _)| step.purpose == Some(Purpose::TemplateCheck))
            .collect();
        let Some((_, last)) = dry_runs.last() else {
            return Self::NotPlanned;
        };
        for (_, result) in &dry_runs {
            if let StepResult::Rejected(ApiDenial::Invalid, message) = result {
                return Self::Invalid(message.clone());
            }
        }
        if last.response().is_some() {
            return Self::Passed;
        }
        match dry_runs.iter().find_map(|(_, result)| result.error()) {
            Some(error) => Self::Failed(error.to_owned()),
            None => Self::NotReached,
        }
    }

    /// Returns the status fields that report this result. Dry runs that keep failing for
    /// `ERROR_TOLERANCE` count as a rejection.
    ///
    /// A `recorded` rejection keeps its message until the dry runs pass or are no longer retried.
    /// Otherwise, an error text that differs each time would cause an endless loop of status writes
    /// and reconciles.
    pub fn report(
        &self,
        revision: &str,
        stored: Option<&DryRunFailure>,
        recorded: Option<&Rejection>,
        timers: &Timers,
    ) -> Report {
        let stored_time = match stored {
            Some(stored) if stored.revision == revision => stored.first_error_time.clone(),
            _ => None,
        };
        let reject = |error: &str, is_permanent| Rejection {
            message: format!("{}: {error}", prefix(revision)),
            is_permanent,
        };
        let (rejection, first_error_time) = match self {
            Self::Passed => (None, None),
            Self::NotPlanned => (recorded.cloned(), None),
            Self::NotReached => (recorded.cloned(), stored_time),
            Self::Invalid(error) => (Some(reject(error, true)), None),
            Self::Failed(error) => {
                let since = stored_time
                    .filter(|time| !clock::is_implausible(time.0, timers.now))
                    .unwrap_or(Time(timers.now));
                if recorded.is_none() && timers.has_expired(since.0, ERROR_TOLERANCE) {
                    (Some(reject(error, false)), Some(since))
                } else {
                    (recorded.cloned(), Some(since))
                }
            }
        };
        Report::new(revision, rejection, first_error_time)
    }

    /// If a dry run failed with a possibly temporary error, returns that error as a failed write of
    /// `lws`.
    pub fn failed_write(&self, lws: &Lws, revision: &str) -> Option<FailedWrite> {
        let Self::Failed(error) = self else {
            return None;
        };
        Some(FailedWrite {
            id: WriteId {
                purpose: Purpose::TemplateCheck,
                target: Target::of(Kind::LeaderWorkerSet, &lws.meta),
                is_create: false,
            },
            event: Event::warning(lws, "FailedUpdate", Action::Update, prefix(revision)),
            error: error.clone(),
            denial: None,
        })
    }
}

/// Builds the objects for the dry runs: the workloads and pods of the first group of `lws`.
///
/// The objects have their real names. The API server reports a name conflict only after validation
/// and admission, so `AlreadyExists` means that it accepts the object.
pub fn objects(lws: &Lws, revision: &str) -> Vec<(Target, Value)> {
    let name = &*lws.key().name;
    let leader = format!("{name}-0");
    let (kind, leaders) = leader_workload(lws, revision);
    let mut objects = vec![
        (Kind::Pod, leader.clone(), pod(&leaders, &leader)),
        (kind, name.to_owned(), leaders),
    ];
    if let Some(workers) = worker_workload(lws, revision, &leader) {
        let worker = format!("{leader}-1");
        let pod = pod(&workers, &worker);
        objects.extend([
            (Kind::Pod, worker, pod),
            (Kind::StatefulSet, leader, workers),
        ]);
    }
    // Give each object an owner, because admission policies may require one. Do not mark the owner
    // as the controller, because webhooks may look up a controller, and this owner may not exist
    // yet.
    let owner = OwnerReference {
        uid: "dry-run".to_owned(),
        controller: None,
        block_owner_deletion: None,
        ..controller_reference(Kind::LeaderWorkerSet, &lws.meta)
    };
    let complete = |(kind, name, mut body): (Kind, String, Value)| {
        let key = lws.key().sibling(&name);
        let metadata = ObjectMeta {
            name: Some(name),
            namespace: Some(key.namespace.to_string()),
            owner_references: Some(vec![owner.clone()]),
            ..Default::default()
        };
        json_patch::merge(&mut body, &json!({"metadata": metadata}));
        (Target { kind, key }, body)
    };
    objects.into_iter().map(complete).collect()
}

fn leader_workload(lws: &Lws, revision_key: &str) -> (Kind, Value) {
    let replicas = u32::try_from(lws.spec.replicas()).unwrap_or_default();
    let leaders = LeaderTemplate::new(lws, revision_key);
    match lws.spec.group_identity() {
        GroupIdentity::Ordinal => (
            Kind::StatefulSet,
            leader_sts(&LeaderSts::new(leaders, replicas)),
        ),
        GroupIdentity::Hash => (
            Kind::Deployment,
            leader_deployment(&leaders, DeploymentParameters::new(replicas)),
        ),
    }
}

fn worker_workload(lws: &Lws, revision: &str, leader: &str) -> Option<Value> {
    if group_size(&lws.spec) == 1 {
        return None;
    }
    let labels = json!({
        label::REVISION: revision,
        label::GROUP_INDEX: "0",
        label::GROUP_KEY: group_key(&lws.key().namespace, leader),
    });
    let template = lws.spec.leader_worker_template.leader_template();
    let containers = template.spec_field("containers");
    let pod = json!({
        "metadata": {"name": leader, "labels": labels},
        "spec": {"hostname": leader, "subdomain": &*lws.key().name, "containers": containers},
    });
    let leader_pod = Pod::from(serde_json::from_value::<wire::WirePod>(pod).ok()?);
    Some(worker_sts(&WorkerSts {
        lws,
        spec: &lws.spec,
        leader: &leader_pod,
        topology: None,
        pod_group: None,
    }))
}

/// Builds a pod as the controller of `workload` would.
fn pod(workload: &Value, name: &str) -> Value {
    let mut pod = json!({
        "apiVersion": Kind::Pod.api_version(),
        "kind": Kind::Pod.name(),
        "metadata": {
            "labels": workload.pointer("/spec/template/metadata/labels"),
            "annotations": workload.pointer("/spec/template/metadata/annotations"),
        },
        "spec": workload.pointer("/spec/template/spec"),
    });
    // A StatefulSet also sets the DNS name, and adds a volume for each claim template.
    if let Some(service) = workload.pointer("/spec/serviceName") {
        let list = |path: &str| list_at(workload, path).iter();
        let claims: Vec<&str> = list("/spec/volumeClaimTemplates")
            .filter_map(|claim| claim.pointer("/metadata/name")?.as_str())
            .collect();
        let names: BTreeSet<&str> = claims.iter().copied().collect();
        let from_template = list("/spec/template/spec/volumes").filter(|volume| {
            volume["name"]
                .as_str()
                .is_none_or(|name| !names.contains(name))
        });
        let claimed = claims.iter().map(|claim| {
            json!({"name": claim, "persistentVolumeClaim": {"claimName": format!("{claim}-{name}")}})
        });
        let volumes: Vec<Value> = claimed.chain(from_template.cloned()).collect();
        let spec = json!({"hostname": name, "subdomain": service, "volumes": volumes});
        json_patch::merge(&mut pod, &json!({"spec": spec}));
    }
    pod
}

#[cfg(test)]
mod tests {
    use lws_fixtures::{default_lws, failure};
    use lws_plan::executor::{Executor, Request};
    use lws_plan::outcome::{ErrorKind, Failure};

    use super::*;

    fn dropped(sent: &Value, answer: &Value) -> Vec<String> {
        let workload = |pod: &Value| json!({"spec": {"template": {"spec": pod}}});
        let expected = expected_template(&workload(sent)).unwrap();
        expected.dropped_from(&workload(answer))
    }

    #[test]
    fn finds_any_field_that_the_answer_lacks() {
        let sent = json!({
            "containers": [{"name": "c", "lifecycle": {"stopSignal": "SIGINT"}}],
            "hostUsers": false,
            "tolerations": [{"key": "a", "future": 1}],
            "volumes": [{"name": "model", "image": {}}, {"name": "shm", "emptyDir": {"mode": 0}}],
        });
        let answer = json!({
            "containers": [{"name": "injected"}, {"name": "c"}],
            "tolerations": [{"key": "a"}],
            "volumes": [{"name": "shm", "emptyDir": {}}],
        });
        assert_eq!(
            dropped(&sent, &answer),
            [
                "spec.containers[0].lifecycle.stopSignal",
                "spec.hostUsers",
                "spec.tolerations[0].future",
                "spec.volumes[0].image",
                "spec.volumes[0].name",
                "spec.volumes[1].emptyDir.mode",
            ]
        );
    }

    #[test]
    fn zero_values_defaults_and_changed_values_are_not_dropped_fields() {
        let mounts = json!([{"name": "v", "subPath": "a"}, {"name": "v", "readOnly": true}]);
        let sent = json!({
            "containers": [{
                "name": "c", "image": "a:1", "args": [], "tty": false, "volumeMounts": mounts,
                "env": [{"name": "EMPTY", "value": ""}],
                "readinessProbe": {"initialDelaySeconds": 0},
                "resources": {"limits": {"cpu": "1000m", "example.com/gpu": 0}, "requests": {}},
            }],
            "hostNetwork": false, "nodeSelector": {}, "affinity": null,
            "tolerations": [{"key": "a", "value": "b"}],
        });
        let answer = json!({
            "containers": [{
                "name": "c", "image": "a@sha256:1", "volumeMounts": mounts,
                "env": [{"name": "INJECTED", "value": "1"}, {"name": "EMPTY"}],
                "readinessProbe": {"periodSeconds": 10},
                "resources": {"limits": {"cpu": "1", "example.com/gpu": "0"}},
            }],
            "tolerations": [{"key": "injected"}, {"key": "a", "value": "b"}],
        });
        assert_eq!(dropped(&sent, &answer), [""; 0]);
    }

    /// Executes the dry runs of a set whose objects exist. `answer` gets those with a free name.
    fn execute_with_taken_names(answer: impl Fn(Value) -> Result<Value, Failure>) -> Outcome {
        let lws = default_lws();
        let mut executor = Executor::new(steps(&lws, &lws, "r1", None));
        while let Some(request) = executor.next_request() {
            executor.handle_response(match &request {
                Request::DryRun { body, .. } if body["metadata"]["name"].is_null() => {
                    assert!(!request.reads_metadata_only());
                    answer((**body).clone())
                }
                Request::DryRun { .. } => Err(failure(ErrorKind::AlreadyExists, "exists")),
                _ => Ok(json!({"items": []})),
            });
        }
        executor.finish()
    }

    #[test]
    fn each_workload_that_loses_a_field_gets_a_warning_although_its_name_is_taken() {
        let outcome = execute_with_taken_names(|mut workload| {
            workload["spec"]["template"]["spec"]["containers"][0]["image"].take();
            Ok(workload)
        });
        assert!(outcome.is_complete());
        assert_eq!(outcome.events.len(), 2);
        for event in &outcome.events {
            assert_eq!(event.reason, "TemplateFieldsDropped");
            assert!(event.note.ends_with(": spec.containers[0].image"));
        }
    }

    #[test]
    fn denial_by_a_policy_counts_unless_the_running_template_gets_it_too() {
        let policy = "ValidatingAdmissionPolicy 'p' with binding 'b' denied request: no";
        let webhook = r#"admission webhook "w" denied the request: no"#;
        let built_in = r#"violates PodSecurity "restricted:latest""#;
        for (of_new, of_running, passes) in [
            (policy, Some(policy), true),
            (webhook, Some(webhook), true),
            (policy, Some(webhook), false),
            (policy, None, false),
            // The pods could not be created by any client, so a rollout would stop the model.
            (built_in, Some(built_in), false),
        ] {
            let lws = default_lws();
            let mut running = lws.spec.clone();
            let pod = json!({"spec": {"containers": [], "priorityClassName": "running"}});
            running.leader_worker_template.leader_template = None;
            running.leader_worker_template.worker_template = PodTemplate::new(pod);
            let mut executor = Executor::new(steps(&lws, &lws, "r1", Some(&running)));
            while let Some(request) = executor.next_request() {
                executor.handle_response(match &request {
                    Request::DryRun { target, body } if target.kind == Kind::Pod => {
                        let is_running = body["spec"]["priorityClassName"] == "running";
                        let denial = if is_running { of_running } else { Some(of_new) };
                        denial.map_or(Ok(json!({})), |it| Err(failure(ErrorKind::Rejected, it)))
                    }
                    Request::DryRun { body, .. } => Ok((**body).clone()),
                    _ => Ok(json!({"items": []})),
                });
            }
            let outcome = executor.finish();
            assert_eq!(outcome.is_complete(), passes, "{of_new}, {of_running:?}");
            let is_reported = outcome
                .events
                .iter()
                .any(|it| it.reason == "DryRunForbidden");
            assert_eq!(is_reported, passes);
        }
    }

    #[test]
    fn complete_answer_or_denial_of_the_free_name_has_no_effect() {
        for outcome in [
            execute_with_taken_names(Ok),
            execute_with_taken_names(|_| Err(failure(ErrorKind::Rejected, "is invalid"))),
        ] {
            assert!(outcome.is_complete());
            assert!(outcome.events.is_empty());
        }
    }
}
