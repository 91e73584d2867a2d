//! Explores every order of events in small clusters, up to a depth that depends on
//! `LWS_TEST_LEVEL`.
//!
//! [`lws_sim::scenarios`] explains the fixtures and pod names.

use lws_sim::actors::user::UserAction::{Apply, Delete};
use lws_sim::actors::user::*;
use lws_sim::apiserver::Cascade;
use lws_sim::exhaustive::{Limits, explore};
use lws_sim::level;
use lws_sim::world::Setup;
use serde_json::json;

/// Explores `actions` with up to `crashes` manager crashes, after the LeaderWorkerSet `running` has
/// converged. The last argument is the search depth, in steps, at the standard and the full test
/// level.
fn check(running: Option<LwsSpec>, actions: &[UserAction], crashes: u8, [standard, full]: [u8; 2]) {
    let setup = Setup {
        user_actions: running.into_iter().map(Apply).collect(),
        ..Setup::default()
    };
    let depth = if level::is_full() { full } else { standard };
    match explore(&setup, actions, Limits { depth, crashes }) {
        Ok(stats) => println!("depth {depth}, {crashes} crashes: {stats:?}"),
        Err(found) => panic!("{:?} after {:#?}", found.violation, found.path),
    }
}

fn one_group() -> LwsSpec {
    LwsSpec::new(1, 2)
}

#[test]
#[ignore = "suite simulation: explores every order of events"]
fn creation() {
    check(None, &[Apply(one_group())], 0, [12, 14]);
    check(None, &[Apply(one_group())], 1, [7, 11]);
}

#[test]
#[ignore = "suite simulation: explores every order of events"]
fn rollout() {
    check(Some(LwsSpec::new(2, 1)), &[image("v2")], 0, [12, 14]);
    let surging = LwsSpec::new(1, 1).limits(1, 0);
    check(Some(surging), &[image("v2")], 1, [7, 11]);
    check(Some(one_group()), &[image("v2"), image("v1")], 0, [8, 13]);
}

#[test]
#[ignore = "suite simulation: explores every order of events"]
fn group_recreation() {
    check(
        Some(one_group()),
        &[force_delete_pod("demo-0-1")],
        1,
        [7, 9],
    );
    check(Some(one_group()), &[delete_pod("demo-0")], 0, [9, 10]);
    let leader_first = one_group().with(json!({"startupPolicy": "LeaderReady"}));
    check(Some(leader_first), &[delete_pod("demo-0")], 0, [9, 10]);
}

#[test]
#[ignore = "suite simulation: explores every order of events"]
fn scaling() {
    check(Some(one_group()), &[scale(2), scale(1)], 0, [8, 12]);
}

#[test]
#[ignore = "suite simulation: explores every order of events"]
fn deletion() {
    let delete = [Delete(demo(), Cascade::Foreground, None)];
    check(Some(one_group()), &delete, 0, [7, 9]);
    check(Some(one_group()), &delete, 1, [6, 8]);
}
