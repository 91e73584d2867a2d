//! The limits of the trade-offs in the differential test.

use lws_sim::random::Rng;
use lws_sim::scenarios::differential::{AddedLoss, Limit, TradeOff};
use lws_sim::scenarios::experiment::{Experiment, Incident, Loss, MissingGroups};
use strum::IntoEnumIterator as _;

const LOAD: u64 = 100;

/// Builds a run from periods, each with its seconds and its missing groups.
fn run(periods: &[(usize, i64)]) -> MissingGroups {
    let seconds = periods.iter().flat_map(|&(seconds, it)| vec![it; seconds]);
    MissingGroups(seconds.collect())
}

#[test]
fn serving_time_beyond_the_lasting_groups_is_limited_in_loads() {
    struct Row {
        name: &'static str,
        /// The missing groups in the first and in the second 100 seconds, and from then on.
        own: [i64; 3],
        control: [i64; 3],
        lasting_groups: i64,
        is_allowed: bool,
    }
    #[rustfmt::skip]
    let rows = [
        Row { name: "one load", own: [1, 0, 0], control: [0, 0, 0], lasting_groups: 0, is_allowed: true },
        Row { name: "two loads in a row", own: [1, 1, 0], control: [0, 0, 0], lasting_groups: 0, is_allowed: false },
        Row { name: "two loads at once", own: [2, 0, 0], control: [0, 0, 0], lasting_groups: 0, is_allowed: false },
        Row { name: "the same loss later", own: [0, 2, 0], control: [2, 0, 0], lasting_groups: 0, is_allowed: true },
        Row { name: "a group stays down", own: [0, 0, 1], control: [0, 0, 0], lasting_groups: 0, is_allowed: false },
        Row { name: "it may stay down", own: [1, 1, 1], control: [0, 0, 0], lasting_groups: 1, is_allowed: true },
        Row { name: "one load besides", own: [2, 1, 1], control: [0, 0, 0], lasting_groups: 1, is_allowed: true },
        Row { name: "two loads besides", own: [2, 2, 1], control: [0, 0, 0], lasting_groups: 1, is_allowed: false },
        Row { name: "two groups stay down", own: [0, 0, 2], control: [0, 0, 0], lasting_groups: 1, is_allowed: false },
        Row { name: "one also in the control", own: [0, 0, 2], control: [0, 0, 1], lasting_groups: 1, is_allowed: true },
        Row { name: "a quiet end excuses nothing", own: [3, 0, 0], control: [0, 0, 0], lasting_groups: 1, is_allowed: false },
    ];
    for row in rows {
        for rest in [200, 20_000] {
            let [own, control] = [row.own, row.control]
                .map(|[first, second, last]| run(&[(100, first), (100, second), (rest, last)]));
            let added = AddedLoss::of_serving_time(Loss::ServingSeconds, &[&own], &[&control]);
            let limit = Limit {
                groups: row.lasting_groups,
                loads: 1,
            };
            let result = limit.check(&added, LOAD);
            assert_eq!(result.is_ok(), row.is_allowed, "{}: {result:?}", row.name);
        }
    }
}

#[test]
fn failure_names_the_mean_loss_and_the_limit() {
    let (unlucky, lucky) = (run(&[(500, 1)]), run(&[(500, 0)]));
    let added = AddedLoss::of_serving_time(Loss::ServingSeconds, &[&unlucky, &lucky], &[&lucky]);
    let limit = Limit {
        groups: 0,
        loads: 2,
    };
    assert_eq!(
        limit.check(&added, LOAD).unwrap_err(),
        "ServingSeconds 250.0 is 2.50 load(s) of 100 s beyond a lasting loss of 0 group(s), but \
         the limit is 2 load(s)"
    );
}

#[test]
fn only_the_lasting_groups_may_be_missing_in_the_end() {
    let limit = Limit {
        groups: 1,
        loads: 9,
    };
    for (loss, amount, is_allowed) in [
        (Loss::Groups, 1.0, true),
        (Loss::Groups, 1.5, false),
        (Loss::Drains, 0.5, false),
    ] {
        let added = AddedLoss {
            loss,
            amount,
            groups_by_second: Vec::new(),
        };
        assert_eq!(limit.check(&added, LOAD).is_ok(), is_allowed, "{added:?}");
    }
}

#[test]
fn limits_ignore_the_length_of_the_run_and_allow_one_lasting_group_per_fault() {
    for seed in 0..500 {
        let experiment = Experiment::random(&mut Rng::new(seed));
        let longer = Experiment {
            min_rest: 10 * experiment.rest(),
            ..experiment.clone()
        };
        let faults = experiment.incidents().filter(|it| {
            matches!(
                it,
                Incident::Fault(..) | Incident::Hang(_) | Incident::NeighborCrash
            )
        });
        let faults = faults.count() as i64;
        for trade_off in TradeOff::iter() {
            for loss in Loss::iter() {
                let limit = trade_off.limit(loss, &experiment);
                assert_eq!(limit, trade_off.limit(loss, &longer), "{trade_off:?}");
                assert!(limit.groups <= faults, "{trade_off:?} in {experiment:?}");
            }
        }
    }
}
