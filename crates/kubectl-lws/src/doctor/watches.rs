//! Reports failing watches from the events that managers emit in their own namespace.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Event;
use kube::api::{Api, ListParams};
use lws_api::names::{WATCH_FAILED, WATCH_RECOVERED};

use super::outcome::Check;
use crate::cluster::Cluster;
use crate::objects::{self, last_observed};

const AREA: &str = "watches";
const ADVICE: &str =
    "the manager does not see changes of this kind; check its ClusterRole and its log";
/// The age at which an event is ignored. A manager repeats the event at least once a minute while
/// the watch fails, so an older one is from a process that exited.
const MAX_AGE: SignedDuration = SignedDuration::from_mins(2);

/// Returns one check for each failing watch, or a single passing check if there is none.
pub async fn checks(cluster: &Cluster, namespace: &str) -> Vec<Check> {
    let api = Api::namespaced(cluster.client.clone(), namespace);
    match objects::list(&api, &ListParams::default()).await {
        Ok(events) => evaluate(events, Timestamp::now()),
        Err(error) => vec![Check::request_failed(AREA, error)],
    }
}

fn evaluate(mut events: Vec<Event>, now: Timestamp) -> Vec<Check> {
    events.retain(|event| {
        matches!(
            event.reason.as_deref(),
            Some(WATCH_FAILED | WATCH_RECOVERED)
        ) && last_observed(event).is_some_and(|time| now.duration_since(time) < MAX_AGE)
    });
    events.sort_by_key(last_observed);
    // Keep the latest event of each manager and watch. `action` names the watched kind.
    let mut latest = BTreeMap::new();
    for event in events {
        let manager = event.involved_object.name.clone().unwrap_or_default();
        latest.insert((manager, event.action.clone()), event);
    }
    latest.retain(|_, event| event.reason.as_deref() == Some(WATCH_FAILED));
    if latest.is_empty() {
        return vec![Check::good(AREA, "no manager reports a failing watch")];
    }
    latest
        .into_iter()
        .map(|((manager, _), event)| {
            let message = event.message.unwrap_or_default();
            Check::broken(AREA, format!("{manager}: {message}")).advise(ADVICE)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;

    use super::*;
    use crate::doctor::outcome::CheckStatus;

    #[test]
    fn watch_is_broken_until_it_recovers_or_the_reports_stop() {
        let time = |second| Timestamp::from_second(second).unwrap();
        let event = |reason: &str, action: &str, second| Event {
            reason: Some(reason.to_owned()),
            action: Some(action.to_owned()),
            event_time: Some(MicroTime(time(second))),
            ..Event::default()
        };
        for (recovered_watch, recovered_at, now, expected) in [
            ("WatchPod", 5, 30, CheckStatus::Broken),
            ("WatchNode", 20, 30, CheckStatus::Broken),
            ("WatchPod", 20, 30, CheckStatus::Good),
            ("WatchPod", 5, 300, CheckStatus::Good),
        ] {
            let events = vec![
                event(WATCH_RECOVERED, recovered_watch, recovered_at),
                event(WATCH_FAILED, "WatchPod", 10),
            ];
            assert_eq!(evaluate(events, time(now))[0].status, expected);
        }
    }
}
