//! The most that a trade-off may cost. No limit depends on the length of a run.

use std::fmt;

use crate::scenarios::experiment::{Loss, MissingGroups};

/// The amount by which one loss is higher with the policies than in the control.
#[derive(Clone)]
pub struct AddedLoss {
    pub loss: Loss,
    /// The difference of the means, in the unit of `loss`.
    pub amount: f64,
    /// For a loss of serving time, the difference of the mean missing groups in each second.
    pub groups_by_second: Vec<f64>,
}

impl AddedLoss {
    /// Compares the serving time of the runs with the policies with that of the `controls`.
    pub fn of_serving_time(
        loss: Loss,
        runs: &[&MissingGroups],
        controls: &[&MissingGroups],
    ) -> Self {
        let mean = |runs: &[&MissingGroups], second: usize| {
            runs.iter().map(|run| run.0[second]).sum::<i64>() as f64 / runs.len() as f64
        };
        let seconds = 0..runs[0].0.len();
        let groups_by_second =
            Vec::from_iter(seconds.map(|it| mean(runs, it) - mean(controls, it)));
        Self {
            loss,
            amount: groups_by_second.iter().sum(),
            groups_by_second,
        }
    }
}

impl fmt::Debug for AddedLoss {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:?} {:.1}", self.loss, self.amount)
    }
}

/// The most that a trade-off may add to one loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limit {
    /// The lasting loss: the groups that may be down for any length of time.
    pub groups: i64,
    /// The passing loss: the serving time that may be lost besides, summed over the groups, in
    /// model loads.
    pub loads: i64,
}

impl Limit {
    /// Checks that `added` is within the limit.
    ///
    /// # Errors
    /// A message with the loss and the limit.
    pub fn check(self, added: &AddedLoss, load_seconds: u64) -> Result<(), String> {
        let Self { groups, loads } = self;
        match added.loss {
            Loss::ServingSeconds | Loss::NeighborSeconds => {
                let lost_loads = self.passing_seconds(added) / load_seconds as f64;
                if lost_loads > loads as f64 {
                    return Err(format!(
                        "{added:?} is {lost_loads:.2} load(s) of {load_seconds} s beyond a lasting \
                         loss of {groups} group(s), but the limit is {loads} load(s)"
                    ));
                }
            }
            Loss::Groups => {
                if added.amount > groups as f64 {
                    return Err(format!("{added:?} exceeds the limit of {groups} group(s)"));
                }
            }
            Loss::Drains | Loss::Rollout | Loss::ExtraPods | Loss::FalseStall => {
                return Err(format!("{added:?} exceeds the limit of 0"));
            }
        }
        Ok(())
    }

    /// Returns the lost serving time that the allowed lasting loss does not explain. That allowance
    /// applies to each second separately, so a longer run does not excuse a larger loss.
    fn passing_seconds(self, added: &AddedLoss) -> f64 {
        let beyond_lasting = |groups: &f64| groups - groups.clamp(0.0, self.groups as f64);
        added.groups_by_second.iter().map(beyond_lasting).sum()
    }
}
