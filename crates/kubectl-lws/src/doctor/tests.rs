use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::{Value, json};

use super::checks::checks;
use super::installation::{CRDS, DryRunResult, Installation, dry_run_namespace};
use super::outcome::{Check, CheckStatus};
use super::permissions::{Permission, required};
use super::{disabled, render, webhook_rules};
use crate::fixtures::from_json;
use crate::manager::Lookup;
use crate::output::Colors;

/// A change to a healthy installation.
type Mutation = fn(&mut Installation);

/// Returns a certificate that expires on January 1 of `year`.
fn pem(year: i32) -> String {
    let mut params = CertificateParams::new(vec!["lws".to_owned()]).unwrap();
    params.not_after = date_time_ymd(year, 1, 1);
    params
        .self_signed(&KeyPair::generate().unwrap())
        .unwrap()
        .pem()
}

fn hooks(names: &[&str]) -> Value {
    let bundle = json!(ByteString(pem(2040).into_bytes()));
    let hook = |name: &&str| json!({"name": name, "admissionReviewVersions": ["v1"], "sideEffects": "None", "clientConfig": {"caBundle": bundle}});
    json!({"metadata": {}, "webhooks": names.iter().map(hook).collect::<Vec<_>>()})
}

/// Returns the webhook configuration of this release that has this kind, with a certificate.
fn shipped_hooks(kind: &str) -> Value {
    let mut configurations = webhook_rules::shipped().unwrap().into_iter();
    let mut configuration = configurations.find(|found| found["kind"] == kind).unwrap();
    let bundle = json!(ByteString(pem(2040).into_bytes()));
    for hook in configuration["webhooks"].as_array_mut().unwrap() {
        hook["clientConfig"]["caBundle"] = bundle.clone();
    }
    configuration
}

fn held_lease(namespace: &str) -> Lease {
    let spec = json!({"holderIdentity": "manager-1", "renewTime": "2030-01-01T00:00:00.000000Z", "leaseDurationSeconds": 15});
    from_json(json!({"metadata": {"namespace": namespace}, "spec": spec}))
}

fn configured(file: &str) -> Lookup<ConfigMap> {
    existing(json!({"data": {"c.yaml": file}}))
}

/// Returns a configuration with the `kubernetes` provider and the given feature gates.
fn kubernetes_provider(gates: &str) -> Lookup<ConfigMap> {
    configured(&format!(
        "featureGates: {{{gates}}}\ngangSchedulingManagement: {{schedulerProvider: kubernetes}}"
    ))
}

fn existing<T: serde::de::DeserializeOwned>(object: Value) -> Lookup<T> {
    Ok(Some(from_json(object)))
}

fn secret_expiring_in(year: i32) -> Lookup<Secret> {
    existing(json!({"metadata": {}, "data": {"tls.crt": ByteString(pem(year).into_bytes())}}))
}

/// Returns the status of a Deployment.
fn replicas(old: i32, new: i32, available: i32) -> Value {
    json!({"observedGeneration": 2, "replicas": old + new, "updatedReplicas": new, "availableReplicas": available})
}

fn healthy() -> Installation {
    let crd = |name: &&str| {
        let version = json!({"name": "v1", "served": true, "storage": true});
        let names = json!({"kind": "X", "plural": "xs"});
        existing(
            json!({"metadata": {"name": name}, "spec": {"group": "g", "names": names, "scope": "Namespaced", "versions": [version]},
            "status": {"conditions": [{"type": "Established", "status": "True"}]}}),
        )
    };
    Installation {
        version: Ok("v1.37.2".to_owned()),
        crds: CRDS.iter().map(crd).collect(),
        mutating: existing(shipped_hooks("MutatingWebhookConfiguration")),
        validating: existing(shipped_hooks("ValidatingWebhookConfiguration")),
        lws_dry_run: DryRunResult::Mutated,
        pod_dry_run: DryRunResult::Mutated,
        secret: secret_expiring_in(2040),
        lease: Ok(Some(held_lease("lws-system"))),
        leases: Ok(vec![held_lease("lws-system")]),
        configuration: configured("kind: Configuration"),
        manager: existing(
            json!({"metadata": {}, "spec": {"replicas": 2, "selector": {}, "template": {}}, "status": replicas(0, 2, 2)}),
        ),
        manager_pods: None,
        scheduling: Vec::new(),
        volcano: Vec::new(),
        nvidia: vec!["ComputeDomain".to_owned()],
        missing_permissions: Ok(Some(Vec::new())),
        namespace: "lws-system".to_owned(),
        now: "2030-01-01T00:00:10Z".parse::<Timestamp>().unwrap(),
    }
}

fn problems(installation: &Installation) -> Vec<Check> {
    checks(installation)
        .into_iter()
        .filter(|check| check.status != CheckStatus::Good)
        .collect()
}

/// Returns the required permission with this description, with or without the optional components.
fn permission(description: &str, has_components: bool) -> Option<Permission> {
    let configuration = if has_components {
        json!({"gangSchedulingManagement": {"schedulerProvider": "volcano"}, "featureGates": {"AutoComputeDomain": true}})
    } else {
        Value::Null
    };
    required(&configuration)
        .unwrap()
        .into_iter()
        .find(|permission| permission.to_string() == description)
}

#[test]
fn required_permissions_are_those_of_the_cluster_roles() {
    let volcano = "create podgroups in scheduling.volcano.sh";
    for (description, has_components, is_required) in [
        ("create pods", false, true),
        ("get nodes", false, true),
        ("patch statefulsets/status in apps", false, true),
        ("create events in events.k8s.io", false, true),
        ("create tokenreviews in authentication.k8s.io", false, true),
        ("delete nodes", false, false),
        (volcano, false, false),
        (volcano, true, true),
        ("list computedomains in resource.nvidia.com", false, false),
        ("list computedomains in resource.nvidia.com", true, true),
        ("watch priorityclasses in scheduling.k8s.io", true, true),
    ] {
        let found = permission(description, has_components);
        assert_eq!(found.is_some(), is_required, "{description}");
    }
}

#[test]
fn healthy_installation_passes() {
    let installation = healthy();
    assert_eq!(problems(&installation), []);
    let text = render(&checks(&installation), Colors::default());
    assert!(
        text.contains("leader election         good     held by manager-1\n"),
        "{text}"
    );
}

#[test]
fn reports_each_problem_with_advice() {
    // The message of each expected check is a substring of the actual one.
    let cases: [(Mutation, Check); 25] = [
        (
            |state| {
                state.configuration = configured("featureGates: {AutoComputeDomain: true}");
                state.nvidia.clear();
            },
            Check::warning("ComputeDomains", "does not serve ComputeDomain"),
        ),
        (
            |state| {
                state.leases = Ok(vec![
                    held_lease("lws-system"),
                    held_lease("other"),
                    Lease::default(),
                ])
            },
            Check::broken("installations", "active managers in lws-system and other"),
        ),
        (
            |state| state.version = Ok("v1.33.1".to_owned()),
            Check::broken("Kubernetes version", "v1.33.1"),
        ),
        (
            |state| state.version = Err("connection refused".to_owned()),
            Check::broken("Kubernetes version", "cannot be read: connection refused"),
        ),
        (
            |state| state.crds[0] = Ok(None),
            Check::broken(
                "CRD",
                "leaderworkersets.leaderworkerset.x-k8s.io is missing",
            ),
        ),
        (
            |state| {
                let crd = state.crds[0].as_mut().unwrap().as_mut().unwrap();
                let release = ("meta.helm.sh/release-name".to_owned(), "lws".to_owned());
                crd.metadata.annotations = Some([release].into());
            },
            Check::warning("CRD", "would delete it and all its objects"),
        ),
        (
            |state| state.crds[1] = Ok(None),
            Check::warning(
                "CRD",
                "disaggregatedsets.disaggregatedset.x-k8s.io is missing",
            ),
        ),
        (
            |state| state.mutating = Ok(None),
            Check::broken("webhook configuration", "is missing"),
        ),
        (
            |state| state.mutating = existing(hooks(&["mleaderworkerset.kb.io"])),
            Check::broken("webhook configuration", "lacks mpod.kb.io"),
        ),
        (
            |state| {
                let mut invalid = hooks(&["mleaderworkerset.kb.io", "mpod.kb.io"]);
                invalid["webhooks"][1]["clientConfig"] = json!({});
                state.mutating = existing(invalid);
            },
            Check::broken("webhook configuration", "mpod.kb.io has no caBundle"),
        ),
        (
            |state| state.validating = existing(hooks(&["vleaderworkerset.kb.io"])),
            Check::warning("webhook rules", "vworkload.kb.io is missing"),
        ),
        (
            |state| {
                let mut outdated = shipped_hooks("MutatingWebhookConfiguration");
                outdated["webhooks"][0]["reinvocationPolicy"] = json!("Never");
                state.mutating = existing(outdated);
            },
            Check::warning("webhook rules", "mleaderworkerset.kb.io is outdated"),
        ),
        (
            |state| {
                state.pod_dry_run = DryRunResult::Rejected(
                    "failed calling webhook \"mpod.kb.io\": x509: unknown authority".to_owned(),
                )
            },
            Check::broken("pod webhook", "unknown authority"),
        ),
        (
            |state| state.lws_dry_run = DryRunResult::Unchanged,
            Check::broken("LWS webhook", "was not called"),
        ),
        (
            |state| {
                state.lws_dry_run = DryRunResult::Rejected("namespaces \"x\" not found".to_owned())
            },
            Check::unknown("LWS webhook", "not found"),
        ),
        (
            |state| state.secret = existing(json!({"metadata": {}})),
            Check::broken("serving certificate", "has no certificate"),
        ),
        (
            |state| state.secret = secret_expiring_in(2029),
            Check::broken("serving certificate", "expired at 2029-01-01"),
        ),
        (
            |state| state.now = "2039-12-25T00:00:00Z".parse().unwrap(),
            Check::warning("serving certificate", "expires at 2040-01-01"),
        ),
        (
            |state| state.now = "2030-01-01T00:01:00Z".parse().unwrap(),
            Check::broken("leader election", "has not renewed the Lease for 60s"),
        ),
        (
            |state| {
                state.manager =
                    existing(json!({"metadata": {}, "spec": {"selector": {}, "template": {}}}))
            },
            Check::broken("manager", "0 of 1"),
        ),
        (
            |state| state.manager = Ok(None),
            Check::unknown("manager", "no Deployment"),
        ),
        (
            |state| state.configuration = kubernetes_provider("WorkloadAwareScheduling: true"),
            Check::broken("gang scheduling", "does not serve Workload and PodGroup"),
        ),
        (
            |state| state.configuration = kubernetes_provider("AllAlpha: true"),
            Check::broken("gang scheduling", "does not serve Workload and PodGroup"),
        ),
        (
            |state| {
                state.configuration =
                    configured("gangSchedulingManagement:\n  schedulerProvider: volcano\n");
            },
            Check::broken(
                "gang scheduling",
                "scheduling.volcano.sh/v1beta1 does not serve PodGroup",
            ),
        ),
        (
            |state| {
                let missing = permission("update pods/finalizers", false);
                state.missing_permissions = Ok(Some(Vec::from_iter(missing)));
            },
            Check::broken("permissions", "the manager cannot update pods/finalizers"),
        ),
    ];
    for (mutate, expected) in cases {
        let mut installation = healthy();
        mutate(&mut installation);
        let found = problems(&installation);
        let check = found.iter().find(|check| check.area == expected.area);
        let check = check.unwrap_or_else(|| panic!("{expected:?}"));
        assert_eq!(check.status, expected.status, "{check:?}");
        assert!(check.found.contains(&expected.found), "{check:?}");
        assert!(
            check.advice.is_some() || check.status == CheckStatus::Unknown,
            "{check:?}"
        );
    }
}

/// Returns the only problem of an installation whose Deployment and pod have these statuses.
fn manager_problem(deployment: Value, pod: Value) -> String {
    let mut state = healthy();
    let manager = state.manager.as_mut().unwrap().as_mut().unwrap();
    manager.metadata.generation = Some(2);
    manager.status = from_json(deployment);
    let metadata = json!({"name": "new", "namespace": "lws-system"});
    let pod = json!({"metadata": metadata, "spec": {"containers": []}, "status": pod});
    state.manager_pods = Some(vec![from_json(pod)]);
    let found = problems(&state);
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(found[0].status, CheckStatus::Broken);
    found[0].found.clone()
}

#[test]
fn fails_until_all_new_managers_are_available() {
    let mut unobserved = replicas(0, 2, 2);
    unobserved["observedGeneration"] = json!(1);
    let mut rejected = replicas(2, 0, 2);
    rejected["conditions"] =
        json!([{"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"}]);
    for (status, expected) in [
        (unobserved, "has not started"),
        (rejected, "cannot be created: exceeded quota"),
        (replicas(2, 1, 2), "2 old, 1 new"),
        (replicas(1, 2, 2), "1 old, 2 new"),
        (replicas(0, 2, 1), "1 of 2 replicas are available"),
    ] {
        let found = manager_problem(status, json!({}));
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn says_why_a_new_manager_is_not_available() {
    let waiting = |reason: &str| {
        let container =
            json!({"name": "manager", "restartCount": 0, "state": {"waiting": {"reason": reason}}});
        json!({"containerStatuses": [container]})
    };
    let unschedulable = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable",
        "message": "0/1 nodes are available: 1 Insufficient cpu."});
    for (status, expected) in [
        (waiting("ErrImagePull"), "pod new is waiting (ErrImagePull)"),
        (waiting("CrashLoopBackOff"), "pod new keeps crashing"),
        (json!({"conditions": [unschedulable]}), "Insufficient cpu"),
        (json!({"phase": "Running"}), "Pod new is not ready"),
    ] {
        let found = manager_problem(replicas(2, 1, 2), status);
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn harmless_differences_are_not_reported() {
    let cases: [Mutation; 7] = [
        |state| state.version = Ok("v1.34.0".to_owned()),
        |state| state.version = Ok("v1.38.0-rc.0".to_owned()),
        // A denial shows that the webhook is reachable.
        |state| state.pod_dry_run = DryRunResult::Rejected("denied the request: x".to_owned()),
        // The Workload API is needed only if both the provider and the feature gate are set.
        |state| state.configuration = configured("featureGates: {WorkloadAwareScheduling: true}"),
        |state| state.configuration = configured("featureGates: {AllAlpha: true}"),
        |state| state.configuration = kubernetes_provider(""),
        |state| {
            state.configuration =
                kubernetes_provider("AllAlpha: true, WorkloadAwareScheduling: false");
        },
    ];
    for (index, mutate) in cases.into_iter().enumerate() {
        let mut installation = healthy();
        mutate(&mut installation);
        assert_eq!(problems(&installation), [], "case {index}");
    }
}

#[test]
fn helm_warning_hides_no_other_problem_of_a_crd() {
    for (policy, expected) in [
        ("", &[CheckStatus::Broken, CheckStatus::Warning][..]),
        ("keep", &[CheckStatus::Broken]),
    ] {
        let mut installation = healthy();
        let crd = installation.crds[0].as_mut().unwrap().as_mut().unwrap();
        crd.status = None;
        crd.metadata.annotations = from_json(
            json!({"meta.helm.sh/release-name": "lws", "helm.sh/resource-policy": policy}),
        );
        let found = Vec::from_iter(problems(&installation).into_iter().map(|it| it.status));
        assert_eq!(found, expected, "{policy}");
    }
}

#[test]
fn forbidden_reads_are_inconclusive() {
    let mut installation = healthy();
    installation.secret = Err("secrets is forbidden".to_owned());
    installation.missing_permissions = Err("subjectaccessreviews is forbidden".to_owned());
    let found = problems(&installation);
    assert_eq!(found.len(), 2);
    assert!(
        found
            .iter()
            .all(|check| check.status == CheckStatus::Unknown && check.found.contains("forbidden"))
    );
}

#[test]
fn permissions_of_unused_features_are_not_required() {
    let all = json!({"gangSchedulingManagement": {"schedulerProvider": "kubernetes"}});
    let minimal = json!({"featureGates": {"ClaimDeletion": false, "DisruptionPolicy": false}});
    for (configuration, is_required) in [(all, true), (minimal, false)] {
        let permissions = required(&configuration).unwrap();
        let has = |text: &str| permissions.iter().any(|found| found.to_string() == text);
        assert_eq!(has("create pods/eviction"), is_required);
        assert_eq!(has("delete persistentvolumeclaims"), is_required);
        assert_eq!(has("list workloads in scheduling.k8s.io"), is_required);
        assert!(has("list poddisruptionbudgets in policy"));
    }
}

#[test]
fn names_what_is_switched_off_and_the_sets_that_need_it() {
    let mut state = healthy();
    assert_eq!(disabled::settings(&state), []);

    state.configuration = configured("featureGates: {ClaimDeletion: false}");
    let container = json!({"name": "manager", "args": ["--feature-gates=DisruptionPolicy=false"]});
    let spec = json!({"selector": {}, "template": {"spec": {"containers": [container]}}});
    state.manager = existing(json!({"metadata": {}, "spec": spec}));
    let mut mutating = shipped_hooks("MutatingWebhookConfiguration");
    let term = json!({"key": "kubernetes.io/metadata.name", "operator": "In", "values": ["a"]});
    for hook in mutating["webhooks"].as_array_mut().unwrap() {
        hook["namespaceSelector"] = json!({"matchExpressions": [term]});
    }
    state.mutating = existing(mutating);
    let mut validating = shipped_hooks("ValidatingWebhookConfiguration");
    let webhooks = validating["webhooks"].as_array_mut().unwrap();
    webhooks.retain(|hook| hook["name"] != "veviction.kb.io");
    state.validating = existing(validating);

    assert_eq!(webhook_rules::check(&state).status, CheckStatus::Good);
    let text = render(&disabled::settings(&state), Colors::default());
    for setting in ["DisruptionPolicy", "ClaimDeletion", "webhook.namespaces"] {
        assert!(text.contains(setting), "{text}");
    }
    for (namespace, spec, expected) in [
        ("a", json!({}), 0),
        ("b", json!({}), 1),
        ("a", json!({"disruptionPolicy": {}}), 1),
    ] {
        let set = from_json(json!({"metadata": {"namespace": namespace}, "spec": spec}));
        let found = disabled::check_set("LeaderWorkerSet", &set, &state);
        assert_eq!(found.len(), expected, "{found:?}");
    }
}

#[test]
fn dry_runs_use_a_namespace_that_the_webhooks_cover() {
    let term =
        json!({"key": "kubernetes.io/metadata.name", "operator": "In", "values": ["a", "b"]});
    let hook = json!({"name": "mpod.kb.io", "namespaceSelector": {"matchExpressions": [term]}});
    let limited = existing(json!({"metadata": {}, "webhooks": [hook]}));
    assert_eq!(dry_run_namespace(&limited, "b"), "b");
    assert_eq!(dry_run_namespace(&limited, "default"), "a");
    assert_eq!(dry_run_namespace(&Ok(None), "default"), "default");
}
