//! TLS, certificates, connections and shutdown.

use std::net::{Ipv6Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use lws_webhook::certs::{CertFiles, CertificateError};
use lws_webhook::{Probe, Tls};
use prometheus::Registry;
use rustls::version::{TLS12, TLS13};
use serde_json::json;

use crate::client::{Ca, PausedRequest, Pem, TestServer, store};
use crate::reviews::{VALIDATE_LWS, create};

const PATH: &str = "/validate--v1-pod";

fn review() -> Vec<u8> {
    create(&json!({})).into_bytes()
}

#[tokio::test]
async fn negotiates_http_1_1_with_the_configured_certificate() {
    let server = TestServer::start().await;
    let connection = server.client().connect().await.unwrap();
    assert_eq!(
        connection.get_ref().1.alpn_protocol(),
        Some(b"http/1.1".as_slice()),
        "h2 was offered too"
    );
    assert!(
        server.client_trusting(&Ca::new()).connect().await.is_err(),
        "another CA must not verify the certificate"
    );
}

#[tokio::test]
async fn counts_requests_denials_and_certificate_reads() {
    let server = TestServer::start().await;
    server.client().post(PATH, &review()).await.unwrap();
    server.client().post(PATH, b"no review").await.unwrap();
    let object = json!({"metadata": {"name": "demo", "namespace": "default"}, "spec": {"replicas": -1, "leaderWorkerTemplate": {"size": 1}}});
    let body = create(&object);
    let denied = server.client().post(VALIDATE_LWS, body.as_bytes()).await;
    assert_eq!(denied.unwrap().json()["response"]["allowed"], false);
    assert!(server.certificates.set_pem(b"", b"").is_err());
    let scrape = prometheus::TextEncoder::new()
        .encode_to_string(&server.registry.gather())
        .unwrap();
    for line in [
        format!("controller_runtime_webhook_requests_total{{code=\"200\",webhook=\"{PATH}\"}} 2"),
        format!("controller_runtime_webhook_requests_total{{code=\"500\",webhook=\"{PATH}\"}} 0"),
        format!("controller_runtime_webhook_requests_in_flight{{webhook=\"{PATH}\"}} 0"),
        format!("controller_runtime_webhook_latency_seconds_count{{webhook=\"{PATH}\"}} 2"),
        "lws_admission_denied_total{field=\"replicas\",kind=\"leaderworkerset\"} 1".to_owned(),
        "controller_runtime_webhook_panics_total 0".to_owned(),
        "certwatcher_read_certificate_total 2".to_owned(),
        "certwatcher_read_certificate_errors_total 1".to_owned(),
    ] {
        assert!(scrape.contains(&line), "{line} is not in {scrape}");
    }
}

#[tokio::test]
async fn offers_the_configured_tls_versions() {
    for (min_version, has_1_2) in [("", true), ("VersionTLS12", true), ("VersionTLS13", false)] {
        let tls = Tls::from_config(min_version, &[]).unwrap();
        let server = TestServer::start_with(tls.clone()).await;
        let tls_1_2 = server.connect_with(&TLS12).await;
        assert_eq!(tls_1_2.is_ok(), has_1_2, "{tls:?}");
        server.connect_with(&TLS13).await.unwrap();
    }
}

#[tokio::test]
async fn cipher_suites_restrict_only_tls_1_2() {
    for suite in Tls::known_suites() {
        let name = suite.suite().as_str().unwrap();
        let tls = Tls::from_config("", &[name.to_owned()]).unwrap();
        let server = TestServer::start_with(tls).await;
        let tls_1_2 = server.connect_with(&TLS12).await;
        // The test certificate has an ECDSA key.
        assert_eq!(tls_1_2.is_ok(), name.contains("ECDSA"), "{name}");
        if let Ok(connection) = tls_1_2 {
            let used = connection.get_ref().1.negotiated_cipher_suite();
            assert_eq!(used, Some(suite));
        }
        server.connect_with(&TLS13).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renewal_under_load_fails_no_request() {
    let server = TestServer::start().await;
    let done = Arc::new(AtomicBool::new(false));
    let load: Vec<_> = (0..4)
        .map(|_| {
            let (client, done) = (server.client(), Arc::clone(&done));
            tokio::spawn(async move {
                let mut completed = 0;
                while !done.load(Ordering::Relaxed) {
                    let response = client.post(PATH, &review()).await.unwrap();
                    assert_eq!(response.json()["response"]["allowed"], true);
                    completed += 1;
                }
                completed
            })
        })
        .collect();
    for _ in 0..20 {
        server.renew();
        server.probe.ready().await.unwrap();
        assert_eq!(
            server.client().post(PATH, &review()).await.unwrap().status,
            200
        );
    }
    done.store(true, Ordering::Relaxed);
    for task in load {
        assert!(task.await.unwrap() > 0);
    }
}

#[tokio::test]
async fn probe_fails_once_the_server_stops() {
    let server = TestServer::start().await;
    let probe = server.probe.clone();
    probe.ready().await.unwrap();
    server.stop().await.unwrap();
    let error = probe.ready().await.unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::ConnectionRefused);
}

/// Simulates a pod without IPv6, where connecting to `::1` fails.
#[tokio::test]
async fn probe_falls_back_to_ipv4() {
    let server = TestServer::start().await;
    let everywhere = SocketAddr::from((Ipv6Addr::UNSPECIFIED, server.address.port()));
    let probe = Probe::new(everywhere, Arc::clone(&server.certificates));
    probe.ready().await.unwrap();
}

#[tokio::test]
async fn shutdown_completes_requests_and_closes_idle_connections() {
    let server = TestServer::start().await;
    let client = server.client();
    let idle = client.connect().await.unwrap();
    let open = PausedRequest::start(&client, PATH, &review()).await;
    let served = server.stop();
    tokio::task::yield_now().await;
    assert_eq!(open.finish().await["allowed"], true);
    served.await.unwrap();
    assert!(client.connect().await.is_err(), "the listener is closed");
    drop(idle);
}

fn write(dir: &Path, pem: &Pem) {
    std::fs::write(dir.join("tls.crt"), &pem.chain).unwrap();
    std::fs::write(dir.join("tls.key"), &pem.key).unwrap();
}

/// Creates an empty directory under the target directory.
fn dir(name: &str) -> std::path::PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(&dir).unwrap();
    dir
}

#[tokio::test]
async fn reloads_changed_files_and_ignores_invalid_ones() {
    let (ca, dir) = (Ca::new(), dir("reload"));
    let store = Arc::new(store(&Registry::new()));
    let mut files = CertFiles::new(dir.clone(), Arc::clone(&store));
    let error = files.reload().await.unwrap_err();
    assert!(matches!(error, CertificateError::Read { .. }));

    write(&dir, &ca.issue());
    assert!(files.reload().await.unwrap());
    assert!(!files.reload().await.unwrap(), "the files are unchanged");
    let first = store.leaf();

    let next = ca.issue();
    std::fs::write(dir.join("tls.crt"), &next.chain).unwrap();
    assert!(
        matches!(files.reload().await, Err(CertificateError::Pair(_))),
        "the new certificate does not match the old key"
    );
    assert_eq!(store.leaf(), first);
    std::fs::write(dir.join("tls.key"), &next.key).unwrap();
    assert!(files.reload().await.unwrap());
    assert_ne!(store.leaf(), first);

    std::fs::write(dir.join("tls.key"), "no key").unwrap();
    let error = files.reload().await.unwrap_err();
    assert!(matches!(error, CertificateError::Key(_)));
    std::fs::write(dir.join("tls.crt"), "").unwrap();
    let error = files.reload().await.unwrap_err();
    assert!(matches!(error, CertificateError::Certificate(_)));
}

#[tokio::test(start_paused = true)]
async fn polls_for_changed_files() {
    let (ca, dir) = (Ca::new(), dir("watch"));
    let store = Arc::new(store(&Registry::new()));
    write(&dir, &ca.issue());
    let mut files = CertFiles::new(dir.clone(), Arc::clone(&store));
    files.wait().await.unwrap();
    let first = store.leaf();
    write(&dir, &ca.issue());
    let poll = tokio::time::timeout(std::time::Duration::from_secs(15), files.watch());
    assert!(poll.await.is_err(), "the watch never returns");
    assert_ne!(store.leaf(), first);
}

#[tokio::test(start_paused = true)]
async fn waits_for_files_until_the_deadline() {
    let (ca, dir) = (Ca::new(), dir("wait"));
    let start = tokio::time::Instant::now();
    let mut never = CertFiles::new(dir.clone(), Arc::new(store(&Registry::new())));
    let error = never.wait().await.unwrap_err();
    assert_eq!(error.to_string(), "could not mount certs");
    let waited = start.elapsed().as_secs();
    assert!((8 * 60..=18 * 60).contains(&waited), "{waited} s");

    let store = Arc::new(store(&Registry::new()));
    let mut late = CertFiles::new(dir.clone(), Arc::clone(&store));
    let waiting = tokio::spawn(async move { late.wait().await });
    tokio::time::sleep(std::time::Duration::from_secs(5)).await;
    write(&dir, &ca.issue());
    waiting.await.unwrap().unwrap();
    assert!(store.leaf().is_some());
}
