//! Every planted bug of Hash identity is caught (tier 11): by the story whose guard it takes out, or by random runs. What fails without the bug as well
//! shows nothing.

use lws_sim::faults::Faults;
use lws_sim::hash::stories::{SEEDS, Story, all};
use lws_sim::hash::{case, ends_once, rolling};
use lws_sim::planted::{Planted, Slip};
use lws_sim::seeds::run;
use lws_sim::world::{Setup, World};

type Judge<'a> = &'a dyn Fn(&World) -> Result<(), String>;

/// What catches a bug in a run that is clean without it.
fn caught(setup: &Setup, slip: Slip, judge: Judge<'_>) -> Option<String> {
    let verdict = |planted: Planted| {
        let setup = Setup {
            planted,
            ..setup.clone()
        };
        let (world, result) = run(&setup);
        result
            .map_err(|violation| format!("{}: {}", violation.property, violation.text))
            .and_then(|()| judge(&world))
    };
    let found = verdict(Planted::slipped(slip)).err()?;
    verdict(Planted::default()).ok()?;
    Some(found)
}

fn by_story(story: &Story, slip: Slip) -> Option<String> {
    let mut seeds = 0..SEEDS;
    let found = seeds.find_map(|seed| caught(&story.under(seed), slip, &story.judge))?;
    Some(format!("{}: {found}", story.name))
}

fn by_chance(slip: Slip) -> Option<String> {
    (0..100).find_map(|seed| {
        let (family, setup) = case(seed);
        let found = caught(&setup, slip, &|_| Ok(()))?;
        Some(format!("seed {seed}, {family}: {found}"))
    })
}

/// What only shows in how many groups serve.
fn by_rollout(slip: Slip) -> Option<String> {
    (0..400).find_map(|seed| {
        let (family, setup) = rolling(seed);
        let setup = Setup {
            faults: Faults::old_view(),
            ..setup
        };
        let found = caught(&setup, slip, &ends_once)?;
        Some(format!("rollout {seed}, {family}: {found}"))
    })
}

#[test]
#[ignore = "suite simulation: searches many seeds for each mutant"]
fn every_story_fails_without_its_guard() {
    let mut needless = Vec::new();
    for story in all() {
        let Some(slip) = story.guard else { continue };
        if by_story(&story, slip).is_none() {
            needless.push((story.name, slip));
        }
    }
    assert!(needless.is_empty(), "these need no guard: {needless:?}");
}

#[test]
#[ignore = "suite simulation: searches many seeds for each mutant"]
fn every_planted_bug_is_caught() {
    let stories = all();
    let mut missed = Vec::new();
    for slip in Slip::ALL {
        let mut of_slip = stories.iter().filter(|story| story.guard == Some(slip));
        let found = of_slip
            .find_map(|story| by_story(story, slip))
            .or_else(|| match slip {
                Slip::WithdrawsUnasked => by_rollout(slip),
                _ => by_chance(slip),
            });
        let text: Option<String> = found.as_ref().map(|text| text.chars().take(160).collect());
        println!("{slip:?}: {}", text.as_deref().unwrap_or("NOT CAUGHT"));
        if found.is_none() {
            missed.push(slip);
        }
    }
    assert!(missed.is_empty(), "not caught: {missed:?}");
}
