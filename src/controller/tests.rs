//! These tests have one async thread, so they fail if a reconcile runs on it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use lws_cache::{Change, Triggers};
use lws_model::Pod;
use lws_runtime::Runtime;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::task::JoinHandle;

use super::*;
use crate::runtime::Watched;

const TIMEOUT: Duration = Duration::from_secs(30);

struct Fixture {
    runtime: Arc<SharedRuntime>,
    metrics: Arc<Metrics>,
    shutdown: CancellationToken,
    task: JoinHandle<()>,
    finished: UnboundedReceiver<String>,
}

impl Fixture {
    fn start(concurrency: usize, reconcile: impl Fn(&ObjectKey) + Send + Sync + 'static) -> Self {
        let runtime = Arc::new(SharedRuntime::new(concurrency, 1, 1));
        runtime.update(Runtime::start_leading);
        let (metrics, shutdown) = (Arc::new(Metrics::new().unwrap()), CancellationToken::new());
        metrics.register_runtime(&runtime);
        let (sender, finished) = unbounded_channel();
        let task = tokio::spawn(run(
            runtime.clone(),
            metrics.clone(),
            shutdown.clone(),
            move |_, key| {
                reconcile(key);
                let _ = sender.send(key.to_string());
                ReconcileOutcome::NotFound
            },
        ));
        Self {
            runtime,
            metrics,
            shutdown,
            task,
            finished,
        }
    }

    fn enqueue(&self, namespace: &str, count: usize) {
        let keys = (0..count).map(|index| ObjectKey::new(namespace, &index.to_string()));
        let triggers = Triggers {
            lws: keys.collect(),
            ..Triggers::default()
        };
        self.runtime
            .update(|runtime, now| runtime.enqueue(triggers, now));
    }

    async fn next_finished(&mut self) -> String {
        tokio::time::timeout(TIMEOUT, self.finished.recv())
            .await
            .unwrap()
            .unwrap()
    }
}

#[tokio::test]
async fn blocked_reconciles_delay_only_their_namespace_and_shutdown() {
    let (unblock, blocked) = std::sync::mpsc::channel::<()>();
    let blocked = parking_lot::Mutex::new(blocked);
    let mut fixture = Fixture::start(4, move |key| {
        if &*key.namespace == "slow" {
            let _ = blocked.lock().recv_timeout(TIMEOUT);
        }
    });
    fixture.enqueue("slow", 1000);
    // Let the slow namespace start as many reconciles as it may.
    tokio::task::yield_now().await;
    fixture.enqueue("other", 3);
    for expected in ["other/0", "other/1", "other/2"] {
        assert_eq!(fixture.next_finished().await, expected);
    }
    fixture.shutdown.cancel();
    tokio::task::yield_now().await;
    assert!(!fixture.task.is_finished());
    drop(unblock);
    fixture.task.await.unwrap();
    assert_eq!(fixture.finished.len(), 3);
}

#[tokio::test]
async fn panic_blocks_no_other_reconcile_and_retries_only_its_key() {
    let is_first = AtomicBool::new(true);
    let mut fixture = Fixture::start(1, move |_| assert!(!is_first.swap(false, Ordering::SeqCst)));
    fixture.enqueue("ns", 2);
    assert_eq!(fixture.next_finished().await, "ns/1");
    assert_eq!(fixture.next_finished().await, "ns/0");
    let sample = "reconcile_panics_total{controller=\"leaderworkerset\"} 1";
    assert!(fixture.metrics.encode().unwrap().contains(sample));
}

#[tokio::test]
async fn scrape_does_not_wait_for_a_slow_snapshot() {
    let Fixture {
        runtime, metrics, ..
    } = Fixture::start(1, |_| {});
    let (sender, scraped) = std::sync::mpsc::channel();
    std::thread::scope(|scope| {
        runtime.read_cache(|_| {
            // This write simulates a watch event.
            scope.spawn(|| runtime.update(|_, _| {}));
            scope.spawn(|| sender.send((0..20).all(|_| metrics.encode().is_ok())));
            assert_eq!(scraped.recv_timeout(TIMEOUT), Ok(true));
        });
    });
}

#[tokio::test]
async fn cache_is_synced_once_every_kind_is_listed() {
    let runtime = SharedRuntime::new(1, 1, 1);
    for kind in Watched::REQUIRED {
        assert!(runtime.wait_for_sync().now_or_never().is_none());
        runtime.apply(kind, Change::<Pod>::relisted(vec![]), |_, _| {
            Triggers::default()
        });
    }
    assert!(runtime.wait_for_sync().now_or_never().is_some());
}
