//! Every planted bug of gangs is caught (tier 11): by the story whose guard it takes out, or by random runs. What fails without the bug as well shows
//! nothing.

use lws_sim::faults::Faults;
use lws_sim::gang::seeds::case;
use lws_sim::gang::stories::{SEEDS, Story, all};
use lws_sim::planted::{Defect, Planted};
use lws_sim::seeds::run;
use lws_sim::world::{Setup, World};

type Judge<'a> = &'a dyn Fn(&World) -> Result<(), String>;

/// What catches a bug in a run that is clean without it.
fn caught(setup: &Setup, defect: Defect, judge: Judge<'_>) -> Option<String> {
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
    let found = verdict(Planted::defective(defect)).err()?;
    verdict(Planted::default()).ok()?;
    Some(found)
}

fn by_story(story: &Story, defect: Defect) -> Option<String> {
    let mut seeds = 0..SEEDS;
    let found = seeds.find_map(|seed| caught(&story.under(seed), defect, &story.judge))?;
    Some(format!("{}: {found}", story.name))
}

/// Random runs, half of them under very bad watches with groups that fail.
fn by_chance(defect: Defect) -> Option<String> {
    let blind = Faults {
        crash: 10,
        lag: 60,
        old_lists: 500,
        mishap: 20,
        two_leaders: 5,
        ..Faults::default()
    };
    (0..200).find_map(|seed| {
        let (family, mut setup) = case(seed);
        if seed % 2 == 1 {
            setup.faults = blind.clone();
            setup.processes = 2;
            setup.election = false;
        }
        let found = caught(&setup, defect, &|_| Ok(()))?;
        Some(format!("seed {seed}, {family}: {found}"))
    })
}

#[test]
#[ignore = "suite simulation: searches many seeds for each mutant"]
fn every_story_fails_without_its_guard() {
    let mut needless = Vec::new();
    for story in all() {
        let Some(defect) = story.guard else { continue };
        let found = by_story(&story, defect);
        if found.is_none() {
            needless.push((story.name, defect));
        }
    }
    assert!(needless.is_empty(), "these need no guard: {needless:?}");
}

#[test]
#[ignore = "suite simulation: searches many seeds for each mutant"]
fn every_planted_bug_is_caught() {
    let stories = all();
    let mut missed = Vec::new();
    for defect in Defect::ALL {
        let mut of_defect = stories.iter().filter(|story| story.guard == Some(defect));
        let found = of_defect
            .find_map(|story| by_story(story, defect))
            .or_else(|| by_chance(defect));
        let text: Option<String> = found.as_ref().map(|text| text.chars().take(160).collect());
        println!("{defect:?}: {}", text.as_deref().unwrap_or("NOT CAUGHT"));
        if found.is_none() {
            missed.push(defect);
        }
    }
    assert!(missed.is_empty(), "not caught: {missed:?}");
}
