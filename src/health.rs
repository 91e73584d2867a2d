//! Serves `/healthz` and `/readyz` in the response format of Kubernetes components.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Router;
use axum::extract::{RawQuery, Request, State};
use axum::http::StatusCode;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::time::Instant;

use crate::config;

/// Liveness fails if the last heartbeat is older than this.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_CONNECTIONS: usize = 128;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);

/// The state behind the probes, which each component updates.
#[derive(Debug)]
pub struct Health {
    last_heartbeat: Mutex<Instant>,
    caches: AtomicBool,
    webhooks: AtomicBool,
    ca_injected: AtomicBool,
    stopping: AtomicBool,
}

impl Default for Health {
    fn default() -> Self {
        Self {
            last_heartbeat: Mutex::new(Instant::now()),
            caches: AtomicBool::new(false),
            webhooks: AtomicBool::new(false),
            ca_injected: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
        }
    }
}

impl Health {
    /// Records that every informer has completed its initial LIST.
    pub fn set_caches_synced(&self) {
        self.caches.store(true, Ordering::Relaxed);
    }

    /// Records whether the admission server is serving. True if webhooks are disabled.
    pub fn set_webhooks_ready(&self, is_serving: bool) {
        self.webhooks.store(is_serving, Ordering::Relaxed);
    }

    /// Records whether the webhook configurations trust the serving certificate's CA. True if the
    /// manager does not inject the CA.
    pub fn set_ca_injected(&self, ca_injected: bool) {
        self.ca_injected.store(ca_injected, Ordering::Relaxed);
    }

    /// Fails readiness from now on, so that the pod is removed from the Service endpoints.
    pub fn set_stopping(&self) {
        self.stopping.store(true, Ordering::Relaxed);
    }

    /// Records heartbeats indefinitely. They stop if the Tokio runtime stalls.
    pub async fn heartbeat(&self) {
        let mut interval = tokio::time::interval(HEARTBEAT_INTERVAL);
        loop {
            interval.tick().await;
            *self.last_heartbeat.lock() = Instant::now();
        }
    }

    fn liveness_checks(&self) -> Vec<Check> {
        let is_responsive = self.last_heartbeat.lock().elapsed() < HEARTBEAT_TIMEOUT;
        vec![("healthz", true), ("eventloop", is_responsive)]
    }

    fn readiness_checks(&self) -> Vec<Check> {
        vec![
            ("readyz", true),
            (
                "webhooks",
                self.webhooks.load(Ordering::Relaxed) && self.ca_injected.load(Ordering::Relaxed),
            ),
            ("caches", self.caches.load(Ordering::Relaxed)),
            ("shutdown", !self.stopping.load(Ordering::Relaxed)),
        ]
    }
}

/// The name of a check, and whether it passes.
type Check = (&'static str, bool);

/// Serves probes until the process exits.
pub async fn serve(listener: TcpListener, health: Arc<Health>, names: &config::Health) {
    let probes = Arc::new(Probes {
        health,
        liveness: with_slash(&names.liveness_endpoint_name),
        readiness: with_slash(&names.readiness_endpoint_name),
    });
    let router = Router::new().fallback(handle).with_state(probes);
    lws_webhook::Server::new(listener, router, MAX_CONNECTIONS)
        .serve(std::future::pending())
        .await;
}

/// Adds the leading slash, which is optional in the configuration.
fn with_slash(name: &str) -> String {
    format!("/{}", name.trim_start_matches('/'))
}

struct Probes {
    health: Arc<Health>,
    liveness: String,
    readiness: String,
}

async fn handle(
    State(probes): State<Arc<Probes>>,
    RawQuery(query): RawQuery,
    request: Request,
) -> (StatusCode, String) {
    let path = request.uri().path();
    let query = query.unwrap_or_default();
    if let Some(name) = check_name(path, &probes.liveness) {
        respond(&probes.health.liveness_checks(), name, &query)
    } else if let Some(name) = check_name(path, &probes.readiness) {
        respond(&probes.health.readiness_checks(), name, &query)
    } else {
        not_found()
    }
}

fn not_found() -> (StatusCode, String) {
    (StatusCode::NOT_FOUND, "404 page not found\n".to_owned())
}

/// Returns the check that `path` selects under `endpoint`, or an empty string for all checks.
fn check_name<'a>(path: &'a str, endpoint: &str) -> Option<&'a str> {
    let rest = path.strip_prefix(endpoint)?;
    if rest.is_empty() {
        Some("")
    } else {
        rest.strip_prefix('/')
    }
}

/// Builds the response for the check `name`, or for all checks if it is empty. As in
/// controller-runtime, the summary line starts with `healthz` on both endpoints.
fn respond(checks: &[Check], name: &str, query: &str) -> (StatusCode, String) {
    if !name.is_empty() {
        return match checks.iter().find(|(known, _)| *known == name) {
            Some((_, true)) => (StatusCode::OK, "ok".to_owned()),
            Some((_, false)) => (
                StatusCode::INTERNAL_SERVER_ERROR,
                "internal server error: reason withheld\n".to_owned(),
            ),
            None => not_found(),
        };
    }
    let parameters: Vec<(&str, &str)> = query
        .split('&')
        .map(|part| part.split_once('=').unwrap_or((part, "")))
        .collect();
    let is_excluded = |check: &str| parameters.contains(&("exclude", check));
    let lines: String = checks
        .iter()
        .map(|(check, passes)| match (is_excluded(check), passes) {
            (true, _) => format!("[+]{check} excluded: ok\n"),
            (false, true) => format!("[+]{check} ok\n"),
            (false, false) => format!("[-]{check} failed: reason withheld\n"),
        })
        .collect();
    let fails = |&(check, passes): &Check| !passes && !is_excluded(check);
    if checks.iter().any(fails) {
        let body = format!("{lines}healthz check failed\n");
        (StatusCode::INTERNAL_SERVER_ERROR, body)
    } else if parameters.iter().any(|(name, _)| *name == "verbose") {
        (StatusCode::OK, format!("{lines}healthz check passed\n"))
    } else {
        (StatusCode::OK, "ok".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;

    use super::*;

    const SYNCED: [Check; 2] = [("readyz", true), ("caches", true)];
    const UNSYNCED: [Check; 2] = [("readyz", true), ("caches", false)];

    #[test]
    fn responses_support_verbose_exclude_and_single_checks() {
        let passed = "[+]readyz ok\n[+]caches ok\nhealthz check passed\n";
        let failed = "[+]readyz ok\n[-]caches failed: reason withheld\nhealthz check failed\n";
        let excluded = "[+]readyz ok\n[+]caches excluded: ok\nhealthz check passed\n";
        let withheld = "internal server error: reason withheld\n";
        for (checks, name, query, code, body) in [
            (SYNCED, "", "", 200, "ok"),
            (SYNCED, "", "verbose=1", 200, passed),
            (SYNCED, "", "verbose", 200, passed),
            (SYNCED, "readyz", "", 200, "ok"),
            (SYNCED, "other", "", 404, "404 page not found\n"),
            (UNSYNCED, "", "", 500, failed),
            (UNSYNCED, "", "exclude=caches", 200, "ok"),
            (UNSYNCED, "", "exclude=caches&verbose=1", 200, excluded),
            (UNSYNCED, "readyz", "", 200, "ok"),
            (UNSYNCED, "caches", "", 500, withheld),
        ] {
            let (status, actual) = respond(&checks, name, query);
            assert_eq!((status.as_u16(), &*actual), (code, body), "{name}?{query}");
        }
    }

    #[test]
    fn path_selects_a_check() {
        assert_eq!(check_name("/readyz", "/readyz"), Some(""));
        assert_eq!(check_name("/readyz/caches", "/readyz"), Some("caches"));
        assert_eq!(check_name("/readyzz", "/readyz"), None);
        assert_eq!(check_name("/", "/readyz"), None);
        assert_eq!(with_slash("test"), "/test");
    }

    #[test]
    fn ready_only_when_synced_serving_and_not_stopping() {
        let health = Health::default();
        let is_ready =
            |health: &Health| health.readiness_checks().iter().all(|(_, passes)| *passes);
        assert!(!is_ready(&health));
        health.set_caches_synced();
        assert!(!is_ready(&health));
        health.set_webhooks_ready(true);
        assert!(!is_ready(&health));
        health.set_ca_injected(true);
        assert!(is_ready(&health));
        health.set_stopping();
        assert!(!is_ready(&health));
    }

    #[tokio::test(start_paused = true)]
    async fn liveness_fails_when_heartbeats_stop() {
        let health = Arc::new(Health::default());
        let is_live = |health: &Health| health.liveness_checks().iter().all(|(_, passes)| *passes);
        let heartbeat = tokio::spawn({
            let health = health.clone();
            async move { health.heartbeat().await }
        });
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert!(is_live(&health));
        heartbeat.abort();
        tokio::time::sleep(Duration::from_secs(36)).await;
        assert!(!is_live(&health));
    }

    #[tokio::test]
    async fn serves_the_configured_paths() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let names = config::Health {
            readiness_endpoint_name: "test".into(),
            ..config::Health::default()
        };
        let health = Arc::new(Health::default());
        let server = tokio::spawn(async move { serve(listener, health, &names).await });
        for (path, code) in [
            ("/healthz", "200"),
            ("/test", "500"),
            ("/test/readyz", "200"),
            ("/readyz", "404"),
        ] {
            let mut stream = TcpStream::connect(address).await.unwrap();
            let request = format!("GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
            stream.write_all(request.as_bytes()).await.unwrap();
            let mut response = String::new();
            stream.read_to_string(&mut response).await.unwrap();
            assert_eq!(response.split(' ').nth(1), Some(code), "{path}: {response}");
        }
        server.abort();
    }
}
