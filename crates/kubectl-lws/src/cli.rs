//! Parses and dispatches the command line. As in kubectl, every failure exits with code 1.

use std::ffi::OsString;
use std::process::ExitCode;

use anyhow::Result;
use clap::{CommandFactory, Parser, Subcommand};
use clap_complete::Shell;

use crate::cluster::Connection;
use crate::output::{self, Colors};
use crate::{
    completion, doctor, forecast, freeze, logs, preview, recover, rollout, status, validate,
    version,
};

const EXAMPLES: &str = "Examples:
  kubectl lws status llm               Show groups and pods, and why they are not ready
  kubectl lws forecast -A              Show what a drain would cost each model
  kubectl lws logs llm 0 -f            Follow the logs of all pods in group 0
  kubectl lws preview -f llm.yaml      Show what applying a manifest would do
  kubectl lws rollout status llm       Wait for a rollout to complete
  kubectl lws rollout undo llm         Roll back to the previous revision
  kubectl lws recover llm              Recreate groups that exhausted their restart limit
  kubectl lws validate -f llm.yaml     Validate a manifest without a cluster
  kubectl lws doctor                   Check the installation";

/// Inspect and manage LeaderWorkerSets and DisaggregatedSets.
#[derive(Parser)]
#[command(name = "kubectl-lws", bin_name = "kubectl lws", version, after_help = EXAMPLES)]
struct Arguments {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show groups and pods, and why they are not ready.
    Status(status::Arguments),
    /// Predict the effect of a drain, a rollout, a crash and a lost node.
    Forecast(forecast::Arguments),
    /// Print the logs of whole groups.
    Logs(logs::Arguments),
    /// Follow, control and undo rollouts.
    #[command(subcommand)]
    Rollout(rollout::Command),
    /// Show what applying a manifest would do.
    Preview(preview::Arguments),
    /// Recreate groups that exhausted their restart limit.
    Recover(recover::Arguments),
    /// Keep a group although it fails or hangs, to inspect it.
    Freeze(freeze::Arguments),
    /// Let lws recreate a frozen group again.
    Unfreeze(freeze::Arguments),
    /// Validate manifests without a cluster.
    Validate(validate::Arguments),
    /// Check the installation in the cluster.
    Doctor(doctor::Arguments),
    /// Print the versions of the plugin and the manager.
    Version(version::Arguments),
    /// Print a shell completion script.
    Completion(Completion),
}

/// Arguments of `kubectl lws completion`.
#[derive(clap::Args)]
#[command(after_help = "Examples:
  source <(kubectl-lws completion bash)                    Complete `kubectl-lws`
  ln -s kubectl-lws ~/.local/bin/kubectl_complete-lws      Complete `kubectl lws`")]
struct Completion {
    /// Shell to generate the script for.
    shell: Shell,
}

/// Runs a command line, whose first item is the binary name, and returns the exit code.
pub fn run(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let args: Vec<OsString> = args.into_iter().collect();
    let outcome = if args
        .first()
        .is_some_and(|name| completion::is_requested(name))
    {
        complete(args)
    } else {
        match Arguments::try_parse_from(args) {
            Ok(arguments) => execute(arguments),
            Err(error) => return print_usage(&error),
        }
    };
    match outcome {
        Ok(code) => code,
        Err(error) if output::is_broken_pipe(&error) => ExitCode::FAILURE,
        Err(error) => {
            output::print_stderr(&format!("error: {}", output::format_error(&error)));
            ExitCode::FAILURE
        }
    }
}

fn complete(args: Vec<OsString>) -> Result<ExitCode> {
    output::print(&completion::lines(Arguments::command(), args)?)?;
    Ok(ExitCode::SUCCESS)
}

/// Prints help or a usage error. Like kubectl, exits with 1 where clap would exit with 2.
fn print_usage(error: &clap::Error) -> ExitCode {
    // A closed stdout, as in `--help | head`, is not an error.
    let _ = error.print();
    output::exit_code(error.use_stderr())
}

#[tokio::main]
async fn execute(arguments: Arguments) -> Result<ExitCode> {
    let Arguments {
        connection,
        command,
    } = arguments;
    let colors = Colors::detect();
    match command {
        Command::Status(arguments) => status::run(&connection, &arguments, colors).await,
        Command::Forecast(arguments) => forecast::run(&connection, &arguments, colors).await,
        Command::Logs(arguments) => logs::run(&connection, &arguments, colors).await,
        Command::Rollout(command) => rollout::run(&connection, &command, colors).await,
        Command::Preview(arguments) => preview::run(&connection, &arguments, colors).await,
        Command::Recover(arguments) => recover::run(&connection, &arguments).await,
        Command::Freeze(arguments) => freeze::run(&connection, &arguments, true).await,
        Command::Unfreeze(arguments) => freeze::run(&connection, &arguments, false).await,
        Command::Validate(arguments) => validate::run(&arguments),
        Command::Doctor(arguments) => doctor::run(&connection, &arguments, colors).await,
        Command::Version(arguments) => version::run(&connection, &arguments).await,
        Command::Completion(Completion { shell }) => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Arguments::command(), "kubectl-lws", &mut script);
            output::print(&String::from_utf8(script)?)?;
            Ok(ExitCode::SUCCESS)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Arguments, clap::Error> {
        Arguments::try_parse_from(line.split(' '))
    }

    #[test]
    fn clap_definition_is_valid() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn parses_flags_like_kubectl() {
        for line in [
            "kubectl-lws status llm -n demo",
            "kubectl-lws -n demo status llm -o json",
            "kubectl-lws status lws/llm --context c --kubeconfig k",
            "kubectl-lws status -A -o wide",
            "kubectl-lws rollout status dset/llm --timeout 5m",
            "kubectl-lws rollout status --watch=false llm",
            "kubectl-lws rollout status -w llm",
            "kubectl-lws rollout pause llm",
            "kubectl-lws status -w -A -l a=b --as u --as-group g --as-group h",
            "kubectl-lws rollout restart a dset/b",
            "kubectl-lws rollout undo -l a=b --to-revision 2",
            "kubectl-lws logs llm 0 -f -c a --tail -1",
            "kubectl-lws rollout resume llm --partition 2",
            "kubectl-lws rollout restart llm",
            "kubectl-lws preview -f x.yaml -o yaml",
            "kubectl-lws preview -f x.yaml --from y.yaml",
            "kubectl-lws rollout pause llm --field-manager m",
            "kubectl-lws rollout resume llm --field-manager m",
            "kubectl-lws rollout restart llm --field-manager m",
            "kubectl-lws rollout undo llm --field-manager m",
            "kubectl-lws recover llm --field-manager m",
            "kubectl-lws recover llm 1",
            "kubectl-lws freeze dset/llm 1 --role decode",
            "kubectl-lws unfreeze llm 1",
            "kubectl-lws recover dset/llm 1 --role decode",
            "kubectl-lws logs dset/llm --role decode/long --since 1h30m",
            "kubectl-lws logs llm --since-time 2026-01-01T00:00:00+02:00",
            "kubectl-lws rollout undo --dry-run llm",
            "kubectl-lws rollout undo llm --dry-run=none",
            "kubectl-lws rollout undo llm --dry-run=server",
            "kubectl-lws --request-timeout 5 status --watch",
            "kubectl-lws version --client -o json --request-timeout=1m",
            "kubectl-lws forecast -A -l a=b",
            "kubectl-lws forecast --node a --node b -o json",
            "kubectl-lws forecast -f x.yaml --patch --patch-target spec",
            "kubectl-lws validate -f -",
            "kubectl-lws validate -f x.yaml -f dir",
            "kubectl-lws doctor --system-namespace x",
            "kubectl-lws completion bash",
        ] {
            assert!(parse(line).is_ok(), "{line}");
        }
        for line in [
            "kubectl-lws",
            "kubectl-lws status llm -A",
            "kubectl-lws status -o xml",
            "kubectl-lws forecast --patch",
            "kubectl-lws forecast llm -f x.yaml",
            "kubectl-lws forecast -f x.yaml --node a",
            "kubectl-lws preview",
            "kubectl-lws preview -f x --offline --from y",
            "kubectl-lws status llm -l a=b",
            "kubectl-lws rollout undo",
            "kubectl-lws rollout undo llm -l a=b",
            "kubectl-lws rollout undo llm --to-revision -1",
            "kubectl-lws rollout undo llm --to-revision x",
            "kubectl-lws rollout restart --selector=",
            "kubectl-lws rollout restart llm --as=",
            "kubectl-lws freeze llm",
            "kubectl-lws logs llm -f -p",
            "kubectl-lws logs llm --tail -2",
            "kubectl-lws recover dset/llm --role decode/long",
            "kubectl-lws logs llm --since 5",
            "kubectl-lws logs llm --since-time 2026-01-01",
            "kubectl-lws logs llm --since 1h --since-time 2026-01-01T00:00:00Z",
            "kubectl-lws rollout undo llm --dry-run=yes",
            "kubectl-lws rollout undo llm --dry-run=",
            "kubectl-lws status --request-timeout=-1",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn completion_follows_the_kubectl_protocol() {
        let lines = |args: &str| {
            let args = ["kubectl_complete-lws"].into_iter().chain(args.split(' '));
            completion::lines(Arguments::command(), args.map(OsString::from).collect()).unwrap()
        };
        for (args, line) in [
            ("roll", "rollout\tFollow, control and undo rollouts\n"),
            ("rollout ", "status\t"),
            ("status -o j", "json\t"),
            ("preview --off", "--offline\t"),
            ("rollout status llm --ti", "--timeout\t"),
            ("rollout u", "undo\t"),
            ("logs llm --pre", "--previous\t"),
            ("rollout undo llm --dry-run=s", "server\t"),
            ("status --output=j", "json\t"),
            ("status --req", "--request-timeout\t"),
            ("validate ", ":4\n"),
            ("nothing", ":4\n"),
        ] {
            assert!(lines(args).starts_with(line), "{args}: {}", lines(args));
        }
    }

    #[test]
    fn every_command_has_examples() {
        for command in Arguments::command().get_subcommands_mut() {
            let help = command.render_long_help().to_string();
            assert!(help.contains("Example"), "{}", command.get_name());
        }
    }

    /// Extracts plugin commands from the shell blocks of a page, without comments and pipes.
    fn commands(page: &str) -> Vec<String> {
        let mut commands = Vec::new();
        let mut is_shell = false;
        for line in page.lines().map(str::trim) {
            if line.starts_with("```") {
                is_shell = line.starts_with("```sh");
            }
            let Some((_, rest)) = line.split_once("kubectl lws ").filter(|_| is_shell) else {
                continue;
            };
            let rest = rest.split(['#', '|']).next().unwrap_or_default();
            commands.push(format!("kubectl-lws {}", rest.trim()));
        }
        commands
    }

    #[test]
    fn documented_commands_parse() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let mut found = vec![root.join("README.md")];
        found.extend(
            ["docs", "examples"]
                .iter()
                .flat_map(|dir| crate::examples::files(&root.join(dir), "md")),
        );
        let mut checked = 0;
        for page in found {
            for command in commands(&std::fs::read_to_string(&page).unwrap()) {
                let outcome = parse(&command);
                assert!(outcome.is_ok(), "{}: {command}", page.display());
                checked += 1;
            }
        }
        assert!(checked > 20, "{checked}");
    }
}
