//! File operations whose errors name the operation and the path.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use anyhow::{Context, Error, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Returns a function for `map_err` that adds the operation and the path to an I/O error.
pub(crate) fn error(operation: &str, path: &Path) -> impl FnOnce(io::Error) -> Error + use<> {
    let context = format!("failed to {operation} {}", path.display());
    |source| Error::new(source).context(context)
}

/// Creates a directory and its parents.
pub(crate) fn create_dir(path: &Path) -> Result<()> {
    fs::create_dir_all(path).map_err(error("create", path))
}

pub(crate) fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).map_err(error("read", path))
}

pub(crate) fn write(path: &Path, content: &str) -> Result<()> {
    fs::write(path, content).map_err(error("write", path))
}

pub(crate) fn rename(from: &Path, to: &Path) -> Result<()> {
    fs::rename(from, to).map_err(error("rename", from))
}

/// Writes a file that only its owner can read.
pub(crate) fn write_secret(path: &Path, content: &str) -> Result<()> {
    remove(path)?;
    let mut options = File::options();
    let file = options.create_new(true).write(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(content.as_bytes()))
        .map_err(error("write", path))
}

/// Reads a JSON file, or returns `None` if it does not exist.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    if !path.exists() {
        return Ok(None);
    }
    serde_json::from_str(&read(path)?).with_context(|| format!("{} is corrupt", path.display()))
}

/// Replaces a JSON file atomically.
pub(crate) fn write_json(path: &Path, value: &impl Serialize) -> Result<()> {
    let partial = path.with_extension("partial");
    write(&partial, &serde_json::to_string_pretty(value)?)?;
    rename(&partial, path)
}

/// Removes a file or directory if it exists.
pub(crate) fn remove(path: &Path) -> Result<()> {
    let result = if path.is_dir() {
        fs::remove_dir_all(path)
    } else {
        fs::remove_file(path)
    };
    match result {
        Err(source) if source.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.map_err(error("remove", path)),
    }
}

/// Opens a lock file without locking it.
pub(crate) fn lock_file(path: &Path) -> Result<File> {
    if let Some(parent) = path.parent() {
        create_dir(parent)?;
    }
    File::create(path).map_err(error("open", path))
}

/// Waits for an exclusive lock, which is held until the returned file is dropped.
pub(crate) fn lock(path: &Path) -> Result<File> {
    let file = lock_file(path)?;
    file.lock().map_err(error("lock", path))?;
    Ok(file)
}

/// Creates `dir` unless it exists. `populate` fills a temporary directory, which is renamed only
/// on success.
pub(crate) fn create_once(dir: &Path, populate: impl FnOnce(&Path) -> Result<()>) -> Result<()> {
    let _lock = lock(&dir.with_added_extension("lock"))?;
    if dir.is_dir() {
        return Ok(());
    }
    let partial = dir.with_added_extension("partial");
    remove(&partial)?;
    populate(&partial)?;
    rename(&partial, dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corrupt_file_is_an_error_but_missing_file_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state.json");
        write(&path, "tr").unwrap();
        let error = read_json::<bool>(&path).unwrap_err();
        assert!(error.to_string().contains("state.json"), "{error}");
        remove(&path).unwrap();
        assert_eq!(read_json::<bool>(&path).unwrap(), None);
        remove(&path).unwrap();
    }

    #[test]
    fn directory_is_populated_until_one_attempt_succeeds() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("packages");
        let fail = |partial: &Path| create_dir(partial).and(Err(Error::msg("no space left")));
        assert!(create_once(&dir, fail).is_err() && !dir.exists());
        create_once(&dir, create_dir).unwrap();
        create_once(&dir, fail).unwrap();
    }
}
