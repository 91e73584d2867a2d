use super::*;

const HEADER: &str = "apiVersion: config.lws.x-k8s.io/v1\nkind: Configuration\n";

fn read(body: &str) -> Result<Configuration, String> {
    parse(&format!("{HEADER}{body}"))
        .map(|loaded| loaded.configuration)
        .map_err(|error| error.to_string())
}

#[test]
fn explicit_fields_override_only_their_defaults() {
    let check = |body: &str, edit: fn(&mut Configuration)| {
        let mut expected = Configuration::default();
        edit(&mut expected);
        assert_eq!(read(body).unwrap(), expected, "{body}");
    };
    check("", |_| {});
    check(
        "leaderElection: {resourceLock: '', resourceName: '', leaseDuration: 0s}",
        |_| {},
    );
    check(
        "leaderElection: {renewDeadline: 0s, retryPeriod: 0s}",
        |_| {},
    );
    check("webhook: {port: 9444}", |config| config.webhook.port = 9444);
    check("health: {healthProbeBindAddress: ':38081'}", |config| {
        config.health.health_probe_bind_address = ":38081".into();
    });
    check("metrics: {bindAddress: ':38080'}", |config| {
        config.metrics.bind_address = ":38080".into();
    });
    check("internalCertManagement: {enable: false}", |config| {
        config.internal_cert_management = InternalCertManagement {
            enable: false,
            webhook_service_name: None,
            webhook_secret_name: None,
        };
    });
    let names = "internalCertManagement: {webhookServiceName: a-b, webhookSecretName: c.d}";
    check(names, |config| {
        config.internal_cert_management.webhook_service_name = Some("a-b".into());
        config.internal_cert_management.webhook_secret_name = Some("c.d".into());
    });
    check("clientConnection: {qps: 50, burst: 100}", |config| {
        config.client_connection.qps = 50.0;
        config.client_connection.burst = 100;
    });
    let election = "leaderElection: {leaderElect: false, resourceName: test-id}";
    check(election, |config| {
        config.leader_election.leader_elect = false;
        config.leader_election.resource_name = "test-id".into();
    });
    let timings = "leaderElection: {leaseDuration: 5m, renewDeadline: 5m, retryPeriod: 5m}";
    check(timings, |config| {
        config.leader_election.lease_duration.0 = Duration::from_secs(300);
        config.leader_election.renew_deadline.0 = Duration::from_secs(300);
        config.leader_election.retry_period.0 = Duration::from_secs(300);
    });
}

#[test]
fn rejects_unknown_duplicate_and_mistyped_fields() {
    for (body, expected) in [
        (
            "invalidField: 1",
            "strict decoding error: invalidField: unknown field",
        ),
        ("webhook: {prot: 1}", "webhook.prot: unknown field"),
        (
            "groupKindConcurrency: {}",
            "groupKindConcurrency: unknown field",
        ),
        ("Webhook: {}", "Webhook: unknown field"),
        ("webhook: {port: 1}\nwebhook: {port: 2}", "webhook"),
        ("webhook: {port: 1}\nwebhook: {port: 2}", "already set"),
        (
            "webhook: {port: \"abc\"}",
            "webhook.port: invalid type: string",
        ),
        (
            "webhook: {port: 1.5}",
            "webhook.port: invalid type: floating point",
        ),
        ("webhook: [1]", "webhook: expected object, got list"),
        (
            "featureGates: {A: 1}",
            "featureGates.A: invalid type: integer",
        ),
        (
            "tls: {cipherSuites: [1]}",
            "tls.cipherSuites[0]: invalid type: integer",
        ),
        (
            "leaderElection: {retryPeriod: soon}",
            "leaderElection.retryPeriod: invalid duration \"soon\"",
        ),
    ] {
        let error = read(body).expect_err(body);
        assert!(error.contains(expected), "{body}: {error}");
    }
}

#[test]
fn rejects_other_kinds_of_documents() {
    for (yaml, expected) in [
        (
            "apiVersion: config.lws.x-k8s.io/v2\nkind: Configuration",
            "no kind \"Configuration\" is registered for version",
        ),
        (
            "apiVersion: config.lws.x-k8s.io/v1\nkind: Other",
            "no kind \"Other\" is registered for version",
        ),
        (
            "apiVersion: v1\nkind: Configuration",
            "registered for version \"v1\"",
        ),
        (
            "apiVersion: config.lws.x-k8s.io/v1",
            "Object 'Kind' is missing",
        ),
        ("kind: Configuration", "apiVersion"),
        ("", "Object 'Kind' is missing"),
        ("not: [valid", "line"),
    ] {
        let error = parse(yaml).expect_err(yaml).to_string();
        assert!(error.contains(expected), "{yaml}: {error}");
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
            "internalCertManagement: {webhookServiceName: 0-invalid}",
            vec!["internalCertManagement.webhookServiceName: Invalid value: \"0-invalid\""],
        ),
        (
            "internalCertManagement: {webhookSecretName: \":)\"}",
            vec!["internalCertManagement.webhookSecretName: Invalid value: \":)\""],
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
                "featureGates[Nope]: Unsupported value: \"Nope\": supported values: AllAlpha, AllBeta, AutoComputeDomain, ClaimDeletion, DisruptionPolicy, WorkloadAwareScheduling",
            ],
        ),
        (
            "webhook: {port: 0}\nfeatureGates: {Nope: true}\ngangSchedulingManagement: {}",
            vec!["webhook.port", "featureGates[Nope]", required],
        ),
    ] {
        let error = read(body).expect_err(body);
        for part in expected {
            assert!(error.contains(part), "{body}: {error}");
        }
    }
}

#[test]
fn accepts_known_values_and_ignores_unused_names() {
    for body in [
        "gangSchedulingManagement: {schedulerProvider: volcano}",
        "gangSchedulingManagement: {schedulerProvider: kubernetes}",
        "internalCertManagement: {enable: false, webhookServiceName: 0-invalid, webhookSecretName: \":)\"}",
        "featureGates: {AllAlpha: true, WorkloadAwareScheduling: false}",
    ] {
        read(body).expect(body);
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
