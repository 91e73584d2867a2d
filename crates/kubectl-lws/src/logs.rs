//! `kubectl lws logs`: prints the logs of whole groups, with the pod's name on every line.

mod select;

use std::collections::BTreeSet;
use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::channel::mpsc;
use futures::{AsyncBufReadExt, StreamExt, TryStreamExt};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, LogParams};

use self::select::{Filter, Source};
use crate::cluster::{Cluster, Connection};
use crate::names::{NameArg, ObjectName, parse_selector};
use crate::output::{Colors, Style};
use crate::{duration, members, output, watch};

/// Arguments of `kubectl lws logs`.
#[derive(clap::Args)]
#[command(after_help = "Examples:
  kubectl lws logs llm 1                    Print the logs of group 1
  kubectl lws logs llm 1 -f                 Follow them, even if the group is recreated
  kubectl lws logs llm 1 --since 10m        Print the logs of the last 10 minutes
  kubectl lws logs llm -c vllm --tail 20    Print the last lines of one container in all groups
  kubectl lws logs dset/llm --role decode   Print the logs of one role")]
pub struct Arguments {
    /// NAME, lws/NAME or dset/NAME.
    name: NameArg,
    #[command(flatten)]
    filter: Filter,
    /// Include only this ROLE or ROLE/SUB-ROLE of a DisaggregatedSet.
    #[arg(id = "role_or_sub_role", long = "role", value_name = "ROLE")]
    role: Option<String>,
    /// Include only pods with these labels.
    #[arg(short = 'l', long, value_parser = parse_selector)]
    selector: Option<String>,
    /// Stream logs until interrupted, including those of containers that start later.
    #[arg(short, long, conflicts_with = "previous")]
    follow: bool,
    /// Number of recent lines per container, or -1 for all.
    #[arg(
        long, value_name = "LINES", default_value_t = -1, allow_negative_numbers = true,
        value_parser = clap::value_parser!(i64).range(-1..)
    )]
    tail: i64,
    /// Print only lines newer than a duration, such as 5s, 2m or 3h. Defaults to all lines.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    since: Option<Duration>,
    /// Print only lines after an RFC 3339 time, such as 2026-01-31T08:00:00Z.
    #[arg(long, value_name = "TIME", conflicts_with = "since", value_parser = parse_time)]
    since_time: Option<Timestamp>,
    /// Include a timestamp on each line.
    #[arg(long)]
    timestamps: bool,
    /// Maximum number of containers to follow.
    #[arg(long, value_name = "N", default_value_t = 100)]
    max_log_requests: usize,
}

/// Parses an RFC 3339 time. Like kubectl, it drops fractions of a second.
fn parse_time(text: &str) -> Result<Timestamp, &'static str> {
    text.parse::<Timestamp>()
        .and_then(|time| Timestamp::from_second(time.as_second()))
        .map_err(|_| "expected an RFC 3339 time such as 2026-01-31T08:00:00Z")
}

impl Arguments {
    /// Returns the request parameters for the log of `container`. `--tail` and `--since` apply only
    /// to containers that existed at the start, so that `--follow` prints later containers in full.
    fn log_params(&self, container: &str, is_initial: bool) -> LogParams {
        let mut params = LogParams {
            container: Some(container.to_owned()),
            follow: self.follow,
            previous: self.filter.previous,
            since_time: self.since_time,
            timestamps: self.timestamps,
            ..LogParams::default()
        };
        if !is_initial {
            return params;
        }
        if self.tail >= 0 {
            params.tail_lines = Some(self.tail);
        }
        if let Some(since) = self.since
            && !since.is_zero()
        {
            // The API accepts only whole seconds, and rejects 0.
            params.since_seconds = i64::try_from(since.as_nanos().div_ceil(1_000_000_000)).ok();
        }
        params
    }
}

/// Prints the selected logs. The exit code is 1 if any of them was unreadable.
pub async fn run(
    connection: &Connection,
    arguments: &Arguments,
    colors: Colors,
) -> Result<ExitCode> {
    let cluster = connection.connect().await?;
    let name = arguments.name.resolve(&cluster).await?;
    let logs = Logs {
        cluster,
        name,
        arguments,
        colors,
    };
    let sources = arguments
        .filter
        .select(&logs.pods().await?)
        .with_context(|| {
            let args = logs.name.to_args(&logs.cluster.namespace);
            format!("no logs to show (see `kubectl lws status {args}`)")
        })?;
    if arguments.follow {
        logs.follow(&sources).await?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut code = ExitCode::SUCCESS;
    for source in &sources {
        if !logs.print(source, true).await? {
            code = ExitCode::FAILURE;
        }
    }
    Ok(code)
}

struct Logs<'a> {
    cluster: Cluster,
    name: ObjectName,
    arguments: &'a Arguments,
    colors: Colors,
}

impl Logs<'_> {
    /// Lists the selected pods. It fails once the object is deleted, which ends `--follow`.
    async fn pods(&self) -> Result<Vec<Pod>> {
        let role = self.arguments.role.as_deref();
        let labels = self.arguments.selector.as_deref();
        members::list(&self.cluster, &self.name, role, labels).await
    }

    /// Streams the logs of the selected containers, including those that start or restart later.
    async fn follow(&self, initial: &[Source]) -> Result<()> {
        let Arguments {
            filter,
            max_log_requests,
            ..
        } = self.arguments;
        let (sender, started) = mpsc::unbounded();
        let mut known = BTreeSet::new();
        let changes = watch::object_and_pods(&self.cluster, &self.name);
        let discover = watch::on_change(changes, async || {
            // Ignore selection errors, because no pod matches while the group is being recreated.
            let sources = filter.select(&self.pods().await?).unwrap_or_default();
            ensure!(
                sources.len() <= *max_log_requests,
                "cannot follow {} containers; select a group or raise --max-log-requests",
                sources.len()
            );
            for source in sources {
                if source.has_started && known.insert(source.clone()) {
                    sender.unbounded_send(source)?;
                }
            }
            Ok(())
        });
        let print = started
            .map(Ok)
            .try_for_each_concurrent(None, |source: Source| async move {
                self.print(&source, initial.contains(&source))
                    .await
                    .map(drop)
            });
        tokio::try_join!(discover, print).map(drop)
    }

    /// Prints one log and returns whether it was readable. An unreadable log is only a warning, so
    /// that a pending pod or an unreachable node does not hide the rest of the group.
    async fn print(&self, source: &Source, is_initial: bool) -> Result<bool> {
        let copied = self.copy(source, is_initial).await;
        let Err(error) = copied.with_context(|| format!("cannot read the log of {source}")) else {
            return Ok(true);
        };
        let is_denied =
            matches!(error.downcast_ref(), Some(kube::Error::Api(status)) if status.code == 403);
        if is_denied || output::is_broken_pipe(&error) {
            return Err(error);
        }
        output::warn(&error);
        Ok(false)
    }

    async fn copy(&self, source: &Source, is_initial: bool) -> Result<()> {
        ensure!(source.has_started, "the container has not started");
        let Self {
            cluster, arguments, ..
        } = self;
        let params = arguments.log_params(&source.container, is_initial);
        let pods: Api<Pod> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
        let mut log = pin!(pods.log_stream(&source.pod, &params).await?);
        // Color the `[pod/container]` prefix, so that a container cannot imitate it with a long
        // line that wraps.
        let prefix = self.colors.paint(Style::Success, &format!("[{source}]"));
        let mut line = Vec::new();
        while log.read_until(b'\n', &mut line).await? > 0 {
            output::print(&prefixed(&prefix, &line))?;
            line.clear();
        }
        Ok(())
    }
}

/// Formats one line of a log so that the container cannot hide or imitate `prefix`.
///
/// A carriage return, with which progress bars redraw themselves, starts a new line.
fn prefixed(prefix: &str, line: &[u8]) -> String {
    let line = String::from_utf8_lossy(line);
    let mut text = String::new();
    for part in line.trim_matches(['\r', '\n']).split('\r') {
        let columns: Vec<String> = without_colors(part)
            .split('\t')
            .map(output::one_line)
            .collect();
        text.push_str(&format!("{prefix} {}\n", columns.join("\t")));
    }
    text
}

/// Removes color codes, which many servers log, so that their parameters do not appear as text.
fn without_colors(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let after_parameters = part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
        match after_parameters.strip_prefix('m') {
            Some(rest) => plain.push_str(rest),
            None => plain.push_str(&format!(" [{part}")),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};

    use super::*;

    #[test]
    fn flags_limit_the_lines_of_a_log() {
        let time = Some("2026-01-01T08:00:00Z".parse::<Timestamp>().unwrap());
        let since_time = "--since-time=2026-01-01T10:00:00.9+02:00";
        for (flags, is_initial, expected) in [
            ("--since=1h30m --tail=3", true, (Some(5400), None, Some(3))),
            ("--since=1h30m --tail=3", false, (None, None, None)),
            ("--since=1ms", true, (Some(1), None, None)),
            ("--since=0s", true, (None, None, None)),
            (since_time, true, (None, time, None)),
            (since_time, false, (None, time, None)),
        ] {
            let line = ["logs", "llm"].into_iter().chain(flags.split(' '));
            let matches = Arguments::augment_args(Command::new("logs")).get_matches_from(line);
            let arguments = Arguments::from_arg_matches(&matches).unwrap();
            let params = arguments.log_params("c", is_initial);
            let limits = (params.since_seconds, params.since_time, params.tail_lines);
            assert_eq!(limits, expected, "{flags}");
        }
    }

    #[test]
    fn log_cannot_forge_the_prefix_of_another_pod() {
        for (line, expected) in [
            (&b"a\tb \xc3\xa4\r\n"[..], "[p] a\tb \u{e4}\n"),
            (b"\n", "[p] \n"),
            (b"\r10%\r[q] done", "[p] 10%\n[p] [q] done\n"),
            (b"\x1b[1;32m[q]\x1b[0m a\n", "[p] [q] a\n"),
            (b"\x1b[2K\x1b[1G[q]\n", "[p]  [2K [1G[q]\n"),
            (b"\x1b\x1b[m[1G\x1b]0;a\x07\n", "[p]  [1G ]0;a \n"),
            (b"\x08\x08q\x0b\x0c\x7f\n", "[p]   q   \n"),
            (b"\xc2\x9b1G\xc2\x85\xe2\x80\xae\n", "[p]  1G  \n"),
            (b"\x9b1G\xff\n", "[p] \u{fffd}1G\u{fffd}\n"),
        ] {
            assert_eq!(prefixed("[p]", line), expected);
        }
    }
}
