//! Groups that cannot serve, and occupy the capacity that another revision needs.

use lws_model::state::replacements::{self, Cause, Replacement, State};

use super::*;

#[test]
fn revision_that_cannot_serve_is_reclaimed_at_once_only_for_one_that_was_available() {
    let was_available = json!({"everAvailableRevisions": ["r"]});
    let gang = json!({"spec": {"scheduling": {}}});
    let elsewhere = json!({"workerTemplate": {"spec": {"nodeSelector": {"pool": "other"}}}});
    let none = || json!({});
    for (bad, good, reclaims) in [
        (none(), json!({"status": was_available}), true),
        (gang, json!({"status": was_available}), true),
        (none(), none(), false),
        (
            json!({"status": was_available}),
            json!({"status": was_available}),
            true,
        ),
        (
            json!({"metadata": {"labels": {ds_label::REVISION: "good"}}}),
            json!({"status": was_available}),
            false,
        ),
        (
            none(),
            json!({"status": was_available, "spec": {"leaderWorkerTemplate": elsewhere}}),
            false,
        ),
    ] {
        let child = |name, patch: &Value| {
            let set = role(set(name)).label(ds_label::REVISION, name);
            set.patch(patch.clone())
        };
        let mut namespace = Namespace::of(child("bad", &bad), &[3]).and(child("good", &good), &[2]);
        namespace.cache.put(node("n"));
        let container = json!({"name": "c", "restartCount": 0, "state": {"waiting": {"reason": "ErrImagePull"}}});
        let pod =
            bound(member("bad", 0, 1), START).status(json!({"containerStatuses": [container]}));
        namespace.cache.put(pod);
        assert!(namespace.reconcile(START + 14).is_empty(), "{bad} {good}");
        let expected: &[&str] = if reclaims { &["bad-0"] } else { &[] };
        assert_eq!(namespace.reconcile(START + 15), expected, "{bad} {good}");
    }
}

#[test]
fn returning_index_takes_nodes_only_from_a_revision_that_never_served() {
    for (state, served, expected) in [
        (State::WaitingForNodes, &[][..], &["new-0"][..]),
        (State::WaitingForNodes, &["r"], &[]),
        (State::Needed, &["r"], &["new-0"]),
    ] {
        let child = |name, served: &[&str]| {
            let set = role(set(name)).label(ds_label::REVISION, name);
            set.status(json!({"everAvailableRevisions": served}))
        };
        let mut namespace =
            Namespace::of(child("new", served), &[3]).and(child("old", &["r"]), &[0]);
        let container = json!({"name": "c", "restartCount": 0, "state": {"waiting": {"reason": "ErrImagePull"}}});
        let pod = bound(member("new", 0, 1), START);
        namespace
            .cache
            .put(pod.status(json!({"containerStatuses": [container]})));
        let entry = Replacement {
            state,
            ..Replacement::new("old-0", Cause::Recreation, at(START))
        };
        let (key, value) = replacements::encode(&[entry]);
        namespace
            .cache
            .put(leader_sts("old").annotation(key, value));
        assert_eq!(
            namespace.reconcile(START + 15),
            expected,
            "{state:?} {served:?}"
        );
    }
}

#[test]
fn loading_group_is_reclaimed_while_another_role_of_its_revision_lacks_capacity() {
    for (case, slice, revision, groups, expected) in [
        ("no capacity", 0, "new", &[0][..], &["prefill-0"][..]),
        ("capacity for one group", 0, "new", &[3, 0], &[]),
        ("scaled to zero", 0, "new", &[], &[]),
        ("other slice", 1, "new", &[0], &[]),
        ("other revision", 0, "other", &[0], &[]),
    ] {
        let child = |name, slice, revision| {
            role(set(name))
                .label(ds_label::SLICE, slice)
                .label(ds_label::REVISION, revision)
        };
        let old = child("old", 0, "old").status(json!({"everAvailableRevisions": ["r"]}));
        let mut namespace = Namespace::of(old, &[0])
            .and(child("prefill", 0, "new"), &[3])
            .and(child("decode", slice, revision), groups);
        assert_eq!(namespace.reconcile(START + 15), expected, "{case}");
    }
}

#[test]
fn group_that_cannot_serve_backs_off_only_after_two_rounds() {
    for (rounds, expected) in [(1, &["bad-0"][..]), (2, &[])] {
        let child = |name| role(set(name)).label(ds_label::REVISION, name);
        let reclaims = json!({"unsuccessfulRounds": rounds, "roundEndTime": at(START)});
        let bad = child("bad").status(json!({"reclaims": reclaims}));
        let good = child("good").status(json!({"everAvailableRevisions": ["r"]}));
        let mut namespace = Namespace::of(bad, &[3]).and(good, &[2]);
        namespace.cache.put(node("n"));
        let waiting = json!({"waiting": {"reason": "ErrImagePull"}});
        let status =
            json!({"containerStatuses": [{"name": "c", "restartCount": 0, "state": waiting}]});
        namespace
            .cache
            .put(bound(member("bad", 0, 1), START).status(status));
        assert_eq!(namespace.reconcile(START + 15), expected, "{rounds}");
    }
}

#[test]
fn stalled_rollout_reclaims_nothing_from_a_revision_that_was_available() {
    for (served, expected) in [(&[][..], &["old-0"][..]), (&["r"], &[])] {
        let child = |name, created| {
            let record = json!({"record": {"phase": "DeadlineExceeded"}});
            let set = role(set(name)).label(ds_label::REVISION, name);
            set.created_at(at(created)).status(record)
        };
        let old = child("old", 0).status(json!({"everAvailableRevisions": served}));
        let mut namespace = Namespace::of(old, &[3]).and(child("new", 1), &[0]);
        let waiting = json!({"waiting": {"reason": "ErrImagePull"}});
        let status =
            json!({"containerStatuses": [{"name": "c", "restartCount": 0, "state": waiting}]});
        namespace
            .cache
            .put(bound(member("old", 0, 1), START).status(status));
        assert_eq!(namespace.reconcile(START + 15), expected, "{served:?}");
    }
}
