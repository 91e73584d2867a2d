use std::sync::{Arc, Mutex};

use http::{Method, Request, Response, StatusCode};
use kube::client::Body;
use serde_json::{Value, json};
use tokio::sync::oneshot;

use super::*;

/// A fake API server with one Lease. Watch requests hang.
#[derive(Clone, Default)]
struct Server(Arc<Mutex<Stored>>);

#[derive(Default)]
struct Stored {
    lease: Option<Value>,
    version: u64,
    /// If true, every request hangs.
    is_down: bool,
    /// If set, every request fails with 503, and this counts the GETs of the Lease.
    rejected: Option<u32>,
}

/// Requests hang after this many rejections. A busy retry loop would otherwise keep the paused
/// clock from advancing, and the test would never finish.
const MAX_REJECTIONS: u32 = 1000;

impl Server {
    fn client(&self) -> Client {
        let server = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let server = server.clone();
            async move { server.handle(request).await }
        });
        Client::new(service, "default")
    }

    async fn handle(&self, request: Request<Body>) -> Result<Response<Body>, tower::BoxError> {
        let (head, body) = request.into_parts();
        let query = head.uri.query().unwrap_or_default();
        if query.contains("watch=true") || self.stored().is_down {
            std::future::pending::<()>().await;
        }
        let is_read = !head.uri.path().ends_with("/leases");
        let rejected = self.stored().rejected.as_mut().map(|rejected| {
            *rejected += u32::from(is_read);
            *rejected
        });
        match rejected {
            Some(MAX_REJECTIONS..) => std::future::pending().await,
            Some(_) => {
                let response = Response::builder().status(StatusCode::SERVICE_UNAVAILABLE);
                return Ok(response.body(Body::empty())?);
            }
            None => {}
        }
        let sent =
            serde_json::from_slice::<Value>(&body.collect_bytes().await?).unwrap_or_default();
        let (code, response) = self.stored().respond(&head.method, head.uri.path(), sent);
        Ok(Response::builder()
            .status(code)
            .body(Body::from(response.to_string().into_bytes()))?)
    }

    fn stored(&self) -> std::sync::MutexGuard<'_, Stored> {
        self.0.lock().unwrap()
    }

    fn spec(&self, field: &str) -> Value {
        self.stored().lease.as_ref().unwrap()["spec"][field].clone()
    }

    fn put(&self, spec: Value) {
        self.stored().store(json!({"metadata": {"name": LeaderElection::default().resource_name, "namespace": "lws-system", "uid": "u"}, "spec": spec}));
    }
}

impl Stored {
    fn store(&mut self, mut lease: Value) -> Value {
        self.version += 1;
        lease["metadata"]["resourceVersion"] = json!(self.version.to_string());
        self.lease = Some(lease.clone());
        lease
    }

    fn respond(&mut self, method: &Method, path: &str, sent: Value) -> (StatusCode, Value) {
        let failure = |code: u16, reason: &str| json!({"kind": "Status", "status": "Failure", "code": code, "reason": reason, "message": reason});
        if path.ends_with("/events") {
            return (StatusCode::CREATED, json!({"metadata": {}}));
        }
        match *method {
            Method::GET if path.ends_with("/leases") => {
                let version = self.version.max(1).to_string();
                (
                    StatusCode::OK,
                    json!({"metadata": {"resourceVersion": version}, "items": self.lease.iter().collect::<Vec<_>>()}),
                )
            }
            Method::GET => match &self.lease {
                Some(lease) => (StatusCode::OK, lease.clone()),
                None => (StatusCode::NOT_FOUND, failure(404, "NotFound")),
            },
            Method::POST => (StatusCode::CREATED, self.store(sent)),
            _ => {
                let current = self
                    .lease
                    .as_ref()
                    .map(|lease| lease["metadata"]["resourceVersion"].clone());
                if current == Some(sent["metadata"]["resourceVersion"].clone()) {
                    (StatusCode::OK, self.store(sent))
                } else {
                    (StatusCode::CONFLICT, failure(409, "Conflict"))
                }
            }
        }
    }
}

fn election(server: &Server, fence: &Fence) -> Election {
    let metrics = ElectionMetrics {
        is_leader: IntGauge::new("elected", "elected").unwrap(),
        slow_path: IntCounter::new("slow", "slow").unwrap(),
    };
    let settings = LeaderElection::default();
    Election::new(server.client(), &settings, fence.clone(), metrics).unwrap()
}

type Running = tokio::task::JoinHandle<Result<(), LeaseError>>;

/// Runs a candidate, and returns a receiver that completes when it is elected.
fn start_candidate(server: &Server, fence: &Fence) -> (Running, oneshot::Receiver<()>) {
    let (sender, elected) = oneshot::channel();
    let on_elected = move || sender.send(()).unwrap();
    let running = election(server, fence).run(on_elected, std::future::pending());
    (tokio::spawn(running), elected)
}

/// Returns whether the fence, which every writer checks, considers the Lease held.
fn may_write(fence: &Fence) -> bool {
    fence.admit(Instant::now()).is_ok()
}

#[tokio::test(start_paused = true)]
async fn creates_renews_and_releases_the_lease() {
    let (server, fence) = (Server::default(), Fence::pending());
    let election = election(&server, &fence);
    let identity = election.identity.clone();
    let leader_gauge = election.metrics.is_leader.clone();
    let (on_elected, elected) = oneshot::channel();
    let (release, released) = oneshot::channel::<()>();
    let on_elected = move || on_elected.send(()).unwrap();
    let running = tokio::spawn(election.run(on_elected, async move {
        let _ = released.await;
    }));
    elected.await.unwrap();
    assert!(may_write(&fence));
    assert_eq!(server.spec("holderIdentity"), json!(identity));
    assert_eq!(server.spec("leaseDurationSeconds"), json!(15));
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert!(may_write(&fence), "the Lease was not renewed");
    assert_eq!(leader_gauge.get(), 1);

    release.send(()).unwrap();
    running.await.unwrap().unwrap();
    assert_eq!(leader_gauge.get(), 0);
    assert!(!may_write(&fence));
    assert_eq!(server.spec("holderIdentity"), json!(""));
    assert_eq!(server.spec("leaseDurationSeconds"), json!(1));
    assert_eq!(server.spec("leaseTransitions"), json!(0));
}

#[tokio::test(start_paused = true)]
async fn takes_over_after_the_holders_lease_duration() {
    let (server, fence) = (Server::default(), Fence::pending());
    let long_ago = "2020-01-01T00:00:00.000000Z";
    server.put(json!({"holderIdentity": "other", "leaseDurationSeconds": 20, "renewTime": long_ago, "leaseTransitions": 4}));
    let start = Instant::now();
    let (running, mut elected) = start_candidate(&server, &fence);
    tokio::time::sleep(Duration::from_secs(19)).await;
    assert!(
        elected.try_recv().is_err(),
        "expiry must use the local clock, not renewTime"
    );
    elected.await.unwrap();
    assert!(start.elapsed() < Duration::from_secs(23));
    assert_eq!(server.spec("leaseTransitions"), json!(5));
    running.abort();
}

#[tokio::test(start_paused = true)]
async fn loses_leadership_after_the_renew_deadline() {
    let (server, fence) = (Server::default(), Fence::pending());
    let (running, elected) = start_candidate(&server, &fence);
    elected.await.unwrap();
    let start = Instant::now();
    server.stored().is_down = true;
    let result = running.await.unwrap();
    assert!(matches!(result, Err(LeaseError::Lost)));
    assert!(
        start.elapsed() <= Duration::from_secs(15),
        "{:?}",
        start.elapsed()
    );
    assert!(!may_write(&fence));
}

#[tokio::test(start_paused = true)]
async fn loses_leadership_to_another_holder() {
    let (server, fence) = (Server::default(), Fence::pending());
    let (running, elected) = start_candidate(&server, &fence);
    elected.await.unwrap();
    server.put(json!({"holderIdentity": "other", "leaseDurationSeconds": 15}));
    let result = running.await.unwrap();
    assert!(matches!(result, Err(LeaseError::Lost)));
    assert_eq!(server.spec("holderIdentity"), json!("other"));
}

#[tokio::test(start_paused = true)]
async fn retries_failed_reads_after_the_retry_period() {
    let (server, fence) = (Server::default(), Fence::pending());
    server.stored().rejected = Some(0);
    let (running, elected) = start_candidate(&server, &fence);
    tokio::time::sleep(Duration::from_secs(60)).await;
    let rejected = server.stored().rejected.take().unwrap();
    assert!((29..=31).contains(&rejected), "{rejected} reads in 60s");
    elected.await.unwrap();
    running.abort();
}

#[test]
fn only_the_leases_lock_is_supported() {
    assert!(check_lock("leases").is_ok());
    for (lock, expected) in [
        ("endpoints", "migrate to leases"),
        ("configmaps", "migrate to leases"),
        ("endpointsleases", "migrate to leases"),
        ("configmapsleases", "migrate to leases"),
        ("other", "invalid lock type"),
    ] {
        let error = check_lock(lock).expect_err(lock).to_string();
        assert!(error.contains(expected), "{error}");
    }
}
