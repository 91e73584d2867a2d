//! `kubectl lws logs`: prints the logs of whole groups, with the pod's name on every line.

mod select;

use std::collections::BTreeSet;
use std::pin::pin;
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use futures::channel::mpsc;
use futures::{AsyncBufReadExt, StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::{Api, LogParams};
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::label;

use self::select::{Filter, Source};
use crate::cluster::{Cluster, Connection, Kind};
use crate::names::{NameArg, ObjectName, parse_selector};
use crate::output::{Colors, Style};
use crate::{objects, output, watch};

/// Arguments of `kubectl lws logs`.
#[derive(clap::Args)]
#[command(after_help = "Examples:
  kubectl lws logs llm 1                    Print the logs of group 1
  kubectl lws logs llm 1 -f                 Follow them, even if the group is recreated
  kubectl lws logs llm -c vllm --tail 20    Print the last lines of one container in all groups
  kubectl lws logs dset/llm -l disaggregatedset.x-k8s.io/role=decode")]
pub struct Arguments {
    /// NAME, lws/NAME or dset/NAME.
    name: NameArg,
    #[command(flatten)]
    filter: Filter,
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
    /// Include a timestamp on each line.
    #[arg(long)]
    timestamps: bool,
    /// Maximum number of containers to follow.
    #[arg(long, value_name = "N", default_value_t = 100)]
    max_log_requests: usize,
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
    /// Lists the pods of the object's groups that match the label selector.
    async fn pods(&self) -> Result<Vec<Pod>> {
        let Self {
            cluster,
            name,
            arguments,
            ..
        } = self;
        let (api, mut selector) = (cluster.api::<LeaderWorkerSet>(), name.selector());
        let failed = || format!("cannot read {name}");
        let owners = match name.kind {
            Kind::LeaderWorkerSet => vec![api.get(&name.name).await.with_context(failed)?.object],
            Kind::DisaggregatedSet => {
                // This ends `--follow` once the DisaggregatedSet is deleted.
                cluster
                    .dynamic_api(name.kind)
                    .get(&name.name)
                    .await
                    .with_context(failed)?;
                cluster.list(&selector).await?
            }
        };
        if let Some(labels) = &arguments.selector {
            selector = format!("{selector},{labels}");
        }
        let mut pods = cluster
            .list::<Pod>(&selector)
            .await
            .context("cannot list pods")?;
        // Anyone can copy the labels, so each pod must also fit a group of its LeaderWorkerSet.
        let mut members = Vec::new();
        for lws in &owners {
            let is_labeled =
                |pod: &mut Pod| pod.labels().get(label::NAME) == lws.metadata.name.as_ref();
            let labeled = pods.extract_if(.., is_labeled).collect();
            members.extend(objects::members(lws, labeled));
        }
        Ok(members)
    }

    /// Streams the logs of the selected containers, including those that start or restart later.
    /// `--tail` applies only to the `initial` ones.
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
            // Nothing matches while the group is being recreated.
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
    async fn print(&self, source: &Source, with_tail: bool) -> Result<bool> {
        let copied = self.copy(source, with_tail).await;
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

    async fn copy(&self, source: &Source, with_tail: bool) -> Result<()> {
        ensure!(source.has_started, "the container has not started");
        let Self {
            cluster, arguments, ..
        } = self;
        let tail_lines = if with_tail && arguments.tail >= 0 {
            Some(arguments.tail)
        } else {
            None
        };
        let params = LogParams {
            container: Some(source.container.clone()),
            follow: arguments.follow,
            previous: arguments.filter.previous,
            tail_lines,
            timestamps: arguments.timestamps,
            ..LogParams::default()
        };
        let pods: Api<Pod> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
        let mut log = pin!(pods.log_stream(&source.pod, &params).await?);
        // A long line wraps to the start of a row, where only the color tells it from a prefix.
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
    use super::*;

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
