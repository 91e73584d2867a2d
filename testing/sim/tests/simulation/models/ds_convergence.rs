//! Tests of which stalled rollouts the convergence check accepts.
//!
//! [`Role::new`] takes a name, replicas and `(maxSurge, maxUnavailable)`.

use jiff::Timestamp;
use lws_api::names::{ds_annotation as annotations, ds_label as labels};
use lws_sim::actors::ds_user::{self, DsSpec, Role};
use lws_sim::actors::kubelet::BROKEN;
use lws_sim::actors::{uid, user};
use lws_sim::apiserver::{Key, Kind, Store};
use lws_sim::invariants::Invariant;
use lws_sim::invariants::ds::{History, check_converged, revision_data};
use serde_json::{Value, json};

/// A DisaggregatedSet with children of current and earlier revisions.
struct Fixture {
    store: Store,
    history: History,
}

impl Fixture {
    fn new(ds: &DsSpec, images: &[&str]) -> Self {
        let mut manifest = ds.manifest();
        for (role, image) in images.iter().enumerate() {
            manifest["spec"]["roles"][role]["spec"]["leaderWorkerTemplate"]["workerTemplate"]["spec"]
                ["containers"][0]["image"] = json!(image);
        }
        let mut store = Store::new(Timestamp::UNIX_EPOCH);
        store.create("user", ds_user::key(), manifest).unwrap();
        let history = History::default();
        Self { store, history }
    }

    fn ds(&self) -> &Value {
        self.store.get(&ds_user::key()).unwrap()
    }

    /// Adds a child LeaderWorkerSet with `initial-replicas: 2`. The revision `new` matches the
    /// spec.
    fn child(&mut self, revision: &str, role: &str, groups: i64) -> Key {
        let key = user::key(Kind::LeaderWorkerSet, &format!("demo-0-{revision}-{role}"));
        let labels = json!({labels::ROLE: role, labels::SLICE: "0", labels::REVISION: revision});
        let owner = json!({"kind": "DisaggregatedSet", "uid": uid(self.ds()), "controller": true});
        let body = json!({"metadata": {"labels": labels, "ownerReferences": [owner],
            "annotations": {annotations::INITIAL_REPLICAS: "2"}}, "spec": {"replicas": 0}});
        self.store.create("lws-a", key.clone(), body).unwrap();
        self.scale(&key, groups);
        let is_new = revision == "new";
        let revision_data = is_new.then(|| revision_data(self.ds()));
        let created = uid(self.store.get(&key).unwrap()).to_owned();
        let revision_data = revision_data.unwrap_or_else(|| revision.to_owned());
        self.history.created_from.insert(created, revision_data);
        key
    }

    fn scale(&mut self, key: &Key, groups: i64) {
        let body = json!({"spec": {"replicas": groups}});
        self.store.patch("lws-a", key, &body).unwrap();
    }

    fn violated_invariant(&self) -> Option<Invariant> {
        let result = check_converged(&self.store, &self.history, false);
        result.err().map(|violation| violation.invariant)
    }
}

/// Builds a rollout to `image` in which the scaler of role `b` is at 0.
fn scaled_to_zero(policy: &'static str, image: &str, old_groups: i64) -> Fixture {
    let mut ds = DsSpec::new([Role::new("a", 1, (1, 0)), Role::new("b", 2, (0, 1))]);
    ds.roles[1].external = true;
    ds.policy = policy;
    let mut fixture = Fixture::new(&ds, &["v1", image]);
    let scaler = user::key(Kind::RoleScaler, "demo-b");
    let body = json!({"metadata": {}, "spec": {"replicas": 0}});
    fixture.store.create("lws-a", scaler, body).unwrap();
    for role in ["a", "b"] {
        fixture.child("old", role, old_groups);
        fixture.child("new", role, 1);
    }
    fixture
}

#[test]
fn broken_groups_may_stall_a_rollout_only_while_their_scale_down_is_deferred() {
    for (policy, image, old_groups, expected) in [
        ("Deferred", BROKEN, 1, None),
        ("Immediate", BROKEN, 1, Some(Invariant::Converges)),
        ("Deferred", BROKEN, 0, Some(Invariant::Converges)),
        ("Deferred", "v2", 1, Some(Invariant::Converges)),
    ] {
        let fixture = scaled_to_zero(policy, image, old_groups);
        assert_eq!(
            fixture.violated_invariant(),
            expected,
            "{policy}, {image}, {old_groups} old groups"
        );
    }
}
