//! Snapshots of pod UIDs, which show the pods that were replaced.

use std::collections::BTreeMap;
use std::fmt::Write;

use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use lws_api::names::label;
use lws_testenv::Target;

/// Pod UIDs by group index and pod name.
#[derive(Debug, PartialEq, Eq)]
pub struct Uids(BTreeMap<(String, String), String>);

impl Uids {
    /// Lists the pods of a LeaderWorkerSet that are not terminating.
    pub fn read(target: &Target, lws: &str) -> Result<Self> {
        let selector = format!("{}={lws}", label::NAME);
        let list = target.kubectl_json(&["get", "pods", "-l", &selector])?;
        let items = list.get("items").cloned().unwrap_or_default();
        Ok(Self::from_pods(serde_json::from_value(items)?))
    }

    fn from_pods(pods: Vec<Pod>) -> Self {
        let running = pods
            .into_iter()
            .map(|pod| pod.metadata)
            .filter(|metadata| metadata.deletion_timestamp.is_none());
        let rows = running.filter_map(|metadata| {
            let group = metadata.labels?.remove(label::GROUP_INDEX)?;
            Some(((group, metadata.name?), metadata.uid?))
        });
        Self(rows.collect())
    }

    /// Returns whether every pod of group 0 has a replacement in `after`.
    pub fn is_replaced_by(&self, after: &Self) -> bool {
        let old = self.group("0");
        let new = after.group("0");
        old.keys().eq(new.keys()) && old.iter().all(|(name, uid)| new.get(name) != Some(uid))
    }

    /// Fails unless group 0 was replaced as a whole and every other pod stayed.
    pub fn check_recreated(&self, after: &Self) -> Result<()> {
        ensure!(
            self.is_replaced_by(after),
            "a pod of group 0 was not replaced"
        );
        for ((group, name), uid) in &self.0 {
            let kept = after.0.get(&(group.clone(), name.clone())) == Some(uid);
            ensure!(group == "0" || kept, "{name} of group {group} was replaced");
        }
        Ok(())
    }

    fn group(&self, group: &str) -> BTreeMap<&str, &str> {
        let rows = self.0.iter().filter(|((index, _), _)| index == group);
        rows.map(|((_, name), uid)| (name.as_str(), uid.as_str()))
            .collect()
    }

    /// Formats a table of old and new UIDs.
    pub fn compare(&self, after: &Self) -> String {
        let mut table = format!(
            "{:<6}{:<30}{:<38}{:<38}CHANGE\n",
            "GROUP", "POD", "OLD UID", "NEW UID"
        );
        for ((group, name), old) in &self.0 {
            let new = after
                .0
                .get(&(group.clone(), name.clone()))
                .map_or("-", String::as_str);
            let change = if new == old { "same" } else { "new" };
            // Writing to a String cannot fail.
            let _ = writeln!(table, "{group:<6}{name:<30}{old:<38}{new:<38}{change}");
        }
        table
    }
}

#[cfg(test)]
mod tests {
    use lws_api::names::label::GROUP_INDEX;
    use serde_json::json;

    use super::*;

    /// Returns the pods with these UIDs: the leader and worker of group 0, and the leader of
    /// group 1. An empty UID omits the pod.
    fn uids(leader: &str, worker: &str, other_leader: &str) -> Uids {
        let pod = |name: &str, group: &str, uid: &str| json!({"metadata": {"name": name, "uid": uid, "labels": {GROUP_INDEX: group}}});
        let mut items = vec![
            pod("llm-0", "0", leader),
            pod("llm-0-1", "0", worker),
            pod("llm-1", "1", other_leader),
        ];
        items.retain(|pod| pod["metadata"]["uid"] != "");
        Uids::from_pods(serde_json::from_value(json!(items)).unwrap())
    }

    #[test]
    fn accepts_only_the_recreation_of_exactly_the_first_group() {
        let before = uids("old", "old", "old");
        assert!(before.check_recreated(&uids("new", "new", "old")).is_ok());
        for (case, after) in [
            ("leader kept", uids("old", "new", "old")),
            ("worker absent", uids("new", "", "old")),
            ("other group replaced", uids("new", "new", "new")),
            ("other group absent", uids("new", "new", "")),
        ] {
            assert!(before.check_recreated(&after).is_err(), "{case}");
        }
    }

    #[test]
    fn pods_being_deleted_do_not_count() {
        let pods = json!([{"metadata": {
            "name": "llm-0", "uid": "a", "labels": {GROUP_INDEX: "0"},
            "deletionTimestamp": "2026-01-01T00:00:00Z",
        }}]);
        let uids = Uids::from_pods(serde_json::from_value(pods).unwrap());
        assert!(uids.0.is_empty());
    }

    #[test]
    fn table_marks_replaced_pods() {
        let table = uids("old", "old", "old").compare(&uids("new", "new", "old"));
        let ends: Vec<&str> = table
            .lines()
            .filter_map(|line| line.split_whitespace().last())
            .collect();
        assert_eq!(ends, ["CHANGE", "new", "new", "same"]);
    }
}
