//! Records the manager's requests at the proxy. Unlike the audit log, it sees the UID precondition
//! of a deletion and the requests that an injected fault rejected.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use axum::body::Bytes;
use http::{Method, Request, StatusCode};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::DeleteOptions;

use crate::objects::CRASH_GRACE_SECONDS;

#[derive(Default)]
pub struct Traffic {
    /// The number of requests other than watches and Lease renewals.
    pub requests: u64,
    /// The UIDs of the leaders that the manager deleted to recreate their groups, by pod name.
    pub deleted_pods: BTreeMap<String, BTreeSet<String>>,
    last_request: Option<Instant>,
}

impl Traffic {
    pub fn record_request(&mut self, request: &Request<Bytes>) {
        if !is_watch(request) && !request.uri().path().contains("/leases") {
            self.requests += 1;
            self.last_request = Some(Instant::now());
        }
    }

    /// Records the API server's response, even if a fault keeps it from reaching the manager.
    pub fn record_response(&mut self, request: &Request<Bytes>, status: StatusCode) {
        if request.method() == Method::DELETE
            && status.is_success()
            && let Some((_, name)) = request.uri().path().split_once("/pods/")
        {
            let options: DeleteOptions = serde_json::from_slice(request.body()).unwrap_or_default();
            let preconditions = options.preconditions.unwrap_or_default();
            // Two background deletions do not recreate a group: that of a crashed group's workers,
            // and that of an unready group's leader during a rollout.
            let is_background = options.propagation_policy.as_deref() == Some("Background");
            let is_crashed_worker = options.grace_period_seconds == Some(CRASH_GRACE_SECONDS);
            let is_rollout = preconditions.resource_version.is_some();
            if is_background && (is_crashed_worker || is_rollout) {
                return;
            }
            let uids = self.deleted_pods.entry(name.to_owned()).or_default();
            uids.insert(preconditions.uid.unwrap_or_default());
        }
    }

    pub fn is_idle_for(&self, period: Duration) -> bool {
        self.last_request
            .is_none_or(|last| last.elapsed() >= period)
    }
}

pub fn is_watch(request: &Request<Bytes>) -> bool {
    let query = request.uri().query();
    query.is_some_and(|query| query.contains("watch=true"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_and_rejected_deletions_are_not_counted() {
        let mut traffic = Traffic::default();
        for (uid, code) in [("a", 200), ("a", 200), ("b", 409), ("c", 200)] {
            let body = format!(r#"{{"preconditions":{{"uid":"{uid}"}}}}"#);
            let request = Request::delete("/api/v1/namespaces/a/pods/p").body(body.into());
            traffic.record_response(&request.unwrap(), StatusCode::from_u16(code).unwrap());
        }
        assert_eq!(traffic.deleted_pods["p"].len(), 2);
    }

    #[test]
    fn manager_is_idle_despite_watches_and_lease_renewals() {
        let mut traffic = Traffic::default();
        for (uri, is_idle) in [
            ("/api/v1/pods?watch=true", true),
            ("/apis/coordination.k8s.io/v1/namespaces/a/leases/l", true),
            ("/api/v1/pods", false),
        ] {
            traffic.record_request(&Request::get(uri).body(Bytes::new()).unwrap());
            assert_eq!(traffic.is_idle_for(Duration::MAX), is_idle);
        }
    }
}
