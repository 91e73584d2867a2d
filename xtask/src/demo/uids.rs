//! Snapshots of pod UIDs, which show the pods that were replaced.

use std::collections::BTreeMap;
use std::fmt::Write;

use anyhow::{Result, ensure};
use lws_testenv::Target;
use serde_json::Value;

/// The label with a pod's group index.
pub const GROUP_LABEL: &str = "leaderworkerset.sigs.k8s.io/group-index";
const NAME_LABEL: &str = "leaderworkerset.sigs.k8s.io/name";

/// UID by group and pod name.
#[derive(Debug, PartialEq, Eq)]
pub struct Uids(BTreeMap<(String, String), String>);

impl Uids {
    /// Lists the pods of a LeaderWorkerSet that are not terminating.
    pub fn read(target: &Target, set: &str) -> Result<Self> {
        let selector = format!("{NAME_LABEL}={set}");
        Ok(Self::from_list(
            &target.kubectl_json(&["get", "pods", "-l", &selector])?,
        ))
    }

    fn from_list(list: &Value) -> Self {
        let pods = list
            .get("items")
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        let rows = pods.filter(|pod| pod.pointer("/metadata/deletionTimestamp").is_none());
        Self(rows.filter_map(row).collect())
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

fn row(pod: &Value) -> Option<((String, String), String)> {
    let metadata = pod.get("metadata")?;
    let text = |value: Option<&Value>| value.and_then(Value::as_str).map(str::to_owned);
    let group = text(metadata.get("labels")?.get(GROUP_LABEL))?;
    Some((
        (group, text(metadata.get("name"))?),
        text(metadata.get("uid"))?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Returns the pods with these UIDs: the leader and worker of group 0, and the leader of
    /// group 1. An empty UID omits the pod.
    fn uids(leader: &str, worker: &str, other_leader: &str) -> Uids {
        let pod = |name: &str, group: &str, uid: &str| json!({"metadata": {"name": name, "uid": uid, "labels": {GROUP_LABEL: group}}});
        let mut items = vec![
            pod("llm-0", "0", leader),
            pod("llm-0-1", "0", worker),
            pod("llm-1", "1", other_leader),
        ];
        items.retain(|pod| pod["metadata"]["uid"] != "");
        Uids::from_list(&json!({"items": items}))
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
        let list = json!({"items": [{"metadata": {
            "name": "s-0", "uid": "a", "labels": {GROUP_LABEL: "0"}, "deletionTimestamp": "now",
        }}]});
        assert!(Uids::from_list(&list).0.is_empty());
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
