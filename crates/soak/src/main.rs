//! Many sets on a local control plane, under users who change them and under faults; `cargo xtask soak --cluster` starts it.
//!
//! [`proxy`] stands between the manager and the API server, makes [`faults`] and notes the [`traffic`]. [`users`] work, [`schedule`] says when processes are
//! struck, [`keeper`] starts the manager again. The run is judged from outside: by that traffic, by what users did, and by what is in the cluster.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, ensure};
use clap::Parser;
use lws_testenv::{Interrupt, Progress};

mod faults;
mod keeper;
mod manifest;
mod memory;
mod proxy;
mod report;
mod run;
mod schedule;
mod stock;
mod traffic;
mod users;

/// What is run.
#[derive(Parser)]
#[command(name = "lws-soak")]
struct Arguments {
    /// The manager's binary.
    #[arg(long)]
    manager: PathBuf,
    /// For how long users work.
    #[arg(long)]
    minutes: u64,
    /// LeaderWorkerSets; for ten of them there is one DisaggregatedSet, two at least.
    #[arg(long, value_parser = clap::value_parser!(u64).range(2..))]
    sets: u64,
    /// Seed of operations and faults.
    #[arg(long)]
    seed: u64,
}

fn main() -> ExitCode {
    match soak(Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn soak(arguments: Arguments) -> Result<()> {
    let Arguments {
        manager,
        minutes,
        sets,
        seed,
    } = arguments;
    let runtime = tokio::runtime::Runtime::new()?;
    let interrupt = Interrupt::default();
    let flag = interrupt.flag();
    runtime.spawn(async move {
        let is_asked = tokio::signal::ctrl_c().await.is_ok();
        flag.store(is_asked, std::sync::atomic::Ordering::Relaxed);
    });
    let plan = run::Plan {
        manager,
        time: std::time::Duration::from_secs(60 * minutes),
        sizes: users::Sizes {
            sets,
            roles: (sets / 10).max(2),
        },
        seed,
        progress: Progress::stderr(),
        interrupt,
    };
    let report = run::run(&runtime, &plan)?;
    println!("\n{report}");
    let count = report.violations.len();
    ensure!(count == 0, "{count} properties were violated");
    Ok(())
}
