//! `cargo xtask test`: runs the default suites, as `.ci/run` does, or the named ones.

mod report;

use std::process::Command;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use lws_testenv::{
    Cache, Cluster, Interrupt, Kubernetes, Options, Progress, Tool, Tools, Vllm, name_in_checkout,
    prepare_real_node,
};

use self::report::Report;
use crate::check::{CHECKS, REPOSITORY_CHECKS};
use crate::repository::{self, cargo};
use crate::{fuzz, simulate};

const EXAMPLES: &str = "Examples:
  cargo xtask test                    the default suites: lint, unit and e2e
  cargo xtask test --suite failover   one suite
  cargo xtask test --full             every suite

Missing tools are downloaded or built once (see `cargo xtask cluster --help`).";

/// End-to-end tests mostly wait for the cluster, so more of them run than there are cores.
const E2E_THREADS: &str = "6";
/// The name prefix of the cluster that most end-to-end tests share.
const CLUSTER: &str = "e2e";
/// Modules of the shared-cluster tests that also run on older versions of Kubernetes.
const SMOKE_TESTS: [&str; 10] = [
    "admission::",
    "autoscaling::",
    "create::",
    "lws::deletion::",
    "ds::lifecycle::",
    "hash_identity::",
    "recreate::",
    "rollout::",
    "scale::",
    "schema::",
];

/// Arguments of `cargo xtask test`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// Run this suite instead of the default ones. Can be repeated.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    suite: Vec<Suite>,
    /// Run every suite.
    #[arg(long, conflicts_with = "suite")]
    full: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum Suite {
    /// Formatting, clippy, documentation and drift of generated files (default).
    Lint,
    /// `cargo test`, with more random seeds for the cluster simulator (default).
    Unit,
    /// Packaging, and every feature on a real control plane with fake nodes (default).
    E2e,
    /// The mdBook build, the GitHub workflows, and the licenses and sources of dependencies.
    Repository,
    /// The release binary and groups in real containers. Needs root on Linux.
    RealNode,
    /// Real vLLM during rollouts, evictions and process failures. Needs root on Linux.
    Vllm,
    /// Leader election while managers and the API server are killed or paused.
    Failover,
    /// Rollouts of 100 and 200 groups.
    Scale,
    /// The main features on Kubernetes 1.34, 1.35 and 1.36.
    OlderKubernetes,
    /// Admission of groups by a real Kueue.
    Kueue,
    /// Installation with cert-manager, including a certificate renewal.
    CertManager,
    /// The alerts and the dashboard, evaluated by promtool.
    Monitoring,
    /// The cluster simulator with all seeds and injected bugs, and its comparison with a real
    /// control plane.
    Simulation,
    /// Every fuzz target for one minute. Needs a C++ compiler.
    Fuzz,
}

/// Runs the selected suites. A failed step does not stop the others.
pub fn run(arguments: &Arguments) -> Result<()> {
    let suites = match arguments.suite.as_slice() {
        [] if arguments.full => Suite::value_variants(),
        [] => &[Suite::Lint, Suite::Unit, Suite::E2e],
        named => named,
    };
    let mut report = Report::new(Interrupt::on_signal()?);
    for suite in suites {
        suite.run(&mut report);
    }
    // Ctrl-C kills the test processes before they can stop their dedicated clusters.
    let stopped = Cluster::stop_orphans();
    print!("{report}");
    stopped?;
    ensure!(report.passed(), "not all steps passed");
    Ok(())
}

impl Suite {
    fn run(self, report: &mut Report) {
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
            Self::Unit => report.step("unit tests and simulator", |report| {
                report.tests(cargo(&["test", "--no-fail-fast"]).env(simulate::LEVEL, "standard"))
            }),
            Self::E2e => {
                report.step("packaging", |report| {
                    let chart_archive = ["test", "--bin=xtask", "--", "--ignored", "release::"];
                    report.tests(&mut cargo(&chart_archive))?;
                    report.tests(&mut e2e(&["packaging"])?)
                });
                report.step("e2e on a shared cluster", |report| {
                    let mut tests = e2e(&["shared_cluster", "conformance"])?;
                    on_shared_cluster(report, newest, &mut tests)
                });
                report.step("e2e on dedicated clusters", |report| {
                    on_dedicated_clusters(report, &[])
                });
            }
            Self::RealNode => report.step("real node", |report| {
                prepare_real_node(Progress::Lines)?;
                on_dedicated_clusters(report, &["--ignored", "real_node::"])
            }),
            Self::Vllm => report.step("vLLM", |report| {
                Vllm::prepare(Progress::Lines)?;
                on_dedicated_clusters(report, &["--ignored", "vllm::"])
            }),
            Self::Failover => report.step("failover", |report| {
                on_dedicated_clusters(report, &["--ignored", "leader_election::"])
            }),
            Self::Scale => report.step("scale", |report| {
                let mut tests = e2e(&["shared_cluster", "own_cluster"])?;
                tests.args(["--ignored", "lws::large_rollout::", "ds::rollout::"]);
                on_shared_cluster(report, newest, &mut tests)
            }),
            Self::OlderKubernetes => {
                for version in Kubernetes::ALL.into_iter().filter(|other| *other != newest) {
                    report.step(&format!("Kubernetes {}", version.name()), |report| {
                        let mut tests = e2e(&["shared_cluster"])?;
                        on_shared_cluster(report, version, tests.args(SMOKE_TESTS))
                    });
                }
            }
            Self::Kueue => report.step("Kueue", |report| {
                Tools::ensure_one(Tool::Kueue, Progress::Lines)?;
                on_dedicated_clusters(report, &["--ignored", "kueue::"])
            }),
            Self::CertManager => report.step("cert-manager", |report| {
                Tools::ensure(&Cache::from_env()?, newest, Progress::Lines)?;
                Tools::ensure_one(Tool::CertManager, Progress::Lines)?;
                report.tests(e2e(&["packaging"])?.args(["--ignored", "cert_manager::"]))
            }),
            Self::Monitoring => report.step("monitoring", |report| {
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
                    on_shared_cluster(report, newest, tests.env(simulate::LEVEL, "full"))
                });
            }
            Self::Fuzz => report.step("fuzzing", |_| fuzz::all()),
        }
    }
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

fn on_dedicated_clusters(report: &mut Report, filter: &[&str]) -> Result<()> {
    // The tests would install the tools too, but without showing progress.
    Tools::ensure(
        &Cache::from_env()?,
        Kubernetes::default(),
        Progress::Lines,
    )?;
    report.tests(e2e(&["own_cluster"])?.args(filter))
}

fn on_shared_cluster(report: &mut Report, version: Kubernetes, tests: &mut Command) -> Result<()> {
    let mut options = Options::new(&name_in_checkout(CLUSTER));
    options.kubernetes = version;
    options.progress = Progress::Lines;
    options.interrupt = report.interrupt.clone();
    stop_stale_cluster(&options.name)?;
    let cluster = Cluster::temporary(&options)?;
    let outcome = report.tests(tests.env("LWS_KUBERNETES", version.name()));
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
