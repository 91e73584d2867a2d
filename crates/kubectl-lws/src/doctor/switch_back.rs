//! Lists what to do before the upstream controller (kubernetes-sigs/lws) takes over again.

mod release;
mod unsupported;

use std::collections::BTreeSet;

use anyhow::Result;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::{ApiResource, DynamicObject, ListParams};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::extensions::specs;
use lws_api::names::{
    CLAIMS_FINALIZER, GROUP_READY, REPLACEMENT_GATE, annotation, ds_annotation, ds_label, label,
    role,
};
use lws_disaggregatedset::revision::upstream_hash;
use lws_model::json::list_at;
use lws_model::state::Annotated as _;
use lws_model::state::replacements::{self, Cause};
use lws_model::{Ds, Meta, state};
use lws_status::conditions::{
    NODE_LOST, PODS_FAILING, PODS_STUCK, QUOTA_EXCEEDED, RECONCILING, RECREATION_DELAYED,
    REPLICA_FAILURE, STALLED, SURGE_EVICTION, UPDATE_IN_PROGRESS,
};
use serde_json::{Value, json};
use x509_parser::pem::Pem;
use x509_parser::public_key::PublicKey;

pub use self::release::Release;
use self::release::{ReleaseEffect, SetFacts};
use super::installation::Installation;
use super::outcome::Check;
use super::stored::list;
use crate::cluster::{Cluster, Kind};

const AREA: &str = "switch back";
/// The conditions that must be cleared before switching back to the upstream controller. It would
/// never remove them, so tools such as Helm would keep waiting for the set to become ready.
const TRANSIENT_CONDITIONS: [&str; 9] = [
    RECONCILING,
    STALLED,
    REPLICA_FAILURE,
    QUOTA_EXCEEDED,
    NODE_LOST,
    PODS_STUCK,
    PODS_FAILING,
    RECREATION_DELAYED,
    SURGE_EVICTION,
];
/// The parts of a claim template that upstream copies to a StatefulSet.
const UPSTREAM_CLAIM_FIELDS: [(&str, &[&str]); 2] = [
    ("metadata", &["name", "namespace", "creationTimestamp"]),
    (
        "spec",
        &["accessModes", "storageClassName", "volumeMode", "resources"],
    ),
];

/// A problem with one object, and what to do about it.
type Obstacle = (String, &'static str);

/// The objects of all namespaces that the checks read.
struct Objects {
    /// The LeaderWorkerSets that do not belong to a DisaggregatedSet.
    sets: Vec<DynamicObject>,
    children: Vec<DynamicObject>,
    disaggregated_sets: Vec<DynamicObject>,
    leader_stateful_sets: Vec<DynamicObject>,
    pending_leaders: Vec<DynamicObject>,
}

impl Objects {
    async fn read(cluster: &Cluster) -> Result<Self> {
        let all = async |resource: ApiResource, params: ListParams| -> Result<Vec<DynamicObject>> {
            let objects = list(cluster, &resource, &params).await?;
            Ok(objects.into_iter().map(|it| it.object).collect())
        };
        let labeled = |selector: &str| ListParams::default().labels(selector);
        let leaders = labeled(&format!("{},{}={}", label::NAME, label::ROLE, role::LEADER));
        let pending = labeled(&format!("{}=0", label::WORKER_INDEX)).fields("status.phase=Pending");
        let (children, sets) = all(Kind::LeaderWorkerSet.resource(), ListParams::default())
            .await?
            .into_iter()
            .partition(|set| set.labels().contains_key(ds_label::NAME));
        Ok(Self {
            sets,
            children,
            disaggregated_sets: all(Kind::DisaggregatedSet.resource(), ListParams::default())
                .await?,
            leader_stateful_sets: all(ApiResource::erase::<StatefulSet>(&()), leaders).await?,
            pending_leaders: all(ApiResource::erase::<Pod>(&()), pending).await?,
        })
    }
}

/// Reports how the upstream `release` would affect each set, and warns about each problem to fix
/// before switching back.
pub async fn checks(
    cluster: &Cluster,
    installation: &Installation,
    release: Release,
) -> Vec<Check> {
    if release == Release::Older {
        let found = "switching back is supported only to v0.10 and newer";
        return vec![Check::broken(AREA, found).advise("return to v0.10")];
    }
    let mut checks = match Objects::read(cluster).await {
        Ok(objects) => [outcomes(&objects, release), obstacles(&objects, release)].concat(),
        Err(error) => vec![Check::request_failed(AREA, error)],
    };
    checks.extend(certificate(installation));
    if checks.is_empty() {
        checks.push(Check::good(AREA, "no set exists"));
    }
    checks
}

/// Reports for each set whether the upstream `release` would keep or replace its pods.
fn outcomes(objects: &Objects, release: Release) -> Vec<Check> {
    let children = Vec::from_iter(
        objects
            .children
            .iter()
            .map(|it| Meta::filtered(&it.metadata)),
    );
    let mut checks = Vec::new();
    for set in &objects.sets {
        checks.extend(describe(
            "LeaderWorkerSet",
            set,
            facts(&json!(set)),
            release,
        ));
    }
    for set in &objects.disaggregated_sets {
        // Skip a set that cannot be decoded. The `stored objects` check reports it.
        if let Ok(ds) = serde_json::from_value::<DisaggregatedSet>(json!(set)).map(Ds::from) {
            let facts = SetFacts {
                has_recent_revision: state::has_hash_version(&ds.meta),
                is_renamed: is_renamed(&ds, &children),
                is_rolling_out: revisions(&ds, &children).len() > 1
                    || awaits_rollout(&ds, &children),
                ..facts(&json!(set))
            };
            checks.extend(describe("DisaggregatedSet", set, facts, release));
        }
    }
    checks
}

fn obstacles(objects: &Objects, release: Release) -> Vec<Check> {
    type FindObstacles<'a> = &'a dyn Fn(&Value) -> Vec<Obstacle>;
    let of_set = |set: &Value| [in_set(set), unsupported::find(set, release)].concat();
    let kinds: [(_, _, FindObstacles<'_>); 4] = [
        ("LeaderWorkerSet", &objects.sets, &of_set),
        ("DisaggregatedSet", &objects.disaggregated_sets, &of_set),
        (
            "StatefulSet",
            &objects.leader_stateful_sets,
            &in_leader_stateful_set,
        ),
        ("Pod", &objects.pending_leaders, &in_leader),
    ];
    let mut checks = Vec::new();
    for (kind, all, find) in kinds {
        for object in all {
            checks.extend(report(kind, object, find(&json!(object))));
        }
    }
    checks.extend(
        objects
            .leader_stateful_sets
            .iter()
            .flat_map(returning_groups),
    );
    checks
}

/// Fails for each Ordinal group that waits to return, because switching back would leave its set
/// without that group and without the surge group.
fn returning_groups(leaders: &DynamicObject) -> Vec<Check> {
    let (namespace, name) = (leaders.namespace().unwrap_or_default(), leaders.name_any());
    let mut checks = Vec::new();
    for entry in replacements::read(&Meta::filtered(&leaders.metadata)) {
        let remedy = match entry.cause {
            Cause::Eviction => continue,
            Cause::StuckPod => "remove its stuck pod or lost node",
            Cause::Recreation | Cause::Rollout => {
                "let the drains finish, add nodes or quota for the group if it lacks them"
            }
        };
        let found = format!(
            "LeaderWorkerSet {namespace}/{name}: group {} waits to return, and upstream would \
             delete the surge group that serves in its place",
            entry.group
        );
        checks.push(Check::broken(AREA, found).advise(format!(
            "{remedy}, and wait until `kubectl lws status {name} -n {namespace}` shows it ready"
        )));
    }
    checks
}

/// Fills in the [`SetFacts`] that can be read from the spec of either kind of set.
fn facts(set: &Value) -> SetFacts {
    let all = || specs(set.get("spec").unwrap_or(&Value::Null)).map(|(_, spec)| spec);
    let claims = |spec| list_at(spec, "/leaderWorkerTemplate/volumeClaimTemplates").len();
    let recent_fields = [
        (
            "subRoles",
            list_at(set, "/spec/roles")
                .iter()
                .any(|role| !list_at(role, "/subRoles").is_empty()),
        ),
        (
            "podTerminationPolicy",
            all().any(|spec| spec["podTerminationPolicy"] == "Parallel"),
        ),
        (
            "scheduling",
            all().any(|spec| spec["scheduling"].is_object()),
        ),
    ];
    SetFacts {
        has_hash_identity: all().any(is_hash),
        recent_field: recent_fields
            .iter()
            .find(|(_, is_set)| *is_set)
            .map(|(name, _)| *name),
        newest_feature: unsupported::newest_feature(set),
        is_rolling_out: list_at(set, "/status/conditions")
            .iter()
            .any(|it| it["type"] == UPDATE_IN_PROGRESS && it["status"] == "True"),
        has_claim_templates: all().any(|spec| claims(spec) > 0),
        ..SetFacts::default()
    }
}

/// Returns whether upstream v1 would compute a revision hash for `ds` that none of its children
/// has. Upstream would then start a rollout.
fn is_renamed(ds: &Ds, children: &[Meta]) -> bool {
    // Without the `revision-hash-version` annotation, the set still runs a revision from an early
    // upstream version. Upstream keeps the hash of that revision, so it starts no rollout.
    if !state::has_hash_version(&ds.meta) || awaits_rollout(ds, children) {
        return false;
    }
    let revisions = revisions(ds, children);
    upstream_hash(ds).is_none_or(|name| !revisions.is_empty() && !revisions.contains(name.as_str()))
}

/// Returns whether the rollout to the templates of `ds` has yet to start, as in a pause or a
/// canary.
fn awaits_rollout(ds: &Ds, children: &[Meta]) -> bool {
    let (target, revisions) = (&ds.status.target_revision, revisions(ds, children));
    !target.is_empty() && !revisions.is_empty() && !revisions.contains(target.as_str())
}

/// Returns the revision labels of the `children` that `ds` controls.
fn revisions<'a>(ds: &Ds, children: &'a [Meta]) -> BTreeSet<&'a str> {
    let own = children
        .iter()
        .filter(|child| child.is_controlled_by(&ds.meta.uid));
    own.map(|child| child.label(ds_label::REVISION)).collect()
}

fn describe(kind: &str, set: &DynamicObject, facts: SetFacts, release: Release) -> Vec<Check> {
    let (namespace, name) = (set.namespace().unwrap_or_default(), set.name_any());
    let found = |effect: &str| format!("{kind} {namespace}/{name}: {release} {effect}");
    let warning = |effect: &str, advice: &str| Check::warning(AREA, found(effect)).advise(advice);
    // This advice is needed even for upstream v0.10, which defaults to `maxSurge: 1`, because the
    // set already has lws's default of 0 stored.
    let surge = "set maxSurge: 1 and maxUnavailable: 0 in each role, or the rollout stops a group \
                 before it starts one";
    let check = |outcome| match outcome {
        ReleaseEffect::Stays => Check::good(AREA, found("keeps its pods")),
        ReleaseEffect::ContinuesRollout => warning(
            "continues its rollout, which can replace old pods",
            "to avoid that, finish or undo the rollout first",
        ),
        ReleaseEffect::Rolls => warning("replaces its pods in a rollout", surge),
        ReleaseEffect::RollsWithNewClaims => warning(
            "replaces its pods, and gives them empty volumes",
            &format!("copy the data that you need first, and {surge}"),
        ),
        ReleaseEffect::MayDrop(field) => warning(
            &format!("may lack {field}, and then restarts or removes its pods"),
            "return to v1.1, or first replace the set with one that does not use it",
        ),
        ReleaseEffect::NeedsPatchRelease => warning(
            "is known to run Hash identity only from v0.11.1",
            "return to v0.11.1 or newer",
        ),
        ReleaseEffect::Duplicates => Check::broken(AREA, found("duplicates its groups")).advise(
            "return to v0.11.1 or newer, or first replace the set with one of Ordinal identity",
        ),
    };
    ReleaseEffect::of(facts, release)
        .into_iter()
        .map(check)
        .collect()
}

/// Warns if the webhook certificate has no RSA key. Upstream would report Ready with that
/// certificate, but serve no webhook.
fn certificate(installation: &Installation) -> Option<Check> {
    let secret = installation.secret.as_ref().ok()?.as_ref()?;
    if is_rsa(&secret.data.as_ref()?.get("tls.crt")?.0)? {
        return None;
    }
    let found = "the webhook's key is not RSA, so upstream could serve no webhook and admit no pod";
    Some(
        Check::warning(AREA, found)
            .advise("delete its Secret during the switch, as the guide does"),
    )
}

/// Returns whether the first certificate in a PEM chain has an RSA key, if there is one.
fn is_rsa(pem: &[u8]) -> Option<bool> {
    let pem = Pem::iter_from_buffer(pem).next()?.ok()?;
    let certificate = pem.parse_x509().ok()?;
    let key = certificate.public_key().parsed().ok()?;
    Some(matches!(key, PublicKey::RSA(_)))
}

fn report(kind: &str, object: &DynamicObject, obstacles: Vec<Obstacle>) -> Vec<Check> {
    let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
    obstacles
        .into_iter()
        .map(|(problem, advice)| {
            Check::warning(AREA, format!("{kind} {namespace}/{name}: {problem}")).advise(advice)
        })
        .collect()
}

/// Finds the problems in a set that the user must fix before switching back.
fn in_set(set: &Value) -> Vec<Obstacle> {
    let mut obstacles = Vec::new();
    for condition in list_at(set, "/status/conditions") {
        if let Some(name) = condition.get("type").and_then(Value::as_str)
            && TRANSIENT_CONDITIONS.contains(&name)
            && condition.get("status").and_then(Value::as_str) == Some("True")
        {
            obstacles.push((
                format!("{name} is True"),
                "wait until the set is available and up to date; upstream would keep the condition",
            ));
        }
    }
    let annotations = set.pointer("/metadata/annotations");
    let is_true = |key: &str| annotations.and_then(|all| all.get(key)?.as_str()) == Some("true");
    if is_true(annotation::PAUSED) || is_true(ds_annotation::PAUSED) {
        obstacles.push((
            "it is paused".to_owned(),
            "resume or undo the rollout; upstream would continue it",
        ));
    }
    if list_at(set, "/metadata/finalizers").contains(&CLAIMS_FINALIZER.into()) {
        obstacles.push((
            format!("it has the finalizer {CLAIMS_FINALIZER}"),
            "wait until lws has released the claims; upstream would never remove the finalizer",
        ));
    }
    if set.get_annotation(annotation::OVERRIDES).is_some() {
        obstacles.push((
            format!("it has the annotation {}", annotation::OVERRIDES),
            "remove it from your manifest or service, which restarts no pod; upstream ignores it, \
             and starts a rollout if a platform copies it into the pod templates",
        ));
    }
    for (field, value) in values_from_overrides(set) {
        obstacles.push((
            format!("its {field} {value} depends on the webhook of lws"),
            "set that value in the spec of your manifest, or else create the set again; upstream \
             denies or rolls out an update without it",
        ));
    }
    let spec = set.get("spec").unwrap_or(&Value::Null);
    if specs(spec).any(|(_, spec)| needs_group_ready(spec)) {
        obstacles.push((
            "a pod template lists the group-ready readiness gate".to_owned(),
            "remove it, which starts a rollout; under upstream, new pods would never be ready",
        ));
    }
    obstacles
}

/// Returns the immutable fields whose values came from the `overrides` annotation, with those
/// values. Upstream ignores that annotation, so the user must copy the values into the manifest.
fn values_from_overrides(set: &Value) -> BTreeSet<(&str, &str)> {
    let text = |key: &str| set.get_annotation(key).unwrap_or_default();
    let overrides = text(annotation::OVERRIDES);
    let mut found = BTreeSet::new();
    for (field, record) in [
        ("groupIdentity", annotation::GROUP_IDENTITY),
        ("podTerminationPolicy", annotation::POD_TERMINATION_POLICY),
    ] {
        for (_, spec) in specs(set.get("spec").unwrap_or(&Value::Null)) {
            if let Some(value) = spec.get(field).and_then(Value::as_str)
                && !value.is_empty()
                && (overrides.contains(value) || text(record).contains(value))
            {
                found.insert((field, value));
            }
        }
    }
    found
}

fn is_hash(spec: &Value) -> bool {
    spec.get("groupIdentity").and_then(Value::as_str) == Some("Hash")
}

/// Returns whether the set's pods would never become ready under upstream, because a template lists
/// the `group-ready` readiness gate. Upstream sets that condition only on leaders with
/// `groupIdentity: Hash`.
fn needs_group_ready(spec: &Value) -> bool {
    let has_gate = |pointer| spec.pointer(pointer).is_some_and(has_group_ready);
    has_gate("/leaderWorkerTemplate/workerTemplate")
        || (!is_hash(spec) && has_gate("/leaderWorkerTemplate/leaderTemplate"))
}

fn in_leader_stateful_set(sts: &Value) -> Vec<Obstacle> {
    let mut obstacles = Vec::new();
    if sts.pointer("/spec/template").is_some_and(has_group_ready) {
        obstacles.push((
            "its pod template has the group-ready readiness gate".to_owned(),
            "if the set's template does not list it, run `kubectl lws rollout restart`; otherwise \
             upstream replaces the leaders without waiting for their groups",
        ));
    }
    if list_at(sts, "/spec/volumeClaimTemplates")
        .iter()
        .any(has_fields_that_upstream_omits)
    {
        obstacles.push((
            "its volumeClaimTemplates have fields that upstream omits".to_owned(),
            "after the switch, delete it with --cascade=orphan; until then upstream cannot scale \
             or update it",
        ));
    }
    obstacles
}

fn in_leader(pod: &Value) -> Vec<Obstacle> {
    let mut gates = list_at(pod, "/spec/schedulingGates").iter();
    if !gates.any(|gate| gate.get("name").and_then(Value::as_str) == Some(REPLACEMENT_GATE)) {
        return Vec::new();
    }
    vec![(
        "it has a scheduling gate that upstream may never remove".to_owned(),
        "delete it after the switch, as the guide does",
    )]
}

fn has_group_ready(template: &Value) -> bool {
    list_at(template, "/spec/readinessGates")
        .iter()
        .any(|gate| gate.get("conditionType").and_then(Value::as_str) == Some(GROUP_READY))
}

fn has_fields_that_upstream_omits(claim: &Value) -> bool {
    UPSTREAM_CLAIM_FIELDS.iter().any(|(part, copied)| {
        claim
            .get(part)
            .and_then(Value::as_object)
            .is_some_and(|fields| fields.keys().any(|name| !copied.contains(&name.as_str())))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::outcome::CheckStatus;
    use crate::fixtures::from_json;

    fn problems(obstacles: Vec<Obstacle>) -> Vec<String> {
        obstacles.into_iter().map(|(problem, _)| problem).collect()
    }

    fn gated() -> Value {
        json!({"spec": {"readinessGates": [{"conditionType": GROUP_READY}]}})
    }

    #[test]
    fn finds_the_fields_of_a_role_that_older_releases_lack() {
        for (role, expected) in [
            (
                json!({"name": "a", "spec": {"podTerminationPolicy": "Default"}}),
                None,
            ),
            (json!({"subRoles": [{"name": "a"}]}), Some("subRoles")),
            (
                json!({"name": "a", "spec": {"podTerminationPolicy": "Parallel"}}),
                Some("podTerminationPolicy"),
            ),
        ] {
            let set = json!({"spec": {"roles": [role]}});
            assert_eq!(facts(&set).recent_field, expected, "{set}");
        }
    }

    #[test]
    fn lists_the_finalizer_that_retains_claims() {
        let set = json!({"metadata": {"finalizers": [CLAIMS_FINALIZER]}});
        assert_eq!(
            problems(in_set(&set)),
            [format!("it has the finalizer {CLAIMS_FINALIZER}")]
        );
    }

    #[test]
    fn lists_annotations_that_upstream_ignores() {
        for (key, value, count) in [
            (annotation::PAUSED, "true", 1),
            (ds_annotation::PAUSED, "false", 0),
            (annotation::OVERRIDES, "capacityPolicy: {}", 1),
            (annotation::OVERRIDES, "groupIdentity: Hash", 2),
            (annotation::GROUP_IDENTITY, "Hash", 1),
            (annotation::OVERRIDES, "podTerminationPolicy: Parallel", 2),
            (annotation::OVERRIDES, "podTerminationPolicy: Sequential", 1),
            (annotation::POD_TERMINATION_POLICY, "Parallel", 1),
        ] {
            let spec = json!({"groupIdentity": "Hash", "podTerminationPolicy": "Parallel"});
            let set = json!({"metadata": {"annotations": {key: value}}, "spec": spec});
            assert_eq!(in_set(&set).len(), count, "{key}: {value}");
        }
    }

    #[test]
    fn lists_unfinished_rollouts_and_readiness_gates() {
        let condition =
            |name: &str| json!({"status": {"conditions": [{"type": name, "status": "True"}]}});
        let gated_leaders = |identity: &str| {
            let group = json!({"leaderTemplate": gated()});
            json!({"spec": {"groupIdentity": identity, "leaderWorkerTemplate": group}})
        };
        for (set, expected) in [
            (condition("Available"), vec![]),
            (condition(RECONCILING), vec!["Reconciling is True"]),
            (condition(SURGE_EVICTION), vec!["SurgeEviction is True"]),
            (gated_leaders("Hash"), vec![]),
            (
                gated_leaders("Ordinal"),
                vec!["a pod template lists the group-ready readiness gate"],
            ),
        ] {
            assert_eq!(problems(in_set(&set)), expected, "{set}");
        }
    }

    #[test]
    fn lists_disaggregated_sets_whose_revision_upstream_would_rename() {
        let set = |annotations: &Value, pod: Value| {
            let group = json!({"workerTemplate": {"spec": pod}});
            let object = json!({
                "metadata": {"name": "pd", "uid": "pd-uid", "annotations": annotations},
                "spec": {"roles": [{"name": "a", "spec": {"leaderWorkerTemplate": group}}]},
            });
            Ds::from(serde_json::from_value::<DisaggregatedSet>(object).unwrap())
        };
        let child = |owner: &str, revision: &str| {
            let owner = json!({"apiVersion": "disaggregatedset.x-k8s.io/v1",
                "kind": "DisaggregatedSet", "name": "pd", "uid": owner, "controller": true});
            let meta =
                json!({"labels": {ds_label::REVISION: revision}, "ownerReferences": [owner]});
            Meta::filtered(&serde_json::from_value(meta).unwrap())
        };
        let version = json!({ds_annotation::REVISION_HASH_VERSION: "v2"});
        let (current, legacy) = (set(&version, json!({})), set(&json!({}), json!({})));
        let unreadable = set(&version, json!({"future": true}));
        let name = upstream_hash(&current).unwrap();
        let mut stopped = current.clone();
        stopped.status.target_revision.clone_from(&name);
        for (ds, children, expected) in [
            (&current, vec![child("pd-uid", &name)], 0),
            (&current, vec![child("other-uid", "a")], 0),
            (
                &current,
                vec![child("pd-uid", "a"), child("other-uid", &name)],
                1,
            ),
            (&stopped, vec![child("pd-uid", "a")], 0),
            (&legacy, vec![child("pd-uid", "a")], 0),
            (&unreadable, vec![child("pd-uid", "a")], 1),
        ] {
            assert_eq!(
                usize::from(is_renamed(ds, &children)),
                expected,
                "{children:?}"
            );
        }
    }

    #[test]
    fn tells_the_certificate_of_lws_from_that_of_upstream() {
        let rsa = "\
-----BEGIN CERTIFICATE-----
MIIBFDCBvwIUGE/Hg8yiwt7mupXk7aK4+6q1AJswDQYJKoZIhvcNAQELBQAwDDEK
MAgGA1UEAwwBYTAeFw0yNjEyMzExNTUzMjJaFw0yNzAxMDExNTUzMjJaMAwxCjAI
BgNVBAMMAWEwXDANBgkqhkiG9w0BAQEFAANLADBIAkEAqZs4qEpWi3UJuCiMHKp0
kLKEjzi4qHWRmdmeDRwdXbeLfwJ5ulBy2R97Rys2iPd4Tyax+f+jcwRNWO66jhVx
HQIDAQABMA0GCSqGSIb3DQEBCwUAA0EAE7CMdKaSaHdIZjtmYPkUXYJjPZh+Pq6K
VuvrC5KB/t6hspRj22HSTaCdX32kbwOmva6SW/2+RWDR+hOFTvUc0A==
-----END CERTIFICATE-----
";
        let ecdsa = rcgen::generate_simple_self_signed(["lws".to_owned()]).unwrap();
        assert_eq!(is_rsa(rsa.as_bytes()), Some(true));
        assert_eq!(is_rsa(ecdsa.cert.pem().as_bytes()), Some(false));
        assert_eq!(is_rsa(b""), None);
    }

    #[test]
    fn fails_while_an_index_waits_to_return() {
        for (cause, remedy) in [
            (Cause::Eviction, None),
            (Cause::Recreation, Some("add nodes or quota")),
            (Cause::Rollout, Some("add nodes or quota")),
            (Cause::StuckPod, Some("remove its stuck pod")),
        ] {
            let entry = replacements::Replacement::new("llm-0", cause, Default::default());
            let (key, value) = replacements::encode(&[entry]);
            let leaders = json!({"metadata": {"name": "llm", "annotations": {key: value}}});
            let checks = obstacles(
                &Objects {
                    sets: Vec::new(),
                    children: Vec::new(),
                    disaggregated_sets: Vec::new(),
                    leader_stateful_sets: vec![from_json(leaders)],
                    pending_leaders: Vec::new(),
                },
                Release::V1_1,
            );
            assert_eq!(checks.len(), usize::from(remedy.is_some()), "{cause:?}");
            for (check, remedy) in checks.into_iter().zip(remedy) {
                assert_eq!(check.status, CheckStatus::Broken);
                assert!(check.advice.unwrap().contains(remedy), "{cause:?}");
            }
        }
    }

    #[test]
    fn lists_leaders_with_the_gate_of_lws() {
        for (gate, expected) in [(REPLACEMENT_GATE, 1), ("kueue.x-k8s.io/admission", 0)] {
            let pod = json!({"spec": {"schedulingGates": [{"name": gate}]}});
            assert_eq!(in_leader(&pod).len(), expected, "{gate}");
        }
    }

    #[test]
    fn lists_leader_stateful_sets_that_upstream_would_build_differently() {
        let claims = |claim: Value| json!({"volumeClaimTemplates": [claim]});
        let plain =
            json!({"metadata": {"name": "d"}, "spec": {"volumeMode": "Block"}, "status": {}});
        for (spec, expected) in [
            (claims(plain), 0),
            (claims(json!({"metadata": {"labels": {"a": "b"}}})), 1),
            (claims(json!({"spec": {"dataSource": {"name": "s"}}})), 1),
            (json!({"template": gated()}), 1),
        ] {
            let obstacles = in_leader_stateful_set(&json!({"spec": spec}));
            assert_eq!(obstacles.len(), expected, "{spec}");
        }
    }
}
