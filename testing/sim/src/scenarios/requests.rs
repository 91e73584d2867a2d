//! The number of requests and events that it takes to start groups.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use lws_plan::Reason;

use super::prelude::*;

const GROUPS: u64 = 6;
/// The writes that each group needs once.
const GROUP_WRITES: [Reason; 3] = [
    Reason::GateRemoved,
    Reason::WorkerStsMissing,
    Reason::WorkersRecorded,
];
/// The writes that report readiness. Their number depends on the order in which pods start.
const STATUS_WRITES: [Reason; 2] = [Reason::StatusDiffers, Reason::GroupReadyDiffers];
/// The limit on all other requests, which do not depend on the number of groups.
const REQUESTS_PER_SET: u64 = 8;

pub fn scenarios() -> Vec<Scenario> {
    let ordinal = || LwsSpec::new(GROUPS as i64, 3);
    let start = |spec: LwsSpec| Case::running(spec).check(no_write_is_repeated);
    let after_start = json!({"restartPolicy": "RecreateGroupAfterStart"});
    vec![
        start(ordinal()).named("start_ordinal"),
        start(ordinal().hash()).named("start_hash"),
        start(ordinal().template(after_start)).named("start_with_recreation_after_start"),
        // Without faults, because a stalled watch makes leaders wait, which is worth an event.
        Scenario::random("events_of_a_start", [2, 8], move |_| {
            Case::running(ordinal()).check(no_event_per_group)
        }),
    ]
}

/// Checks that neither a stale cache nor a conflict with Kubernetes causes a second request.
fn no_write_is_repeated(world: &World) -> Result<(), String> {
    let mut requests = world.requests_by_reason.clone();
    for reason in GROUP_WRITES {
        let count = requests.remove(&reason).unwrap_or(0);
        equal(reason.as_str(), count, GROUPS)?;
    }
    requests.retain(|reason, _| !STATUS_WRITES.contains(reason));
    // This write needs its resourceVersion, so it conflicts for as long as a watch is stalled.
    requests.remove(&Reason::LeaderWorkloadDiffers);
    let others: u64 = requests.values().sum();
    at_most(&format!("{requests:?}"), others, REQUESTS_PER_SET)
}

fn no_event_per_group(world: &World) -> Result<(), String> {
    let manager = world.processes[0].as_ref().ok_or("no manager runs")?;
    let events: u64 = manager.events.values().sum();
    // The set reports its revision, its leader StatefulSet, `Progressing` and `Available`.
    at_most(&format!("{:?}", manager.events), events, 4)
}
