//! The suites, and the names that `--suite` accepts.

use clap::ValueEnum;
use clap::builder::{PossibleValue, PossibleValuesParser};

use super::Part;

/// Tests that need the same of the machine.
#[derive(Clone, Copy, ValueEnum)]
pub(super) enum Suite {
    /// Unit tests, the simulator and static checks. Needs no cluster.
    Code,
    /// Every fuzz target for one minute. Needs no cluster, but a C++ compiler.
    Fuzz,
    /// The features, the plugin and the packaging. Needs the prebuilt cluster.
    Cluster,
    /// The manager's crashes, permissions and leader election. Needs the prebuilt cluster.
    Manager,
    /// Full nodes, quotas, preemptions and drains. Needs the prebuilt cluster.
    Scheduling,
    /// Recent Kubernetes features, and the largest runs. Compiles the newest Kubernetes.
    Newest,
    /// lws together with other projects. Compiles or downloads their controllers.
    Integrations,
    /// lws beside the running upstream. Needs a release that is already built, in $LWS_UPSTREAM.
    Upstream,
    /// The release binary and the image on a real node. Needs root on Linux.
    Containers,
    /// Real vLLM under traffic. Needs root on Linux.
    Engines,
}

impl Suite {
    pub(super) fn parts(self) -> &'static [Part] {
        match self {
            Self::Code => &[
                Part::Unit,
                Part::Lint,
                Part::Seeds,
                Part::Harness,
                Part::Repository,
            ],
            Self::Fuzz => &[Part::Fuzz],
            Self::Cluster => &[
                Part::E2e,
                Part::Features,
                Part::EdgeCases,
                Part::Operations,
                Part::Packaging,
                Part::Smoke,
            ],
            Self::Manager => &[Part::Dedicated, Part::Minimal, Part::Failover],
            Self::Scheduling => &[Part::Capacity, Part::Disruption],
            Self::Newest => &[Part::NewestKubernetes, Part::Scale, Part::Simulation],
            Self::Integrations => &[
                Part::Kueue,
                Part::Volcano,
                Part::Karpenter,
                Part::Kserve,
                Part::ArgoCd,
                Part::CertManager,
                Part::Monitoring,
            ],
            Self::Upstream => &[Part::Upstream],
            Self::Containers => &[Part::RealNode, Part::Image],
            Self::Engines => &[Part::Vllm, Part::PrefillDecode],
        }
    }

    pub(super) fn name(self) -> String {
        let value = self.to_possible_value().unwrap_or_else(|| "".into());
        value.get_name().to_owned()
    }

    /// Returns its entry in `--help`, which ends with the names of its parts.
    fn help_entry(self) -> Option<PossibleValue> {
        let value = self.to_possible_value()?;
        let summary = value.get_help()?.to_string();
        let parts: Vec<String> = self.parts().iter().map(|part| part.name()).collect();
        Some(value.help(format!("{summary} [{}]", parts.join(", "))))
    }
}

/// Accepts the names of suites and of parts. Only the suites have an entry in `--help`.
pub(super) fn names() -> PossibleValuesParser {
    let suites = Suite::value_variants()
        .iter()
        .filter_map(|suite| suite.help_entry());
    let parts = Part::value_variants()
        .iter()
        .filter_map(Part::to_possible_value);
    PossibleValuesParser::new(suites.chain(parts.map(|part| part.hide(true))))
}

/// Returns the parts that `names` select, each once and in the order of the names.
pub(super) fn select(names: &[String]) -> Vec<Part> {
    let mut selected = Vec::new();
    for name in names {
        for suite in Suite::value_variants() {
            for part in suite.parts() {
                let is_named = *name == suite.name() || *name == part.name();
                if is_named && !selected.contains(part) {
                    selected.push(*part);
                }
            }
        }
    }
    selected
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{is_valid_command, repository};

    #[test]
    fn each_part_is_in_one_suite_and_can_run_alone() {
        for part in Part::value_variants() {
            let name = part.name();
            let suites = Suite::value_variants().iter();
            let count = suites.filter(|suite| suite.parts().contains(part)).count();
            assert_eq!(count, 1, "{name}");
            assert!(is_valid_command(&format!("test --suite {name}")), "{name}");
            assert_eq!(select(&[name]), [*part]);
        }
    }

    #[test]
    fn suite_selects_each_of_its_parts_once() {
        let names = ["disruption", "scheduling"].map(String::from);
        assert_eq!(select(&names), [Part::Disruption, Part::Capacity]);
        assert!(is_valid_command("test --suite disruption,scheduling"));
        assert!(!is_valid_command("test --suite unknown"));
    }

    #[test]
    fn documentation_lists_the_parts_of_each_suite() {
        let page = repository::read("docs/reference/test-suites.md").unwrap();
        for suite in Suite::value_variants() {
            let parts: Vec<String> = suite.parts().iter().map(|part| part.name()).collect();
            let row = format!("| `{}` | `{}` |", suite.name(), parts.join("`, `"));
            assert!(page.contains(&row), "{row}");
        }
    }
}
