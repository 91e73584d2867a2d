//! Repeats a read whenever watched objects change, for `status --watch` and `logs --follow`.

use std::fmt::Debug;
use std::future::ready;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use k8s_openapi::api::core::v1::Pod;
use kube::Resource;
use kube::api::{Api, PartialObjectMeta};
use kube::runtime::watcher;
use lws_runtime::{api_status, error_chain};
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};

use crate::cluster::Cluster;
use crate::names::ObjectName;
use crate::output;

/// Minimum time between two reads.
const MIN_INTERVAL: Duration = Duration::from_millis(500);
/// The command reads the cluster again after this long even without a watch event, because its
/// output may depend on objects that are not watched.
const RESYNC_INTERVAL: Duration = Duration::from_secs(30);

/// A stream with one item per watch event. It contains only errors that a retry cannot fix.
pub type Changes = BoxStream<'static, Result<()>>;

/// Watches the objects that `config` selects.
pub fn objects<K>(api: Api<K>, config: watcher::Config, description: String) -> Changes
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
{
    lws_runtime::watch::with_backoff(watcher(api, config))
        .filter_map(move |event| {
            ready(match event {
                // Report the initial list as a single change, once it is complete.
                Ok(watcher::Event::Init | watcher::Event::InitApply(_)) => None,
                Ok(_) => Some(Ok(())),
                Err(error) => match check_error(&error, &description) {
                    Ok(()) => None,
                    Err(permanent) => Some(Err(permanent)),
                },
            })
        })
        .boxed()
}

/// Watches a LeaderWorkerSet or DisaggregatedSet and its pods.
pub fn object_and_pods(cluster: &Cluster, name: &ObjectName) -> Changes {
    let by_name = watcher::Config::default().fields(&format!("metadata.name={}", name.name));
    let by_label = watcher::Config::default().labels(&name.selector());
    let object = objects(cluster.dynamic_api(name.kind), by_name, name.to_string());
    let pod_api = cluster.api::<PartialObjectMeta<Pod>>();
    let pods = objects(pod_api, by_label, format!("the pods of {name}"));
    stream::select(object, pods).boxed()
}

/// Calls `read` after every batch of changes, until the watch or `read` fails permanently.
pub async fn on_change(
    mut changes: Changes,
    mut read: impl AsyncFnMut() -> Result<()>,
) -> Result<()> {
    loop {
        if let Ok(change) = timeout(RESYNC_INTERVAL, changes.next()).await {
            change.context("the watch ended")??;
        }
        while let Some(Some(change)) = changes.next().now_or_never() {
            change?;
        }
        let start = Instant::now();
        match read().await {
            Err(error) if is_transient(&error) => output::warn(&error),
            result => result?,
        }
        // Slow reads indicate a large cluster, so they are repeated less often.
        sleep((start.elapsed() * 4).clamp(MIN_INTERVAL, RESYNC_INTERVAL)).await;
    }
}

fn is_transient(error: &anyhow::Error) -> bool {
    match error.downcast_ref() {
        Some(kube::Error::Api(status)) => status.code == 429 || status.code >= 500,
        // The API server was not reached, or its response was cut off.
        Some(_) => true,
        None => false,
    }
}

/// Fails on 401 and 403, and warns about any other watch error, which the watcher retries.
pub fn check_error(error: &watcher::Error, description: &str) -> Result<()> {
    let response = api_status(error);
    let message = response.map_or_else(|| error_chain(error), |status| status.message.clone());
    if response.is_some_and(|status| matches!(status.code, 401 | 403)) {
        return Err(anyhow!("cannot watch {description}: {message}"));
    }
    output::warn(&anyhow!("cannot watch {description}, retrying: {message}"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;

    #[test]
    fn only_server_side_failures_of_a_read_are_retried() {
        for (code, expected) in [(403, false), (404, false), (429, true), (503, true)] {
            let status = Status::failure("failed", "Test").with_code(code).boxed();
            let error = anyhow::Error::new(kube::Error::Api(status)).context("cannot read");
            assert_eq!(is_transient(&error), expected, "{code}");
        }
        assert!(!is_transient(&anyhow!("stdout is closed")));
    }
}
