//! Installs Python, PyTorch, vLLM, its router and a small model into one directory of the cache.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use sha2::{Digest, Sha256};

use crate::cache::Cache;
use crate::files;
use crate::progress::Progress;
use crate::tools::{create_conda_environment, run_logged};

const MODEL: &str = "HuggingFaceTB/SmolLM2-135M-Instruct";
/// The configuration of a mixture of experts with one layer, which runs with random weights.
const MIXTRAL: &str = include_str!("mixtral.json");
/// PyTorch comes from conda-forge, because the PyPI build depends on gigabytes of CUDA libraries.
const CONDA_PACKAGES: [&str; 5] = [
    "python=3.12",
    "pytorch-cpu=2.13.0=cpu_mkl*",
    "torchvision=0.28",
    "libnuma",
    "uv=0.12",
];
const SITE_PACKAGES: &str = "lib/python3.12/site-packages";
const REQUIREMENTS: &str = include_str!("requirements.txt");
/// A vLLM plugin that implements the CPU operations that are missing from vLLM's PyPI package.
const KERNELS: &str = include_str!("torch_kernels.py");
const ENTRY_POINTS: &str = "[vllm.general_plugins]\ntorch_kernels = torch_kernels:register\n";
/// The launchers that pip generates name their interpreter by a path that does not exist in a pod.
const LAUNCHERS: [(&str, &str); 2] = [
    ("bin/vllm", include_str!("launch_vllm.py")),
    ("bin/vllm-router", include_str!("launch_router.py")),
];

/// Returns the directory of the installation, creating it if necessary.
pub(super) fn ensure(cache: &Cache, progress: Progress) -> Result<PathBuf> {
    let inputs =
        format!("{MODEL} {MIXTRAL} {CONDA_PACKAGES:?} {REQUIREMENTS} {KERNELS} {LAUNCHERS:?}");
    let dir = cache.binaries(&format!("vllm-{:.12}", hex::encode(Sha256::digest(inputs))));
    files::create_once(&dir, |prefix| {
        progress.report(&format!("installing about 4 GB into {}", dir.display()));
        install(cache, prefix, progress)
    })?;
    Ok(dir)
}

fn install(cache: &Cache, prefix: &Path, progress: Progress) -> Result<()> {
    let log = prefix.with_extension("log");
    let run = |task: &str, command: &mut Command| run_logged(command, task.into(), &log, progress);
    let downloads = prefix.join("downloads");
    run(
        "installing Python and PyTorch from conda-forge",
        create_conda_environment(cache, prefix, progress)?.args(CONDA_PACKAGES),
    )?;
    run(
        "installing vLLM from PyPI",
        Command::new(prefix.join("bin/uv"))
            .args(["pip", "install", "--no-deps", "--only-binary=:all:"])
            .args(["--system-certs", "--python"])
            .arg(prefix.join("bin/python3"))
            .args(REQUIREMENTS.lines().filter(|line| !line.starts_with('#')))
            .env("UV_CACHE_DIR", &downloads),
    )?;
    run(
        &format!("downloading {MODEL}"),
        Command::new(prefix.join("bin/hf"))
            .args(["download", MODEL, "config.json", "model.safetensors"])
            .args(["tokenizer.json", "tokenizer_config.json", "--local-dir"])
            .arg(prefix.join("model"))
            .env("HF_HOME", &downloads)
            .env("HF_HUB_DISABLE_TELEMETRY", "1"),
    )?;
    files::remove(&downloads)?;
    files::create_dir(&prefix.join("mixtral"))?;
    files::write(&prefix.join("mixtral/config.json"), MIXTRAL)?;

    let packages = prefix.join(SITE_PACKAGES);
    let plugin = packages.join("torch_kernels-0.dist-info");
    files::write(&packages.join("torch_kernels.py"), KERNELS)?;
    files::create_dir(&plugin)?;
    files::write(
        &plugin.join("METADATA"),
        "Name: torch_kernels\nVersion: 0\n",
    )?;
    files::write(&plugin.join("entry_points.txt"), ENTRY_POINTS)?;
    for (path, script) in LAUNCHERS {
        files::write(&prefix.join(path), script)?;
    }
    Ok(())
}
