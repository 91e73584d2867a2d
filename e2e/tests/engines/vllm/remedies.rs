//! Runs the minimal example with nothing but the commands that `kubectl lws forecast` prints.

use std::process::Command;
use std::thread;

use anyhow::{Context, Result, ensure};
use lws_e2e::plugin_command;
use lws_testenv::{Traffic, Vllm};

use super::serving::with_vllm;
use super::stops::{POLL_INTERVAL, Set, Stop};

const SET: Set = Set {
    name: "vllm",
    serving_pods: 1,
};
/// The indentation of the commands in the output of `forecast`. Its advice has less.
const COMMAND_INDENT: &str = "      ";

#[tokio::test]
async fn requests_fail_only_until_the_printed_commands_take_effect() -> Result<()> {
    with_vllm(|vllm| {
        vllm.env().target().apply(&vllm.example("gpu.yaml", 2)?)?;
        SET.wait_for_groups(vllm, 2, 0, &[])?;
        let commands = printed_commands(vllm)?;

        // The patch starts a rollout. Its old groups have the policies, but not yet the sleep.
        let old = vllm.pods()?;
        let traffic = Traffic::to_every_endpoint(vllm, || {
            run_in_shell(vllm, &commands)?;
            vllm.wait_until("the groups without the sleep are gone", || {
                thread::sleep(POLL_INTERVAL);
                Ok(!vllm.pods()?.iter().any(|uid| old.contains(uid)))
            })
        })?;
        println!("Without the sleep: {traffic}\n{:#?}", traffic.failures);
        let is_cut_off = |failure: &String| {
            failure.contains("ended the stream early") || failure.contains("incomplete response")
        };
        ensure!(
            traffic.failures.iter().any(is_cut_off),
            "no response was cut off without the sleep"
        );
        SET.wait_for_groups(vllm, 2, 0, &old)?;

        // The scale-down comes first, so that no second group can hide an outage in the others.
        let stops = [
            Stop::ScaleDown,
            Stop::WorkerEviction,
            Stop::LeaderEviction,
            Stop::Rollout,
        ];
        let failures = SET.failed_requests(vllm, &stops)?;
        ensure!(failures.is_empty(), "{failures:#?}");
        Ok(())
    })
    .await
}

/// Waits until the forecast has remedies, and returns the lines of their commands.
fn printed_commands(vllm: &Vllm) -> Result<String> {
    let mut forecast = String::new();
    vllm.wait_until("the set has a forecast", || {
        thread::sleep(POLL_INTERVAL);
        forecast = stdout_of(plugin_command(vllm.env().target())?.args(["forecast", SET.name]))?;
        Ok(forecast.contains("If this happened now"))
    })?;
    println!("{forecast}");
    // If the free capacity is unknown, the forecast has two annotations and leaves the choice to
    // the user.
    ensure!(
        forecast.contains("yes (estimated)"),
        "the forecast finds no free capacity, although the pods request no resources"
    );
    let (_, remedies) = forecast
        .split_once("To improve this")
        .context("the forecast has no remedies")?;
    let commands = remedies.lines().filter(|it| it.starts_with(COMMAND_INDENT));
    Ok(Vec::from_iter(commands).join("\n"))
}

/// Runs `commands` as if they were pasted into a terminal, and stops at the first that fails.
fn run_in_shell(vllm: &Vllm, commands: &str) -> Result<()> {
    let target = vllm.env().target();
    let bin = target.kubectl_path().parent();
    let mut shell = Command::new("/bin/sh");
    shell
        .args(["-ec", commands])
        .env("PATH", bin.context("kubectl is in no directory")?)
        .env("KUBECONFIG", target.kubeconfig())
        .env("KUBECACHEDIR", target.dir().join("kubectl-cache"));
    print!("{}", stdout_of(&mut shell)?);
    Ok(())
}

/// Runs a command, prints its warnings and errors, and returns its standard output.
fn stdout_of(command: &mut Command) -> Result<String> {
    let output = command.output()?;
    print!("{}", String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "{command:?} failed");
    Ok(String::from_utf8(output.stdout)?)
}
