//! `cargo xtask test`: runs the default tests or the named suites.
//!
//! A [`Suite`] groups tests by what they need. It consists of [`Part`]s, which can also run alone.

mod e2e;
#[cfg(test)]
mod layout;
mod report;
mod suite;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use lws_testenv::{Cluster, Interrupt, Kubernetes, Tools};

use self::report::Report;
use self::suite::Suite;
use crate::check::{CHECKS, REPOSITORY_CHECKS};
use crate::repository::{self, cargo};
use crate::{fuzz, simulate};

const EXAMPLES: &str = "Examples:
  cargo xtask test                      the default parts: unit and e2e
  cargo xtask test --suite scheduling   one suite
  cargo xtask test --suite capacity     one part of that suite
  cargo xtask test --full               every suite

Suites run on the prebuilt Kubernetes, or on $LWS_KUBERNETES, unless they need a specific version.
Missing tools are downloaded or built once (see `cargo xtask cluster --help`).";

/// Arguments of `cargo xtask test`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// Run this suite, or this part of one, instead of the default parts. Can be repeated.
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = suite::names())]
    suite: Vec<String>,
    /// Run every suite.
    #[arg(long, conflicts_with = "suite")]
    full: bool,
}

/// The tests of a [`Suite`] that have one subject. The workflows run each part as a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Unit tests and a sample of the simulator's seeds (default).
    Unit,
    /// The README's claims and the main features on a prebuilt control plane (default).
    E2e,
    /// Formatting, clippy, documentation and drift of generated files.
    Lint,
    /// More seeds of the simulator, its injected bugs and its memory test, and the fuzz corpus.
    Seeds,
    /// The features that the part e2e leaves out, on the prebuilt control plane.
    Features,
    /// Other programs' writes, rejected writes and slow rollouts on the prebuilt control plane.
    EdgeCases,
    /// The kubectl plugin, the examples and `helm --wait` on the prebuilt control plane.
    Operations,
    /// The manifests and the Helm chart.
    Packaging,
    /// The tutorial, upgrades, a drain and a lost node, each on a prebuilt control plane.
    Smoke,
    /// The other tests that each start a prebuilt control plane, such as manager crashes.
    Dedicated,
    /// The unit tests of the benchmark and the soak test.
    Harness,
    /// The parts e2e and features with every optional webhook and permission switched off.
    Minimal,
    /// Tests that need the newest Kubernetes, such as native gang scheduling. Compiles Kubernetes.
    NewestKubernetes,
    /// The book and its links, the GitHub workflows, and the licenses and sources of dependencies.
    Repository,
    /// The release binary and groups in real containers. Needs root on Linux.
    RealNode,
    /// `cargo xtask deploy` with Buildah, a registry and a real node. Needs root on Linux.
    Image,
    /// Real vLLM during rollouts, evictions and process failures. Needs root on Linux.
    Vllm,
    /// A DisaggregatedSet of real vLLM engines and routers under traffic. Needs root on Linux.
    PrefillDecode,
    /// Leader election while managers and the API server are killed or paused.
    Failover,
    /// Large rollouts, and the manager's memory with a tenant's large objects. Compiles Kubernetes.
    Scale,
    /// Rollouts, priority and `capacityPolicy` on full nodes and under full quotas.
    Capacity,
    /// Preemptions, drains and stopped rollouts.
    Disruption,
    /// Admission of groups by a real Kueue.
    Kueue,
    /// Gangs, queues and priority with Volcano's real scheduler.
    Volcano,
    /// Drift and consolidation by a real Karpenter. Needs a network namespace.
    Karpenter,
    /// The examples for KServe under its real controller: drains, updates, failures and status.
    Kserve,
    /// The guide's Application under a real Argo CD. Needs Git and a network namespace.
    ArgoCd,
    /// Installation with cert-manager, including a certificate renewal.
    CertManager,
    /// The alerts, and the dashboard on a real scrape, evaluated by promtool.
    Monitoring,
    /// Switching both ways, and the same random sets under both controllers. Needs $LWS_UPSTREAM.
    Upstream,
    /// The cluster simulator with all seeds and injected bugs, and its comparison with a real
    /// control plane.
    Simulation,
    /// Every fuzz target for one minute. Needs a C++ compiler.
    Fuzz,
}

/// Runs the selected suites. A failed step does not stop the others.
pub fn run(arguments: &Arguments) -> Result<()> {
    let parts = match arguments.suite.as_slice() {
        [] if arguments.full => Part::value_variants().to_vec(),
        [] => Part::DEFAULT.to_vec(),
        names => suite::select(names),
    };
    let version = Tools::version_under_test()?;
    let mut report = Report::new(Interrupt::on_signal()?);
    for part in parts {
        part.run(&mut report, version);
    }
    // Ctrl-C kills the test processes before they can stop their dedicated clusters.
    let stopped = Cluster::stop_orphans();
    print!("{report}");
    if arguments.suite.is_empty() && !arguments.full {
        print!("{}", omitted_suites());
    }
    stopped?;
    ensure!(report.passed(), "not all steps passed");
    Ok(())
}

/// Lists the suites, each with the parts that the default run leaves out.
fn omitted_suites() -> String {
    let mut lines = vec!["Not run (select a suite or a part with --suite NAME):".to_owned()];
    for suite in Suite::value_variants() {
        let parts = suite.parts().iter().copied();
        let omitted = parts.filter(|part| !Part::DEFAULT.contains(part));
        let names: Vec<String> = omitted.map(Part::name).collect();
        lines.push(format!("  {:<14}{}", suite.name(), names.join(" ")));
    }
    let in_ci = Part::ALSO_IN_CI.map(Part::name).join(" ");
    format!("\n{}\n.ci/run also runs: {in_ci}\n", lines.join("\n"))
}

impl Part {
    /// The parts that need nothing beyond the prebuilt control plane of the demo.
    const DEFAULT: [Self; 2] = [Self::Unit, Self::E2e];
    /// The parts that `.ci/run` runs after the default ones.
    const ALSO_IN_CI: [Self; 6] = [
        Self::Lint,
        Self::Seeds,
        Self::Features,
        Self::Operations,
        Self::Packaging,
        Self::Smoke,
    ];

    fn name(self) -> String {
        let value = self.to_possible_value().unwrap_or_else(|| "".into());
        value.get_name().to_owned()
    }

    fn run(self, report: &mut Report, version: Kubernetes) {
        match self {
            Self::Lint => {
                for (name, check) in CHECKS {
                    report.step(name, |_| check());
                }
            }
            Self::Repository => {
                for (name, check) in REPOSITORY_CHECKS {
                    report.step(name, |_| check());
                }
            }
            Self::Unit => report.step("unit tests and a sample of the simulator", |report| {
                report.tests(cargo(&["test", "--no-fail-fast"]).env(simulate::LEVEL, "quick"))
            }),
            Self::Harness => report.step("unit tests of the benchmark and soak test", |report| {
                let mut tests = cargo(&["test", "--no-fail-fast", repository::LOAD_TESTS]);
                report.tests(tests.args(["--bin=bench", "--bin=soak"]))
            }),
            Self::Seeds => {
                report.step("more seeds of the simulator", |report| {
                    report.tests(&mut simulate::sparse_tests())
                });
                report.step("fuzz corpus and memory per pod", |report| {
                    report.tests(&mut simulate::corpus_and_memory_tests())
                });
            }
            Self::Packaging => report.step("chart archive and license notices", |report| {
                let tests = ["test", "--bin=xtask", "--", "--ignored", "release::"];
                report.tests(&mut cargo(&tests))
            }),
            Self::Scale => report.step("decoding of large objects", |report| {
                report.tests(&mut cargo(&["test", "--test=memory", "--", "--ignored"]))
            }),
            Self::Simulation => {
                report.step("long simulation", |report| {
                    report.tests(&mut simulate::all_tests())
                });
                report.step("planner properties", |report| {
                    let mut tests = cargo(&["test", "--lib", "planner::tests::properties"]);
                    report.tests(tests.env(simulate::LEVEL, "full"))
                });
            }
            Self::Fuzz => report.step("fuzzing", |_| fuzz::all()),
            // The other parts have only end-to-end tests.
            _ => {}
        }
        for step in e2e::steps(self) {
            report.step(&step.name(), |report| step.run(report, version));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ci_runs_the_default_parts_and_then_the_others() {
        let others = Part::ALSO_IN_CI.map(Part::name);
        let script = repository::read(".ci/run").unwrap();
        let commands: Vec<&str> = script
            .lines()
            .filter_map(|line| line.strip_suffix(" || failed=1"))
            .collect();
        let rest = format!("cargo xtask test --suite {}", others.join(","));
        assert_eq!(commands, ["cargo xtask test", &rest]);

        let workflow = repository::read(".github/workflows/ci.yaml").unwrap();
        let default = Part::DEFAULT.map(Part::name);
        let matrix = format!("suite: [{}, {}", default.join(", "), others.join(", "));
        assert!(workflow.contains(&matrix), "{matrix}");
    }

    #[test]
    fn workflows_run_every_part_that_needs_neither_root_nor_upstream() {
        let by_hand = [Suite::Containers, Suite::Engines, Suite::Upstream]
            .map(Suite::parts)
            .concat();
        let workflows = [
            ".github/workflows/ci.yaml",
            ".github/workflows/nightly.yaml",
        ];
        let text = workflows
            .map(|file| repository::read(file).unwrap())
            .concat();
        let listed: Vec<&str> = text
            .lines()
            .filter_map(|line| line.trim().strip_prefix("suite: ["))
            .flat_map(|list| list.trim_end_matches(']').split(", "))
            .collect();
        for part in Part::value_variants() {
            let name = part.name();
            let is_listed = listed.contains(&name.as_str());
            assert_eq!(is_listed, !by_hand.contains(part), "{name}");
        }
    }

    #[test]
    fn summary_names_each_part_that_did_not_run() {
        let summary = omitted_suites();
        for part in Part::value_variants() {
            let is_listed = summary.split_whitespace().any(|word| word == part.name());
            assert_eq!(is_listed, !Part::DEFAULT.contains(part), "{summary}");
        }
    }
}
