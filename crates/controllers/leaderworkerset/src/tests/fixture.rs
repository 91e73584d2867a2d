//! LwsSnapshot fixtures for a LeaderWorkerSet (LWS), and a reconcile against stubbed API responses.

use std::collections::BTreeSet;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_fixtures::{
    Builder, StepExt, at, decode, default_lws, format_step_with_reason, leader, parse_groups,
    worker_sts,
};
use lws_model::{Lws, Revision, Service, StatefulSet};
use lws_plan::executor::{Executor, Request};
use lws_plan::outcome::{Failure, Outcome};
use lws_plan::{Intent, Reason, Step};
use lws_resources::leader_sts::LeaderSts;
use lws_resources::leader_template::LeaderTemplate;
use lws_resources::revision::{hash_of, revision_data};
use serde_json::{Value, json};

use crate::limits::RolloutLimits;
use crate::{LwsPlan, LwsSnapshot, StatusPlan, plan, plan_status};

/// The replica count of a leader StatefulSet, for `Replicas(4).partition(3)`.
pub(crate) struct Replicas(pub u32);

impl Replicas {
    /// Returns `(replicas, partition)`.
    pub fn partition(self, partition: u32) -> (u32, u32) {
        (self.0, partition)
    }
}

/// Returns the revision key of the spec: the value of the `template-revision-hash` label.
pub(crate) fn key_of(lws: &Lws) -> String {
    hash_of(&data_of(lws))
}

fn data_of(lws: &Lws) -> Value {
    let has_domains = lws_model::state::compute_domain::is_per_group(&lws.meta);
    lws_resources::revision::with_compute_domains(revision_data(&lws.spec), has_domains)
}

/// Returns a snapshot of an LWS without children.
pub(crate) fn without_children(lws: Lws) -> LwsSnapshot {
    LwsSnapshot {
        lws: Arc::new(lws),
        leader_sts: None,
        deployment: None,
        replica_sets: Default::default(),
        pods: Vec::new(),
        node_loss: Default::default(),
        stuck_pods: Default::default(),
        pending: Vec::new(),
        shortages: Default::default(),
        last_group: Default::default(),
        serves_with_unready_workers: false,
        non_serving_groups: Default::default(),
        starts: Default::default(),
        stable: None,
        blocked_pods: Vec::new(),
        gates: Default::default(),
        awaited_domains: Default::default(),
        service: None,
        claims: Vec::new(),
        new_claims: BTreeSet::new(),
        retention: None,
        pdbs: None,
        surge_evictions: Default::default(),
        queue: Default::default(),
        orphans: Default::default(),
        leaders: Vec::new(),
        availability: Default::default(),
        shortfall: Default::default(),
        stateful_sets: Default::default(),
        revisions: Vec::new(),
        applied: None,
        settled_templates: None,
        reported_write: None,
        failures: Vec::new(),
        create_failure: None,
        gangs: Default::default(),
    }
}

/// Returns a snapshot with a revision, a Service, a leader StatefulSet and groups.
///
/// `current` is the StatefulSet's `(replicas, partition)`. `groups` is a string of
/// [`GroupLetter`](lws_fixtures::GroupLetter)s.
pub(crate) fn running(lws: Lws, current: (u32, u32), groups: &str) -> LwsSnapshot {
    let mut snapshot = without_children(lws);
    let lws = snapshot.lws.clone();
    snapshot.leader_sts = Some(Arc::new(leader_sts(&lws, &key_of(&lws), current)));
    snapshot.service = Some(Arc::new(stored_service(
        lws_resources::service::shared_service(&lws),
    )));
    snapshot.revisions = vec![revision(&lws, &key_of(&lws), 1)];
    for (index, group) in parse_groups(groups) {
        let key = if group.is_updated {
            key_of(&lws)
        } else {
            "old".to_owned()
        };
        add_group(&mut snapshot, index, &key, group.is_ready);
    }
    snapshot
}

/// Returns a snapshot with two ready groups of the current revision.
pub(crate) fn two_ready_groups(lws: Lws) -> LwsSnapshot {
    running(lws, Replicas(2).partition(0), "NN")
}

/// Returns `snapshot` after one reconcile, with its server-side apply recorded and the status
/// stored.
pub(crate) fn converged(mut snapshot: LwsSnapshot) -> LwsSnapshot {
    let result = reconcile(&snapshot);
    snapshot.applied = result.status_plan.applied.clone();
    store_status(&mut snapshot, &result);
    snapshot
}

/// Returns the default LWS, [`converged`] with two ready groups.
pub(crate) fn steady_state() -> LwsSnapshot {
    converged(two_ready_groups(default_lws()))
}

/// Applies the status patch of a reconcile to the snapshot.
pub(crate) fn store_status(snapshot: &mut LwsSnapshot, result: &Reconciled) {
    let lws = Arc::make_mut(&mut snapshot.lws);
    let mut object = json!({"status": lws.status});
    for step in &result.status_plan.steps {
        if let Intent::Patch { body, .. } = &step.intent {
            json_patch::merge(&mut object, body);
        }
    }
    lws.status = serde_json::from_value(object["status"].clone()).unwrap();
}

pub(crate) fn leader_sts(
    lws: &Lws,
    revision_key: &str,
    (replicas, partition): (u32, u32),
) -> StatefulSet {
    let desired_replicas = u32::try_from(lws.spec.replicas()).unwrap();
    let sts = LeaderSts {
        replicas,
        partition,
        ..LeaderSts::new(LeaderTemplate::new(lws, revision_key), desired_replicas)
    };
    let mut object = as_stored(lws_resources::leader_sts::leader_sts(&sts));
    object["status"] = json!({"replicas": replicas, "observedGeneration": 1});
    decode(object)
}

/// Adds the metadata that the API server assigns.
pub(crate) fn as_stored(mut object: Value) -> Value {
    object["metadata"]["uid"] = json!(format!(
        "{}-workload-uid",
        object["metadata"]["name"].as_str().unwrap()
    ));
    object["metadata"]["resourceVersion"] = json!("50");
    object["metadata"]["generation"] = json!(1);
    object
}

/// Returns the cached form of a Service that the controller built.
pub(crate) fn stored_service(object: Value) -> Service {
    Builder::from_json(object)
        .uid("service-uid")
        .version(60)
        .build()
}

pub(crate) fn revision(lws: &Lws, key: &str, number: i64) -> Arc<Revision> {
    let name = format!("demo-{key}-{number}");
    let object = lws_resources::revision::revision(lws, &name, key, number, &data_of(lws));
    Builder::from_json(object)
        .uid(&format!("{name}-uid"))
        .shared()
}

/// Adds a leader and its worker StatefulSet.
pub(crate) fn add_group(
    snapshot: &mut LwsSnapshot,
    index: u32,
    revision_key: &str,
    is_ready: bool,
) {
    let leader = leader("demo", index)
        .revision(revision_key)
        .size(3)
        .ready_if(is_ready);
    snapshot.leaders.push(leader.shared());
    let workers = worker_sts("demo", index)
        .in_group(index)
        .revision(revision_key)
        .replicas(2)
        .available(if is_ready { 2 } else { 1 })
        .shared();
    snapshot
        .stateful_sets
        .insert(workers.key().name.clone(), workers);
}

/// Returns the limits of a rollout with `maxUnavailable: 1`, and without surge or partition.
pub(crate) fn limits_for(desired_replicas: u32) -> RolloutLimits {
    RolloutLimits {
        desired_replicas,
        user_partition: 0,
        max_unavailable: 1,
        min_serving: 0,
        unavailable_percent: None,
        max_surge: 0,
    }
}

/// The result of a complete reconcile.
pub(crate) struct Reconciled {
    pub plan: LwsPlan,
    pub outcome: Outcome,
    pub status_plan: StatusPlan,
}

impl Reconciled {
    /// Returns `verb Kind reason` for each planned write, except dry runs. The verb
    /// `upgrade-managed-fields` is the patch that prepares an object for server-side apply.
    pub fn writes(&self) -> Vec<String> {
        self.write_steps().map(format_step_with_reason).collect()
    }

    /// Returns the writes to objects of `kind`.
    pub fn writes_to(&self, kind: &str) -> Vec<String> {
        let matches = |step: &&Step| step.intent.target().kind.name() == kind;
        self.write_steps()
            .filter(matches)
            .map(format_step_with_reason)
            .collect()
    }

    fn write_steps(&self) -> impl Iterator<Item = &Step> {
        let steps = self.plan.plan.steps.iter();
        steps.filter(|step| step.reason != Reason::TemplateChanged)
    }

    /// Returns `verb Kind reason` for each status and cleanup write.
    pub fn status_writes(&self) -> Vec<String> {
        self.status_plan
            .steps
            .iter()
            .map(format_step_with_reason)
            .collect()
    }

    /// Returns `Type Reason message` for each event emitted before the status update.
    pub fn events(&self) -> Vec<String> {
        let events = self.plan.plan.events.iter().chain(&self.outcome.events);
        events
            .map(|event| format!("{} {} {}", event.type_.as_str(), event.reason, event.note))
            .collect()
    }

    /// Returns the body of the first write to an object of `kind`.
    pub fn body(&self, kind: &str) -> Value {
        let step = self
            .write_steps()
            .find(|step| step.intent.target().kind.name() == kind);
        step.unwrap_or_else(|| panic!("no {kind} is written"))
            .body()
    }

    /// Returns the `(replicas, partition)` written to the leader StatefulSet.
    pub fn written_sts(&self) -> (u32, u32) {
        let spec = self.body("StatefulSet")["spec"].take();
        let partition = &spec["updateStrategy"]["rollingUpdate"]["partition"];
        serde_json::from_value(json!([spec["replicas"], partition])).unwrap()
    }

    /// Returns the pod annotations written to the leader StatefulSet.
    pub fn leader_annotations(&self) -> Value {
        self.body("StatefulSet")["spec"]["template"]["metadata"]["annotations"].take()
    }

    /// Returns the conditions of the status patch.
    pub fn conditions(&self) -> Vec<Condition> {
        serde_json::from_value(self.status()["conditions"].take()).unwrap()
    }

    /// Returns one condition of the status patch as `Status Reason`.
    pub fn condition(&self, kind: &str) -> Option<String> {
        let found = self.conditions().into_iter().find(|c| c.type_ == kind)?;
        Some(format!("{} {}", found.status, found.reason))
    }

    /// Returns the `status` field of the status patch.
    pub fn status(&self) -> Value {
        self.status_plan.steps[0].body()["status"].clone()
    }
}

/// Runs a reconcile in which every request succeeds.
pub(crate) fn reconcile(snapshot: &LwsSnapshot) -> Reconciled {
    reconcile_with(snapshot, |_| None)
}

/// Runs a reconcile in which `fails` chooses the requests that fail.
pub(crate) fn reconcile_with(
    snapshot: &LwsSnapshot,
    fails: impl Fn(&Request) -> Option<Failure>,
) -> Reconciled {
    reconcile_at(snapshot, 0, fails)
}

/// Runs [`reconcile_with`] `seconds` after [`NOW`](lws_fixtures::NOW).
pub(crate) fn reconcile_at(
    snapshot: &LwsSnapshot,
    seconds: i64,
    fails: impl Fn(&Request) -> Option<Failure>,
) -> Reconciled {
    let now = at(seconds);
    let plan = plan(snapshot, now);
    let mut executor = Executor::new(plan.plan.steps.clone());
    while let Some(request) = executor.next_request() {
        let response = match fails(&request) {
            Some(failure) => Err(failure),
            None => Ok(stub_response(snapshot, &request)),
        };
        executor.handle_response(response);
    }
    let outcome = executor.finish();
    let status_plan = plan_status(snapshot, &plan, &outcome, now);
    Reconciled {
        plan,
        outcome,
        status_plan,
    }
}

/// Echoes the request body with server-assigned metadata and the workload's cached status.
fn stub_response(snapshot: &LwsSnapshot, request: &Request) -> Value {
    let mut object = match request {
        Request::Create { body, .. } => (**body).clone(),
        Request::Apply { body, .. }
        | Request::Patch { body, .. }
        | Request::MergeStatus { body, .. } => body.clone(),
        Request::Read { .. }
        | Request::DryRun { .. }
        | Request::Delete { .. }
        | Request::Evict { .. } => json!({}),
        Request::ListQuotas { .. } | Request::ListDomainPods { .. } => json!({"items": []}),
    };
    let identity = json!({"metadata": {"name": &*request.target().key.name, "namespace": "ns", "resourceVersion": "99"}});
    json_patch::merge(&mut object, &identity);
    if object["metadata"].get("uid").is_none() {
        object["metadata"]["uid"] = json!(format!("{}-workload-uid", request.target().key.name));
    }
    object["metadata"]["generation"] = json!(1);
    if let (Request::Apply { .. }, Some(sts)) = (request, &snapshot.leader_sts) {
        object["status"] = json!({"replicas": sts.status.replicas});
    }
    if let (Request::Apply { .. }, Some(deployment)) = (request, &snapshot.deployment) {
        let status = deployment.status;
        object["status"] = json!({
            "replicas": status.replicas, "readyReplicas": status.ready, "updatedReplicas": status.updated,
            "observedGeneration": status.observed_generation,
        });
    }
    object
}

pub(crate) fn change_leader_sts(snapshot: &mut LwsSnapshot, change: impl FnOnce(&mut StatefulSet)) {
    change(Arc::make_mut(snapshot.leader_sts.as_mut().unwrap()));
}
