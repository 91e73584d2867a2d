use super::*;
use crate::model::{Kind, ObjectKey, Target};

const fn s(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn reference(name: &str) -> Reference {
    Reference {
        target: Target {
            kind: Kind::LeaderWorkerSet,
            key: ObjectKey::new("ns", name),
        },
        uid: name.into(),
    }
}

fn notice(name: &str, reason: &'static str, text: &str) -> Notice {
    Notice::normal(reference(name), reason, Action::Create, text)
}

/// Offers `count` different events and returns how many are posted.
fn flood(sink: &mut Sink, template: &Notice, count: u32, now: Duration) -> usize {
    let notices = (0..count).map(|index| template.clone().because(&index.to_string()));
    notices.filter_map(|notice| sink.offer(notice, now)).count()
}

#[test]
fn different_events_are_posted_immediately_and_unchanged() {
    let mut sink = Sink::default();
    let first = notice("x", "A", "one");
    let related = first.clone().related(reference("pod"));
    for (id, notice) in (1..).zip([first, related, notice("x", "A", "two")]) {
        let post = sink.offer(notice.clone(), s(0)).unwrap();
        assert_eq!((post.id, post.count, post.notice), (id, 1, notice));
    }
}

#[test]
fn repetitions_update_a_series_until_it_is_idle() {
    let mut sink = Sink::default();
    let event = || notice("x", "A", "text");
    assert!(sink.offer(event(), s(0)).is_some());
    for (at, due, count) in [(0, 1, 2), (10, 301, 3)] {
        assert_eq!(sink.offer(event(), s(at)), None);
        assert_eq!(sink.next_deadline(), Some(s(due)));
        assert_eq!(sink.due(s(due - 1)), []);
        let post = sink.due(s(due)).remove(0);
        assert_eq!((post.id, post.count, post.age), (1, count, s(due - at)));
    }
    assert_eq!(sink.due(s(901)), []);
    assert!(sink.series.is_empty() && sink.buckets.is_empty());
    assert_eq!(sink.offer(event(), s(902)).unwrap().id, 2);
}

#[test]
fn rate_limit_is_per_object_and_reason() {
    let mut sink = Sink::default();
    for (name, reason, at, posted) in [
        ("x", "A", 0, 25),
        ("x", "B", 0, 25),
        ("y", "A", 0, 25),
        ("x", "A", 9, 0),
        ("x", "A", 30, 3),
    ] {
        assert_eq!(
            flood(&mut sink, &notice(name, reason, ""), 99, s(at)),
            posted
        );
    }
}

#[test]
fn every_group_of_a_mass_failure_gets_an_event() {
    let recreated = Notice::normal(reference("x"), "RecreateGroup", Action::Delete, "");
    assert_eq!(flood(&mut Sink::default(), &recreated, 200, s(0)), 200);
}

#[test]
fn memory_is_bounded() {
    let mut sink = Sink::default();
    for index in 0..=CAPACITY {
        assert!(
            sink.offer(notice(&index.to_string(), "A", ""), s(0))
                .is_some()
        );
    }
    assert_eq!(sink.series.len(), CAPACITY);
}

#[test]
fn long_notes_are_cut_between_characters() {
    let post = Sink::default().offer(notice("x", "A", &"é".repeat(600)), s(0));
    assert_eq!(post.unwrap().notice.note, "é".repeat(510) + "...");
}
