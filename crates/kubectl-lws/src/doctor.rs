//! `kubectl lws doctor`: checks the installation.
//!
//! [`installation`] inspects the cluster with reads and dry runs, and [`checks`] evaluates the
//! results. [`watches`], [`stored`], [`warnings`], [`dropped_fields`], [`rollout_defaults`],
//! [`waiting_rollouts`], [`disabled`] and [`switch_back`] read and evaluate their own objects.

mod checks;
mod compute_domains;
mod configuration;
mod disabled;
mod dropped_fields;
mod gang;
mod installation;
mod outcome;
mod permissions;
mod rollout_defaults;
mod stored;
mod switch_back;
mod waiting_rollouts;
mod warnings;
mod watches;
mod webhook_rules;

#[cfg(test)]
mod tests;

use std::process::ExitCode;

use anyhow::Result;

use self::outcome::{Check, CheckStatus};
use self::switch_back::Release;
use crate::cluster::Connection;
use crate::output::{self, Cell, Colors, Format, Style, Table};

const EXAMPLES: &str = "Examples:
  kubectl lws doctor
  kubectl lws doctor --system-namespace my-lws
  kubectl lws doctor --switch-back v1.1
  kubectl lws doctor -o json

Exits with 1 if a check fails. Changes nothing: webhooks are tested with dry runs in the current namespace.";

/// Arguments of `kubectl lws doctor`.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// Namespace that the manager runs in.
    #[arg(long, value_name = "NAMESPACE", default_value = crate::manager::NAMESPACE)]
    system_namespace: String,
    /// Also list how switching back to this release of the upstream controller (v0.10 to v1.1)
    /// would affect each set, and what to do first.
    #[arg(long, value_name = "RELEASE", value_parser = Release::parse)]
    switch_back: Option<Release>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

/// Prints one row per check. The exit code is 1 if any check is broken.
pub async fn run(
    connection: &Connection,
    arguments: &Arguments,
    colors: Colors,
) -> Result<ExitCode> {
    let cluster = connection.connect().await?;
    let installation = installation::gather(&cluster, &arguments.system_namespace).await;
    let mut checks = checks::checks(&installation);
    checks.extend(watches::checks(&cluster, &arguments.system_namespace).await);
    checks.extend(stored::checks(&cluster).await);
    checks.extend(warnings::checks(&cluster).await);
    checks.extend(dropped_fields::checks(&cluster).await);
    checks.extend(rollout_defaults::checks(&cluster).await);
    checks.extend(waiting_rollouts::checks(&cluster, &installation).await);
    checks.extend(disabled::checks(&cluster, &installation).await);
    if let Some(release) = arguments.switch_back {
        checks.extend(switch_back::checks(&cluster, &installation, release).await);
    }
    let text = output::format(&checks, arguments.output, || render(&checks, colors))?;
    output::print(&text)?;
    let is_broken = checks
        .iter()
        .any(|check| check.status == CheckStatus::Broken);
    Ok(output::exit_code(is_broken))
}

fn render(checks: &[Check], colors: Colors) -> String {
    let mut table = Table::new(&["CHECK", "STATUS", "DETAILS"]);
    for check in checks {
        let style = match check.status {
            CheckStatus::Good => Style::Success,
            CheckStatus::Warning => Style::Warning,
            CheckStatus::Broken => Style::Error,
            CheckStatus::Unknown => Style::Plain,
        };
        table.row(vec![
            check.area.into(),
            Cell::styled(style, check.status.to_string()),
            check.found.as_str().into(),
        ]);
        if let Some(advice) = &check.advice {
            table.text(Style::Plain, format!("  -> {advice}"));
        }
    }
    table.render(colors)
}
