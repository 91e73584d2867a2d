//! Runs long-running commands, such as `kubectl lws status --watch`, in the background.

use std::fs;
use std::process::{Child, Command};

use anyhow::Result;
use tempfile::NamedTempFile;

/// A running command, which is killed on drop.
pub struct BackgroundCommand {
    child: Child,
    output: NamedTempFile,
}

impl BackgroundCommand {
    /// Starts the command.
    pub fn start(command: &mut Command) -> Result<Self> {
        let output = NamedTempFile::new()?;
        let file = output.as_file();
        let child = command
            .stdout(file.try_clone()?)
            .stderr(file.try_clone()?)
            .spawn()?;
        Ok(Self { child, output })
    }

    /// Returns what the command has written to stdout and stderr so far.
    pub fn output(&self) -> Result<String> {
        Ok(String::from_utf8_lossy(&fs::read(&self.output)?).into_owned())
    }

    /// Returns whether the command has exited.
    pub fn has_exited(&mut self) -> Result<bool> {
        Ok(self.child.try_wait()?.is_some())
    }
}

impl Drop for BackgroundCommand {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
        // The test harness shows this only if the test fails.
        println!("{}", self.output().unwrap_or_default());
    }
}
