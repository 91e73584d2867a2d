//! The API requests and the response for an eviction of the worker `x-0-1`, whose leader is `x-0`.

use std::convert::Infallible;

use futures::FutureExt as _;
use http_body_util::BodyExt;
use serde_json::{Value, json};

use super::*;

const TOKEN: &str = "0123456789abcdef0123456789abcdef";

/// The endpoint, with an API server that answers every read with `object`, and every request if
/// `object` is a status with a `code`. Each budget is closed.
struct Fixture {
    evictions: Arc<Evictions>,
    /// The path and the body of each API request.
    requests: Arc<Mutex<Vec<(String, Value)>>>,
    refusals: Arc<Mutex<Vec<ObjectKey>>>,
}

impl Fixture {
    fn new(
        object: Value,
        decide: impl Fn(&EvictionRequest) -> EvictionDecision + Send + Sync + 'static,
    ) -> Self {
        let requests = Arc::new(Mutex::new(Vec::new()));
        let recorded = requests.clone();
        let api_server = move |request: axum::http::Request<kube::client::Body>| {
            let (recorded, object) = (recorded.clone(), object.clone());
            async move {
                let path = request.uri().path().to_owned();
                let body = request.into_body().collect().await.unwrap().to_bytes();
                let code = object["code"].as_u64();
                let response = if body.is_empty() || code.is_some() {
                    object
                } else {
                    json!({"status": "Success", "code": 201})
                };
                let body = serde_json::from_slice(&body).unwrap_or_default();
                recorded.lock().push((path, body));
                let mut response = Response::new(Body::from(response.to_string()));
                *response.status_mut() =
                    StatusCode::from_u16(code.unwrap_or(200).try_into().unwrap()).unwrap();
                Ok::<_, Infallible>(response)
            }
        };
        let client = Client::new(tower::service_fn(api_server), "default");
        let metrics = Metrics::register(&prometheus::Registry::new()).unwrap();
        let refusals = Arc::new(Mutex::new(Vec::new()));
        let reported = refusals.clone();
        let evictions = Evictions::new(client, metrics, decide, move |pod| {
            reported.lock().push(pod.clone());
        });
        evictions.token.set(TOKEN);
        Self {
            evictions,
            requests,
            refusals,
        }
    }

    /// Sends a review with a merge patch for its request. Returns `allowed` or the denial's code.
    async fn evict(&self, token: &str, patch: Value) -> String {
        let mut request = json!({"uid": "u", "namespace": "ns", "name": "x-0-1", "object": {}});
        json_patch::merge(&mut request, &patch);
        let body = Body::from(json!({"request": request}).to_string());
        let response = match self.evictions.respond(token, body).await {
            Ok(response) => response,
            Err(code) => return format!("HTTP {}", code.as_u16()),
        };
        let bytes = to_bytes(response.into_body(), MAX_BODY_BYTES)
            .await
            .unwrap();
        let review: Value = serde_json::from_slice(&bytes).unwrap();
        if review["response"]["allowed"] == true {
            "allowed".to_owned()
        } else {
            review["response"]["status"]["code"].to_string()
        }
    }

    fn paths(&self) -> Vec<String> {
        self.requests
            .lock()
            .iter()
            .map(|(path, _)| path.clone())
            .collect()
    }
}

const LEADER_EVICTION: &str = "/api/v1/namespaces/ns/pods/x-0/eviction";

fn evict_leader(_: &EvictionRequest) -> EvictionDecision {
    evict_leader_then(EvictionDecision::Wait)
}

fn evict_leader_then(then: EvictionDecision) -> EvictionDecision {
    EvictionDecision::EvictLeader {
        leader: ObjectKey::new("ns", "x-0"),
        uid: "leader-uid".into(),
        then: Box::new(then),
    }
}

#[tokio::test(start_paused = true)]
async fn worker_is_deleted_only_after_its_leader_was_really_evicted() {
    let refused = json!({"status": "Failure", "code": 429, "message": "closed"});
    for (response, is_dry_run, is_deleted) in [
        (Value::Null, false, true),
        (Value::Null, true, false),
        (refused, false, false),
    ] {
        let fixture = Fixture::new(response, |_| {
            evict_leader_then(EvictionDecision::DeleteWorker("worker-uid".into()))
        });
        let object = json!({"deleteOptions": {"gracePeriodSeconds": 5}});
        fixture
            .evict(TOKEN, json!({"dryRun": is_dry_run, "object": object}))
            .await;
        let options = json!({"gracePeriodSeconds": 5, "preconditions": {"uid": "worker-uid"}});
        let deletion = ("/api/v1/namespaces/ns/pods/x-0-1".to_owned(), options);
        assert_eq!(
            fixture.requests.lock().get(1),
            is_deleted.then_some(&deletion)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn worker_is_deleted_after_a_delayed_eviction_of_its_leader_by_another_request() {
    let evicted = Instant::now() + CACHE_DELAY * 3 / 2;
    let fixture = Fixture::new(Value::Null, move |_| {
        let deletion = EvictionDecision::DeleteWorker("worker-uid".into());
        if Instant::now() < evicted {
            evict_leader_then(deletion)
        } else {
            deletion
        }
    });
    *fixture.evictions.in_flight.lock() = BTreeSet::from([ObjectKey::new("ns", "x-0")]);
    fixture.evict(TOKEN, json!({})).await;
    assert_eq!(fixture.paths(), ["/api/v1/namespaces/ns/pods/x-0-1"]);
}

#[tokio::test]
async fn only_the_api_server_can_have_a_leader_evicted() {
    let fixture = Fixture::new(Value::Null, evict_leader);
    assert_eq!(fixture.evict(&"0".repeat(32), json!({})).await, "HTTP 403");
    assert!(fixture.paths().is_empty());
}

#[tokio::test]
async fn eviction_of_the_leader_is_a_dry_run_if_that_of_the_worker_is() {
    let in_options = json!({"object": {"deleteOptions": {"dryRun": ["All"]}}});
    for (patch, dry_run, expected) in [
        (json!({}), Value::Null, "429"),
        (json!({"dryRun": true}), json!(["All"]), "allowed"),
        (in_options, json!(["All"]), "allowed"),
    ] {
        let fixture = Fixture::new(Value::Null, evict_leader);
        assert_eq!(
            fixture.evict(TOKEN, patch.clone()).await,
            expected,
            "{patch}"
        );
        assert_eq!(fixture.paths(), [LEADER_EVICTION]);
        let options = fixture.requests.lock()[0].1["deleteOptions"].clone();
        assert_eq!(options["dryRun"], dry_run, "{patch}");
        assert_eq!(options["preconditions"], json!({"uid": "leader-uid"}));
    }
}

#[tokio::test]
async fn replacement_is_evicted_only_from_a_node_that_is_being_drained() {
    let read = "/api/v1/nodes/n";
    for (node, is_cordoned, paths, expected) in [
        ("n", true, vec![read, LEADER_EVICTION], "429"),
        ("n", false, vec![read], "404"),
    ] {
        let object =
            json!({"spec": {"unschedulable": is_cordoned}, "status": {"images": "not decoded"}});
        let fixture = Fixture::new(object, move |request| match request.is_node_draining {
            Some(true) => evict_leader(request),
            Some(false) => EvictionDecision::Replaced { is_bound: true },
            None => EvictionDecision::ReadNode {
                node: node.into(),
                created: Timestamp::UNIX_EPOCH,
            },
        });
        assert_eq!(
            fixture.evict(TOKEN, json!({})).await,
            expected,
            "{node:?} {is_cordoned}"
        );
        assert_eq!(fixture.paths(), paths);
    }
}

#[tokio::test]
async fn client_is_told_to_retry_if_the_cache_is_behind() {
    let unscheduled = EvictionDecision::Replaced { is_bound: false };
    let for_new = json!({"object": {"deleteOptions": {"preconditions": {"uid": "new"}}}});
    for (decision, uid, node, expected) in [
        (EvictionDecision::Conflict, "new", None, "429"),
        (EvictionDecision::Conflict, "old", None, "409"),
        (unscheduled.clone(), "new", Some("n"), "429"),
        (unscheduled, "new", None, "404"),
    ] {
        let spec = json!({"nodeName": node, "tolerations": "not decoded"});
        let stored = json!({"metadata": {"uid": uid}, "spec": spec});
        let fixture = Fixture::new(stored, move |_| decision.clone());
        let response = fixture.evict(TOKEN, for_new.clone()).await;
        assert_eq!(response, expected, "{uid} {node:?}");
    }
}

#[tokio::test]
async fn uncached_pod_waits_only_if_it_is_a_new_pod_of_an_lws() {
    let member = json!({"leaderworkerset.sigs.k8s.io/name": "x"});
    let new = Timestamp::now() + Duration::from_secs(3600);
    for (labels, created, expected) in [
        (member.clone(), new, "429"),
        (member, Timestamp::UNIX_EPOCH, "allowed"),
        (json!({}), new, "allowed"),
    ] {
        let pod = json!({"metadata": {
            "namespace": "ns", "name": "x-0-1", "labels": labels,
            "creationTimestamp": created.to_string(),
        }});
        let fixture = Fixture::new(pod, |_| EvictionDecision::Uncached);
        assert_eq!(fixture.evict(TOKEN, json!({})).await, expected, "{labels}");
    }
}

#[tokio::test]
async fn worker_is_left_to_the_api_server_if_its_leader_can_never_be_evicted() {
    for (code, expected) in [(403, "allowed"), (429, "429"), (500, "429")] {
        let status = json!({"status": "Failure", "code": code, "reason": "r", "message": "m"});
        let fixture = Fixture::new(status, evict_leader);
        assert_eq!(fixture.evict(TOKEN, json!({})).await, expected, "{code}");
    }
}

#[tokio::test]
async fn eviction_waits_for_a_surge_group_unless_it_is_a_dry_run_or_the_annotation_is_denied() {
    let failure = |code: u16| json!({"status": "Failure", "code": code, "message": "m"});
    for (response, is_dry_run, expected) in [
        (json!({"code": 200, "metadata": {}}), false, "429"),
        (failure(409), false, "429"),
        (failure(403), false, "allowed"),
        (Value::Null, true, "allowed"),
    ] {
        let fixture = Fixture::new(response.clone(), |request| {
            if request.skips_surge_eviction {
                return EvictionDecision::Allow;
            }
            EvictionDecision::MarkLeader {
                leader: ObjectKey::new("ns", "x-0"),
                patch: json!({"metadata": {}}),
                refusal: Some("waiting".to_owned()),
            }
        });
        // The request for a worker may be evicting the leader.
        *fixture.evictions.in_flight.lock() = BTreeSet::from([ObjectKey::new("ns", "x-0")]);
        let actual = fixture.evict(TOKEN, json!({"dryRun": is_dry_run})).await;
        assert_eq!(actual, expected, "{response}");
        let mark = (!is_dry_run).then_some("/api/v1/namespaces/ns/pods/x-0");
        assert_eq!(fixture.paths(), Vec::from_iter(mark));
    }
}

#[tokio::test(start_paused = true)]
async fn time_to_read_the_request_counts_against_the_response_timeout() {
    let stalled = tower::service_fn(|_: axum::http::Request<kube::client::Body>| {
        std::future::pending::<Result<Response, Infallible>>()
    });
    let client = Client::new(stalled, "default");
    let metrics = Metrics::register(&prometheus::Registry::new()).unwrap();
    let evictions = Evictions::new(client, metrics, evict_leader, |_| {});
    evictions.token.set(TOKEN);
    let body = Body::from_stream(futures::stream::once(async {
        tokio::time::sleep(RESPONSE_TIMEOUT / 2).await;
        let request = json!({"uid": "u", "namespace": "ns", "name": "x-0-1", "object": {}});
        Ok::<_, Infallible>(json!({"request": request}).to_string())
    }));
    let started = Instant::now();
    assert!(evictions.respond(TOKEN, body).await.is_ok());
    assert_eq!(started.elapsed().as_secs(), RESPONSE_TIMEOUT.as_secs());
}

#[tokio::test(start_paused = true)]
async fn unrelated_pod_is_allowed_even_if_the_cache_is_slow() {
    let fixture = Fixture::new(Value::Null, |_| {
        tokio::runtime::Handle::current().block_on(tokio::time::advance(RESPONSE_TIMEOUT * 2));
        EvictionDecision::Allow
    });
    assert_eq!(fixture.evict(TOKEN, json!({})).await, "allowed");
    assert_eq!(fixture.refusals.lock().len(), 1);
}

#[tokio::test]
async fn exited_pod_is_reported_as_gone() {
    let fixture = Fixture::new(Value::Null, |_| EvictionDecision::Exited);
    assert_eq!(fixture.evict(TOKEN, json!({})).await, "404");
}

#[tokio::test]
async fn refusal_is_counted_unless_the_eviction_is_a_dry_run() {
    let fixture = Fixture::new(Value::Null, |_| EvictionDecision::Allow);
    for patch in [json!({}), json!({"dryRun": true})] {
        assert_eq!(fixture.evict(TOKEN, patch).await, "allowed");
    }
    assert_eq!(*fixture.refusals.lock(), [ObjectKey::new("ns", "x-0-1")]);
}

#[tokio::test]
async fn leader_is_not_evicted_while_its_eviction_or_too_many_others_are_in_flight() {
    let others = |namespace: &str| {
        let names = (0..MAX_REQUESTS_PER_NAMESPACE).map(|index| format!("other-{index}"));
        names.map(|name| ObjectKey::new(namespace, &name)).collect()
    };
    for (in_flight, evictions) in [
        (BTreeSet::from([ObjectKey::new("ns", "x-0")]), 0),
        (others("ns"), 0),
        (others("other"), 1),
    ] {
        let fixture = Fixture::new(Value::Null, evict_leader);
        *fixture.evictions.in_flight.lock() = in_flight;
        assert_eq!(fixture.evict(TOKEN, json!({})).await, "429");
        assert_eq!(fixture.paths().len(), evictions);
    }
}

#[test]
fn evictions_wait_only_for_the_decisions_of_their_own_namespace() {
    const THREADS: usize = 4;
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder
        .max_blocking_threads(THREADS)
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let (_unblock_on_drop, blocked) = std::sync::mpsc::channel::<()>();
        let blocked = Mutex::new(blocked);
        let fixture = Fixture::new(Value::Null, move |request| {
            if &*request.pod.namespace == "slow" {
                let _ = blocked.lock().recv();
            }
            EvictionDecision::Allow
        });
        for _ in 0..2 * THREADS {
            let abandoned = fixture.evict(TOKEN, json!({"namespace": "slow"}));
            assert_eq!(abandoned.now_or_never(), None);
        }
        let other = timeout(Duration::from_secs(30), fixture.evict(TOKEN, json!({})));
        assert_eq!(other.await.unwrap(), "allowed");
    });
}
