//! Runs a command in a network namespace, for programs that cannot be told to listen on loopback.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::node::UNSHARE;
use crate::process;

/// Returns a command that runs `command` with a loopback interface of its own and no other.
///
/// # Errors
/// When `unshare` or `ip` is missing, or this user may not create namespaces.
pub fn in_network_namespace(command: &Command) -> Result<Command> {
    process::output(unshare().arg("true"))
        .context("this needs `unshare`, `ip` and permission to create Linux namespaces")?;
    let mut isolated = unshare();
    isolated.arg(command.get_program()).args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => isolated.env(name, value),
            None => isolated.env_remove(name),
        };
    }
    if let Some(dir) = command.get_current_dir() {
        isolated.current_dir(dir);
    }
    Ok(isolated)
}

/// Checks that no other machine can reach the ports of this process. `part` names its tests.
///
/// # Errors
/// When this process has a route to another machine.
pub fn require_network_namespace(part: &str) -> Result<()> {
    ensure!(
        fs::read_to_string("/proc/net/route")?.lines().count() <= 1,
        "this test needs a network namespace; use `cargo xtask test --suite {part}`"
    );
    Ok(())
}

/// Returns a command that runs its further arguments in a new network namespace.
fn unshare() -> Command {
    let mut command = Command::new(UNSHARE);
    if !rustix::process::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    // Some distributions keep `ip` out of the PATH of ordinary users.
    let script = r#"PATH="$PATH:/usr/sbin" ip link set lo up && exec "$@""#;
    command.args(["--net", "sh", "-c", script, "sh"]);
    command
}
