//! The Helm chart accepts the values that its README lists, and rejects all others.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use lws::config::{Configuration, GATES, GangSchedulingManagement};
use lws_e2e::fixtures::documents::{
    chart_with, default_chart, read, read_yaml, run, template, try_template,
};
use lws_testenv::workspace_root;
use serde_json::{Value, json};

const VALUES: &str = "charts/lws/values.yaml";
const README: &str = "charts/lws/README.md";

fn schema() -> Value {
    serde_json::from_str(&read("charts/lws/values.schema.json")).unwrap()
}

fn keys(object: &Value) -> BTreeSet<&str> {
    let fields = object.as_object().into_iter().flatten();
    fields.map(|(key, _)| key.as_str()).collect()
}

/// Returns the message with which Helm rejects a `--set-json` value.
fn rejection(value: &str) -> String {
    let rendered = try_template(Path::new("charts/lws"), "lws", &["--set-json", value]);
    let message = rendered.err();
    message.unwrap_or_else(|| panic!("{value} was accepted"))
}

/// Copies the chart to `dir/lws`.
fn copy_chart(dir: &Path) {
    let chart = workspace_root().join("charts/lws");
    run(Command::new("cp").arg("-R").arg(chart).arg(dir));
}

/// Each line has a `--set-json` value, and a part of the error message.
const MISTAKES: &str = r#"
podLabel={"a":"b"} | podLabel
image.tag="v1" | /image
image.manager.tags="v1" | /image/manager
image.manager.repository=null | repository
image.manager.pullPolicy="always" | /image/manager/pullPolicy
gangSchedulingManagement.schedulerProvider="volcan" | /gangSchedulingManagement/schedulerProvider
gangSchedulingManagement.provider="volcano" | /gangSchedulingManagement
featureGates.DisruptionPolicies=false | DisruptionPolicies
featureGates.DisruptionPolicy="false" | /featureGates/DisruptionPolicy
enablePrometheus="false" | /enablePrometheus
resources.limit={"memory":"1Gi"} | /resources
extraEnv={"A":"b"} | /extraEnv
logLevel=0 | /logLevel
leaderElection.leaseDuration="60" | /leaderElection/leaseDuration
service.port=443 | /service/port
service.port=8443 | must have different ports
metadataProtection.podControllerUsernames=3 | /metadataProtection/podControllerUsernames
podLabels.control-plane="other" | podLabels must not change the label control-plane
podLabels={"app.kubernetes.io/instance":""} | must not change the label app.kubernetes.io/instance
commonLabels={"app.kubernetes.io/managed-by":"me"} | commonLabels must not change the label
serviceAccount={"create":false,"annotations":{"a":"b"}} | serviceAccount.annotations must be empty
hostNetwork=true,networkPolicy={"enabled":true,"webhookFrom":[{}]} | networkPolicy.enabled must be false
config.gangSchedulingManagement.schedulerProvider="volcan" | /config/gangSchedulingManagement/schedulerProvider
config.tls.minVersion="1.3" | /config/tls/minVersion
config.internalCertManagement.webhookSecretName="own" | /config/internalCertManagement/webhookSecretName
config.leaderElection.resourceNamespace="other" | leaderElection.resourceNamespace must be
config.health.healthProbeBindAddress="0" | health.healthProbeBindAddress must not be 0
config.metrics.bindAddress="0",enablePrometheus=true | metrics.bindAddress must not be 0
"#;

#[test]
fn mistakes_are_rejected_with_their_path() {
    for line in MISTAKES.trim().lines() {
        let (value, expected) = line.split_once(" | ").unwrap();
        let message = rejection(value);
        assert!(message.contains(expected), "{value}: {message}");
    }
}

#[test]
fn unknown_keys_are_rejected_in_every_section() {
    let config = serde_json::to_value(Configuration::default()).unwrap();
    let mut sections = vec!["config".to_owned()];
    for (prefix, values) in [("", read_yaml(VALUES)), ("config.", config)] {
        for key in keys(&values) {
            // The keys of a security context belong to Kubernetes.
            if !keys(&values[key]).is_empty() && !key.ends_with("Context") {
                sections.push(format!("{prefix}{key}"));
            }
        }
    }
    let typos: Vec<String> = sections.iter().map(|at| format!("{at}.typo=1")).collect();
    let message = rejection(&typos.join(","));
    for section in sections {
        let path = format!("'/{}'", section.replace('.', "/"));
        assert!(message.contains(&path), "{path}: {message}");
    }
}

/// Each line has a `--set-json` value that renders the same objects as the defaults.
const WITHOUT_EFFECT: &str = r#"
replicaCount="2",service.port="9443",webhook.timeoutSeconds="10",logLevel="2"
service=null,webhook=null,rbac=null,serviceAccount=null,logLevel=null,leaderElection=null
podLabels=null,commonLabels=null,extraArgs=null,extraEnv=null,featureGates=null,strategy=null
podLabels={"control-plane":null},podAnnotations={"a":null},hostNetwork=null
featureGates={"DisruptionPolicy":null},gangSchedulingManagement={"schedulerProvider":null}
gangSchedulingManagement.schedulerProvider=""
config={"leaderElection":null,"health":null,"webhook":null,"kind":null}
crdUpgrade={"enabled":false,"image":{}},metadataProtection=null
"#;

#[test]
fn nulls_and_quoted_numbers_are_accepted() {
    for value in WITHOUT_EFFECT.trim().lines() {
        assert!(chart_with(value).0 == default_chart().0, "{value}");
    }
}

#[test]
fn schema_has_the_fields_and_feature_gates_of_the_manager() {
    let gates = GATES.iter().map(|(name, _)| *name);
    let gates = gates.chain(["AllAlpha", "AllBeta"]);
    let configuration = Configuration {
        gang_scheduling_management: Some(GangSchedulingManagement {
            scheduler_provider: Some("volcano".to_owned()),
        }),
        feature_gates: gates.map(|name| (name.to_owned(), true)).collect(),
        ..Configuration::default()
    };
    let fields = serde_json::to_value(&configuration).unwrap();
    let rendered = chart_with(&format!("config={fields}")).config();
    let loaded = lws::config::parse(&rendered.to_string()).unwrap();
    assert_eq!(loaded.configuration, configuration);

    let schema = schema();
    let mut sections = schema["definitions"]["config"]["properties"].clone();
    sections["featureGates"] = schema["definitions"]["featureGates"].clone();
    assert_eq!(keys(&sections), keys(&fields));
    for name in keys(&fields) {
        assert_eq!(keys(&sections[name]["properties"]), keys(&fields[name]));
    }
}

#[test]
fn readme_lists_every_value_with_its_default() {
    let readme = read(README);
    let mut listed = json!({});
    for row in readme.lines().filter_map(|line| line.strip_prefix("| `")) {
        let Some((path, rest)) = row.split_once("` | `") else {
            continue;
        };
        let (default, _) = rest.split_once('`').unwrap();
        let mut value = &mut listed;
        for key in path.split('.') {
            value = &mut value[key];
        }
        let entry: Value = serde_saphyr::from_str(&format!("default: {default}")).unwrap();
        *value = entry["default"].clone();
    }
    assert_eq!(listed, read_yaml(VALUES));
    for key in keys(&schema()["properties"]) {
        let is_listed =
            readme.contains(&format!("`{key}`")) || readme.contains(&format!("`{key}."));
        assert!(is_listed, "{README} lacks {key}");
    }
}

/// `helm upgrade --reuse-values` replaces the defaults with those of the installed chart.
#[test]
fn upgrade_can_reuse_the_values_of_the_last_release_and_of_upstream() {
    let dir = tempfile::tempdir().unwrap();
    copy_chart(dir.path());
    let chart = dir.path().join("lws");
    let reuse = |file: &str, arguments: &[&str]| {
        fs::write(chart.join("values.yaml"), read(file)).unwrap();
        try_template(&chart, "lws", arguments).unwrap_or_else(|message| panic!("{message}"))
    };
    // The only default that the templates do not repeat is the seccomp profile, which the values of
    // 0.9.0 set on the container.
    let no_profile = "--set=podSecurityContext.seccompProfile=null";
    let on_container = "--set=securityContext.seccompProfile.type=RuntimeDefault";
    let expected = template("lws", &[no_profile, on_container]);
    assert!(reuse("e2e/testdata/values-0.9.0.yaml", &[]).0 == expected.0);

    let upstream = "e2e/testdata/upstream-chart/values.yaml";
    let prometheus = "--set=enablePrometheus=true";
    let reused = reuse(upstream, &[prometheus]);
    let passed = template("lws", &["--values", upstream, prometheus, no_profile]);
    assert!(reused.0 == passed.0);
}

#[test]
fn chart_works_as_a_subchart() {
    let dir = tempfile::tempdir().unwrap();
    let parent = dir.path();
    fs::create_dir(parent.join("charts")).unwrap();
    copy_chart(&parent.join("charts"));
    let metadata = json!({
        "apiVersion": "v2",
        "name": "parent",
        "version": "1.0.0",
        "dependencies": [{"name": "lws", "version": "*", "condition": "lws.enabled"}],
    });
    fs::write(parent.join("Chart.yaml"), metadata.to_string()).unwrap();
    let render = |values: &str| try_template(parent, "lws", &["--set", values]);
    let enabled = render("lws.enabled=true,global.region=a,other=b").unwrap();
    assert!(enabled.0 == default_chart().0);
    assert!(render("lws.enabled=false").unwrap().0.is_empty());
    assert!(render("lws.typo=1").is_err_and(|message| message.contains("typo")));
}
