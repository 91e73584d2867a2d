//! `cargo xtask test`: runs the default tests or the named suites.
//!
//! A [`Suite`] groups tests by what they need. It consists of [`Part`]s, which can also run alone.

mod report;
mod suite;

use std::process::Command;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use lws_testenv::{
    Cache, Cluster, ImageTools, Interrupt, Kubernetes, MINIMAL_VARIABLE, Options, Progress, Tool,
    Tools, Vllm, in_network_namespace, name_in_checkout, prepare_real_node,
};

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

/// End-to-end tests mostly wait for the cluster, so more of them run than there are cores.
const E2E_THREADS: &str = "6";
/// The variable that tells end-to-end tests which version of Kubernetes to use.
const VERSION_VARIABLE: &str = "LWS_KUBERNETES";
/// The name prefix of the cluster that most end-to-end tests share.
const CLUSTER: &str = "e2e";
/// The shared-cluster tests that form the part `edge-cases`, by the start of their path.
const EDGE_CASE_TESTS: [&str; 9] = [
    "ds::history::",
    "ds::rollout::rollout_of_20_groups",
    "ds::rollout_limits::",
    "lws::drift::",
    "lws::foreign_objects::",
    "lws::other_writers::",
    "lws::ownership::",
    "lws::rejected_pods::",
    "lws::rejected_writes::",
];
/// The module of the shared-cluster tests that forms the part `operations`.
const OPERATIONS_TESTS: &str = "operations::";
/// The module whose ignored tests form the part `capacity`.
const CAPACITY_TESTS: &str = "capacity::";
/// The modules whose ignored tests belong to the part `scale`. All remaining ignored tests of the
/// shared cluster need the newest Kubernetes.
const SCALE_TESTS_ON_SHARED_CLUSTER: [&str; 2] = ["ds::rollout::", "lws::name_reuse::"];
/// The dedicated tests that form the part `smoke`, by the start of their path. All others are in
/// the part `dedicated`, so that a new cluster does not slow down every change.
const SMOKE_TESTS: [&str; 6] = [
    "lws::disruption_policy::concurrent_drains",
    "lws::node_loss::groups_on_a_lost_node",
    "operations::getting_started::",
    "operations::steady_state::converged_objects",
    "operations::upgrade::upgrade_from_the_previous_release",
    "operations::upstream_takeover::",
];
/// The modules of the dedicated tests whose ignored tests need the newest Kubernetes.
const NEWEST_TESTS_ON_DEDICATED_CLUSTERS: [&str; 3] = [
    "gang::unavailable::",
    "operations::kubernetes_upgrade::",
    "operations::rbac::",
];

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
    /// The main features on a prebuilt control plane with fake nodes (default).
    E2e,
    /// Formatting, clippy, documentation and drift of generated files.
    Lint,
    /// More seeds of the simulator's large scenarios, and the bugs that test its invariants.
    Seeds,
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
    /// The part e2e with every optional webhook and permission switched off.
    Minimal,
    /// Tests that need the newest Kubernetes, such as native gang scheduling. Compiles Kubernetes.
    NewestKubernetes,
    /// The mdBook build, the GitHub workflows, and the licenses and sources of dependencies.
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
    /// Installation with cert-manager, including a certificate renewal.
    CertManager,
    /// The alerts, and the dashboard on a real scrape, evaluated by promtool.
    Monitoring,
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
    const ALSO_IN_CI: [Self; 5] = [
        Self::Lint,
        Self::Seeds,
        Self::Operations,
        Self::Packaging,
        Self::Smoke,
    ];

    fn name(self) -> String {
        let value = self.to_possible_value().unwrap_or_else(|| "".into());
        value.get_name().to_owned()
    }

    fn run(self, report: &mut Report, version: Kubernetes) {
        let newest = Kubernetes::default();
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
            Self::E2e | Self::Minimal => report.step("e2e on a shared cluster", |report| {
                let mut tests = e2e(&["shared_cluster"])?;
                if self == Self::Minimal {
                    tests.env(MINIMAL_VARIABLE, "1");
                }
                tests.args(skip(&EDGE_CASE_TESTS));
                tests.args(["--skip", OPERATIONS_TESTS]);
                on_shared_cluster(report, version, &mut tests)
            }),
            Self::EdgeCases => report.step("edge cases on a shared cluster", |report| {
                let mut tests = e2e(&["shared_cluster"])?;
                tests.args(EDGE_CASE_TESTS);
                on_shared_cluster(report, version, &mut tests)
            }),
            Self::Operations => report.step("plugin, examples and helm --wait", |report| {
                let mut tests = e2e(&["shared_cluster"])?;
                tests.arg(OPERATIONS_TESTS);
                on_shared_cluster(report, version, &mut tests)
            }),
            Self::Seeds => report.step("more seeds of the simulator", |report| {
                report.tests(&mut simulate::sparse_tests())
            }),
            Self::Packaging => report.step("packaging", |report| {
                let chart_archive = ["test", "--bin=xtask", "--", "--ignored", "release::"];
                report.tests(&mut cargo(&chart_archive))?;
                report.tests(&mut e2e(&["packaging"])?)
            }),
            Self::NewestKubernetes => {
                report.step("newest Kubernetes on a shared cluster", |report| {
                    let mut tests = e2e(&["shared_cluster", "conformance"])?;
                    tests.args(["--ignored", "--skip", CAPACITY_TESTS]);
                    tests.args(skip(&SCALE_TESTS_ON_SHARED_CLUSTER));
                    on_shared_cluster(report, newest, &mut tests)
                });
                report.step("newest Kubernetes on dedicated clusters", |report| {
                    let filter = [&["--ignored"][..], &NEWEST_TESTS_ON_DEDICATED_CLUSTERS].concat();
                    on_dedicated_clusters(report, newest, &filter)
                });
            }
            Self::Smoke => report.step("smoke tests on dedicated clusters", |report| {
                on_dedicated_clusters(report, version, &SMOKE_TESTS)
            }),
            Self::Dedicated => report.step("e2e on dedicated clusters", |report| {
                on_dedicated_clusters(report, version, &skip(&SMOKE_TESTS))
            }),
            Self::RealNode => report.step("real node", |report| {
                prepare_real_node(newest, Progress::Lines)?;
                on_dedicated_clusters(report, newest, &["--ignored", "real_node::"])
            }),
            Self::Image => report.step("image", |report| {
                ImageTools::ensure(Progress::Lines)?;
                on_dedicated_clusters(report, newest, &["--ignored", "operations::image::"])
            }),
            Self::Vllm => report.step("vLLM", |report| {
                Vllm::prepare(version, Progress::Lines)?;
                on_dedicated_clusters(report, version, &["--ignored", "vllm::"])
            }),
            Self::PrefillDecode => report.step("prefill and decode", |report| {
                Vllm::prepare(version, Progress::Lines)?;
                // The tests take turns, and print their progress and the client's retries.
                let filter = ["--ignored", "prefill_decode::", "--no-capture"];
                on_dedicated_clusters(report, version, &filter)
            }),
            Self::Failover => report.step("failover", |report| {
                on_dedicated_clusters(report, version, &["--ignored", "leader_election::"])
            }),
            Self::Scale => {
                report.step("decoding of large objects", |report| {
                    report.tests(&mut cargo(&["test", "--test=memory", "--", "--ignored"]))
                });
                report.step("scale", |report| {
                    let mut tests = e2e(&["shared_cluster", "own_cluster"])?;
                    tests.args([
                        "--ignored",
                        "lws::compute_domains::",
                        "lws::large_rollout::",
                        "operations::tenant_isolation::",
                    ]);
                    tests.args(SCALE_TESTS_ON_SHARED_CLUSTER);
                    // Each test can use all cores, which would make the waits of another time out.
                    tests.arg("--test-threads=1");
                    // Older StatefulSet controllers replace one group at a time.
                    on_shared_cluster(report, newest, &mut tests)
                });
            }
            Self::Capacity => report.step("capacity", |report| {
                let mut tests = e2e(&["shared_cluster"])?;
                // Each test runs many scenarios at once.
                tests.args(["--ignored", CAPACITY_TESTS, "--test-threads=1"]);
                on_shared_cluster(report, version, &mut tests)
            }),
            Self::Disruption => report.step("disruption", |report| {
                let mut tests = e2e(&["disruption"])?;
                // Each test runs many scenarios at once.
                tests.args(["--include-ignored", "--test-threads=1"]);
                on_shared_cluster(report, version, &mut tests)
            }),
            Self::Kueue => report.step("Kueue", |report| {
                Tools::ensure_one(Tool::Kueue, Progress::Lines)?;
                on_dedicated_clusters(report, version, &["--ignored", "kueue::"])
            }),
            Self::Volcano => report.step("Volcano", |report| {
                Tools::ensure_one(Tool::Volcano, Progress::Lines)?;
                on_dedicated_clusters(report, version, &["--ignored", "volcano_scheduler::"])
            }),
            Self::Karpenter => report.step("Karpenter", |report| {
                // Nothing can be downloaded from within the namespace.
                Tools::ensure(&Cache::from_env()?, version, Progress::Lines)?;
                Tools::ensure_one(Tool::Karpenter, Progress::Lines)?;
                Tools::source_dir(Tool::Karpenter)?;
                let mut tests = e2e(&["own_cluster"])?;
                tests.args(["--ignored", "karpenter::", "--show-output"]);
                tests.env(VERSION_VARIABLE, version.name());
                report.tests(&mut in_network_namespace(&tests)?)
            }),
            Self::Kserve => report.step("KServe", |report| {
                Tools::ensure_one(Tool::KServe, Progress::Lines)?;
                let filter = ["--ignored", "kserve::", "--show-output"];
                on_dedicated_clusters(report, version, &filter)
            }),
            Self::CertManager => report.step("cert-manager", |report| {
                Tools::ensure(&Cache::from_env()?, version, Progress::Lines)?;
                Tools::ensure_one(Tool::CertManager, Progress::Lines)?;
                let mut tests = e2e(&["packaging"])?;
                report.tests(tests.args(["--ignored", "cert_manager::"]))
            }),
            Self::Monitoring => report.step("monitoring", |report| {
                Tools::ensure(&Cache::from_env()?, version, Progress::Lines)?;
                Tools::ensure_one(Tool::Promtool, Progress::Lines)?;
                report.tests(e2e(&["packaging"])?.args(["--ignored", "monitoring::"]))
            }),
            Self::Simulation => {
                report.step("long simulation", |report| {
                    report.tests(&mut simulate::all_tests())
                });
                report.step("planner properties", |report| {
                    let mut tests = cargo(&["test", "--lib", "planner::tests::properties"]);
                    report.tests(tests.env(simulate::LEVEL, "full"))
                });
                report.step("simulator conformance", |report| {
                    let mut tests = e2e(&["conformance"])?;
                    tests.arg("--ignored").env(simulate::LEVEL, "full");
                    on_shared_cluster(report, newest, &mut tests)
                });
            }
            Self::Fuzz => report.step("fuzzing", |_| fuzz::all()),
        }
    }
}

/// Returns the arguments that make the test harness leave out `tests`.
fn skip<'a>(tests: &[&'a str]) -> Vec<&'a str> {
    tests.iter().flat_map(|&test| ["--skip", test]).collect()
}

/// Builds end-to-end test targets and returns the command that runs them.
///
/// Building first keeps the compiler from competing with a cluster. Arguments that are added to
/// the command go to the test harness.
fn e2e(targets: &[&str]) -> Result<Command> {
    let command = |last: &str| {
        let mut command = cargo(&["test", "--features=lws-e2e/e2e", "--no-fail-fast"]);
        command.args(targets.iter().flat_map(|target| ["--test", target]));
        command.arg(last).env("RUST_TEST_THREADS", E2E_THREADS);
        command
    };
    repository::build_manager()?;
    repository::run(&mut command("--no-run"))?;
    Ok(command("--"))
}

fn on_dedicated_clusters(report: &mut Report, version: Kubernetes, filter: &[&str]) -> Result<()> {
    // The tests would install the tools too, but without showing progress.
    Tools::ensure(&Cache::from_env()?, version, Progress::Lines)?;
    let mut tests = e2e(&["own_cluster"])?;
    report.tests(tests.args(filter).env(VERSION_VARIABLE, version.name()))
}

fn on_shared_cluster(report: &mut Report, version: Kubernetes, tests: &mut Command) -> Result<()> {
    let mut options = Options::new(&name_in_checkout(CLUSTER));
    options.kubernetes = version;
    options.progress = Progress::Lines;
    options.interrupt = report.interrupt.clone();
    stop_stale_cluster(&options.name)?;
    let cluster = Cluster::temporary(&options)?;
    let outcome = report.tests(tests.env(VERSION_VARIABLE, version.name()));
    cluster.down()?;
    outcome
}

/// Stops the cluster that a plain `cargo test` left running, so that every run starts clean.
fn stop_stale_cluster(name: &str) -> Result<()> {
    let Some(cluster) = Cluster::find(name)? else {
        return Ok(());
    };
    ensure!(
        !cluster.is_in_use(),
        "`cargo xtask test` is already running in this checkout"
    );
    cluster.down()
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
    fn workflows_run_every_part_that_needs_no_root() {
        let need_root = [Suite::Containers.parts(), Suite::Engines.parts()].concat();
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
            assert_eq!(is_listed, !need_root.contains(part), "{name}");
        }
    }

    /// A renamed test would otherwise move to another part unnoticed.
    #[test]
    fn listed_tests_exist() {
        for path in SMOKE_TESTS.into_iter().chain(EDGE_CASE_TESTS) {
            let (module, function) = path.rsplit_once("::").unwrap();
            let file = format!("e2e/tests/{}.rs", module.replace("::", "/"));
            let source = repository::read(&file).unwrap();
            assert!(source.contains(&format!("fn {function}")), "{path}");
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
