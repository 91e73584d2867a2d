//! Scenarios for sub-roles, planned removals and takeovers. The general properties judge them.

use lws_api::names::ds_annotation;
use serde_json::{Value, json};

use super::stories::{Story, first_child};
use super::tables::{change, roles};
use super::wanted::{self, Change, Wanted};
use super::{Below, Ground};
use crate::actors::kubelet::BROKEN;
use crate::actors::user::{Blow, Deed, hold_unready};
use crate::world::Setup;

pub(super) fn all() -> Vec<Story> {
    let story = |name, setup: fn() -> Setup| Story {
        name,
        setup,
        judge: |_| Ok(()),
        guard: None,
    };
    vec![
        story("sub_roles_roll_past_a_broken_group", || {
            broken_group((0, 1))
        }),
        story("sub_roles_surge_past_a_broken_group", || {
            broken_group((1, 0))
        }),
        story("hash_sub_roles_shrink_move_and_roll", hash_sub_roles),
        story("sub_roles_change_with_the_template", edited_sub_roles),
        story("removals_stop_the_leader_first", removals),
        story("takeover_rolls_out_an_explicit_false", explicit_false),
    ]
}

fn setup(below: Below, manifest: Value, deeds: impl IntoIterator<Item = Deed>) -> Setup {
    let start = [Deed::Create(wanted::key(), manifest), Deed::Settle];
    Setup {
        deeds: start.into_iter().chain(deeds).collect(),
        ground: Some(Ground {
            below,
            ..Ground::default()
        }),
        ..Setup::default()
    }
}

fn apply(manifest: &Value) -> Deed {
    Deed::Patch(wanted::key(), json!({"spec": manifest["spec"]}))
}

fn divided(sub_roles: &[(&'static str, i64)], budget: (i64, i64)) -> Wanted {
    let mut set = Wanted::of(roles(&[("a", 2)], budget));
    set.roles[0].sub_roles = sub_roles.to_vec();
    set
}

/// Merges `patch` into the spec of the first role.
fn patched(set: &Wanted, patch: &Value) -> Value {
    let mut manifest = set.manifest();
    json_patch::merge(&mut manifest["spec"]["roles"][0]["spec"], patch);
    manifest
}

fn pod_spec(spec: &Value) -> Value {
    json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": spec}}})
}

fn broken_group(budget: (i64, i64)) -> Setup {
    let set = divided(&[("l", 2), ("s", 2)], budget);
    let broken = hold_unready(&format!("{}-0", first_child(&set, "a").name));
    let deeds = [Deed::Wait(30), change(Change::Images("v2"))];
    setup(
        Below::Acted,
        set.manifest(),
        broken.into_iter().chain(deeds),
    )
}

fn hash_sub_roles() -> Setup {
    let hash = json!({"groupIdentity": "Hash", "leaderWorkerTemplate": {"size": 2}});
    let sized = |long, short| patched(&divided(&[("l", long), ("s", short)], (1, 0)), &hash);
    let deeds = [
        apply(&sized(1, 2)),
        Deed::Settle,
        Deed::Group(0, 0, Blow::Hold),
        apply(&sized(2, 1)),
        Deed::Wait(30),
        change(Change::Images("v2")),
        Deed::Settle,
        change(Change::Replicas(0, 1)),
    ];
    setup(Below::Real, sized(2, 2), deeds)
}

fn edited_sub_roles() -> Setup {
    let version = |sub_roles, image: &str| {
        let spec = json!({"containers": [{"name": "main", "image": image}]});
        patched(&divided(sub_roles, (1, 0)), &pod_spec(&spec))
    };
    let deeds = [
        apply(&version(&[("l", 1), ("s", 1)], "v2")),
        Deed::Settle,
        apply(&version(&[], "v3")),
    ];
    setup(Below::Acted, version(&[], "v1"), deeds)
}

fn removals() -> Setup {
    let mut set = Wanted::of(roles(&[("a", 1)], (1, 0)));
    set.slices = 2;
    let manifest = patched(&set, &json!({"leaderWorkerTemplate": {"size": 2}}));
    let deeds = [
        change(Change::Slices(1)),
        Deed::Settle,
        change(Change::Images("v2")),
    ];
    setup(Below::Real, manifest, deeds)
}

fn explicit_false() -> Setup {
    let set = divided(&[], (1, 0));
    let as_upstream = json!({"metadata": {"annotations": {ds_annotation::CONTENT_HASH: null}}});
    let no_token = pod_spec(&json!({"automountServiceAccountToken": false}));
    let deeds = [
        change(Change::Images(BROKEN)),
        Deed::Settle,
        Deed::Patch(first_child(&set, "a"), as_upstream),
        Deed::Settle,
        apply(&patched(&set, &no_token)),
    ];
    setup(Below::Acted, set.manifest(), deeds)
}
