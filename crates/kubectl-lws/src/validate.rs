//! `kubectl lws validate`: validates manifests without a cluster.
//!
//! It uses the CRD schemas and the webhook's own code, so its messages match those of a cluster.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;

use crate::admission::{AssumedConfig, describe, validate};
use crate::output::Format;
use crate::{manifest, output};

const EXAMPLES: &str = "Examples:
  kubectl lws validate -f llm.yaml
  kubectl lws validate -f manifests/
  cat llm.yaml | kubectl lws validate -f -
  kubectl lws validate -f gang.yaml --scheduler-provider volcano";

/// Arguments of `kubectl lws validate`.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// Manifest file or directory, or - for stdin. Can be repeated.
    #[arg(short, long, value_name = "FILE", required = true)]
    filename: Vec<PathBuf>,
    #[command(flatten)]
    assumed: AssumedConfig,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

/// Prints the result for each manifest. The exit code is 1 if any of them is invalid.
pub fn run(arguments: &Arguments) -> Result<ExitCode> {
    let manifests = manifest::read(&arguments.filename)?;
    let results = manifests
        .iter()
        .map(|manifest| validate(manifest, None, arguments.assumed))
        .collect::<Result<Vec<_>>>()?;
    let text = output::format(&results, arguments.output, || {
        results.iter().map(describe).collect()
    })?;
    output::print(&text)?;
    let is_denied = results.iter().any(|result| result.denial.is_some());
    Ok(output::exit_code(is_denied))
}
