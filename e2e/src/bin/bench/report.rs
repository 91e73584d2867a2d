//! Checks measurements against their limits and formats them as a table.
//!
//! Exceeding a time limit does not fail the benchmark, because times depend on the machine and its
//! load. The table marks such a limit as a target.

use std::collections::BTreeMap;

use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub enum Limit {
    AtMost(f64),
    Exactly(f64),
    /// An upper bound on the ratio to the baseline.
    TimesBaseline(f64),
    /// Like `TimesBaseline`, but exceeding it does not fail the benchmark, whatever the unit.
    Target(f64),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub enum Unit {
    Seconds,
    Milliseconds,
    MiB,
    GpuSeconds,
    /// Multiples of the time that a group takes to load its model.
    Loads,
    #[default]
    Count,
}

impl Unit {
    fn format(self, value: f64) -> String {
        match self {
            Self::Seconds => format!("{value:.2} s"),
            Self::Milliseconds => format!("{value:.1} ms"),
            Self::MiB => format!("{value:.1} MiB"),
            Self::Loads => format!("{value:.2} loads"),
            Self::GpuSeconds | Self::Count => format!("{value:.0}"),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Measurement {
    pub case: String,
    pub workload: String,
    pub name: &'static str,
    pub unit: Unit,
    pub value: f64,
    /// The value for plain StatefulSets, or without the feature that the case measures.
    pub baseline: Option<f64>,
    pub limit: Option<Limit>,
    /// Request counts by verb and resource, from the first run.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub breakdown: BTreeMap<String, u32>,
}

impl Measurement {
    pub fn new(name: &'static str, unit: Unit, value: f64) -> Self {
        Self {
            name,
            unit,
            value,
            ..Self::default()
        }
    }

    pub fn seconds(name: &'static str, seconds: f64) -> Self {
        Self::new(name, Unit::Seconds, seconds)
    }

    pub fn count(name: &'static str, count: usize) -> Self {
        Self::new(name, Unit::Count, count as f64)
    }

    pub fn limit(mut self, limit: Limit) -> Self {
        self.limit = Some(limit);
        self
    }

    pub fn baseline(mut self, baseline: f64) -> Self {
        self.baseline = Some(baseline);
        self
    }

    pub fn workload(mut self, workload: &str) -> Self {
        workload.clone_into(&mut self.workload);
        self
    }

    fn is_time(&self) -> bool {
        matches!(self.unit, Unit::Seconds | Unit::Milliseconds)
    }

    fn is_target(&self) -> bool {
        self.is_time() || matches!(self.limit, Some(Limit::Target(_)))
    }

    /// Returns whether this measurement fails the benchmark.
    pub fn is_failure(&self) -> bool {
        !self.is_target() && self.is_met() == Some(false)
    }

    /// Returns whether the value is within its limit, or `None` if it has no limit.
    fn is_met(&self) -> Option<bool> {
        Some(match self.limit? {
            Limit::AtMost(max) => self.value <= max,
            Limit::Exactly(expected) => self.value == expected,
            Limit::TimesBaseline(max) | Limit::Target(max) => self.value <= max * self.baseline?,
        })
    }

    fn cells(&self) -> [String; 7] {
        let limit = self.limit.map(|limit| match limit {
            Limit::AtMost(max) => format!("≤ {}", self.unit.format(max)),
            Limit::Exactly(expected) => self.unit.format(expected),
            Limit::TimesBaseline(max) | Limit::Target(max) => format!("≤ {max} × baseline"),
        });
        let suffix = if self.is_target() { " (target)" } else { "" };
        [
            Some(format!("{} ({})", self.case, self.workload)),
            Some(self.name.to_owned()),
            self.baseline.map(|baseline| self.unit.format(baseline)),
            Some(self.unit.format(self.value)),
            self.baseline
                .filter(|baseline| *baseline > 0.0)
                .map(|baseline| format!("{:.2}", self.value / baseline)),
            limit.map(|limit| limit + suffix),
            self.is_met()
                .map(|is_met| if is_met { "yes" } else { "NO" }.to_owned()),
        ]
        .map(Option::unwrap_or_default)
    }
}

/// Combines one or more runs of the same cases. Counts use the maximum, because their limits apply
/// to every run. Other values use the median.
pub fn combine(runs: &[Vec<Measurement>]) -> Vec<Measurement> {
    let mut results = runs[0].clone();
    for (index, result) in results.iter_mut().enumerate() {
        let values = runs.iter().map(|run| run[index].value);
        result.value = match result.unit {
            Unit::Count => values.fold(0.0, f64::max),
            _ => median(values.collect()),
        };
        let baselines: Option<_> = runs.iter().map(|run| run[index].baseline).collect();
        result.baseline = baselines.map(median);
    }
    results
}

/// Returns the upper median of a non-empty list.
pub fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Formats a Markdown table with aligned columns.
pub fn table(results: &[Measurement]) -> String {
    let headings = [
        "Case", "Metric", "Baseline", "Value", "Ratio", "Limit", "Met",
    ];
    let mut rows = vec![headings.map(str::to_owned)];
    for (index, result) in results.iter().enumerate() {
        let mut cells = result.cells();
        if index > 0 && results[index - 1].cells()[0] == cells[0] {
            cells[0].clear();
        }
        rows.push(cells);
    }
    let widths: [usize; 7] = std::array::from_fn(|column| {
        let lengths = rows.iter().map(|row| row[column].chars().count());
        lengths.max().unwrap_or_default()
    });
    rows.insert(1, widths.map(|width| "-".repeat(width)));
    let mut table = String::new();
    for row in rows {
        for (cell, width) in row.iter().zip(widths) {
            table += &format!("| {cell:<width$} ");
        }
        table += "|\n";
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(seconds: f64, baseline: f64, requests: usize) -> Vec<Measurement> {
        let wall = Measurement::seconds("wall", seconds).baseline(baseline);
        vec![
            wall.limit(Limit::TimesBaseline(1.25)),
            Measurement::count("requests", requests),
        ]
    }

    #[test]
    fn exceeded_time_limit_is_reported_but_not_enforced() {
        for (unit, limit, max, is_enforced) in [
            (Unit::Seconds, Limit::AtMost(3.0), 3.0, false),
            (Unit::Milliseconds, Limit::AtMost(3.0), 3.0, false),
            (Unit::Seconds, Limit::TimesBaseline(1.25), 10.0, false),
            (Unit::MiB, Limit::AtMost(3.0), 3.0, true),
            (Unit::Count, Limit::AtMost(3.0), 3.0, true),
            (Unit::Count, Limit::Exactly(3.0), 3.0, true),
        ] {
            let mut result = Measurement::new("", unit, max).baseline(8.0).limit(limit);
            assert_eq!(result.is_met(), Some(true), "{result:?}");
            assert!(!result.is_failure(), "{result:?}");
            result.value += 1.0;
            assert_eq!(result.is_met(), Some(false), "{result:?}");
            assert_eq!(result.is_failure(), is_enforced, "{result:?}");
        }
    }

    #[test]
    fn runs_combine_to_median_times_and_maximum_counts() {
        let runs = [run(9.0, 8.0, 1), run(30.0, 7.0, 3), run(10.0, 9.0, 2)];
        assert_eq!(combine(&runs), run(10.0, 8.0, 3));
    }

    #[test]
    fn table_is_aligned_and_names_each_case_once() {
        let expected = "\
            | Case | Metric   | Baseline | Value   | Ratio | Limit                      | Met |\n\
            | ---- | -------- | -------- | ------- | ----- | -------------------------- | --- |\n\
            |  ()  | wall     | 8.00 s   | 10.00 s | 1.25  | ≤ 1.25 × baseline (target) | yes |\n\
            |      | requests |          | 230     |       |                            |     |\n";
        assert_eq!(table(&run(10.0, 8.0, 230)), expected);
    }
}
