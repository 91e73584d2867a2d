//! Installs pinned conda-forge packages into the cache.

use std::env::consts::{ARCH, OS};
use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rattler_conda_types::{Channel, ChannelConfig};
use sha2::{Digest, Sha256};
use ureq::tls::{RootCerts, TlsConfig};

use super::is_on_path;
use crate::cache::Cache;
use crate::files;
use crate::progress::Progress;

const CHANNEL: &str = "conda-forge";
/// conda's own variable for the URL of a mirror, to which channel names are appended.
const MIRROR_VARIABLE: &str = "CONDA_CHANNEL_ALIAS";
const MICROMAMBA: &str = "micromamba";
const LOCK_FILE: &str = include_str!("../../../../xtask/tools/conda.lock");
const RETRY_DELAYS: [Duration; 3] = [
    Duration::ZERO,
    Duration::from_secs(2),
    Duration::from_secs(10),
];
/// How long a download may receive nothing before it is retried.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The archive format of a package.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    /// A zip file with two Zstandard tarballs: `pkg-*` has the files, and `info-*` the metadata.
    Conda,
    /// The older format: one bzip2 tarball.
    TarBz2,
}

impl Format {
    fn extension(self) -> &'static str {
        match self {
            Self::Conda => "conda",
            Self::TarBz2 => "tar.bz2",
        }
    }

    fn named(extension: &str) -> Option<Self> {
        [Self::Conda, Self::TarBz2]
            .into_iter()
            .find(|format| format.extension() == extension)
    }
}

/// One build of a conda package, as pinned in `xtask/tools/conda.lock`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Package {
    platform: &'static str,
    name: &'static str,
    version: &'static str,
    build: &'static str,
    format: Format,
    sha256: &'static str,
}

impl Package {
    /// Returns the build that is pinned for this platform, if there is one.
    pub(super) fn pinned(name: &str) -> Option<Self> {
        let platform = match (OS, ARCH) {
            ("linux", "x86_64") => "linux-64",
            ("linux", "aarch64") => "linux-aarch64",
            _ => return None,
        };
        entries()
            .filter_map(Self::parse)
            .find(|package| package.platform == platform && package.name == name)
    }

    fn parse(line: &'static str) -> Option<Self> {
        let mut fields = line.split_whitespace();
        Some(Self {
            platform: fields.next()?,
            name: fields.next()?,
            version: fields.next()?,
            build: fields.next()?,
            format: Format::named(fields.next()?)?,
            sha256: fields.next()?,
        })
    }

    fn id(self) -> String {
        format!("{}-{}-{}", self.name, self.version, self.build)
    }

    /// Returns the path that a binary of the package has once it is installed.
    pub(super) fn binary(self, cache: &Cache, name: &str) -> PathBuf {
        cache.binaries(&self.id()).join("bin").join(name)
    }

    /// Installs the package without its dependencies, unless it is installed. The binaries need
    /// only system libraries.
    pub(super) fn install(self, cache: &Cache, progress: Progress) -> Result<()> {
        self.install_from(&channel_url()?, &cache.binaries(&self.id()), progress)
    }

    /// `dir` appears only when it is complete, so an interrupted installation is never used.
    fn install_from(self, channel: &str, dir: &Path, progress: Progress) -> Result<()> {
        let file_name = format!("{}.{}", self.id(), self.format.extension());
        let url = format!("{channel}/{}/{file_name}", self.platform);
        files::create_once(dir, |partial| {
            files::create_dir(partial)?;
            let archive = partial.join(&file_name);
            let sha256 = self.download_with_retries(&url, &archive, progress)?;
            ensure!(
                sha256 == self.sha256,
                "{file_name} has the SHA-256 {sha256}, but xtask/tools/conda.lock pins {}",
                self.sha256
            );
            progress.report(&format!("unpacking {} {}", self.name, self.version));
            self.unpack(&archive, partial)
                .with_context(|| format!("failed to unpack {file_name}"))?;
            files::remove(&archive)
        })
    }

    fn download_with_retries(self, url: &str, path: &Path, progress: Progress) -> Result<String> {
        for delay in RETRY_DELAYS {
            match self.download(url, path, progress) {
                Ok(sha256) => return Ok(sha256),
                Err(error) => progress.report(&format!("retrying {}: {error:#}", self.name)),
            }
            thread::sleep(delay);
        }
        self.download(url, path, progress).with_context(|| {
            format!("failed to download {url} ({MIRROR_VARIABLE} selects the server)")
        })
    }

    /// Writes the archive to `path` and returns its SHA-256 in hexadecimal.
    fn download(self, url: &str, path: &Path, progress: Progress) -> Result<String> {
        let task = format!("downloading {} {} from {CHANNEL}", self.name, self.version);
        let mut task = progress.start_task(task);
        let mut body = http_client().get(url).call()?.into_body().into_reader();
        let mut file = File::create(path).map_err(files::error("create", path))?;
        let mut hash = Sha256::new();
        let mut received = 0;
        loop {
            let mut chunk = Vec::new();
            if (&mut body).take(1 << 16).read_to_end(&mut chunk)? == 0 {
                task.done();
                return Ok(hex::encode(hash.finalize()));
            }
            file.write_all(&chunk)
                .map_err(files::error("write", path))?;
            hash.update(&chunk);
            received += chunk.len();
            task.tick(|| Some(format!("{} MB", received / 1_000_000)));
        }
    }

    fn unpack(self, archive: &Path, dir: &Path) -> Result<()> {
        let archive = File::open(archive)?;
        match self.format {
            Format::Conda => {
                let mut zip = zip::ZipArchive::new(archive)?;
                let tarball = zip.by_name(&format!("pkg-{}.tar.zst", self.id()))?;
                tar::Archive::new(zstd::Decoder::new(tarball)?).unpack(dir)?;
            }
            Format::TarBz2 => {
                tar::Archive::new(bzip2::read::MultiBzDecoder::new(archive)).unpack(dir)?;
            }
        }
        Ok(())
    }
}

/// Returns the URL of the channel without a trailing slash: the user's mirror, or conda's default.
fn channel_url() -> Result<String> {
    let mut config = ChannelConfig::default_with_root_dir(PathBuf::new());
    if let Ok(mirror) = std::env::var(MIRROR_VARIABLE)
        && !mirror.is_empty()
    {
        config.channel_alias = format!("{}/", mirror.trim_end_matches('/'))
            .parse()
            .with_context(|| format!("{MIRROR_VARIABLE} is not a URL"))?;
    }
    let channel = Channel::from_str(CHANNEL, &config)?;
    Ok(channel.base_url.as_str().trim_end_matches('/').to_owned())
}

/// Returns a client that uses the system's certificates and the usual proxy variables.
fn http_client() -> ureq::Agent {
    #[expect(deprecated, reason = "the workspace uses ring, which builds quickly")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::PlatformVerifier)
        .unversioned_rustls_crypto_provider(provider)
        .build();
    ureq::Agent::config_builder()
        .tls_config(tls)
        .timeout_connect(Some(IDLE_TIMEOUT))
        .timeout_per_read(Some(IDLE_TIMEOUT))
        .build()
        .into()
}

/// Returns a command that creates an environment from the package specs that the caller appends.
///
/// Installs the pinned micromamba if there is none on `PATH`.
pub(crate) fn create_conda_environment(
    cache: &Cache,
    prefix: &Path,
    progress: Progress,
) -> Result<Command> {
    let mut program = PathBuf::from(MICROMAMBA);
    if !is_on_path(MICROMAMBA) {
        let package = Package::pinned(MICROMAMBA).context("micromamba is not on PATH")?;
        package.install(cache, progress)?;
        program = package.binary(cache, MICROMAMBA);
    }
    let root = cache.binaries(MICROMAMBA);
    let mut command = Command::new(program);
    command
        .args(["create", "--yes", "--override-channels"])
        .args(["--channel", CHANNEL, "--prefix"])
        .arg(prefix)
        .env("MAMBA_ROOT_PREFIX", &root)
        .env("XDG_CACHE_HOME", &root)
        // micromamba writes to ~/.conda and ~/.mamba, and has no option to disable that.
        .env("HOME", &root);
    // The user's mirrors and credentials must still apply.
    for (variable, name) in [
        ("CONDARC", ".condarc"),
        ("MAMBARC", ".mambarc"),
        ("NETRC", ".netrc"),
    ] {
        let file = std::env::home_dir().map(|home| home.join(name));
        if let Some(file) = file.filter(|file| file.is_file())
            && std::env::var_os(variable).is_none()
        {
            command.env(variable, file);
        }
    }
    Ok(command)
}

fn entries() -> impl Iterator<Item = &'static str> {
    LOCK_FILE.lines().filter(|line| !line.starts_with('#'))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::{BufRead, BufReader, Cursor};
    use std::net::TcpListener;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    /// Returns a package with the program `bin/etcd`, and its archive.
    fn package(format: Format) -> (Package, Vec<u8>) {
        let mut header = tar::Header::new_gnu();
        header.set_size(7);
        header.set_mode(0o755);
        let mut tarball = tar::Builder::new(Vec::new());
        let program = "program".as_bytes();
        tarball
            .append_data(&mut header, "bin/etcd", program)
            .unwrap();
        let tarball = tarball.into_inner().unwrap();
        let archive = match format {
            Format::Conda => {
                let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
                let options = zip::write::SimpleFileOptions::default();
                zip.start_file("pkg-etcd-1.0-h0.tar.zst", options).unwrap();
                zstd::stream::copy_encode(tarball.as_slice(), &mut zip, 1).unwrap();
                zip.finish().unwrap().into_inner()
            }
            Format::TarBz2 => {
                let mut encoder = bzip2::write::BzEncoder::new(Vec::new(), Default::default());
                encoder.write_all(&tarball).unwrap();
                encoder.finish().unwrap()
            }
        };
        let sha256 = hex::encode(Sha256::digest(&archive));
        let line = format!("linux-64 etcd 1.0 h0 {} {sha256}", format.extension());
        (Package::parse(line.leak()).unwrap(), archive)
    }

    /// Answers one request with each body, always announcing `length` bytes. Returns the URL.
    fn serve(length: usize, bodies: Vec<Vec<u8>>) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        thread::spawn(move || {
            for body in bodies {
                let (mut stream, _) = listener.accept().unwrap();
                let mut request = BufReader::new(&stream).lines();
                while !request.next().unwrap().unwrap().is_empty() {}
                write!(
                    stream,
                    "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n"
                )
                .unwrap();
                stream.write_all(&body).unwrap();
            }
        });
        url
    }

    #[test]
    fn every_pinned_package_has_a_checksum() {
        for line in entries() {
            assert_eq!(Package::parse(line).unwrap().sha256.len(), 64, "{line}");
        }
    }

    #[test]
    fn both_formats_are_installed_after_an_interrupted_download() {
        for format in [Format::Conda, Format::TarBz2] {
            let (package, archive) = package(format);
            let channel = serve(archive.len(), vec![archive[..10].to_vec(), archive]);
            let cache = tempfile::tempdir().unwrap();
            let dir = cache.path().join("etcd");
            package
                .install_from(&channel, &dir, Progress::Quiet)
                .unwrap();
            let program = dir.join("bin/etcd");
            assert_eq!(fs::read_to_string(&program).unwrap(), "program");
            assert_ne!(program.metadata().unwrap().permissions().mode() & 0o100, 0);
        }
    }

    #[test]
    fn package_with_another_checksum_is_not_installed() {
        let (mut package, archive) = package(Format::Conda);
        package.sha256 = "abc";
        let channel = serve(archive.len(), vec![archive]);
        let cache = tempfile::tempdir().unwrap();
        let dir = cache.path().join("etcd");
        let result = package.install_from(&channel, &dir, Progress::Quiet);
        assert!(result.unwrap_err().to_string().contains("pins abc"));
        assert!(!dir.exists());
    }
}
