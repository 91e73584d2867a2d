//! `kubectl lws doctor`: checks the installation.
//!
//! [`facts`] inspects the cluster with reads and dry runs. [`checks`] evaluates the results.

mod checks;
mod facts;
mod gang;
mod stored;
mod watches;

#[cfg(test)]
mod tests;

use std::process::ExitCode;

use anyhow::Result;

use self::checks::{Check, Verdict};
use crate::cluster::Connection;
use crate::output::{self, Cell, Format, Paint, Table, Tone};

const EXAMPLES: &str = "Examples:
  kubectl lws doctor
  kubectl lws doctor --system-namespace my-lws
  kubectl lws doctor -o json

Exits with 1 if a check fails. Changes nothing: webhooks are tested with dry runs in the current namespace.";

/// Arguments of `kubectl lws doctor`.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// Namespace that the manager runs in.
    #[arg(long, value_name = "NAMESPACE", default_value = "lws-system")]
    system_namespace: String,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

/// Runs the command.
pub async fn run(connection: &Connection, arguments: &Arguments, paint: Paint) -> Result<ExitCode> {
    let cluster = connection.connect().await?;
    let facts = facts::gather(&cluster, &arguments.system_namespace).await;
    let mut checks = checks::checks(&facts);
    checks.extend(watches::checks(&cluster, &arguments.system_namespace).await);
    checks.extend(stored::checks(&cluster).await);
    let text = output::format(&checks, arguments.output, || render(&checks, paint))?;
    output::print(&text)?;
    let is_broken = checks.iter().any(|check| check.verdict == Verdict::Broken);
    Ok(if is_broken {
        ExitCode::FAILURE
    } else {
        ExitCode::SUCCESS
    })
}

fn render(checks: &[Check], paint: Paint) -> String {
    let mut table = Table::new(&["CHECK", "STATUS", "DETAILS"]);
    for check in checks {
        let tone = match check.verdict {
            Verdict::Good => Tone::Good,
            Verdict::Doubtful => Tone::Busy,
            Verdict::Broken => Tone::Bad,
            Verdict::Unknown => Tone::Plain,
        };
        table.row(vec![
            check.area.into(),
            Cell::toned(tone, check.verdict.to_string()),
            check.found.as_str().into(),
        ]);
        if let Some(advice) = &check.advice {
            table.text(Tone::Plain, format!("  -> {advice}"));
        }
    }
    table.render(paint)
}
