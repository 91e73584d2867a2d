//! Groups that lack quota instead of nodes.

use super::*;

/// Makes a set report since [`START`] that a quota rejects a pod or a claim.
fn over_quota(set: Builder<Lws>, kind: &str, reason: &str) -> Builder<Lws> {
    let condition = json!({"type": kind, "status": "True", "reason": reason, "message": "",
        "lastTransitionTime": at(START).to_string()});
    set.status(json!({"conditions": [condition]}))
}

fn rejecting_pods(set: Builder<Lws>) -> Builder<Lws> {
    over_quota(set, "QuotaExceeded", "QuotaExceeded")
}

impl Namespace {
    /// Removes the pods that have no node, as if a quota had rejected them.
    fn without_unbound_pods(mut self) -> Self {
        let sets = self.sets.iter().map(|set| key(set));
        let unbound = sets.flat_map(|set| Vec::from_iter(self.cache.pods_of(&set).cloned()));
        for pod in Vec::from_iter(unbound.filter(|pod| !pod.is_bound())) {
            self.cache.delete(&pod);
        }
        self
    }
}

#[test]
fn quota_is_reclaimed_if_that_can_complete_another_group() {
    for (groups, expected) in [
        (vec![2, 1], vec!["a-1"]),
        (vec![1, 1], vec![]),
        (vec![3, 2], vec![]),
    ] {
        let mut namespace = Namespace::of(rejecting_pods(set("a")), &groups).without_unbound_pods();
        assert!(namespace.reconcile(OVERDUE - 1).is_empty());
        assert_eq!(namespace.reconcile(OVERDUE), expected, "{groups:?}");
    }
}

#[test]
fn sets_share_a_quota_even_without_a_common_device_or_node() {
    let plain = |name| rejecting_pods(requesting(set(name), json!({"cpu": 1})));
    let namespace = Namespace::of(plain("a"), &[2]).and(plain("b"), &[1]);
    assert_eq!(namespace.without_unbound_pods().reconcile(OVERDUE), ["b-0"]);
}

#[test]
fn gang_is_reclaimed_only_for_quota() {
    let gang = set("a").spec(json!({"scheduling": {}}));
    let mut namespace = Namespace::of(gang.clone(), &[2, 1]);
    assert!(namespace.reconcile(OVERDUE).is_empty());
    let mut namespace = Namespace::of(rejecting_pods(gang), &[2, 1]).without_unbound_pods();
    assert_eq!(namespace.reconcile(OVERDUE), ["a-1"]);
}

#[test]
fn group_holds_the_quota_only_of_its_pods_that_have_their_claims() {
    for (groups, expected) in [([2, 1], vec!["a-1"]), ([2, 0], vec![])] {
        let set = over_quota(set("a"), "ReplicaFailure", "ClaimMissing");
        let mut namespace = Namespace::of(set, &groups);
        let claims = json!({"resourceClaims": [{"name": "c", "resourceClaimTemplateName": "t"}]});
        for (group, bound_pods) in groups.into_iter().enumerate() {
            for index in bound_pods..3 {
                let pod = member("a", group, index).spec(claims.clone());
                namespace.cache.put(pod);
            }
        }
        assert_eq!(namespace.reconcile(OVERDUE), expected, "{groups:?}");
    }
}

#[test]
fn group_that_cannot_serve_gives_its_quota_to_a_rejected_leader() {
    for (was_available, expected) in [(vec!["r"], vec!["bad-0"]), (vec![], vec![])] {
        let child = |name| role(set(name)).label(ds_label::REVISION, name);
        let good =
            rejecting_pods(child("good")).status(json!({"everAvailableRevisions": was_available}));
        let mut namespace = Namespace::of(child("bad"), &[3]).and(good, &[0]);
        namespace = namespace.without_unbound_pods();
        namespace.cache.put(leader_sts("good").replicas(1));
        let waiting = json!({"waiting": {"reason": "ErrImagePull"}});
        let status =
            json!({"containerStatuses": [{"name": "c", "restartCount": 0, "state": waiting}]});
        let pod = bound(member("bad", 0, 1), START).status(status);
        namespace.cache.put(pod);
        assert_eq!(namespace.reconcile(OVERDUE), expected, "{was_available:?}");
    }
}

#[test]
fn volcano_gang_is_reclaimed_for_the_quota_of_its_claims() {
    let set = over_quota(set("a"), "ReplicaFailure", "ClaimMissing");
    let mut namespace = Namespace::of(set, &[2, 2]);
    let claims = json!({"resourceClaims": [{"name": "c", "resourceClaimTemplateName": "t"}]});
    for group in [0, 1] {
        let leader = member("a", group, 0).annotation(annotation::VOLCANO_GROUP_NAME, "gang");
        namespace.cache.put(leader);
        namespace
            .cache
            .put(member("a", group, 2).spec(claims.clone()));
    }
    assert_eq!(namespace.reconcile(OVERDUE), ["a-1"]);
}

#[test]
fn group_is_reclaimed_for_another_set_that_gets_no_quota_at_all() {
    for (other, groups, expected) in [
        (rejecting_pods(set("b")), [0], vec!["a-1"]),
        (set("b"), [0], vec![]),
        // Even the quota of both partially scheduled groups together is too little for one group.
        (rejecting_pods(set("b")), [1], vec![]),
    ] {
        let namespace = Namespace::of(rejecting_pods(set("a")), &[3, 1]).and(other, &groups);
        let mut namespace = namespace.without_unbound_pods();
        assert!(namespace.reconcile(OVERDUE - 1).is_empty());
        assert_eq!(namespace.reconcile(OVERDUE), expected, "{groups:?}");
    }
}

#[test]
fn rejected_leader_that_takes_the_freed_quota_is_reclaimed_in_the_same_round() {
    // In the second case, the quota is not reclaimed for the set whose group was just reclaimed.
    for (groups, expected) in [([2, 0], vec!["a-1", "b-0"]), ([3, 0], vec![])] {
        let [a, b] = ["a", "b"].map(|name| rejecting_pods(set(name)));
        let mut namespace = Namespace::of(a, &groups)
            .and(b, &[1])
            .without_unbound_pods();
        assert_eq!(namespace.reconcile(OVERDUE), ["b-0"]);
        namespace.remove_group("b", 0);
        let leader = member("a", 1, 0).created_at(at(OVERDUE + 1));
        namespace.cache.put(bound(leader, OVERDUE + 1));
        assert_eq!(namespace.reconcile(OVERDUE + 1), ["b-0"]);
        assert_eq!(namespace.reconcile(OVERDUE + 20), expected, "{groups:?}");
    }
}
