//! Builds container image archives from local files, without a registry.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use serde_json::{Value, json};

use super::config::PAUSE;
use crate::{files, process};

/// A single-layer container image.
#[derive(Clone, Debug)]
pub struct Image {
    name: String,
    content: Vec<(PathBuf, String)>,
    entrypoint: Vec<String>,
    user: String,
    shell: bool,
}

impl Image {
    /// Creates an empty image. `name` includes the tag.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            content: Vec::new(),
            entrypoint: Vec::new(),
            user: String::new(),
            shell: false,
        }
    }

    /// Adds a host file, or the contents of a host directory, at the absolute `path`.
    #[must_use]
    pub fn with(mut self, source: &Path, path: &str) -> Self {
        self.content.push((source.to_path_buf(), path.to_owned()));
        self
    }

    /// Links the BusyBox commands into `/bin`. The image must contain `/bin/busybox`.
    #[must_use]
    pub fn with_shell(mut self) -> Self {
        self.shell = true;
        self
    }

    /// Sets the default user.
    #[must_use]
    pub fn user(mut self, user: &str) -> Self {
        user.clone_into(&mut self.user);
        self
    }

    /// Sets the entrypoint.
    #[must_use]
    pub fn entrypoint(mut self, argv: &[&str]) -> Self {
        self.entrypoint = argv.iter().map(|&word| word.to_owned()).collect();
        self
    }

    /// Writes the archive.
    pub(crate) fn write(&self, archive: &Path) -> Result<()> {
        let work = archive.with_extension("staging");
        files::remove(&work)?;
        let root = work.join("root");
        for (source, path) in &self.content {
            copy(source, &root.join(path.trim_start_matches('/')))?;
        }
        if self.shell {
            let busybox = root.join("bin/busybox");
            for name in process::output(Command::new(busybox).arg("--list"))?.lines() {
                link_to_busybox(&root.join("bin").join(name))?;
            }
        }
        let layer = work.join("layer.tar");
        tar(&layer, &root, &["."])?;
        let config = self.config(&digest(&layer)?).to_string();
        files::write(&work.join("config.json"), &config)?;
        let manifest = json!([{
            "Config": "config.json",
            "RepoTags": [self.name],
            "Layers": ["layer.tar"],
        }]);
        files::write(&work.join("manifest.json"), &manifest.to_string())?;
        tar(
            archive,
            &work,
            &["manifest.json", "config.json", "layer.tar"],
        )?;
        files::remove(&work)
    }

    fn config(&self, layer: &str) -> Value {
        json!({
            "architecture": architecture(),
            "os": "linux",
            "config": {
                "Entrypoint": self.entrypoint,
                "User": self.user,
                "Env": ["PATH=/usr/sbin:/usr/bin:/sbin:/bin"],
            },
            "rootfs": {"type": "layers", "diff_ids": [format!("sha256:{layer}")]},
        })
    }
}

/// Returns the pod sandbox image.
pub(super) fn pause(runtime: &Path) -> Image {
    Image::new(PAUSE)
        .with(&runtime.join("bin/busybox"), "/bin/busybox")
        .entrypoint(&["/bin/busybox", "sleep", "1000000000"])
}

fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// Creates a symlink to BusyBox unless the path exists.
fn link_to_busybox(path: &Path) -> Result<()> {
    match std::os::unix::fs::symlink("/bin/busybox", path) {
        Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => {
            Err(files::error("link", path)(error))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Copies a file or the contents of a directory, preserving symlinks.
fn copy(source: &Path, target: &Path) -> Result<()> {
    let (dir, source) = if source.is_dir() {
        (Some(target), source.join("."))
    } else {
        (target.parent(), source.to_path_buf())
    };
    if let Some(dir) = dir {
        files::create_dir(dir)?;
    }
    process::output(Command::new("cp").arg("--archive").args([&source, target])).map(drop)
}

fn tar(archive: &Path, dir: &Path, names: &[&str]) -> Result<()> {
    let mut command = Command::new("tar");
    command.args([
        "--create",
        "--owner=0",
        "--group=0",
        "--numeric-owner",
        "--file",
    ]);
    command.arg(archive).arg("--directory").arg(dir).args(names);
    process::output(&mut command).map(drop)
}

/// Hashes a layer with `sha256sum`, which is much faster than hashing it in a debug build.
fn digest(file: &Path) -> Result<String> {
    let text = process::output(Command::new("sha256sum").arg(file))?;
    let digest = text.split_whitespace().next().unwrap_or_default();
    Ok(digest.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing(archive: &Path) -> String {
        process::output(Command::new("tar").arg("--list").arg("--file").arg(archive)).unwrap()
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs GNU cp and tar")]
    fn archive_contains_manifest_config_and_layer() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("program");
        std::fs::write(&file, "x").unwrap();
        let archive = dir.path().join("image.tar");
        let image = Image::new("lws.example/a:b").with(&file, "/bin/program");
        image.write(&archive).unwrap();
        assert_eq!(listing(&archive), "manifest.json\nconfig.json\nlayer.tar\n");
        assert!(!archive.with_extension("staging").exists());
    }

    #[test]
    fn config_contains_entrypoint_user_and_layer() {
        let image = Image::new("a").entrypoint(&["/b", "c"]).user("65532:65532");
        let config = image.config("00");
        assert_eq!(config["config"]["Entrypoint"], json!(["/b", "c"]));
        assert_eq!(config["config"]["User"], "65532:65532");
        assert_eq!(config["rootfs"]["diff_ids"], json!(["sha256:00"]));
    }
}
