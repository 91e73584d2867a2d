use lws_fixtures::secs;
use lws_model::{Kind, ObjectKey, Target};

use super::*;

fn reference(name: &str) -> Reference {
    Reference {
        target: Target::new(Kind::LeaderWorkerSet, ObjectKey::new("ns", name)),
        uid: name.into(),
    }
}

fn new_event(name: &str, reason: &'static str, text: &str) -> Event {
    Event::normal(reference(name), reason, Action::Create, text)
}

/// Records `count` different events and returns how many are posted.
fn flood(correlator: &mut EventCorrelator, template: &Event, count: u32, now: Duration) -> usize {
    let events = (0..count).map(|index| template.clone().with_error(&index.to_string()));
    events
        .filter_map(|event| correlator.record(event, now))
        .count()
}

#[test]
fn different_events_are_posted_immediately_and_unchanged() {
    let mut correlator = EventCorrelator::default();
    let first = new_event("x", "A", "one");
    let related = first.clone().related(reference("pod"));
    for (id, event) in (1..).zip([first, related, new_event("x", "A", "two")]) {
        let post = correlator.record(event.clone(), secs(0)).unwrap();
        assert_eq!((post.id, post.count, post.event), (id, 1, event));
    }
}

#[test]
fn repetitions_update_a_series_until_it_is_idle() {
    let mut correlator = EventCorrelator::default();
    let event = || new_event("x", "A", "text");
    assert!(correlator.record(event(), secs(0)).is_some());
    for (at, due, count) in [(0, 1, 2), (10, 301, 3)] {
        assert_eq!(correlator.record(event(), secs(at)), None);
        assert_eq!(correlator.next_deadline(), Some(secs(due)));
        assert_eq!(correlator.due(secs(due - 1)), []);
        let post = correlator.due(secs(due)).remove(0);
        assert_eq!((post.id, post.count, post.age), (1, count, secs(due - at)));
    }
    assert_eq!(correlator.due(secs(901)), []);
    assert!(correlator.series.is_empty() && correlator.buckets.is_empty());
    assert_eq!(correlator.record(event(), secs(902)).unwrap().id, 2);
}

#[test]
fn rate_limit_is_per_object_and_reason() {
    let mut correlator = EventCorrelator::default();
    for (name, reason, at, posted) in [
        ("x", "A", 0, 25),
        ("x", "B", 0, 25),
        ("y", "A", 0, 25),
        ("x", "A", 9, 0),
        ("x", "A", 30, 3),
    ] {
        assert_eq!(
            flood(&mut correlator, &new_event(name, reason, ""), 99, secs(at)),
            posted
        );
    }
}

#[test]
fn every_group_of_a_mass_failure_gets_an_event() {
    let recreated = Event::normal(reference("x"), "RecreateGroup", Action::Delete, "");
    assert_eq!(
        flood(&mut EventCorrelator::default(), &recreated, 200, secs(0)),
        200
    );
}

#[test]
fn memory_is_bounded() {
    let mut correlator = EventCorrelator::default();
    for index in 0..=CAPACITY {
        assert!(
            correlator
                .record(new_event(&index.to_string(), "A", ""), secs(0))
                .is_some()
        );
    }
    assert_eq!(correlator.series.len(), CAPACITY);
}

#[test]
fn long_notes_are_cut_between_characters() {
    let post = EventCorrelator::default().record(new_event("x", "A", &"é".repeat(600)), secs(0));
    assert_eq!(post.unwrap().event.note, "é".repeat(510) + "...");
}
