//! The directories of `e2e/tests` that each part runs, and what their tests need.

use std::process::Command;

use anyhow::{Result, anyhow, ensure};
use lws_testenv::{
    Cache, Cluster, ImageTools, Kubernetes, MINIMAL_VARIABLE, Options, Progress, Tool, Tools, Vllm,
    in_network_namespace, name_in_checkout, prepare_real_node,
};

use super::Part;
use super::report::Report;
use crate::repository::{self, cargo};
use crate::simulate;

/// End-to-end tests mostly wait for the cluster, so more of them run than there are cores.
const E2E_THREADS: &str = "6";
/// The variable that tells end-to-end tests which version of Kubernetes to use.
const VERSION_VARIABLE: &str = "LWS_KUBERNETES";
/// The name prefix of the cluster that most end-to-end tests share.
const CLUSTER: &str = "e2e";

/// One test process, which runs directories of one suite.
pub(super) struct Step {
    suite: &'static str,
    directories: &'static [&'static str],
    needs: Vec<Need>,
}

/// A requirement of the tests of a [`Step`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    /// The cluster that tests share. Without it, each test starts its own.
    SharedCluster,
    /// The newest Kubernetes instead of the version under test.
    Newest,
    /// One test at a time, because each can use all cores and make another time out.
    Serial,
    /// An external program.
    Binary(Tool),
    /// The source code of an external program.
    Source(Tool),
    /// A kubelet and a container runtime.
    RealNode,
    /// Buildah and a registry.
    ImageBuilder,
    /// vLLM and its model.
    Engine,
    /// A new network namespace, from which nothing can be downloaded.
    NetworkNamespace,
    /// An argument of the test harness.
    Flag(&'static str),
    /// An environment variable and its value.
    Variable(&'static str, &'static str),
}

/// Returns the end-to-end steps of a part.
pub(super) fn steps(part: Part) -> Vec<Step> {
    use Need::{
        Binary, Engine, Flag, ImageBuilder, NetworkNamespace, Newest, RealNode, Serial,
        SharedCluster, Source, Variable,
    };

    let step = Step::new;
    let only = match part {
        Part::Unit | Part::Lint | Part::Seeds | Part::Harness | Part::Repository | Part::Fuzz => {
            return Vec::new();
        }
        Part::E2e => step("cluster", &["e2e"], &[SharedCluster]),
        Part::Features => step("cluster", &["features"], &[SharedCluster]),
        Part::EdgeCases => step("cluster", &["edge_cases"], &[SharedCluster]),
        Part::Operations => step("cluster", &["operations"], &[SharedCluster]),
        Part::Packaging => step("cluster", &["packaging"], &[]),
        Part::Smoke => step("cluster", &["smoke"], &[]),
        // Leaves out the README's claims, which need the optional webhooks.
        Part::Minimal => step(
            "cluster",
            &["e2e/lws", "e2e/ds", "features"],
            &[SharedCluster, Variable(MINIMAL_VARIABLE, "1")],
        ),
        Part::Dedicated => step("manager", &["dedicated"], &[]),
        Part::Failover => step("manager", &["failover"], &[]),
        Part::Capacity => step("scheduling", &["capacity"], &[SharedCluster, Serial]),
        Part::Disruption => step("scheduling", &["disruption"], &[SharedCluster, Serial]),
        Part::NewestKubernetes => {
            return vec![
                step("newest", &["simulation"], &[SharedCluster, Newest]),
                step(
                    "newest",
                    &["newest_kubernetes/shared"],
                    &[SharedCluster, Newest],
                ),
                step("newest", &["newest_kubernetes/dedicated"], &[Newest]),
            ];
        }
        // Older StatefulSet controllers replace one group at a time.
        Part::Scale => step("newest", &["scale"], &[SharedCluster, Newest, Serial]),
        Part::Simulation => step(
            "newest",
            &["simulation"],
            &[SharedCluster, Newest, Variable(simulate::LEVEL, "full")],
        ),
        Part::Kueue => step("integrations", &["kueue"], &[Binary(Tool::Kueue)]),
        Part::Volcano => step("integrations", &["volcano"], &[Binary(Tool::Volcano)]),
        Part::Karpenter => step(
            "integrations",
            &["karpenter"],
            &[
                Binary(Tool::Karpenter),
                Source(Tool::Karpenter),
                NetworkNamespace,
                Flag("--show-output"),
            ],
        ),
        Part::Kserve => step(
            "integrations",
            &["kserve"],
            &[Binary(Tool::KServe), Flag("--show-output")],
        ),
        Part::ArgoCd => step(
            "integrations",
            &["argo_cd"],
            &[Binary(Tool::ArgoCd), Binary(Tool::Redis), NetworkNamespace],
        ),
        Part::CertManager => step(
            "integrations",
            &["cert_manager"],
            &[Binary(Tool::CertManager)],
        ),
        Part::Monitoring => step("integrations", &["monitoring"], &[Binary(Tool::Promtool)]),
        Part::Upstream => step("upstream", &["upstream"], &[Serial, Flag("--no-capture")]),
        Part::RealNode => step("containers", &["real_node"], &[RealNode, Newest]),
        Part::Image => step("containers", &["image"], &[ImageBuilder, Newest]),
        Part::Vllm => step("engines", &["vllm"], &[Engine]),
        // The tests take turns, and print their progress and the client's retries.
        Part::PrefillDecode => step(
            "engines",
            &["prefill_decode"],
            &[Engine, Flag("--no-capture")],
        ),
    };
    vec![only]
}

impl Step {
    fn new(suite: &'static str, directories: &'static [&'static str], needs: &[Need]) -> Self {
        Self {
            suite,
            directories,
            needs: needs.to_vec(),
        }
    }

    /// Returns its directories, relative to `e2e/tests`.
    pub(super) fn paths(&self) -> Vec<String> {
        let directories = self.directories.iter();
        directories
            .map(|directory| format!("{}/{directory}", self.suite))
            .collect()
    }

    pub(super) fn name(&self) -> String {
        format!("end-to-end tests in {}", self.paths().join(", "))
    }

    pub(super) fn run(&self, report: &mut Report, mut version: Kubernetes) -> Result<()> {
        if self.needs.contains(&Need::Newest) {
            version = Kubernetes::NEWEST;
        }
        let mut tests = self.prepare(version)?;
        // Building first keeps the compiler from competing with a cluster.
        repository::build_manager()?;
        repository::run(self.cargo_test().arg("--no-run"))?;
        // A plain filter would also match in the middle of a test's path.
        let listing = repository::output(self.cargo_test().args(["--", "--list"]))?;
        tests.arg("--exact");
        for directory in self.directories {
            tests.args(tests_in(directory, &listing)?);
        }
        if self.needs.contains(&Need::NetworkNamespace) {
            tests = in_network_namespace(&tests)?;
        }
        if self.needs.contains(&Need::SharedCluster) {
            on_shared_cluster(report, version, &mut tests)
        } else {
            run_tests(report, &mut tests)
        }
    }

    /// Installs the tools, and returns the test command without a selection of tests.
    fn prepare(&self, version: Kubernetes) -> Result<Command> {
        let mut tests = self.cargo_test();
        tests.arg("--").env("RUST_TEST_THREADS", E2E_THREADS);
        tests.env(VERSION_VARIABLE, version.name());
        for need in &self.needs {
            match *need {
                Need::Binary(tool) => {
                    Tools::ensure_one(tool, Progress::Lines)?;
                }
                Need::Source(tool) => {
                    Tools::source_dir(tool)?;
                }
                Need::RealNode => prepare_real_node(version, Progress::Lines)?,
                Need::ImageBuilder => {
                    ImageTools::ensure(Progress::Lines)?;
                }
                Need::Engine => {
                    Vllm::prepare(version, Progress::Lines)?;
                }
                Need::Serial => {
                    tests.arg("--test-threads=1");
                }
                Need::Flag(flag) => {
                    tests.arg(flag);
                }
                Need::Variable(name, value) => {
                    tests.env(name, value);
                }
                Need::SharedCluster | Need::Newest | Need::NetworkNamespace => {}
            }
        }
        // The tests would install the control plane too, but without showing progress.
        Tools::ensure(&Cache::from_env()?, version, Progress::Lines)?;
        Ok(tests)
    }

    fn cargo_test(&self) -> Command {
        let mut command = cargo(&["test", "--features=lws-e2e/e2e", "--no-fail-fast"]);
        command.args(["--test", self.suite]);
        command
    }
}

/// Returns the tests of a directory, given the output of `--list`. Fails if it has none.
fn tests_in<'a>(directory: &str, listing: &'a str) -> Result<Vec<&'a str>> {
    let prefix = format!("{}::", directory.replace('/', "::"));
    let names: Vec<&str> = listing
        .lines()
        .filter_map(|line| line.strip_suffix(": test"))
        .filter(|name| name.starts_with(&prefix))
        .collect();
    ensure!(!names.is_empty(), "the directory {directory} has no tests");
    Ok(names)
}

fn run_tests(report: &mut Report, tests: &mut Command) -> Result<()> {
    // The original error repeats the command line, which names every test.
    report
        .tests(tests)
        .map_err(|_| anyhow!("the tests did not pass"))
}

fn on_shared_cluster(report: &mut Report, version: Kubernetes, tests: &mut Command) -> Result<()> {
    let mut options = Options::new(&name_in_checkout(CLUSTER));
    options.kubernetes = version;
    options.progress = Progress::Lines;
    options.interrupt = report.interrupt.clone();
    stop_stale_cluster(&options.name)?;
    let cluster = Cluster::temporary(&options)?;
    let outcome = run_tests(report, tests);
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
    fn directory_selects_only_its_own_tests() {
        let listing = "scale::a: test\ne2e::scale::b: test\nscale_up::c: test\n\n3 tests";
        assert_eq!(tests_in("scale", listing).unwrap(), ["scale::a"]);
        assert_eq!(tests_in("e2e/scale", listing).unwrap(), ["e2e::scale::b"]);
        assert!(tests_in("smoke", listing).is_err());
    }
}
