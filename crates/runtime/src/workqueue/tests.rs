//! Tests of the work queue. The last argument of `done` and `delay` is the random number for
//! jitter.

use lws_plan::outcome::Failure;
use proptest::prelude::*;

use super::*;

const HIGH_CONCURRENCY: usize = 9;

impl Namespaced for u8 {
    fn namespace(&self) -> &str {
        if *self < 3 { "a" } else { "b" }
    }
}

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn failed(kind: ErrorKind) -> ReconcileResult {
    retry(Retry::Failed { kind, after: None })
}

fn retry(retry: Retry) -> ReconcileResult {
    ReconcileResult {
        requeue_after: None,
        retry: Some(retry),
    }
}

fn get(queue: &mut WorkQueue<&'static str>, now: Duration) -> Option<&'static str> {
    queue.get(now).map(|item| item.key)
}

/// Returns a queue whose key `x` was dequeued at time 0.
fn reconciling(concurrency: usize) -> WorkQueue<&'static str> {
    let mut queue = WorkQueue::new(concurrency);
    queue.add("x", ms(0));
    assert_eq!(get(&mut queue, ms(0)), Some("x"));
    queue
}

fn assert_holds_no_state(queue: &WorkQueue<&'static str>) {
    let mut empty = WorkQueue::new(queue.concurrency());
    empty.counts = queue.counts;
    assert_eq!(*queue, empty);
}

/// Reconciles a key at its deadline and returns the delay that `result` causes.
fn delay(
    queue: &mut WorkQueue<&'static str>,
    result: &ReconcileResult,
    jitter: f64,
) -> Option<Duration> {
    let now = queue.next_deadline().unwrap_or_default();
    queue.add("x", now);
    assert_eq!(get(queue, now), Some("x"));
    queue.done(&"x", result, now, jitter);
    Some(queue.next_deadline()?.saturating_sub(now))
}

#[test]
fn burst_of_failing_triggers_causes_no_long_backoff() {
    let mut queue = WorkQueue::new(1);
    for millis in 0..=20 {
        queue.add("x", ms(millis));
        assert_eq!(get(&mut queue, ms(millis)), Some("x"));
        queue.done(&"x", &failed(ErrorKind::Unknown), ms(millis), 0.0);
    }
    assert_eq!(queue.next_deadline(), Some(ms(20 + 25)));
}

#[test]
fn retry_follows_within_a_minute_however_long_the_outage_lasts() {
    for kind in [
        ErrorKind::Unknown,
        ErrorKind::Rejected,
        ErrorKind::Throttled,
    ] {
        let after = Some(Duration::MAX);
        let result = retry(Retry::Failed { kind, after });
        let mut queue = WorkQueue::new(1);
        let delays = (0..100).map(|_| delay(&mut queue, &result, 1.0).unwrap());
        assert_eq!(delays.max(), Some(ms(60_000)), "{kind:?}");
    }
}

#[test]
fn another_kind_of_error_starts_its_own_backoff() {
    let mut queue = WorkQueue::new(1);
    let (unknown, rejected) = (failed(ErrorKind::Unknown), failed(ErrorKind::Rejected));
    for _ in 0..9 {
        delay(&mut queue, &unknown, 0.0);
    }
    assert_eq!(delay(&mut queue, &rejected, 0.0), Some(ms(30_000)));
    assert_eq!(delay(&mut queue, &rejected, 0.0), Some(ms(60_000)));
    assert_eq!(delay(&mut queue, &unknown, 0.0), Some(ms(5)));
}

#[test]
fn server_error_does_not_wait_for_the_backoff_of_a_rejection() {
    let mut queue = reconciling(1);
    queue.done(&"x", &failed(ErrorKind::Rejected), ms(0), 0.0);
    queue.add("x", ms(100));
    assert_eq!(get(&mut queue, ms(100)), Some("x"));
    queue.done(&"x", &failed(ErrorKind::Unknown), ms(100), 0.0);
    assert_eq!(queue.next_deadline(), Some(ms(105)));
}

#[test]
fn keys_are_deduplicated_and_returned_in_order() {
    let mut queue = WorkQueue::new(HIGH_CONCURRENCY);
    for key in ["b", "a", "b", "c", "a"] {
        queue.add(key, ms(0));
    }
    assert_eq!(queue.depth(), 3);
    let order: Vec<_> = std::iter::from_fn(|| get(&mut queue, ms(0))).collect();
    assert_eq!(order, ["b", "a", "c"]);
    assert_eq!((queue.counts().adds, queue.counts().retries), (3, 0));
}

#[test]
fn trigger_during_a_reconcile_causes_another() {
    let mut queue = reconciling(HIGH_CONCURRENCY);
    queue.add("x", ms(1));
    queue.add("x", ms(2));
    // A key never runs concurrently.
    assert_eq!(get(&mut queue, ms(2)), None);
    queue.done(&"x", &failed(ErrorKind::AlreadyExists), ms(3), 0.0);
    let item = queue.get(ms(3)).expect("backoff does not delay a trigger");
    assert_eq!((item.key, item.waited), ("x", ms(2)));
    queue.done(&"x", &ReconcileResult::default(), ms(4), 0.0);
    assert_holds_no_state(&queue);
}

#[test]
fn earliest_deadline_wins() {
    for (first, second, due) in [(5, 9, 5), (9, 5, 5), (5, 5, 5)] {
        let mut queue = WorkQueue::new(1);
        queue.add_after("x", ms(first), ms(0));
        queue.add_after("x", ms(second), ms(0));
        assert_eq!(queue.next_deadline(), Some(ms(due)));
        assert_eq!(get(&mut queue, ms(due - 1)), None);
        assert_eq!(get(&mut queue, ms(due)), Some("x"));
        queue.done(&"x", &ReconcileResult::default(), ms(due), 0.0);
        assert_eq!(queue.next_deadline(), None, "one timer per key");
    }
}

#[test]
fn queued_key_has_no_timer() {
    let mut queue = WorkQueue::new(1);
    queue.add_after("x", ms(50), ms(0));
    queue.add("x", ms(0));
    assert_eq!(queue.next_deadline(), None);
    queue.add_after("x", ms(50), ms(0));
    assert_eq!(queue.next_deadline(), None);
    assert_eq!(get(&mut queue, ms(0)), Some("x"));
    queue.add_after("x", ms(50), ms(0));
    let requeue = ReconcileResult {
        requeue_after: Some(ms(70)),
        retry: None,
    };
    queue.done(&"x", &requeue, ms(1), 0.0);
    assert_eq!(queue.next_deadline(), Some(ms(50)));
}

#[test]
fn timer_that_expires_during_a_reconcile_is_kept() {
    let mut queue = reconciling(2);
    queue.add_after("x", ms(5), ms(0));
    assert_eq!(get(&mut queue, ms(6)), None);
    queue.done(&"x", &ReconcileResult::default(), ms(7), 0.0);
    assert_eq!(get(&mut queue, ms(7)), Some("x"));
}

#[test]
fn concurrency_is_limited() {
    let mut queue = WorkQueue::new(2);
    queue.add_all(["a", "ns/b", "c"], ms(0));
    for expected in [Some("a"), Some("ns/b"), None] {
        assert_eq!(get(&mut queue, ms(0)), expected);
    }
    assert_eq!(
        queue.running().map(|(key, _)| *key).collect::<Vec<_>>(),
        ["a", "ns/b"]
    );
    queue.done(&"a", &ReconcileResult::default(), ms(1), 0.0);
    assert_eq!(get(&mut queue, ms(1)), Some("c"));
    let mut queue = WorkQueue::new(0);
    queue.add("a", ms(0));
    // The concurrency is at least 1.
    assert_eq!(get(&mut queue, ms(0)), Some("a"));
}

#[test]
fn backoff_doubles_up_to_the_maximum() {
    let mut queue = WorkQueue::new(1);
    let delays: Vec<_> = (0..20)
        .map(|_| delay(&mut queue, &failed(ErrorKind::Unknown), 0.0).map(|d| d.as_millis()))
        .collect();
    let expected = (0..20)
        .map(|n| Some((5u128 << n).min(60_000)))
        .collect::<Vec<_>>();
    assert_eq!(delays, expected);
    assert_eq!(queue.counts().retries, 20);
}

#[test]
fn jitter_adds_up_to_ten_percent() {
    for (jitter, percent) in [
        (0.0, 100),
        (0.5, 105),
        (1.0, 110),
        (7.0, 110),
        (-1.0, 100),
        (f64::NAN, 100),
    ] {
        let actual = delay(&mut WorkQueue::new(1), &failed(ErrorKind::Rejected), jitter);
        assert_eq!(actual, Some(ms(300 * percent)), "{jitter}");
    }
}

#[test]
fn success_and_forget_reset_the_backoff() {
    let mut queue = WorkQueue::new(1);
    let unknown = failed(ErrorKind::Unknown);
    delay(&mut queue, &unknown, 0.0);
    delay(&mut queue, &unknown, 0.0);
    assert_eq!(delay(&mut queue, &ReconcileResult::default(), 0.0), None);
    assert_eq!(delay(&mut queue, &unknown, 0.0), Some(ms(5)));
    assert_eq!(delay(&mut queue, &unknown, 0.0), Some(ms(10)));
    queue.forget(&"x");
    assert_eq!(delay(&mut queue, &unknown, 0.0), Some(ms(5)));
}

#[test]
fn delay_depends_on_the_error_kind() {
    let after = |seconds| Some(Duration::from_secs(seconds));
    let throttled = |after| {
        retry(Retry::Failed {
            kind: ErrorKind::Throttled,
            after,
        })
    };
    for (result, first_ms, second_ms) in [
        (failed(ErrorKind::Unknown), Some(5), Some(10)),
        (failed(ErrorKind::Rejected), Some(30_000), Some(60_000)),
        (failed(ErrorKind::AlreadyExists), Some(30_000), Some(30_000)),
        (throttled(None), Some(1_000), Some(1_000)),
        (throttled(after(7)), Some(7_000), Some(7_000)),
        (throttled(after(0)), Some(1_000), Some(1_000)),
        (failed(ErrorKind::Conflict), Some(1_000), Some(1_000)),
        (failed(ErrorKind::NotFound), Some(1_000), Some(1_000)),
        (failed(ErrorKind::NamespaceTerminating), None, None),
        (retry(Retry::Conflict), Some(1_000), Some(1_000)),
        (retry(Retry::After(ms(5_000))), Some(5_000), Some(5_000)),
    ] {
        let mut queue = WorkQueue::new(1);
        for expected in [first_ms.map(ms), second_ms.map(ms)] {
            assert_eq!(delay(&mut queue, &result, 0.0), expected, "{result:?}");
        }
    }
}

#[test]
fn failure_takes_precedence_over_conflict_and_plan_error() {
    let error = |after: Option<u64>| match after {
        Some(millis) => PlanError::with_retry_after("x".into(), ms(millis)),
        None => PlanError::new("x".into()),
    };
    let failure = Failure {
        kind: ErrorKind::Rejected,
        message: "x".into(),
        retry_after: None,
    };
    let failing = Outcome {
        failure: Some(failure),
        ..Outcome::default()
    };
    let stale = Outcome {
        conflict: true,
        ..Outcome::default()
    };
    let good = Outcome::default();
    let unknown = failed(ErrorKind::Unknown).retry;
    let rejected = failed(ErrorKind::Rejected).retry;
    let (conflict, after) = (Some(Retry::Conflict), Some(Retry::After(ms(5))));
    for (requeue, error, outcomes, expected_requeue, expected) in [
        (None, None, vec![&good], None, &None),
        (Some(9), None, vec![&good, &good], Some(9), &None),
        (None, None, vec![&good, &failing], None, &rejected),
        (None, None, vec![&stale, &failing], None, &rejected),
        (None, Some(error(None)), vec![&stale], None, &conflict),
        (None, Some(error(None)), vec![&good], None, &unknown),
        (Some(9), Some(error(Some(5))), vec![&good], Some(5), &after),
        (
            Some(3),
            Some(error(Some(5))),
            vec![&failing],
            Some(3),
            &rejected,
        ),
    ] {
        let result = ReconcileResult::new(requeue.map(ms), error.as_slice(), &outcomes);
        assert_eq!(result.requeue_after, expected_requeue.map(ms));
        assert_eq!(result.retry, *expected);
    }
}

#[test]
fn earlier_of_requeue_and_retry_wins() {
    for (requeue, expected) in [(2_000, 2_000), (40_000, 30_000)] {
        let mut result = failed(ErrorKind::AlreadyExists);
        result.requeue_after = Some(ms(requeue));
        let actual = delay(&mut WorkQueue::new(1), &result, 0.0);
        assert_eq!(actual, Some(ms(expected)));
    }
}

#[test]
fn defer_keeps_the_backoff() {
    let mut queue = WorkQueue::new(1);
    delay(&mut queue, &failed(ErrorKind::Unknown), 0.0);
    queue.add("x", ms(1));
    assert_eq!(get(&mut queue, ms(1)), Some("x"));
    queue.defer(&"x", ms(31_000));
    assert_eq!(queue.next_deadline(), Some(ms(31_000)));
    assert_eq!(
        delay(&mut queue, &failed(ErrorKind::Unknown), 0.0),
        Some(ms(31_005))
    );
    assert_eq!(queue.counts().retries, 2);
}

#[test]
fn remove_clears_timer_and_backoff() {
    let mut queue = WorkQueue::new(1);
    delay(&mut queue, &failed(ErrorKind::Unknown), 0.0);
    queue.remove(&"x");
    assert_holds_no_state(&queue);
    queue.add("x", ms(0));
    queue.remove(&"x");
    assert_eq!(get(&mut queue, ms(0)), Some("x"), "a trigger stays");
}

#[test]
fn triggers_within_the_minimum_time_between_reconciles_are_merged() {
    for cooldown in [0, 200] {
        let duration = ms(cooldown);
        let mut queue = reconciling(HIGH_CONCURRENCY);
        queue.add("x", ms(1));
        queue.cooldown(&"x", duration, ms(10));
        queue.done(&"x", &ReconcileResult::default(), ms(10), 0.0);
        queue.add("x", ms(10));
        if cooldown > 0 {
            assert_eq!(queue.next_deadline(), Some(ms(10 + cooldown)));
            assert_eq!(get(&mut queue, ms(9 + cooldown)), None, "{duration:?}");
        }
        assert_eq!(
            get(&mut queue, ms(10 + cooldown)),
            Some("x"),
            "{duration:?}"
        );
        queue.done(&"x", &ReconcileResult::default(), ms(1000), 0.0);
        queue.add("x", ms(1000));
        // The cooldown was over.
        assert_eq!(get(&mut queue, ms(1000)), Some("x"));
    }
}

#[test]
fn remove_keeps_a_trigger_that_waits_for_the_minimum_time_between_reconciles() {
    let mut queue = reconciling(HIGH_CONCURRENCY);
    queue.cooldown(&"x", ms(100), ms(0));
    queue.done(&"x", &ReconcileResult::default(), ms(0), 0.0);
    queue.add("x", ms(5));
    queue.remove(&"x");
    queue.remove(&"x");
    assert_eq!(get(&mut queue, ms(100)), Some("x"));
}

/// A random operation. A `u8` is a key, a `usize` selects a running key, and a `u64` is a duration
/// in milliseconds.
#[derive(Clone, Debug)]
enum Event {
    Add(u8),
    AddAfter(u8, u64),
    Get,
    Done(usize, ReconcileResult),
    Cooldown(usize, u64),
    Defer(usize, u64),
    Advance(u64),
    Remove(u8),
}

fn event() -> impl Strategy<Value = Event> {
    let key = || 0..5u8;
    let kind = prop::sample::select(vec![
        ErrorKind::Unknown,
        ErrorKind::AlreadyExists,
        ErrorKind::Rejected,
        ErrorKind::Throttled,
        ErrorKind::Conflict,
        ErrorKind::NamespaceTerminating,
    ]);
    let retry = prop::option::of(kind.prop_map(|kind| Retry::Failed { kind, after: None }));
    let requeue = prop::option::of((0..100u64).prop_map(ms));
    let result = (requeue, retry).prop_map(|(requeue_after, retry)| ReconcileResult {
        requeue_after,
        retry,
    });
    prop_oneof![
        4 => key().prop_map(Event::Add),
        2 => (key(), 0..200u64).prop_map(|(key, due)| Event::AddAfter(key, due)),
        6 => Just(Event::Get),
        4 => (any::<usize>(), result).prop_map(|(which, result)| Event::Done(which, result)),
        2 => (any::<usize>(), 0..9u64).prop_map(|(which, duration)| Event::Cooldown(which, duration)),
        1 => (any::<usize>(), 0..200u64).prop_map(|(which, until)| Event::Defer(which, until)),
        2 => (0..50u64).prop_map(Event::Advance),
        1 => key().prop_map(Event::Remove),
    ]
}

/// A reference model of the keys that the queue must still return.
#[derive(Default)]
struct Model {
    now: Duration,
    running: Vec<u8>,
    triggered: BTreeSet<u8>,
    due: BTreeSet<u8>,
}

fn apply(queue: &mut WorkQueue<u8>, model: &mut Model, event: Event) {
    let now = model.now;
    match event {
        Event::Add(key) => {
            queue.add(key, now);
            model.triggered.insert(key);
        }
        Event::AddAfter(key, delay) => {
            queue.add_after(key, ms(delay), now);
            model.due.insert(key);
        }
        Event::Get => {
            if let Some(item) = queue.get(now) {
                assert!(
                    !model.running.contains(&item.key),
                    "two runs of {}",
                    item.key
                );
                model.running.push(item.key);
                model.triggered.remove(&item.key);
                model.due.remove(&item.key);
            }
        }
        Event::Done(which, result) if !model.running.is_empty() => {
            let key = model.running.remove(which % model.running.len());
            queue.done(&key, &result, now, 0.5);
            let is_retried = result.retry.is_some()
                && result.retry != failed(ErrorKind::NamespaceTerminating).retry;
            if is_retried || result.requeue_after.is_some() {
                model.due.insert(key);
            }
        }
        Event::Cooldown(which, duration) if !model.running.is_empty() => {
            let key = model.running[which % model.running.len()];
            queue.cooldown(&key, ms(duration), now);
        }
        Event::Defer(which, until) if !model.running.is_empty() => {
            let key = model.running.remove(which % model.running.len());
            queue.defer(&key, now + ms(until));
            model.due.insert(key);
        }
        Event::Done(..) | Event::Cooldown(..) | Event::Defer(..) => {}
        Event::Advance(time) => model.now += ms(time),
        Event::Remove(key) => {
            queue.remove(&key);
            model.due.remove(&key);
        }
    }
}

proptest! {
    #[test]
    fn keys_never_run_concurrently_and_are_never_lost(
        concurrency in 1..4usize,
        events in prop::collection::vec(event(), 0..80),
    ) {
        let (mut queue, mut model) = (WorkQueue::new(concurrency), Model::default());
        for event in events {
            apply(&mut queue, &mut model, event);
            prop_assert!(model.running.len() <= concurrency);
            prop_assert_eq!(queue.running().count(), model.running.len());
        }
        // Once reconciles succeed and time passes, every pending key is returned.
        let mut served = BTreeSet::new();
        while let Some(key) = model.running.pop() {
            queue.done(&key, &ReconcileResult::default(), model.now, 0.0);
        }
        loop {
            while let Some(item) = queue.get(model.now) {
                served.insert(item.key);
                queue.done(&item.key, &ReconcileResult::default(), model.now, 0.0);
            }
            match queue.next_deadline() {
                Some(deadline) => model.now = model.now.max(deadline),
                None => break,
            }
        }
        let pending: BTreeSet<u8> = model.triggered.union(&model.due).copied().collect();
        prop_assert!(pending.is_subset(&served), "pending {:?}, served {:?}", pending, served);
        for key in 0..5 {
            queue.remove(&key);
        }
        prop_assert_eq!(queue.clone(), WorkQueue { counts: queue.counts(), ..WorkQueue::new(concurrency) });
    }
}
