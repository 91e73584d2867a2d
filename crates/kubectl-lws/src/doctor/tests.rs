use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::checks::{CRDS, Check, CheckStatus, REQUIRED_PERMISSIONS, checks};
use super::installation::{DryRunResult, Installation, Lookup};
use super::render;
use crate::output::Colors;

fn from<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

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

fn held(namespace: &str) -> Lease {
    let spec = json!({"holderIdentity": "m", "renewTime": "2030-01-01T00:00:00.000000Z", "leaseDurationSeconds": 15});
    from(json!({"metadata": {"namespace": namespace}, "spec": spec}))
}

fn configured(file: &str) -> Lookup<ConfigMap> {
    Ok(Some(from(json!({"data": {"c.yaml": file}}))))
}

/// Returns a configuration with the `kubernetes` provider and the given feature gates.
fn native(gates: &str) -> Lookup<ConfigMap> {
    configured(&format!(
        "featureGates: {{{gates}}}\ngangSchedulingManagement: {{schedulerProvider: kubernetes}}"
    ))
}

fn healthy() -> Installation {
    let crd = |name: &&str| {
        let version = json!({"name": "v1", "served": true, "storage": true});
        let names = json!({"kind": "X", "plural": "xs"});
        Ok(Some(from(
            json!({"metadata": {"name": name}, "spec": {"group": "g", "names": names, "scope": "Namespaced", "versions": [version]},
            "status": {"conditions": [{"type": "Established", "status": "True"}]}}),
        )))
    };
    let data = json!({"tls.crt": ByteString(pem(2040).into_bytes())});
    Installation {
        version: Ok("v1.37.2".to_owned()),
        crds: CRDS.iter().map(crd).collect(),
        mutating: Ok(Some(from(hooks(&["mleaderworkerset.kb.io", "mpod.kb.io"])))),
        validating: Ok(Some(from(hooks(&[
            "vleaderworkerset.kb.io",
            "vdisaggregatedset.kb.io",
        ])))),
        lws_dry_run: DryRunResult::Mutated,
        pod_dry_run: DryRunResult::Mutated,
        secret: Ok(Some(from(json!({"metadata": {}, "data": data})))),
        lease: Ok(Some(from(
            json!({"metadata": {}, "spec": {"holderIdentity": "m-1", "renewTime": "2030-01-01T00:00:00.000000Z", "leaseDurationSeconds": 15}}),
        ))),
        leases: Ok(vec![held("lws-system")]),
        configuration: configured("kind: Configuration"),
        manager: Ok(Some(from(
            json!({"metadata": {}, "spec": {"replicas": 2, "selector": {}, "template": {}}, "status": {"availableReplicas": 2}}),
        ))),
        scheduling: Vec::new(),
        volcano: Vec::new(),
        access: REQUIRED_PERMISSIONS.iter().map(|_| Ok(true)).collect(),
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

#[test]
fn healthy_installation_passes() {
    let installation = healthy();
    assert_eq!(problems(&installation), []);
    let text = render(&checks(&installation), Colors::default());
    assert!(
        text.contains("leader election         good     held by m-1\n"),
        "{text}"
    );
}

#[test]
fn reports_each_problem_with_advice() {
    type Mutation = fn(&mut Installation);
    let cases: [(Mutation, &str, CheckStatus, &str); 19] = [
        (
            |f| f.leases = Ok(vec![held("lws-system"), held("other"), Lease::default()]),
            "installations",
            CheckStatus::Broken,
            "active managers in lws-system and other",
        ),
        (
            |f| f.version = Ok("v1.33.1".to_owned()),
            "Kubernetes version",
            CheckStatus::Broken,
            "v1.33.1",
        ),
        (
            |f| f.crds[1] = Ok(None),
            "CRD",
            CheckStatus::Broken,
            "disaggregatedsets.disaggregatedset.x-k8s.io is missing",
        ),
        (
            |f| f.mutating = Ok(None),
            "webhook configuration",
            CheckStatus::Broken,
            "is missing",
        ),
        (
            |f| f.mutating = Ok(Some(from(hooks(&["mleaderworkerset.kb.io"])))),
            "webhook configuration",
            CheckStatus::Broken,
            "lacks mpod.kb.io",
        ),
        (
            |f| {
                let mut invalid = hooks(&["mleaderworkerset.kb.io", "mpod.kb.io"]);
                invalid["webhooks"][1]["clientConfig"] = json!({});
                f.mutating = Ok(Some(from(invalid)));
            },
            "webhook configuration",
            CheckStatus::Broken,
            "mpod.kb.io has no caBundle",
        ),
        (
            |f| {
                f.pod_dry_run = DryRunResult::Rejected(
                    "failed calling webhook \"mpod.kb.io\": x509: unknown authority".to_owned(),
                )
            },
            "pod webhook",
            CheckStatus::Broken,
            "unknown authority",
        ),
        (
            |f| f.lws_dry_run = DryRunResult::Unchanged,
            "LWS webhook",
            CheckStatus::Broken,
            "was not called",
        ),
        (
            |f| f.lws_dry_run = DryRunResult::Rejected("namespaces \"x\" not found".to_owned()),
            "LWS webhook",
            CheckStatus::Unknown,
            "not found",
        ),
        (
            |f| f.secret = Ok(Some(from(json!({"metadata": {}})))),
            "serving certificate",
            CheckStatus::Broken,
            "has no certificate",
        ),
        (
            |f| {
                f.secret = Ok(Some(from(
                    json!({"metadata": {}, "data": {"tls.crt": ByteString(pem(2029).into_bytes())}}),
                )))
            },
            "serving certificate",
            CheckStatus::Broken,
            "expired at 2029-01-01",
        ),
        (
            |f| f.now = "2039-12-25T00:00:00Z".parse().unwrap(),
            "serving certificate",
            CheckStatus::Warning,
            "expires at 2040-01-01",
        ),
        (
            |f| f.now = "2030-01-01T00:01:00Z".parse().unwrap(),
            "leader election",
            CheckStatus::Broken,
            "has not renewed the Lease for 60s",
        ),
        (
            |f| {
                f.manager = Ok(Some(from(
                    json!({"metadata": {}, "spec": {"selector": {}, "template": {}}}),
                )))
            },
            "manager",
            CheckStatus::Broken,
            "0 of 1",
        ),
        (
            |f| f.manager = Ok(None),
            "manager",
            CheckStatus::Unknown,
            "no Deployment",
        ),
        (
            |f| f.configuration = native("WorkloadAwareScheduling: true"),
            "gang scheduling",
            CheckStatus::Broken,
            "does not serve Workload and PodGroup",
        ),
        (
            |f| f.configuration = native("AllAlpha: true"),
            "gang scheduling",
            CheckStatus::Broken,
            "does not serve Workload and PodGroup",
        ),
        (
            |f| {
                f.configuration =
                    configured("gangSchedulingManagement:\n  schedulerProvider: volcano\n");
            },
            "gang scheduling",
            CheckStatus::Broken,
            "scheduling.volcano.sh/v1beta1 does not serve PodGroup",
        ),
        (
            |f| f.access[4] = Ok(false),
            "permissions",
            CheckStatus::Broken,
            "the manager cannot update pods/finalizers",
        ),
    ];
    for (mutate, area, status, message) in cases {
        let mut installation = healthy();
        mutate(&mut installation);
        let found = problems(&installation);
        let check = found.iter().find(|check| check.area == area);
        let check = check.unwrap_or_else(|| panic!("{area}: {message}"));
        assert_eq!(check.status, status, "{check:?}");
        assert!(check.found.contains(message), "{check:?}");
        assert!(
            check.advice.is_some() || status == CheckStatus::Unknown,
            "{check:?}"
        );
    }
}

#[test]
fn native_gang_scheduling_needs_both_provider_and_gate() {
    for configuration in [
        configured("featureGates: {WorkloadAwareScheduling: true}"),
        configured("featureGates: {AllAlpha: true}"),
        native("AllAlpha: true, WorkloadAwareScheduling: false"),
        native(""),
    ] {
        let mut installation = healthy();
        installation.configuration = configuration;
        assert_eq!(
            problems(&installation),
            [],
            "{:?}",
            installation.configuration
        );
    }
}

#[test]
fn forbidden_reads_are_inconclusive() {
    let mut installation = healthy();
    installation.secret = Err("secrets is forbidden".to_owned());
    installation.access[0] = Err("subjectaccessreviews is forbidden".to_owned());
    let found = problems(&installation);
    assert_eq!(found.len(), 2);
    assert!(
        found
            .iter()
            .all(|check| check.status == CheckStatus::Unknown && check.found.contains("forbidden"))
    );
}

#[test]
fn webhook_denial_counts_as_a_response() {
    let mut installation = healthy();
    installation.pod_dry_run =
        DryRunResult::Rejected("admission webhook \"mpod.kb.io\" denied the request: x".to_owned());
    assert_eq!(problems(&installation), []);
}

#[test]
fn older_supported_versions_need_no_feature_gate() {
    for version in ["v1.34.0", "v1.36.0"] {
        let mut installation = healthy();
        installation.version = Ok(version.to_owned());
        assert_eq!(problems(&installation), []);
    }
}
