use std::sync::Arc;

use jiff::SignedDuration;
use kube::Client;
use kube::api::DynamicObject;
use kube::client::Body;
use rcgen::KeyPair;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::ca_bundle::desired_bundle;
use super::configuration::{other_server, with_bundle};
use super::issue::issue;
use super::rotation::RotationNeeded::{Both, Nothing, Server};
use super::rotation::{RotationNeeded, rotation_needed};
use super::x509::{certificate, der, expiry, is_signed_by, is_valid_for};
use super::*;
use crate::CertMetrics;

const NAME: &str = "lws-webhook-service.lws-system.svc";

fn now() -> jiff::Timestamp {
    "2026-06-01T12:00:00Z".parse().unwrap()
}

fn after_days(days: i64) -> jiff::Timestamp {
    now() + SignedDuration::from_hours(24 * days)
}

fn issued(needed: RotationNeeded, from: &CertBundle, at: jiff::Timestamp) -> CertBundle {
    issue(needed, from, NAME, at, &Lifetimes::default()).unwrap()
}

fn fresh() -> CertBundle {
    issued(Both, &CertBundle::default(), now())
}

/// Returns RSA certificates in upstream's format, which expire in 2125.
fn upstream() -> CertBundle {
    CertBundle {
        ca: include_bytes!("tests/upstream/ca.crt").to_vec(),
        ca_key: include_bytes!("tests/upstream/ca.key").to_vec(),
        server: include_bytes!("tests/upstream/tls.crt").to_vec(),
        server_key: include_bytes!("tests/upstream/tls.key").to_vec(),
    }
}

fn check(certs: &CertBundle, name: &str, at: jiff::Timestamp) -> RotationNeeded {
    rotation_needed(certs, name, at, &Lifetimes::default())
}

/// Changes the first byte of the DER data in a PEM file.
fn corrupted(bytes: &[u8]) -> Vec<u8> {
    let pem = String::from_utf8_lossy(bytes);
    pem.replacen("\nM", "\nN", 1).into_bytes()
}

#[test]
fn rotates_certificates_90_days_before_they_expire() {
    let before_expiry =
        |pem: &[u8], days: i64| expiry(pem).unwrap() - SignedDuration::from_hours(24 * days);
    let (valid, rsa) = (fresh(), upstream());
    for (days_left, for_server, for_ca) in [(91, Nothing, Nothing), (89, Server, Both)] {
        let at = before_expiry(&valid.server, days_left);
        assert_eq!(check(&valid, NAME, at), for_server);
        // Issue a recent server certificate, so that only the CA is about to expire.
        let at = before_expiry(&valid.ca, days_left);
        assert_eq!(check(&issued(Server, &valid, at), NAME, at), for_ca);
    }
    assert_eq!(check(&rsa, NAME, before_expiry(&rsa.server, 89)), Both);
}

#[test]
fn rotates_certificates_for_another_name() {
    // Upstream's RSA CA is never used for signing, so it is replaced too.
    for (certs, expected) in [(fresh(), Server), (upstream(), Both)] {
        assert_eq!(check(&certs, NAME, now()), Nothing);
        assert_eq!(check(&certs, "x.lws-system.svc", now()), expected);
    }
}

#[test]
fn rotates_corrupted_and_mismatched_certificates() {
    assert_eq!(check(&CertBundle::default(), NAME, now()), Both);
    let (valid, other) = (fresh(), fresh());
    for (server, server_key, case) in [
        (&valid.server, corrupted(&valid.server_key), "corrupted key"),
        (&valid.server, other.server_key.clone(), "mismatched key"),
        (&other.server, other.server_key.clone(), "another CA"),
    ] {
        let mut certs = valid.clone();
        (certs.server, certs.server_key) = (server.clone(), server_key);
        assert_eq!(check(&certs, NAME, now()), Server, "{case}");
    }
    for (ca, ca_key, case) in [
        (&valid.ca, corrupted(&valid.ca_key), "corrupted CA key"),
        (&valid.server, valid.server_key.clone(), "not a CA"),
    ] {
        let mut certs = valid.clone();
        (certs.ca, certs.ca_key) = (ca.clone(), ca_key);
        assert_eq!(check(&certs, NAME, now()), Both, "{case}");
    }
}

#[test]
fn renewing_the_server_certificate_keeps_the_ca() {
    let ca_only = CertBundle {
        server: Vec::new(),
        ..fresh()
    };
    let renewed = issued(Server, &ca_only, after_days(200));
    assert_eq!(check(&renewed, NAME, after_days(200)), Nothing);
    assert_eq!(renewed.ca, ca_only.ca);
    assert_eq!(renewed.ca_key, ca_only.ca_key);
    assert_eq!(issued(Nothing, &renewed, now()), renewed);
}

#[test]
fn issued_certificates_have_the_expected_fields() {
    let certs = fresh();
    for key in [&certs.ca_key, &certs.server_key] {
        let pem = std::str::from_utf8(key).unwrap();
        assert!(pem.starts_with("-----BEGIN PRIVATE KEY-----"), "PKCS#8");
        let key = KeyPair::from_pem(pem).unwrap();
        assert!(key.is_compatible(&rcgen::PKCS_ECDSA_P256_SHA256));
    }
    let (ca, server) = (der(&certs.ca), der(&certs.server));
    let (ca, server) = (ca.unwrap(), server.unwrap());
    let ca = certificate(&ca).unwrap();
    let server = certificate(&server).unwrap();
    assert_eq!(server.subject().to_string(), format!("CN={NAME}"));
    assert!(["CN=lws-ca, O=lws", "O=lws, CN=lws-ca"].contains(&ca.subject().to_string().as_str()));
    assert!(is_signed_by(&server, &ca) && is_signed_by(&ca, &ca));
    assert!(ca.is_ca() && !server.is_ca());
    for (issued, name, days, signs) in [(&ca, "lws-ca", 3650, true), (&server, NAME, 365, false)] {
        let not_before = issued.validity().not_before.timestamp();
        let not_after = issued.validity().not_after.timestamp();
        assert_eq!(not_before, now().as_second() - 3600);
        assert_eq!(not_after, after_days(days).as_second());
        assert!(is_valid_for(
            issued,
            now(),
            DAY * u32::try_from(days).unwrap() - Duration::from_secs(1)
        ));
        let names = issued.subject_alternative_name().unwrap().unwrap();
        assert_eq!(names.value.general_names.len(), 1);
        assert!(format!("{:?}", names.value.general_names).contains(name));
        let usage = issued.key_usage().unwrap().unwrap().value;
        assert!(usage.digital_signature());
        assert_eq!(usage.key_cert_sign(), signs);
        let extended = issued.extended_key_usage().unwrap();
        assert_eq!(
            extended.is_some_and(|usage| usage.value.server_auth),
            !signs
        );
        assert_eq!(issued.raw_serial().len(), 8);
    }
    assert_ne!(ca.raw_serial(), server.raw_serial());
    assert_ne!(certs.ca, fresh().ca, "serial numbers and keys are random");
}

#[test]
fn writing_the_secret_preserves_other_keys() {
    let secret = json!({"metadata": {"name": "s"}, "data": {"other": "eA==", "ca.crt": "eA=="}});
    let secret: Secret = serde_json::from_value(secret).unwrap();
    assert_eq!(CertBundle::from_secret(&secret).ca, b"x");
    let certs = fresh();
    let filled = certs.write_to(secret);
    assert_eq!(CertBundle::from_secret(&filled), certs);
    let keys: Vec<_> = filled.data.unwrap().into_keys().collect();
    assert_eq!(keys, ["ca.crt", "ca.key", "other", "tls.crt", "tls.key"]);
    assert_eq!(
        CertBundle::from_secret(&Secret::default()),
        CertBundle::default()
    );
}

#[test]
fn old_ca_stays_in_the_bundle_for_an_hour() {
    let lifetimes = Lifetimes::default();
    let (old, new) = (fresh().ca, fresh().ca);
    let minutes = |minutes| now() + SignedDuration::from_mins(minutes);
    let build = |injected: &[u8], served: Option<&[u8]>, at| {
        desired_bundle(injected, &new, served, at, &lifetimes)
    };
    assert_eq!(build(b"", None, now()), new, "the first CA");
    assert_eq!(build(b"no certificate", None, now()), new);
    assert_eq!(
        build(&upstream().server, None, now()),
        new,
        "only CAs issued by lws are kept"
    );

    let both = build(&old, None, minutes(1));
    assert!(both.starts_with(&new));
    assert!(contains_certificate(&both, &old));
    assert!(contains_certificate(&both, &new));
    assert_eq!(build(&both, None, minutes(59)), both, "nothing to write");
    assert_eq!(build(&both, Some(&new), minutes(59)), both);
    assert_eq!(
        build(&both, Some(&new), minutes(61)),
        new,
        "the old CA is removed"
    );
    assert_eq!(
        build(&new, Some(&old), minutes(61)),
        both,
        "a CA in use is kept"
    );
    assert_eq!(
        build(&upstream().ca, None, now()).len(),
        new.len() + upstream().ca.len()
    );
    assert!(!contains_certificate(&new, &old));
    assert!(!contains_certificate(b"", &old));
    assert!(!contains_certificate(&new, b""));
}

#[test]
fn webhooks_of_another_installation_are_detected_and_not_modified() {
    let entry = |namespace: &str| json!({"clientConfig": {"service": {"name": "lws-webhook-service", "namespace": namespace}}});
    let build = |entries: Value| -> DynamicObject {
        serde_json::from_value(json!({"metadata": {"name": "c"}, "webhooks": entries})).unwrap()
    };
    let (local, foreign) = (entry("lws-system"), entry("elsewhere"));
    let url = json!({"clientConfig": {"url": "https://127.0.0.1/x"}});
    let elsewhere = Some("lws-webhook-service.elsewhere.svc");
    for (entries, other, is_injected) in [
        (json!([local, local]), None, true),
        (json!([url]), None, true),
        (json!([foreign]), elsewhere, false),
        (json!([]), None, false),
    ] {
        let configuration = build(entries);
        assert_eq!(other_server(&configuration, NAME).as_deref(), other);
        let changed = with_bundle(&configuration, NAME, |_| b"bundle".to_vec());
        assert_eq!(changed.is_some(), is_injected, "{configuration:?}");
    }
}

struct NoObserver;

impl CertObserver for NoObserver {
    fn set_ca_injected(&self, _: bool) {}
    fn set_expiry(&self, _: &str, _: jiff::Timestamp) {}
    fn record_reconcile(&self, _: bool) {}
}

#[tokio::test(start_paused = true)]
async fn startup_fails_if_the_ca_cannot_be_injected() {
    let forbid =
        async |_: hyper::Request<Body>| hyper::Response::builder().status(403).body(Body::empty());
    let client = Client::new(tower::service_fn(forbid), "default");
    let config = RotatorConfig {
        namespace: "lws-system".to_owned(),
        secret: "lws-webhook-server-cert".to_owned(),
        server: NAME.to_owned(),
        lifetimes: Lifetimes::default(),
    };
    let metrics = CertMetrics::register(&prometheus::Registry::new()).unwrap();
    let store = Arc::new(CertStore::new(&metrics));
    let start = Instant::now();
    let error = CertSource::Secret(config)
        .run(&client, store, &NoObserver)
        .await
        .unwrap_err();
    assert_eq!(error.to_string(), "could not inject certs to webhooks");
    assert_eq!(start.elapsed().as_secs(), 1023, "the startup deadline");
}
