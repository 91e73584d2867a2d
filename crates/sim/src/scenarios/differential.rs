//! Checks that the policies never leave a user worse off than without them.
//!
//! Each [`Story`] runs with its policies, and again as the *control*: without extensions and
//! without the order of starts. The outcomes are compared at rest, and no room is added. So these
//! scenarios need no idea of what should finish, and check no invariant.

mod examples;
mod outcome;
mod story;

use self::outcome::{Outcome, Regression};
use self::story::Story;
use super::prelude::*;
use crate::world::simulate;

/// The number of schedules of the control that must agree, because one can be lucky. All of them
/// run only for a story that fails.
const CONTROL_SCHEDULES: u64 = 40;

pub fn scenarios() -> Vec<Scenario> {
    let mut scenarios = vec![Scenario::random("random", [200, 2_000], |rng| {
        compared(Story::random(rng))
    })];
    for (name, story) in examples::all() {
        scenarios.push(Scenario::seeded(name, [4, 24], move |seed| {
            compared(story(seed)).seed(seed)
        }));
    }
    scenarios
}

/// Runs a story with its policies, and checks the outcome against the control.
fn compared(story: Story) -> Case {
    story.with_policies().check(move |world: &World| {
        let outcome = Outcome::of(world, &story);
        let (mut regressions, mut control) = (Regression::ALL.to_vec(), None);
        for seed in 0..CONTROL_SCHEDULES {
            let run = run_control(&story, &outcome, seed)?;
            regressions.retain(|it| {
                it.is_shown(&outcome, &run) && !is_intended(*it, &story, &outcome, &run)
            });
            if regressions.is_empty() {
                return Ok(());
            }
            control = Some(run);
        }
        Err(format!(
            "{regressions:?} in {story:?}\nwith policies: {outcome:?}\ncontrol: {control:?}"
        ))
    })
}

/// Runs the control. A node returns only if its drain has also ended with the policies, so that the
/// control has no more room.
fn run_control(story: &Story, outcome: &Outcome, seed: u64) -> Result<Outcome, String> {
    let case = story.control(&outcome.waiting_drains).seed(seed);
    let (world, result) = simulate(&case.setup);
    result.map_err(|violation| format!("the control failed: {}", violation.message))?;
    Ok(Outcome::of(&world, story))
}

/// The intended differences. `docs/design/testing.md` lists the same ones.
fn is_intended(
    regression: Regression,
    story: &Story,
    outcome: &Outcome,
    control: &Outcome,
) -> bool {
    let keeps_surge = outcome.is_rolling && (1..=story.surge_pods()).contains(&outcome.extra_pods);
    // `maxUnavailable: 0` makes a rollout wait for room. The control gets that room by losing a
    // group to an eviction.
    let waits_for_room = outcome.is_rolling
        && outcome.extra_pods <= story.surge_pods()
        && story.limits.1 == 0
        && !story.has_room_for_surge()
        && outcome.serving_groups >= control.serving_groups;
    match regression {
        // A budget keeps a group that serves while another one is down, and has nowhere to go. In
        // the user's own budget, a surge group can be that other one.
        Regression::DrainWaits => {
            let is_budget_used = (outcome.lacks_groups && control.lacks_groups)
                || (story.has_own_budget && keeps_surge);
            is_budget_used && outcome.idle_drains.is_subset(&control.waiting_drains)
        }
        Regression::RolloutWaits | Regression::MorePodsHaveNodes => waits_for_room,
        // A rollout that cannot finish keeps its surge next to the old groups that were saved.
        Regression::ExtraPodsStay => {
            waits_for_room || (keeps_surge && outcome.serving_groups > control.serving_groups)
        }
        // Nothing tells whether a lost node will return, so a Hash group leaves it after
        // `nodeLost.afterSeconds`.
        Regression::NeedlessRestart => story.is_hash && story.loses_node(),
        Regression::FewerGroupsServe => false,
    }
}
