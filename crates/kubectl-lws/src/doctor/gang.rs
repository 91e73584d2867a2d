//! Checks that the API of the configured gang scheduler is served.

use kube::ResourceExt;

use super::configuration::{is_gate_enabled, parse, scheduler_provider};
use super::installation::Installation;
use super::outcome::Check;

const AREA: &str = "gang scheduling";

pub fn check(installation: &Installation) -> Check {
    let map = match &installation.configuration {
        Err(message) => return Check::unreadable(AREA, message),
        Ok(None) => {
            return Check::unknown(
                AREA,
                "the manager's ConfigMap was not found; it may be configured elsewhere",
            );
        }
        Ok(Some(map)) => map,
    };
    let configuration = match parse(map) {
        Ok(configuration) => configuration,
        Err(error) => {
            let found = format!("the manager's configuration is not valid YAML: {error}");
            return Check::broken(AREA, found).advise(format!(
                "fix ConfigMap {} and restart the manager",
                map.name_any()
            ));
        }
    };
    match scheduler_provider(&configuration) {
        Some("volcano") => check_api(
            ("scheduling.volcano.sh/v1beta1", &["PodGroup"]),
            &installation.volcano,
            "install Volcano; workers are not created without it",
        ),
        Some("kubernetes") if is_gate_enabled(&configuration, "WorkloadAwareScheduling") => {
            check_api(
                ("scheduling.k8s.io/v1beta1", &["Workload", "PodGroup"]),
                &installation.scheduling,
                "requires Kubernetes 1.37 or later with the GenericWorkload feature gate and --runtime-config=scheduling.k8s.io/v1beta1=true",
            )
        }
        _ => Check::good(AREA, "disabled"),
    }
}

/// Checks that all `kinds` of the group version `api` are among `served_kinds`.
fn check_api((api, kinds): (&str, &[&str]), served_kinds: &[String], advice: &str) -> Check {
    let missing: Vec<&str> = kinds
        .iter()
        .copied()
        .filter(|kind| !served_kinds.iter().any(|served| served == kind))
        .collect();
    if missing.is_empty() {
        return Check::good(AREA, format!("enabled, using {api}"));
    }
    let found = format!(
        "enabled, but {api} does not serve {}",
        missing.join(" and ")
    );
    Check::broken(AREA, found).advise(advice)
}
