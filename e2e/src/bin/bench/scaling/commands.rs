//! Measures the commands of the plugin that read many objects.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::{Context, Result, ensure};
use lws_testenv::ResourceUsage;

use super::Cost;
use super::fixture::{FLEET, Fixture, NAME, ROLES};
use crate::recorder::{ADMIN, Recorder};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(2);
/// The exit code with which the forecast reports that a drain would stop a model.
const MODEL_STOPS: i32 = 2;

pub fn measure(fixture: &Fixture, plugin: &Path) -> Result<Vec<Cost>> {
    let file = tempfile::NamedTempFile::new()?;
    let manifests = fixture.fleet().into_iter().map(|it| format!("---\n{it}\n"));
    fs::write(&file, String::from_iter(manifests))?;
    let file = file.path().display();
    let names = Vec::from_iter((0..fixture.sets).map(|index| format!("{NAME}-{index}"))).join(" ");
    let roles = format!("dset/{NAME} -n {ROLES}");
    let commands = [
        ("status of sets", format!("status {names} -n {FLEET}")),
        ("status of slices", format!("status {roles}")),
        ("status -A", "status -A".to_owned()),
        ("forecast of slices", format!("forecast {roles}")),
        ("forecast -A", "forecast -A".to_owned()),
        ("forecast --node", format!("forecast --node {FLEET}-0")),
        ("preview", format!("preview -f {file}")),
        ("validate", format!("validate -f {file}")),
        ("rollout status", format!("rollout status {roles}")),
        ("rollout history", format!("rollout history {roles}")),
        ("doctor", "doctor".to_owned()),
    ];
    commands
        .into_iter()
        .map(|(operation, line)| run(fixture, plugin, operation, &line).context(line))
        .collect()
}

/// Runs the plugin, and samples its use of resources until it exits.
fn run(fixture: &Fixture, plugin: &Path, operation: &'static str, line: &str) -> Result<Cost> {
    let env = &fixture.env;
    let (position, start) = (env.audit_log().position()?, Instant::now());
    let mut child = Command::new(plugin)
        .args(line.split(' '))
        .env("KUBECONFIG", env.target().kubeconfig())
        .stdout(Stdio::null())
        .spawn()?;
    let (mut cpu_seconds, mut peak_rss_mib) = (0.0, 0.0);
    while let Ok(usage) = ResourceUsage::read(child.id()) {
        (cpu_seconds, peak_rss_mib) = (usage.cpu_seconds, usage.peak_rss_mib);
        thread::sleep(SAMPLE_INTERVAL);
    }
    let status = child.wait()?;
    let seconds = start.elapsed().as_secs_f64();
    // The fleet has no free node yet, and `doctor` finds no Deployment of the manager.
    let expected = match operation {
        "forecast --node" => Some(MODEL_STOPS),
        "doctor" => status.code(),
        _ => Some(0),
    };
    ensure!(status.code() == expected, "the plugin ended with {status}");
    let requests = Recorder::Managed(env).wait_for_idle(position)?;
    Ok(Cost {
        operation,
        seconds,
        cpu_seconds,
        requests: requests.iter().filter(|it| it.user == ADMIN).count(),
        peak_rss_mib,
    })
}
