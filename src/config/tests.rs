use super::*;

const HEAD: &str = "apiVersion: config.lws.x-k8s.io/v1\nkind: Configuration\n";

fn read(body: &str) -> Result<Configuration, String> {
    parse(&format!("{HEAD}{body}"))
        .map(|loaded| loaded.configuration)
        .map_err(|error| error.to_string())
}

#[test]
fn explicit_fields_override_only_their_defaults() {
    let default = Configuration::default();
    assert_eq!(read("").unwrap(), default);

    let four = read(
        "health: {healthProbeBindAddress: \":38081\"}\nmetrics: {bindAddress: \":38080\"}\n\
         leaderElection: {leaderElect: true, resourceName: test-id}\nwebhook: {port: 9444}\n",
    )
    .unwrap();
    let mut expected = default.clone();
    expected.health.health_probe_bind_address = ":38081".into();
    expected.metrics.bind_address = ":38080".into();
    expected.leader_election.resource_name = "test-id".into();
    expected.webhook.port = 9444;
    assert_eq!(four, expected);

    let off = read("internalCertManagement: {enable: false}")
        .unwrap()
        .internal_cert_management;
    assert_eq!(
        off,
        InternalCertManagement {
            enable: false,
            webhook_service_name: None,
            webhook_secret_name: None
        }
    );

    let named = read(
        "internalCertManagement: {enable: true, webhookServiceName: a-b, webhookSecretName: c.d}",
    )
    .unwrap();
    assert_eq!(
        named
            .internal_cert_management
            .webhook_service_name
            .as_deref(),
        Some("a-b")
    );
    assert_eq!(
        named
            .internal_cert_management
            .webhook_secret_name
            .as_deref(),
        Some("c.d")
    );

    let election = read("leaderElection: {leaderElect: false}")
        .unwrap()
        .leader_election;
    assert_eq!(
        election,
        LeaderElection {
            leader_elect: false,
            ..LeaderElection::default()
        }
    );

    let client = read("clientConnection: {qps: 50, burst: 100}")
        .unwrap()
        .client_connection;
    assert_eq!(
        client,
        ClientConnection {
            qps: 50.0,
            burst: 100
        }
    );

    let timing =
        read("leaderElection: {leaseDuration: 5m, renewDeadline: 5m, retryPeriod: 5m}").unwrap();
    assert_eq!(
        timing.leader_election.retry_period.0,
        Duration::from_secs(300)
    );
}

#[test]
fn rejects_unknown_duplicate_and_mistyped_fields() {
    for (text, expected) in [
        (
            format!("{HEAD}invalidField: 1"),
            "strict decoding error: invalidField: unknown field",
        ),
        (
            format!("{HEAD}webhook: {{prot: 1}}"),
            "webhook.prot: unknown field",
        ),
        (
            format!("{HEAD}groupKindConcurrency: {{}}"),
            "groupKindConcurrency: unknown field",
        ),
        (format!("{HEAD}Webhook: {{}}"), "Webhook: unknown field"),
        (
            format!("{HEAD}webhook: {{port: 1}}\nwebhook: {{port: 2}}"),
            "webhook",
        ),
        (
            format!("{HEAD}webhook: {{port: 1}}\nwebhook: {{port: 2}}"),
            "already set",
        ),
        (
            "apiVersion: config.lws.x-k8s.io/v2\nkind: Configuration".into(),
            "no kind \"Configuration\" is registered for version",
        ),
        (
            "apiVersion: config.lws.x-k8s.io/v1\nkind: Other".into(),
            "no kind \"Other\" is registered for version",
        ),
        (
            "apiVersion: v1\nkind: Configuration".into(),
            "registered for version \"v1\"",
        ),
        (
            "apiVersion: config.lws.x-k8s.io/v1".into(),
            "Object 'Kind' is missing",
        ),
        ("kind: Configuration".into(), "apiVersion"),
        (String::new(), "Object 'Kind' is missing"),
        ("not: [valid".into(), "line"),
        (
            format!("{HEAD}webhook: {{port: \"abc\"}}"),
            "webhook.port: invalid type: string",
        ),
        (
            format!("{HEAD}webhook: {{port: 1.5}}"),
            "webhook.port: invalid type: floating point",
        ),
        (
            format!("{HEAD}webhook: [1]"),
            "webhook: expected object, got list",
        ),
        (
            format!("{HEAD}featureGates: {{A: 1}}"),
            "featureGates.A: invalid type: integer",
        ),
        (
            format!("{HEAD}tls: {{cipherSuites: [1]}}"),
            "tls.cipherSuites[0]: invalid type: integer",
        ),
        (
            format!("{HEAD}leaderElection: {{retryPeriod: soon}}"),
            "leaderElection.retryPeriod: invalid duration \"soon\"",
        ),
    ] {
        let error = parse(&text).expect_err(&text).to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn reports_unreadable_files() {
    let missing = load("/nonexistent/lws.yaml").unwrap_err().to_string();
    assert!(missing.contains("/nonexistent/lws.yaml"), "{missing}");
    let dir = load(&std::env::temp_dir().display().to_string())
        .unwrap_err()
        .to_string();
    assert!(dir.contains("directory"), "{dir}");
}

#[test]
fn v1alpha1_has_the_same_fields() {
    let text =
        "apiVersion: config.lws.x-k8s.io/v1alpha1\nkind: Configuration\nwebhook: {port: 1234}";
    let loaded = parse(text).unwrap();
    assert!(loaded.is_deprecated_version);
    assert_eq!(loaded.configuration, read("webhook: {port: 1234}").unwrap());
}

#[test]
fn empty_addresses_and_nulls_use_defaults() {
    let read = read(
        "metrics: {bindAddress: \"\"}\nhealth: {healthProbeBindAddress: \"\"}\nwebhook:\ntls: null",
    )
    .unwrap();
    assert_eq!(read, Configuration::default());
}

#[test]
fn reports_all_invalid_values() {
    let required = "schedulerProvider: Required value: must be set when gang scheduling is enabled";
    for (body, expected) in [
        ("gangSchedulingManagement: {}", vec![required]),
        (
            "gangSchedulingManagement: {schedulerProvider: \"\"}",
            vec![required],
        ),
        (
            "gangSchedulingManagement: {schedulerProvider: other}",
            vec![
                "schedulerProvider: Unsupported value: \"other\": supported values: kubernetes, volcano",
            ],
        ),
        (
            "gangSchedulingManagement: {schedulerProvider: volcano}",
            vec![],
        ),
        (
            "gangSchedulingManagement: {schedulerProvider: kubernetes}",
            vec![],
        ),
        (
            "internalCertManagement: {webhookServiceName: 0-invalid}",
            vec!["internalCertManagement.webhookServiceName: Invalid value: \"0-invalid\""],
        ),
        (
            "internalCertManagement: {webhookSecretName: \":)\"}",
            vec!["internalCertManagement.webhookSecretName: Invalid value: \":)\""],
        ),
        (
            "internalCertManagement: {enable: false, webhookServiceName: 0-invalid, webhookSecretName: \":)\"}",
            vec![],
        ),
        (
            "webhook: {port: 0}",
            vec!["webhook.port: Invalid value: 0: must be between 1 and 65535"],
        ),
        (
            "webhook: {port: 65536}",
            vec!["webhook.port: Invalid value: 65536"],
        ),
        (
            "clientConnection: {qps: 1e300}",
            vec!["clientConnection.qps: Invalid value: inf: must fit in 32 bits"],
        ),
        (
            "featureGates: {Nope: true}",
            vec![
                "featureGates[Nope]: Unsupported value: \"Nope\": supported values: AllAlpha, AllBeta, WorkloadAwareScheduling",
            ],
        ),
        (
            "featureGates: {AllAlpha: true, WorkloadAwareScheduling: false}",
            vec![],
        ),
        (
            "webhook: {port: 0}\nfeatureGates: {Nope: true}\ngangSchedulingManagement: {}",
            vec!["webhook.port", "featureGates[Nope]", required],
        ),
    ] {
        match read(body) {
            Ok(_) => assert!(expected.is_empty(), "{body}: accepted"),
            Err(error) => {
                assert!(!expected.is_empty(), "{body}: {error}");
                expected
                    .iter()
                    .for_each(|part| assert!(error.contains(part), "{body}: {error}"));
            }
        }
    }
}

#[test]
fn logged_configuration_round_trips() {
    let configuration =
        read("leaderElection: {leaseDuration: 5m}\nfeatureGates: {AllAlpha: true}").unwrap();
    let yaml = configuration.to_yaml();
    assert!(yaml.contains("leaseDuration: 300s"), "{yaml}");
    assert_eq!(parse(&yaml).unwrap().configuration, configuration);
}

#[test]
fn empty_path_loads_the_defaults() {
    let loaded = load("").unwrap();
    assert_eq!(loaded.configuration, Configuration::default());
    assert!(!loaded.is_deprecated_version);
}
