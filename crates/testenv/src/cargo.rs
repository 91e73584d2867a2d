//! Running cargo from a program that cargo started.

use std::ffi::OsStr;
use std::process::Command;

/// Variables that describe the package of the running program. Build scripts of dependencies run again whenever one of them changes, and all
/// that depends on them is compiled again.
const OF_A_PACKAGE: [&str; 2] = ["CARGO_PKG_", "CARGO_MANIFEST_"];

/// A cargo command that finds what was built before, whichever program asks.
pub fn cargo() -> Command {
    let program = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(program);
    forget_package(&mut command);
    command
}

/// Returns the command that builds the manager and the plugin when run at the workspace root.
///
/// It selects no package, so that features are resolved as for `cargo test` and no dependency is
/// compiled a second time.
pub fn build_programs() -> Command {
    let mut command = cargo();
    command.args(["build", "--bin", "lws-manager", "--bin", "kubectl-lws"]);
    command
}

/// Lets a command know nothing of the package of the running program, for one that starts cargo in the end.
pub fn forget_package(command: &mut Command) {
    for (name, _) in std::env::vars_os().filter(|(name, _)| describes_a_package(name)) {
        command.env_remove(name);
    }
}

fn describes_a_package(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    OF_A_PACKAGE.iter().any(|start| name.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cargo_is_told_of_no_package() {
        // Tests have both, from cargo.
        assert!(std::env::var_os("CARGO_PKG_NAME").is_some());
        let command = cargo();
        let removed: Vec<_> = command
            .get_envs()
            .filter(|(_, value)| value.is_none())
            .map(|(name, _)| name)
            .collect();
        for name in ["CARGO_PKG_NAME", "CARGO_MANIFEST_DIR"] {
            assert!(removed.contains(&OsStr::new(name)), "{name}");
        }
        assert!(!removed.contains(&OsStr::new("CARGO_HOME")));
    }
}
