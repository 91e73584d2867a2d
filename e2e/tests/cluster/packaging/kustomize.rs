//! Renders `config/` with and without its optional components.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use lws_e2e::fixtures::documents::{Documents, chart_with, kustomize, template};
use lws_e2e::fixtures::overlays::{render_edited, uncomment, with_cert_manager};
use lws_testenv::workspace_root;
use serde_json::{Value, json};

/// Returns the unmodified `config/default`.
fn default_overlay() -> &'static Documents {
    static RENDERED: OnceLock<Documents> = OnceLock::new();
    RENDERED.get_or_init(|| kustomize(&workspace_root().join("config/default")))
}

#[test]
fn installs_the_expected_objects() {
    let roles = |kind: &str| {
        ["admin", "editor", "viewer"].map(|access| format!("ClusterRole//lws-{kind}-{access}-role"))
    };
    let mut expected: BTreeSet<String> = [
        "Namespace//lws-system",
        "ServiceAccount/lws-system/lws-controller-manager",
        "ClusterRole//lws-manager-role",
        "ClusterRole//lws-proxy-role",
        "ClusterRole//lws-metadata-writer",
        "ClusterRoleBinding//lws-metadata-writer",
        // Kustomize gives these two a namespace, which the API server ignores.
        "ValidatingAdmissionPolicy/lws-system/lws-metadata-protection",
        "ValidatingAdmissionPolicyBinding/lws-system/lws-metadata-protection",
        "ClusterRole//lws-metrics-reader",
        "ClusterRoleBinding//lws-manager-rolebinding",
        "ClusterRoleBinding//lws-proxy-rolebinding",
        "ClusterRoleBinding//lws-metrics-reader-rolebinding",
        "Role/lws-system/lws-leader-election-role",
        "RoleBinding/lws-system/lws-leader-election-rolebinding",
        "Role/lws-system/lws-certificates-role",
        "RoleBinding/lws-system/lws-certificates-rolebinding",
        "PodDisruptionBudget/lws-system/lws-controller-manager",
        "ConfigMap/lws-system/lws-manager-config",
        "Secret/lws-system/lws-webhook-server-cert",
        "Service/lws-system/lws-webhook-service",
        "Service/lws-system/lws-controller-manager-metrics-service",
        "Deployment/lws-system/lws-controller-manager",
        "MutatingWebhookConfiguration//lws-mutating-webhook-configuration",
        "ValidatingWebhookConfiguration//lws-validating-webhook-configuration",
    ]
    .map(str::to_owned)
    .into();
    expected.extend(roles("leaderworkerset"));
    expected.extend(roles("disaggregatedset"));
    assert_eq!(default_overlay().names(), expected);
    assert_eq!(
        default_overlay()
            .get("Secret", "lws-webhook-server-cert")
            .get("data"),
        None
    );
    let services = [
        (
            "lws-webhook-service",
            json!([{"port": 443, "protocol": "TCP", "targetPort": 9443}]),
        ),
        (
            "lws-controller-manager-metrics-service",
            json!([{"name": "https", "port": 8443, "protocol": "TCP", "targetPort": 8443}]),
        ),
    ];
    for (name, ports) in services {
        assert_eq!(
            default_overlay().get("Service", name)["spec"]["ports"],
            ports
        );
    }
}

#[test]
fn deployment_has_the_expected_settings() {
    let deployment = default_overlay().get("Deployment", "lws-controller-manager");
    let labels = json!({
        "control-plane": "controller-manager",
        "app.kubernetes.io/name": "lws",
        "app.kubernetes.io/instance": "lws",
    });
    assert_eq!(deployment["spec"]["replicas"], 2);
    assert_eq!(deployment["spec"]["selector"]["matchLabels"], labels);
    let metadata = json!({
        "labels": labels,
        "annotations": {"kubectl.kubernetes.io/default-container": "manager"},
    });
    let secret =
        json!({"secretName": "lws-webhook-server-cert", "defaultMode": 0o644, "optional": true});
    let spec = json!({
        "serviceAccountName": "lws-controller-manager",
        "terminationGracePeriodSeconds": 10,
        "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
        "volumes": [
            {"name": "manager-config", "configMap": {"name": "lws-manager-config"}},
            {"name": "cert", "secret": secret},
        ],
    });
    let config = "controller_manager_config.yaml";
    let cert_dir = "/tmp/k8s-webhook-server/serving-certs";
    let get = |path: &str| json!({"path": path, "port": 8081});
    let container = json!({
        "name": "manager",
        "command": ["/manager"],
        "args": [format!("--config=/{config}"), "--zap-log-level=2"],
        "ports": [
            {"name": "webhook-server", "containerPort": 9443, "protocol": "TCP"},
            {"name": "metrics", "containerPort": 8443, "protocol": "TCP"},
        ],
        "livenessProbe": {
            "httpGet": get("/healthz"), "initialDelaySeconds": 15, "periodSeconds": 20,
        },
        "readinessProbe": {
            "httpGet": get("/readyz"), "initialDelaySeconds": 5, "periodSeconds": 10,
        },
        "resources": {"limits": {"memory": "1Gi"}, "requests": {"cpu": "100m", "memory": "256Mi"}},
        "securityContext": {
            "allowPrivilegeEscalation": false,
            "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"]},
        },
        "volumeMounts": [
            {"name": "manager-config", "mountPath": format!("/{config}"), "subPath": config},
            {"name": "cert", "mountPath": cert_dir, "readOnly": true},
        ],
    });
    let pod = default_overlay().pod();
    for (actual, expected) in [
        (&pod["metadata"], metadata),
        (&pod["spec"], spec),
        (default_overlay().container(), container),
    ] {
        for (field, value) in expected.as_object().unwrap() {
            assert_eq!(&actual[field], value, "{field}");
        }
    }
    let spread = &pod["spec"]["affinity"]["podAntiAffinity"];
    let term = &spread["preferredDuringSchedulingIgnoredDuringExecution"][0]["podAffinityTerm"];
    assert_eq!(term["topologyKey"], "kubernetes.io/hostname");
    assert_eq!(pod["spec"].get("priorityClassName"), None);
}

#[test]
fn selectors_match_only_this_installation() {
    let labels = &default_overlay().pod()["metadata"]["labels"];
    let budget = default_overlay().get("PodDisruptionBudget", "lws-controller-manager");
    assert_eq!(budget["spec"]["minAvailable"], 1);
    assert_eq!(&budget["spec"]["selector"]["matchLabels"], labels);
    for service in [
        "lws-webhook-service",
        "lws-controller-manager-metrics-service",
    ] {
        assert_eq!(
            &default_overlay().get("Service", service)["spec"]["selector"],
            labels
        );
    }
}

/// Expands lines of the form `API groups | resources | verbs` into `group/resource verb` entries.
fn granted(rules: &str) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for rule in rules.trim().lines() {
        let column = |index: usize| rule.split('|').nth(index).unwrap().split_whitespace();
        for group in column(0) {
            for resource in column(1) {
                all.extend(column(2).map(|verb| format!("{group}/{resource} {verb}")));
            }
        }
    }
    all
}

/// Expands a role into `group/resource verb` entries.
fn permissions(role: &Value) -> BTreeSet<String> {
    let strings = |value: &Value| -> Vec<String> {
        let list = value.as_array().into_iter().flatten();
        list.map(|text| text.as_str().unwrap().to_owned()).collect()
    };
    let mut all = BTreeSet::new();
    for rule in role["rules"].as_array().unwrap() {
        for group in strings(&rule["apiGroups"]) {
            for resource in strings(&rule["resources"]) {
                let group = if group.is_empty() { "core" } else { &group };
                all.extend(
                    strings(&rule["verbs"])
                        .iter()
                        .map(|verb| format!("{group}/{resource} {verb}")),
                );
            }
        }
    }
    all
}

/// The rules of the manager's ClusterRole, in the format of [`granted`].
const MANAGER: &str = "
core | namespaces | list watch
core | nodes | get list watch
core | pods | create delete get list patch watch
core | pods/status | patch
core | pods/finalizers | update
core | services | create delete get list patch watch
core | pods/eviction | create
core | resourcequotas | list
policy | poddisruptionbudgets | create delete get list patch watch
core | persistentvolumeclaims | delete get list patch watch
core | events | list
events.k8s.io | events | create patch
authentication.k8s.io | selfsubjectreviews | create
admissionregistration.k8s.io | mutatingwebhookconfigurations | get list update watch
admissionregistration.k8s.io | validatingwebhookconfigurations | get list update watch
apps | statefulsets controllerrevisions | create delete get list patch watch
apps | deployments | create delete get list patch watch
apps | replicasets | list patch watch
apps | statefulsets/status | patch
leaderworkerset.x-k8s.io | leaderworkersets | create delete get list patch watch
leaderworkerset.x-k8s.io | leaderworkersets/status | patch
leaderworkerset.x-k8s.io | leaderworkersets/finalizers | update
disaggregatedset.x-k8s.io | disaggregatedsets | list patch watch
disaggregatedset.x-k8s.io | disaggregatedsetrolescalers | create delete get list patch watch
disaggregatedset.x-k8s.io | disaggregatedsets/status | patch
disaggregatedset.x-k8s.io | disaggregatedsetrolescalers/status | patch
disaggregatedset.x-k8s.io | disaggregatedsets/finalizers | update
scheduling.k8s.io | workloads podgroups | create delete get list patch watch";

#[test]
fn manager_has_exactly_the_expected_permissions() {
    let role = default_overlay().get("ClusterRole", "lws-manager-role");
    assert_eq!(permissions(role), granted(MANAGER));
    let certificates = default_overlay().get("Role", "lws-certificates-role");
    assert_eq!(
        permissions(certificates),
        granted("core | secrets | get list update watch")
    );
    assert_eq!(
        certificates["rules"][0]["resourceNames"],
        json!(["lws-webhook-server-cert"])
    );
}

#[test]
fn rbac_roles_for_metrics_and_leader_election_are_bound_to_the_manager() {
    let reviews = "
        authentication.k8s.io | tokenreviews | create
        authorization.k8s.io | subjectaccessreviews | create";
    assert_eq!(
        permissions(default_overlay().get("ClusterRole", "lws-proxy-role")),
        granted(reviews)
    );
    let metrics = &default_overlay().get("ClusterRole", "lws-metrics-reader")["rules"];
    assert_eq!(
        metrics,
        &json!([{"nonResourceURLs": ["/metrics"], "verbs": ["get"]}])
    );
    let election = "coordination.k8s.io | leases | create get list update watch";
    assert_eq!(
        permissions(default_overlay().get("Role", "lws-leader-election-role")),
        granted(election)
    );
    let account = json!([{
        "kind": "ServiceAccount", "name": "lws-controller-manager", "namespace": "lws-system",
    }]);
    for (kind, role) in [
        ("ClusterRoleBinding", "lws-manager-role"),
        ("ClusterRoleBinding", "lws-proxy-role"),
        ("ClusterRoleBinding", "lws-metrics-reader"),
        ("RoleBinding", "lws-leader-election-role"),
        ("RoleBinding", "lws-certificates-role"),
    ] {
        let name = format!("{}-rolebinding", role.trim_end_matches("-role"));
        let binding = default_overlay().get(kind, &name);
        assert_eq!(binding["subjects"], account, "{name}");
        assert_eq!(binding["roleRef"]["name"], role, "{name}");
    }
}

#[test]
fn user_facing_cluster_roles_are_aggregated() {
    let ds_resources = "disaggregatedsets disaggregatedsetrolescalers";
    let read_write = "create delete get list patch update watch";
    for (set, resources) in [
        ("leaderworkerset", "leaderworkersets"),
        ("disaggregatedset", ds_resources),
    ] {
        let status = resources
            .split(' ')
            .map(|resource| format!("{resource}/status"))
            .collect::<Vec<_>>()
            .join(" ");
        let scale = format!("{}/scale", resources.split(' ').next_back().unwrap());
        for (access, aggregate, verbs, scaling) in [
            ("admin", "admin", "*", "get patch update"),
            ("editor", "edit", read_write, "get patch update"),
            ("viewer", "view", "get list watch", "get"),
        ] {
            let role = default_overlay().get("ClusterRole", &format!("lws-{set}-{access}-role"));
            let expected = granted(&format!(
                "{set}.x-k8s.io | {resources} | {verbs}
                 {set}.x-k8s.io | {status} | get
                 {set}.x-k8s.io | {scale} | {scaling}"
            ));
            assert_eq!(permissions(role), expected, "{set} {access}");
            let label = format!("rbac.authorization.k8s.io/aggregate-to-{aggregate}");
            assert_eq!(role["metadata"]["labels"][label.as_str()], "true");
        }
    }
}

#[test]
fn webhooks_point_to_the_service() {
    // The configuration, the webhook's name and path, its `group/resources`, and its operations.
    let table = [
        (
            "Mutating",
            "mleaderworkerset.kb.io",
            "/mutate-leaderworkerset-x-k8s-io-v1-leaderworkerset",
            "leaderworkerset.x-k8s.io/leaderworkersets",
            json!(["CREATE", "UPDATE"]),
        ),
        (
            "Mutating",
            "mdisaggregatedset.kb.io",
            "/mutate-disaggregatedset-x-k8s-io-v1-disaggregatedset",
            "disaggregatedset.x-k8s.io/disaggregatedsets",
            json!(["CREATE", "UPDATE"]),
        ),
        (
            "Mutating",
            "mpod.kb.io",
            "/mutate--v1-pod",
            "/pods",
            json!(["CREATE"]),
        ),
        (
            "Mutating",
            "mstatefulset.kb.io",
            "/mutate-apps-v1-statefulset",
            "apps/statefulsets,deployments",
            json!(["UPDATE"]),
        ),
        (
            "Validating",
            "vworkload.kb.io",
            "/validate-apps-v1-workload",
            "apps/statefulsets,deployments",
            json!(["UPDATE"]),
        ),
        (
            "Validating",
            "vworkloadscale.kb.io",
            "/validate-apps-v1-workload",
            "apps/statefulsets/scale,deployments/scale",
            json!(["UPDATE"]),
        ),
        (
            "Validating",
            "vleaderworkersetscale.kb.io",
            "/validate-apps-v1-workload",
            "leaderworkerset.x-k8s.io/leaderworkersets/scale",
            json!(["UPDATE"]),
        ),
        (
            "Validating",
            "vleaderworkerset.kb.io",
            "/validate-leaderworkerset-x-k8s-io-v1-leaderworkerset",
            "leaderworkerset.x-k8s.io/leaderworkersets",
            json!(["CREATE", "UPDATE", "DELETE"]),
        ),
        (
            "Validating",
            "vdisaggregatedset.kb.io",
            "/validate-disaggregatedset-x-k8s-io-v1-disaggregatedset",
            "disaggregatedset.x-k8s.io/disaggregatedsets",
            json!(["CREATE", "UPDATE", "DELETE"]),
        ),
    ];
    let expected_count = table.len();
    for (kind, name, path, resource, operations) in table {
        let configuration = default_overlay().webhook_configuration(kind);
        let hooks = configuration["webhooks"].as_array().unwrap();
        let hook = hooks.iter().find(|hook| hook["name"] == name).unwrap();
        let service =
            json!({"name": "lws-webhook-service", "namespace": "lws-system", "path": path});
        assert_eq!(hook["clientConfig"], json!({"service": service}), "{name}");
        let (group, resources) = resource.split_once('/').unwrap();
        let rule = json!({
            "apiGroups": [group], "apiVersions": ["v1"], "operations": operations,
            "resources": Vec::from_iter(resources.split(',')), "scope": "*",
        });
        assert_eq!(hook["rules"], json!([rule]));
        let is_optional = matches!(
            name,
            "mstatefulset.kb.io" | "mdisaggregatedset.kb.io" | "vworkloadscale.kb.io"
        );
        let policy = if is_optional { "Ignore" } else { "Fail" };
        assert_eq!(hook["failurePolicy"], policy);
        assert_eq!(hook["sideEffects"], "None");
        assert_eq!(hook["admissionReviewVersions"], json!(["v1"]));
        assert_eq!(
            hook.get("objectSelector").is_some(),
            matches!(
                name,
                "mstatefulset.kb.io" | "mpod.kb.io" | "vworkload.kb.io"
            )
        );
    }
    let (eviction, others): (Vec<_>, Vec<_>) = default_overlay()
        .webhooks()
        .partition(|hook| hook["name"] == "veviction.kb.io");
    assert_eq!(others.len(), expected_count);
    // The manager adds a path with a secret token, which a path in the manifest would overwrite.
    let service = json!({"name": "lws-webhook-service", "namespace": "lws-system"});
    assert_eq!(eviction[0]["clientConfig"], json!({"service": service}));
    assert_eq!(eviction[0]["failurePolicy"], "Ignore");
    let condition = &eviction[0]["matchConditions"][0]["expression"];
    assert_eq!(condition, "request.namespace != 'kube-system'");
}

#[test]
fn default_webhooks_leave_the_namespace_selector_to_other_field_managers() {
    for hook in default_overlay().webhooks() {
        assert!(hook.get("namespaceSelector").is_none(), "{hook}");
    }
}

#[test]
fn provides_the_directories_that_overlays_refer_to() {
    let config = workspace_root().join("config");
    for dir in [
        "default",
        "rbac",
        "manager",
        "webhook",
        "internalcert",
        "certmanager",
        "components/computedomain",
        "components/prometheus",
        "components/volcano",
        "prometheus",
    ] {
        let file = config.join(dir).join("kustomization.yaml");
        assert!(file.is_file(), "{dir}");
    }
    assert!(
        config
            .join("manager/controller_manager_config.yaml")
            .is_file()
    );
    assert!(config.join("samples").is_dir());
    assert!(workspace_root().join("crds/kustomization.yaml").is_file());
}

#[test]
fn cert_manager_can_be_enabled() {
    let documents = with_cert_manager();
    assert_eq!(
        documents.config()["internalCertManagement"],
        json!({"enable": false})
    );
    assert!(
        documents
            .find("Secret", "lws-webhook-server-cert")
            .is_none()
    );
    documents.get("Issuer", "lws-selfsigned-issuer");
    let serving = &documents.get("Certificate", "lws-serving-cert")["spec"];
    assert_eq!(serving["secretName"], "webhook-server-cert");
    assert_eq!(serving["issuerRef"]["name"], "lws-selfsigned-issuer");
    let service = "lws-webhook-service.lws-system.svc";
    assert_eq!(
        serving["dnsNames"],
        json!([service, format!("{service}.cluster.local")])
    );
    let metrics = &documents.get("Certificate", "lws-metrics-cert")["spec"];
    assert_eq!(metrics["secretName"], "metrics-server-cert");
    assert_eq!(metrics["commonName"], "lws-metrics");
    assert_eq!(
        metrics["dnsNames"][0],
        "lws-controller-manager-metrics-service.lws-system.svc"
    );
    for kind in ["Mutating", "Validating"] {
        let configuration = documents.webhook_configuration(kind);
        assert_eq!(
            configuration["metadata"]["annotations"]["cert-manager.io/inject-ca-from"],
            "lws-system/lws-serving-cert"
        );
    }
    let volumes = documents.pod()["spec"]["volumes"].as_array().unwrap();
    let secrets: Vec<_> = volumes
        .iter()
        .filter_map(|volume| volume["secret"]["secretName"].as_str())
        .collect();
    assert!(
        secrets.contains(&"webhook-server-cert") && secrets.contains(&"metrics-server-cert"),
        "{secrets:?}"
    );
}

#[test]
fn namespace_can_be_changed() {
    let documents =
        render_edited(|text| text.replace("namespace: lws-system", "namespace: tenant"));
    documents.get("Namespace", "tenant");
    let text = serde_json::to_string(&documents.0).unwrap();
    assert!(!text.contains("lws-system") && !text.contains("\"system\""));
}

#[test]
fn components_add_their_permissions() {
    let documents = render_edited(|text| uncomment(text, "# - ../components/volcano"));
    let volcano = "scheduling.volcano.sh | podgroups | create delete get list patch watch";
    let priorities = "scheduling.k8s.io | priorityclasses | list watch";
    let domains = "resource.nvidia.com | computedomains | create delete get list patch watch";
    assert_eq!(
        permissions(documents.get("ClusterRole", "lws-manager-role")),
        granted(&format!("{MANAGER}\n{volcano}\n{priorities}\n{domains}"))
    );
}

#[test]
fn prometheus_can_be_enabled() {
    let documents = render_edited(|text| text.replace("# - ../prometheus", "- ../prometheus"));
    let monitor =
        &documents.get("ServiceMonitor", "lws-controller-manager-metrics-monitor")["spec"];
    assert_eq!(
        monitor,
        &json!({
            "endpoints": [{
                "path": "/metrics", "port": "https", "scheme": "https",
                "bearerTokenFile": "/var/run/secrets/kubernetes.io/serviceaccount/token",
                "tlsConfig": {"insecureSkipVerify": true}, "honorLabels": true,
            }],
            "selector": {"matchLabels": {"control-plane": "controller-manager"}},
        })
    );
    documents.get("PrometheusRule", "lws-controller-manager-rules");
    let dashboard = documents.get("ConfigMap", "lws-dashboard");
    assert_eq!(dashboard["metadata"]["labels"]["grafana_dashboard"], "1");
    let role = documents.get("Role", "lws-prometheus-k8s");
    let discovery = "core | services endpoints pods | get list watch";
    assert_eq!(permissions(role), granted(discovery));
    let subjects = documents.get("RoleBinding", "lws-prometheus-k8s")["subjects"].to_string();
    for account in ["prometheus-k8s", "prometheus-operator", "monitoring"] {
        assert!(subjects.contains(account), "{subjects}");
    }
}

/// The CRDs of cert-manager and the Prometheus Operator may not be installed.
#[test]
fn default_installation_uses_only_built_in_apis() {
    let groups: BTreeSet<_> = default_overlay()
        .0
        .iter()
        .map(|document| document["apiVersion"].as_str().unwrap())
        .collect();
    let known = [
        "v1",
        "apps/v1",
        "policy/v1",
        "rbac.authorization.k8s.io/v1",
        "admissionregistration.k8s.io/v1",
    ];
    assert_eq!(groups, BTreeSet::from(known));
}

#[test]
fn optional_components_add_a_priority_class_and_a_network_policy() {
    let documents = render_edited(|text| uncomment(text, "# - ../components/volcano"));
    let pod = documents.pod();
    assert_eq!(pod["spec"]["priorityClassName"], "system-cluster-critical");
    let chart = chart_with(
        r#"networkPolicy={"enabled":true,"webhookFrom":[{"ipBlock":{"cidr":"API_SERVER_CIDR"}}]}"#,
    );
    let [policy, from_chart] =
        [&documents, &chart].map(|all| &all.get("NetworkPolicy", "lws-controller-manager")["spec"]);
    assert_eq!(
        policy["podSelector"]["matchLabels"],
        pod["metadata"]["labels"]
    );
    assert_eq!(policy, from_chart);
}

#[test]
fn optional_features_can_be_switched_off() {
    let minimal = kustomize(&workspace_root().join("config/minimal"));
    let values = [
        "--set=featureGates.DisruptionPolicy=false,featureGates.ClaimDeletion=false",
        "--set=rbac.gangScheduling=false,rbac.aggregateToEdit=false",
    ];
    let chart = template("lws", &values);
    let optional = "
        core | persistentvolumeclaims | delete
        core | pods/eviction | create
        policy | poddisruptionbudgets | create delete get patch
        scheduling.k8s.io | workloads podgroups | create delete get list patch watch";
    for documents in [&minimal, &chart] {
        let role = documents.get("ClusterRole", "lws-manager-role");
        assert_eq!(permissions(role), &granted(MANAGER) - &granted(optional));
        let text = json!(documents.0).to_string();
        assert!(!text.contains("veviction.kb.io") && text.contains("vworkload.kb.io"));
        assert!(!text.contains(r#"aggregate-to-edit":"true""#));
    }
    let arguments = minimal.container()["args"].to_string();
    for gate in ["DisruptionPolicy", "ClaimDeletion"] {
        assert!(arguments.contains(&format!("--feature-gates={gate}=false")));
        assert_eq!(chart.config()["featureGates"][gate], false);
    }
}

fn namespace_selector(operator: &str, name: &str) -> Value {
    let key = "kubernetes.io/metadata.name";
    json!({"matchExpressions": [{"key": key, "operator": operator, "values": [name]}]})
}

#[test]
fn policy_covers_exactly_the_namespaces_that_the_webhooks_skip() {
    let kustomized = render_edited(|text| {
        text.replace("components:\n", "components:\n- ../components/namespaces\n")
    });
    let chart = chart_with(r#"webhook.namespaces=["default"]"#);
    let [policy, from_chart] = [&kustomized, &chart].map(|documents| {
        for hook in documents.webhooks() {
            assert_eq!(
                hook["namespaceSelector"],
                namespace_selector("In", "default")
            );
        }
        let name = documents
            .0
            .iter()
            .filter_map(|binding| binding["spec"]["policyName"].as_str())
            .find(|name| !name.contains("metadata-protection"));
        &documents.get("ValidatingAdmissionPolicy", name.unwrap())["spec"]
    });
    let others = namespace_selector("NotIn", "default");
    assert_eq!(policy["matchConstraints"]["namespaceSelector"], others);
    assert_eq!(policy, from_chart);
}
