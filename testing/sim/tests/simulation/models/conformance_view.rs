//! The fields that a comparison with a real cluster ignores.

use lws_sim::Kind;
use lws_sim::conformance::{Aliases, ObjectName, View};
use serde_json::{Value, json};

fn objects(finalizer: &str) -> [(ObjectName, Value); 2] {
    let sts = json!({"metadata": {
        "uid": "1", "deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": [finalizer],
    }, "status": {"currentRevision": "s-1"}});
    let revision = json!({"metadata": {
        "uid": "2", "ownerReferences": [{"kind": "StatefulSet", "name": "s", "uid": "1"}],
    }});
    let id = |kind, name: &str| ObjectName {
        kind,
        name: name.to_owned(),
    };
    [
        (id(Kind::StatefulSet, "s"), sts),
        (id(Kind::ControllerRevision, "s-1"), revision),
    ]
}

#[test]
fn revisions_are_ignored_during_foreground_deletion() {
    let view = |finalizer| View::new(&objects(finalizer), &mut Aliases::default()).0;
    let terminating = view("foregroundDeletion");
    assert_eq!(terminating.keys().collect::<Vec<_>>(), ["StatefulSet s"]);
    assert_eq!(
        terminating["StatefulSet s"].pointer("/status/currentRevision"),
        None
    );
    let held_by_finalizer = view("example.com/hold");
    assert_eq!(held_by_finalizer.len(), 2);
    assert_eq!(
        held_by_finalizer["StatefulSet s"]["status"]["currentRevision"],
        "s@1"
    );
}

#[test]
fn generation_of_leader_statefulset_is_ignored() {
    let sts = |generation: i64, owner: &str| {
        let sts = json!({
            "metadata": {"generation": generation, "ownerReferences": [{"kind": owner}]},
            "status": {"observedGeneration": generation},
        });
        let id = ObjectName {
            kind: Kind::StatefulSet,
            name: "s".into(),
        };
        View::new(&[(id, sts)], &mut Aliases::default())
    };
    assert_eq!(sts(5, "LeaderWorkerSet"), sts(7, "LeaderWorkerSet"));
    assert_ne!(sts(5, "Pod"), sts(7, "Pod"));
}
