//! Renders the Helm chart with each of its values.

use lws_e2e::fixtures::documents::{Documents, chart_with, default_chart, read_yaml, template};
use lws_testenv::workspace_root;
use serde_json::{Value, json};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const DEPLOYMENT: &str = "lws-controller-manager";

#[test]
fn names_follow_the_release_and_overrides() {
    let long = "x".repeat(80);
    // Helm arguments, release name, and the expected prefix of object names.
    let table = [
        (vec![], "lws", "lws"),
        (vec![], "my-lws-2", "my-lws-2"),
        (vec![], "serving", "serving-lws"),
        (
            vec!["--set=nameOverride=groups"],
            "serving",
            "serving-groups",
        ),
        (vec!["--set=fullnameOverride=own"], "serving", "own"),
    ];
    for (arguments, release, fullname) in table {
        let documents = template(release, &arguments);
        let name = format!("{fullname}-controller-manager");
        documents.get("Deployment", &name);
        documents.get("ServiceAccount", &name);
        documents.get("ClusterRole", &format!("{fullname}-manager-role"));
        assert_eq!(documents.pod()["spec"]["serviceAccountName"], name.as_str());
    }
    let overridden = format!("--set=fullnameOverride={long}");
    let documents = template("lws", &[&overridden, "--set=enablePrometheus=true"]);
    documents.get(
        "Deployment",
        &format!("{}-controller-manager", "x".repeat(63)),
    );
    let service = format!("{}-controller-manager-metrics-service", "x".repeat(28));
    documents.get("Service", &service);
    assert!(service.len() <= 63);
}

#[test]
fn chart_contains_the_generated_crds() {
    let chart = read_yaml("charts/lws/Chart.yaml");
    assert_eq!(chart["name"], "lws");
    assert_eq!(chart["type"], "application");
    let dir = |path: &str| {
        let mut files: Vec<_> = std::fs::read_dir(workspace_root().join(path))
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .filter(|path| !path.ends_with("kustomization.yaml"))
            .collect();
        files.sort();
        files
    };
    let (generated, copies) = (dir("crds"), dir("charts/lws/crds"));
    assert_eq!((generated.len(), copies.len()), (3, 3));
    for (one, other) in generated.iter().zip(&copies) {
        assert_eq!(one.file_name(), other.file_name());
        assert!(
            std::fs::read(one).unwrap() == std::fs::read(other).unwrap(),
            "{one:?}"
        );
    }
}

#[test]
fn renders_the_default_configuration() {
    assert_eq!(
        default_chart().config(),
        json!({
            "apiVersion": "config.lws.x-k8s.io/v1",
            "kind": "Configuration",
            "leaderElection": {"leaderElect": true},
            "internalCertManagement": {"enable": true},
        })
    );
}

#[test]
fn sets_standard_labels_and_keeps_fixed_names() {
    let documents = template("serving", &["--set=enablePrometheus=true,replicaCount=2"]);
    for document in &documents.0 {
        let labels = &document["metadata"]["labels"];
        assert_eq!(
            labels["helm.sh/chart"],
            format!("lws-{VERSION}"),
            "{document}"
        );
        assert_eq!(labels["app.kubernetes.io/name"], "lws", "{document}");
        assert_eq!(
            labels["app.kubernetes.io/version"],
            format!("v{VERSION}"),
            "{document}"
        );
        assert_eq!(labels["app.kubernetes.io/managed-by"], "Helm", "{document}");
    }
    let deployment = documents.get("Deployment", "serving-lws-controller-manager");
    assert_eq!(
        deployment["metadata"]["labels"]["app.kubernetes.io/instance"],
        "serving"
    );
    documents.get("Service", "lws-webhook-service");
    documents.get("Secret", "lws-webhook-server-cert");
    documents.webhook_configuration("Mutating");
    documents.webhook_configuration("Validating");
    let documents = template("serving", &["--set=enableCertManager=true"]);
    documents.get("Issuer", "lws-selfsigned-issuer");
    let certificate = documents.get("Certificate", "lws-serving-cert");
    assert_eq!(certificate["spec"]["secretName"], "lws-webhook-server-cert");
    let certificate = documents.get("Certificate", "lws-metrics-cert");
    assert_eq!(certificate["spec"]["secretName"], "lws-metrics-server-cert");
}

#[test]
fn disaggregated_sets_cannot_be_disabled() {
    let documents = chart_with("enableDisaggregatedSet=false");
    assert_eq!(documents.0, default_chart().0);
}

#[test]
fn service_monitor_verifies_tls_with_cert_manager() {
    let monitor = "lws-controller-manager-metrics-monitor";
    let documents = chart_with("enablePrometheus=true");
    let endpoint = &documents.get("ServiceMonitor", monitor)["spec"]["endpoints"][0];
    assert_eq!(endpoint["tlsConfig"], json!({"insecureSkipVerify": true}));
    let documents = template(
        "lws",
        &["--set=enablePrometheus=true,enableCertManager=true"],
    );
    let endpoint = &documents.get("ServiceMonitor", monitor)["spec"]["endpoints"][0];
    assert_eq!(
        endpoint["tlsConfig"],
        json!({
            "serverName": "lws-controller-manager-metrics-service.lws-system.svc",
            "insecureSkipVerify": false,
            "ca": {"secret": {"name": "lws-metrics-server-cert", "key": "ca.crt"}},
        })
    );
}

#[test]
fn enable_prometheus_adds_monitoring_objects() {
    let names = [
        "ServiceMonitor/lws-system/lws-controller-manager-metrics-monitor",
        "Service/lws-system/lws-controller-manager-metrics-service",
        "Role/lws-system/lws-prometheus-k8s",
        "RoleBinding/lws-system/lws-prometheus-k8s",
    ];
    let (on, off) = (chart_with("enablePrometheus=true"), default_chart());
    let added: Vec<_> = on.names().difference(&off.names()).cloned().collect();
    let mut expected = names.map(str::to_owned);
    expected.sort();
    assert_eq!(added, expected);
    let ports = |documents: &Documents| {
        let ports = documents.container()["ports"].as_array().unwrap().iter();
        ports
            .map(|port| port["name"].as_str().unwrap().to_owned())
            .collect::<Vec<_>>()
    };
    assert_eq!(ports(off), ["webhook-server"]);
    assert_eq!(ports(&on), ["webhook-server", "metrics"]);
}

#[test]
fn service_monitor_accepts_extra_labels() {
    let documents = template(
        "lws",
        &["--set=enablePrometheus=true,serviceMonitor.extraLabels.team=ml"],
    );
    let monitor = documents.get("ServiceMonitor", "lws-controller-manager-metrics-monitor");
    assert_eq!(monitor["metadata"]["labels"]["team"], "ml");
}

#[test]
fn numeric_image_tag_is_rendered_as_text() {
    let documents = template("lws", &["--set=image.manager.tag=123"]);
    let image = &documents.pod()["spec"]["containers"][0]["image"];
    assert_eq!(image, "localhost/lws:123");
}

#[test]
#[should_panic = "config must be a map"]
fn empty_saved_configuration_is_rejected() {
    chart_with("config=null");
}

#[test]
fn cert_manager_overrides_a_saved_configuration() {
    let documents = chart_with("enableCertManager=true,config.internalCertManagement.enable=true");
    assert_eq!(
        documents.config()["internalCertManagement"]["enable"],
        false
    );
}

#[test]
fn cert_manager_replaces_internal_certificates() {
    let documents = chart_with("enableCertManager=true");
    assert_eq!(
        documents.config()["internalCertManagement"],
        json!({"enable": false})
    );
    // The chart keeps the Secret so that cert-manager can be disabled again: Helm does not adopt a
    // Secret that cert-manager created.
    let secret = documents.get("Secret", "lws-webhook-server-cert");
    assert_eq!(secret.get("data"), None);
    for kind in ["Mutating", "Validating"] {
        let configuration = documents.webhook_configuration(kind);
        let annotation =
            &configuration["metadata"]["annotations"]["cert-manager.io/inject-ca-from"];
        assert_eq!(annotation, "lws-system/lws-serving-cert");
    }
    let certificate = documents.get("Certificate", "lws-serving-cert");
    assert_eq!(
        certificate["spec"]["dnsNames"],
        json!([
            "lws-webhook-service.lws-system.svc",
            "lws-webhook-service.lws-system.svc.cluster.local"
        ])
    );
    let certificate = documents.get("Certificate", "lws-metrics-cert");
    assert_eq!(certificate["spec"]["commonName"], "lws-metrics");
    let mounts = documents.container()["volumeMounts"].to_string();
    assert!(
        mounts.contains("/tmp/k8s-metrics-server/serving-certs"),
        "{mounts}"
    );
    let volumes = documents.pod()["spec"]["volumes"].as_array().unwrap();
    let metrics = volumes
        .iter()
        .find(|volume| volume["name"] == "metrics-cert")
        .unwrap();
    assert_eq!(metrics["secret"].get("optional"), None);
}

/// Each line has a Helm value, a path in the manager's pod spec, and the JSON expected there.
const POD_SPEC_VALUES: &str = r#"
imagePullSecrets=[{"name":"s"}] | imagePullSecrets | [{"name":"s"}]
podSecurityContext={"runAsUser":7,"runAsNonRoot":null,"seccompProfile":null} | securityContext | {"runAsUser":7}
priorityClassName="high" | priorityClassName | "high"
nodeSelector={"a":"b"} | nodeSelector | {"a":"b"}
tolerations=[{"operator":"Exists"}] | tolerations | [{"operator":"Exists"}]
affinity={"podAntiAffinity":{}} | affinity/podAntiAffinity | {}
image.manager.repository="example.com/m" | containers/0/image | "example.com/m:vVERSION"
image.manager.tag="t1" | containers/0/image | "localhost/lws:t1"
image.manager={"tag":"t1","digest":"sha256:ab"} | containers/0/image | "localhost/lws@sha256:ab"
image.manager.pullPolicy="Always" | containers/0/imagePullPolicy | "Always"
securityContext={"privileged":false,"allowPrivilegeEscalation":null,"capabilities":null,"readOnlyRootFilesystem":null} | containers/0/securityContext | {"privileged":false}
service.port=9444 | containers/0/ports/0/containerPort | 9444
resources={"limits":{"memory":"2Gi"}} | containers/0/resources/limits | {"memory":"2Gi"}
logLevel=5 | containers/0/args/1 | "--zap-log-level=5"
extraArgs=["--pod-concurrency=32"] | containers/0/args/2 | "--pod-concurrency=32"
extraArgs=["--pod-concurrency",32] | containers/0/args/3 | "32"
image.manager.tag=20260101 | containers/0/image | "localhost/lws:20260101"
nodeSelector={"a":true,"b":null} | nodeSelector | {"a":"true"}
extraEnv=[{"name":"A","value":1},{"name":"B","valueFrom":{"fieldRef":{}}}] | containers/0/env | [{"name":"A","value":"1"},{"name":"B","valueFrom":{"fieldRef":{}}}]
extraVolumes=[{"name":"v"}] | volumes/2 | {"name":"v"}
extraVolumeMounts=[{"name":"v"}] | containers/0/volumeMounts/2 | {"name":"v"}
topologySpreadConstraints=[{"maxSkew":1}] | topologySpreadConstraints/0/labelSelector/matchLabels/control-plane | "controller-manager"
topologySpreadConstraints=[{"labelSelector":{"matchLabels":{"a":"b"}}}] | topologySpreadConstraints | [{"labelSelector":{"matchLabels":{"a":"b"}}}]
hostNetwork=true,dnsPolicy="Default" | dnsPolicy | "Default"
dnsConfig={"searches":["a"]} | dnsConfig | {"searches":["a"]}
config.webhook.port=9444 | containers/0/ports/0/containerPort | 9444
config.health.readinessEndpointName="ready" | containers/0/readinessProbe/httpGet/path | "/ready"
config.health.livenessEndpointName="/live" | containers/0/livenessProbe/httpGet/path | "/live"
enableCertManager=true,config.webhook.certDir="/certs" | containers/0/volumeMounts/1/mountPath | "/certs"
"#;

#[test]
fn values_reach_the_deployment() {
    for line in POD_SPEC_VALUES.replace("VERSION", VERSION).trim().lines() {
        let cells: Vec<&str> = line.split(" | ").collect();
        let pointer = format!("/spec/{}", cells[1]);
        let expected: Value = serde_json::from_str(cells[2]).unwrap();
        let (default, changed) = (default_chart(), chart_with(cells[0]));
        assert_ne!(default.pod().pointer(&pointer), Some(&expected), "{line}");
        assert_eq!(changed.pod().pointer(&pointer), Some(&expected), "{line}");
    }
    let scaled = chart_with("replicaCount=3");
    assert_eq!(scaled.get("Deployment", DEPLOYMENT)["spec"]["replicas"], 3);
}

#[test]
fn every_term_of_the_node_affinity_requires_an_architecture_of_the_image() {
    let terms = |documents: &Documents| {
        let node = &documents.pod()["spec"]["affinity"]["nodeAffinity"];
        node["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"].clone()
    };
    let one_of =
        |values: &[&str]| json!({"key": "kubernetes.io/arch", "operator": "In", "values": values});
    let expected = json!([{"matchExpressions": [one_of(&["amd64"])]}]);
    assert_eq!(terms(default_chart()), expected);

    let pool = json!({"key": "pool", "operator": "Exists"});
    let name = json!({"key": "metadata.name", "operator": "In", "values": ["a"]});
    let affinity = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
        "nodeSelectorTerms": [{"matchExpressions": [pool]}, {"matchFields": [name]}],
    }}});
    let values = format!(r#"image.manager.architectures=["amd64","arm64"],affinity={affinity}"#);
    let both = one_of(&["amd64", "arm64"]);
    let expected = json!([
        {"matchExpressions": [pool, both]},
        {"matchExpressions": [both], "matchFields": [name]},
    ]);
    assert_eq!(terms(&chart_with(&values)), expected);
}

/// Each line has the value of `resources`, and the resources of the manager.
const RESOURCES: &str = r#"
{} | {"requests":{"cpu":"100m","memory":"256Mi"},"limits":{"memory":"1Gi"}}
{"requests":{"memory":"2Gi"}} | {"requests":{"cpu":"100m","memory":"2Gi"}}
{"requests":{"cpu":1}} | {"requests":{"cpu":1,"memory":"256Mi"},"limits":{"memory":"1Gi"}}
{"limits":{"cpu":"50m","memory":"256M"}} | {"limits":{"cpu":"50m","memory":"256M"}}
{"limits":{"cpu":0.5,"memory":"4Gi"}} | {"requests":{"cpu":"100m","memory":"256Mi"},"limits":{"cpu":0.5,"memory":"4Gi"}}
{"requests":{"memory":"2Gi"},"limits":{"memory":"4Gi"}} | {"requests":{"cpu":"100m","memory":"2Gi"},"limits":{"memory":"4Gi"}}
{"requests":{"cpu":null},"limits":null} | {"requests":{"memory":"256Mi"}}
null | {}
"#;

#[test]
fn default_resources_never_conflict_with_the_values() {
    for line in RESOURCES.trim().lines() {
        let (value, expected) = line.split_once(" | ").unwrap();
        let expected: Value = serde_json::from_str(expected).unwrap();
        let documents = chart_with(&format!("resources={value}"));
        assert_eq!(documents.container()["resources"], expected, "{value}");
    }
}

#[test]
fn probes_and_metrics_follow_the_configured_ports() {
    let documents = template(
        "lws",
        &[
            "--set=enablePrometheus=true,config.health.healthProbeBindAddress=:9001",
            "--set=config.metrics.bindAddress=:9002,extraArgs={--metrics-bind-address=:9003}",
        ],
    );
    for probe in ["livenessProbe", "readinessProbe"] {
        assert_eq!(documents.container()[probe]["httpGet"]["port"], 9001);
    }
    let service = documents.get("Service", "lws-controller-manager-metrics-service");
    assert_eq!(service["spec"]["ports"][0]["targetPort"], 9003);
}

#[test]
fn pod_annotations_are_merged_with_the_defaults() {
    let documents = chart_with(r#"podAnnotations={"a":"b"}"#);
    let annotations = &documents.pod()["metadata"]["annotations"];
    assert_eq!(
        annotations["kubectl.kubernetes.io/default-container"],
        "manager"
    );
    assert_eq!(annotations["a"], "b");
}

#[test]
fn added_labels_leave_the_selector_unchanged() {
    let documents = template(
        "lws",
        &[
            "--set=commonLabels.team=ml,commonLabels.tier=1,podLabels.tier=2,podLabels.mesh=false",
            "--set=podLabels.control-plane=controller-manager,enablePrometheus=true",
            "--set=prometheusRule.enabled=true,grafanaDashboard.enabled=true",
        ],
    );
    for document in &documents.0 {
        assert_eq!(document["metadata"]["labels"]["tier"], "1", "{document}");
    }
    let selector = &default_chart().get("Deployment", DEPLOYMENT)["spec"]["selector"];
    let deployment = documents.get("Deployment", DEPLOYMENT);
    assert_eq!(&deployment["spec"]["selector"], selector);
    let mut labels = selector["matchLabels"].clone();
    for (label, value) in [("team", "ml"), ("tier", "2"), ("mesh", "false")] {
        labels[label] = json!(value);
    }
    assert_eq!(documents.pod()["metadata"]["labels"], labels);
}

#[test]
fn configures_the_annotations_strategy_and_history_of_the_deployment() {
    let values = "--set=deploymentAnnotations.a=true,revisionHistoryLimit=0,\
                  strategy.type=Recreate,hostNetwork=true";
    let documents = template("lws", &[values]);
    let deployment = documents.get("Deployment", DEPLOYMENT);
    assert_eq!(deployment["metadata"]["annotations"], json!({"a": "true"}));
    assert_eq!(deployment["spec"]["revisionHistoryLimit"], 0);
    assert_eq!(deployment["spec"]["strategy"], json!({"type": "Recreate"}));
}

#[test]
fn host_network_reserves_every_port_and_updates_without_an_extra_node() {
    let ports = |documents: &Documents| -> Value {
        let ports = documents.container()["ports"].as_array().unwrap().iter();
        ports.map(|port| port["containerPort"].clone()).collect()
    };
    let documents = chart_with("hostNetwork=true");
    let spec = &documents.pod()["spec"];
    assert_eq!(spec["hostNetwork"], true);
    assert_eq!(spec["dnsPolicy"], "ClusterFirstWithHostNet");
    assert_eq!(ports(&documents), json!([9443, 8443, 8081]));
    assert_eq!(
        documents.get("Deployment", DEPLOYMENT)["spec"]["strategy"]["rollingUpdate"],
        json!({"maxSurge": 0, "maxUnavailable": 1})
    );
    let documents = chart_with(r#"hostNetwork=true,config.metrics.bindAddress="0""#);
    assert_eq!(ports(&documents), json!([9443, 8081]));
}

#[test]
fn service_port_moves_the_webhooks() {
    let values = r#"service.port=9444,networkPolicy={"enabled":true,"webhookFrom":[{}]}"#;
    let documents = chart_with(values);
    assert_eq!(documents.config()["webhook"], json!({"port": 9444}));
    let service = documents.get("Service", "lws-webhook-service");
    assert_eq!(service["spec"]["ports"][0]["targetPort"], 9444);
    let policy = documents.get("NetworkPolicy", DEPLOYMENT);
    assert_eq!(policy["spec"]["ingress"][0]["ports"][0]["port"], 9444);
}

#[test]
fn existing_service_account_gets_the_permissions() {
    let documents = chart_with(r#"serviceAccount={"create":false,"name":"own"}"#);
    assert!(documents.find("ServiceAccount", "own").is_none());
    assert_eq!(documents.pod()["spec"]["serviceAccountName"], "own");
    let binding = documents.get("ClusterRoleBinding", "lws-manager-rolebinding");
    assert_eq!(binding["subjects"][0]["name"], "own");
}

#[test]
fn service_type_applies_only_to_metrics() {
    let documents = template(
        "lws",
        &["--set=enablePrometheus=true,service.type=NodePort"],
    );
    let service = documents.get("Service", "lws-controller-manager-metrics-service");
    assert_eq!(service["spec"]["type"], "NodePort");
    assert_eq!(
        documents.get("Service", "lws-webhook-service")["spec"].get("type"),
        None
    );
}

#[test]
fn configures_gang_scheduling_and_feature_gates() {
    let has_volcano_rule = |documents: &Documents| {
        let role = documents.get("ClusterRole", "lws-manager-role");
        role["rules"].to_string().contains("scheduling.volcano.sh")
    };
    assert!(!has_volcano_rule(default_chart()));
    for (provider, has_rule) in [("volcano", true), ("kubernetes", false)] {
        let value = format!(r#"gangSchedulingManagement={{"schedulerProvider":"{provider}"}}"#);
        let documents = chart_with(&value);
        assert_eq!(
            documents.config()["gangSchedulingManagement"],
            json!({"schedulerProvider": provider})
        );
        assert_eq!(has_volcano_rule(&documents), has_rule, "{provider}");
    }
    let documents = chart_with(r#"featureGates={"WorkloadAwareScheduling":true}"#);
    assert_eq!(
        documents.config()["featureGates"],
        json!({"WorkloadAwareScheduling": true})
    );
}

#[test]
fn grants_compute_domains_with_their_value_or_their_feature_gate() {
    let has_rule = |documents: &Documents| {
        let role = documents.get("ClusterRole", "lws-manager-role");
        role["rules"].to_string().contains("computedomains")
    };
    assert!(!has_rule(default_chart()));
    for (value, expected) in [
        (r#"computeDomainManagement={"enabled":true}"#, true),
        (r#"featureGates={"AutoComputeDomain":true}"#, true),
        (r#"featureGates={"AllAlpha":true}"#, true),
        (
            r#"featureGates={"AllAlpha":true,"AutoComputeDomain":false}"#,
            false,
        ),
    ] {
        assert_eq!(has_rule(&chart_with(value)), expected, "{value}");
    }
}

#[test]
fn config_value_is_merged_over_the_defaults() {
    let documents =
        chart_with(r#"config={"webhook":{"port":9444},"leaderElection":{"leaseDuration":"30s"}}"#);
    let config = documents.config();
    assert_eq!(
        config["leaderElection"],
        json!({"leaderElect": true, "leaseDuration": "30s"})
    );
    assert_eq!(config["internalCertManagement"], json!({"enable": true}));
    let service = documents.get("Service", "lws-webhook-service");
    assert_eq!(service["spec"]["ports"][0]["targetPort"], 9444);
}

/// The configuration file is mounted with `subPath`, so a running pod never sees an update.
#[test]
fn changed_configuration_restarts_pods() {
    let checksum = |documents: &Documents| {
        documents.pod()["metadata"]["annotations"]["checksum/config"].clone()
    };
    assert!(checksum(default_chart()).is_string());
    assert_eq!(
        checksum(default_chart()),
        checksum(&chart_with("logLevel=3"))
    );
    let changed = chart_with(r#"config={"clientConnection":{"qps":50}}"#);
    assert_ne!(checksum(default_chart()), checksum(&changed));
}

#[test]
fn disruption_budget_requires_multiple_replicas() {
    let table = [
        ("replicaCount=1", false),
        ("replicaCount=2", true),
        ("replicaCount=2,pdb.enabled=false", false),
        ("podDisruptionBudget.enabled=false", false),
        // What `helm upgrade --reuse-values` makes of the defaults of a chart without `pdb`.
        ("podDisruptionBudget.enabled=true,pdb=null", true),
    ];
    for (values, has_budget) in table {
        let documents = template("lws", &["--set", values]);
        let budget = documents.find("PodDisruptionBudget", DEPLOYMENT);
        assert_eq!(budget.is_some(), has_budget, "{values}");
        if let Some(budget) = budget {
            assert_eq!(budget["spec"]["minAvailable"], 1);
        }
    }
}

#[test]
fn max_unavailable_replaces_min_available_in_the_disruption_budget() {
    for (value, min, max) in [
        ("pdb.minAvailable=2", json!(2), Value::Null),
        (r#"pdb.maxUnavailable="50%""#, Value::Null, json!("50%")),
        ("pdb.maxUnavailable=0", Value::Null, json!(0)),
    ] {
        let documents = chart_with(value);
        let spec = &documents.get("PodDisruptionBudget", DEPLOYMENT)["spec"];
        assert_eq!(spec["minAvailable"], min, "{value}");
        assert_eq!(spec["maxUnavailable"], max, "{value}");
        assert_eq!(spec["unhealthyPodEvictionPolicy"], "AlwaysAllow");
    }
}

#[test]
fn lease_timing_reaches_the_configuration() {
    let values = "--set=leaderElection.leaseDuration=60s,leaderElection.renewDeadline=40s,\
                  config.leaderElection.renewDeadline=45s";
    assert_eq!(
        template("lws", &[values]).config()["leaderElection"],
        json!({"leaderElect": true, "leaseDuration": "60s", "renewDeadline": "45s"})
    );
}

#[test]
fn renamed_service_account_keeps_its_permissions() {
    let documents = chart_with(r#"serviceAccount.name="own""#);
    documents.get("ServiceAccount", "own");
    assert_eq!(documents.pod()["spec"]["serviceAccountName"], "own");
    for document in &documents.0 {
        for subject in document["subjects"].as_array().into_iter().flatten() {
            assert_eq!(subject["name"], "own", "{document}");
        }
    }
}

#[test]
fn alerts_and_dashboard_are_optional_and_follow_the_names_of_the_release() {
    let values = [
        "--set=prometheusRule.enabled=true,grafanaDashboard.enabled=true,fullnameOverride=own",
        "--set=prometheusRule.extraLabels.team=ml,prometheusRule.runbookURL=https://example.com/t",
        "--set=config.leaderElection.resourceName=custom,grafanaDashboard.namespace=grafana",
    ];
    let documents = template("lws", &values);
    let rules = documents.get("PrometheusRule", "own-controller-manager-rules");
    assert_eq!(rules["metadata"]["labels"]["team"], "ml");
    let first = &rules["spec"]["groups"][0]["rules"][0];
    assert_eq!(
        first["annotations"]["runbook_url"],
        "https://example.com/t#lwsmanagerabsent"
    );
    let dashboard = documents.get("ConfigMap", "own-dashboard");
    assert_eq!(dashboard["metadata"]["namespace"], "grafana");
    assert_eq!(dashboard["metadata"]["labels"]["grafana_dashboard"], "1");
    let panels: Value =
        serde_json::from_str(dashboard["data"]["lws.json"].as_str().unwrap()).unwrap();
    for text in [rules.to_string(), panels.to_string()] {
        assert!(text.contains(r#"job=~\"own-controller-manager-metrics-service\""#));
        assert!(text.contains(r#"name=\"custom\""#));
    }

    for (kind, name) in [
        ("PrometheusRule", "lws-controller-manager-rules"),
        ("ConfigMap", "lws-dashboard"),
    ] {
        assert!(default_chart().find(kind, name).is_none(), "{name}");
    }
}

#[test]
fn configures_service_account_annotations_and_webhook_timeout() {
    let documents = chart_with(r#"serviceAccount.annotations={"a":"b"}"#);
    let account = documents.get("ServiceAccount", DEPLOYMENT);
    assert_eq!(account["metadata"]["annotations"], json!({"a": "b"}));
    for (documents, seconds) in [
        (default_chart(), 10),
        (&chart_with("webhook.timeoutSeconds=7"), 7),
    ] {
        for hook in documents.webhooks() {
            // The webhooks that can receive requests for unrelated objects have a fixed timeout.
            let name = &hook["name"];
            let expected = if name == "veviction.kb.io" || name == "vworkloadscale.kb.io" {
                5
            } else {
                seconds
            };
            assert_eq!(hook["timeoutSeconds"], expected, "{hook}");
        }
    }
}

#[test]
fn eviction_webhook_can_cover_kube_system() {
    for value in [
        "webhook.evictionsInKubeSystem=true",
        r#"webhook.namespaces=["kube-system"]"#,
    ] {
        let documents = chart_with(value);
        let mut hooks = documents.webhooks();
        let hook = hooks.find(|hook| hook["name"] == "veviction.kb.io");
        assert!(hook.unwrap().get("matchConditions").is_none(), "{value}");
    }
}

#[test]
fn rbac_role_follows_a_renamed_lease() {
    for value in [
        r#"config={"leaderElection":{"resourceName":"custom"}}"#,
        r#"extraArgs=["--leader-elect-resource-name=custom"]"#,
        r#"extraArgs=["--leader-elect-resource-name","custom","--pod-concurrency=2"]"#,
    ] {
        let documents = chart_with(value);
        let role = documents.get("Role", "lws-leader-election-role");
        assert_eq!(
            role["rules"][1]["resourceNames"],
            json!(["custom"]),
            "{value}"
        );
    }
}
