//! `cargo xtask demo --vllm`: serves a model with real vLLM, kills a rank (one process of the
//! distributed model server) and shows the recovery.

use std::io::{self, Write};
use std::path::PathBuf;

use anyhow::Result;
use lws_testenv::{Interrupt, ManagerOptions, Options, Tools, Vllm};

use super::{Arguments, CLUSTER, build, show, show_status, step, wait_for_interrupt};

const SUGGESTIONS: [&str; 3] = [
    "kubectl logs vllm-0",
    "kubectl port-forward service/vllm-leader 8080",
    "kubectl scale lws vllm --replicas=2",
];

/// Runs the demo on a temporary cluster with a real node.
pub fn run(arguments: &Arguments, interrupt: &Interrupt) -> Result<()> {
    let (vllm, plugin) = start(interrupt)?;
    let target = vllm.env().target();

    step(3, "One group of examples/vllm/production.yaml, on CPUs");
    target.apply(&vllm.example("production.yaml", 1)?)?;
    println!("Each of the two pods loads half of the model. This takes about a minute.");
    vllm.wait_for_endpoint()?;
    show(target, "lws,pods")?;

    step(4, "The model answers");
    ask(&vllm, "What is the capital of France?")?;

    let progress = step(5, "The worker's rank is killed during a request");
    vllm.fail_rank("SIGKILL", progress)?;
    ask(&vllm, "What is the capital of Italy?")?;

    step(6, "The status names the cause");
    show_status(target, &plugin, "vllm")?;
    finish(&vllm, arguments, interrupt, &SUGGESTIONS)
}

/// Runs the first two steps, and returns the cluster and the path of the plugin.
pub(super) fn start(interrupt: &Interrupt) -> Result<(Vllm, PathBuf)> {
    let progress = step(1, "vLLM, a small model and a container runtime");
    let kubernetes = Tools::prebuilt_version()?;
    let installation = Vllm::prepare(kubernetes, progress)?;
    println!("vLLM is installed in {}.", installation.display());

    let progress = step(2, "A control plane, a real node and the manager");
    let binary = build(progress)?;
    let options = Options {
        kubernetes,
        progress,
        interrupt: interrupt.clone(),
        ..Options::new(CLUSTER)
    };
    let vllm = Vllm::start(options, ManagerOptions::new(&binary))?;
    Ok((vllm, binary.with_file_name("kubectl-lws")))
}

/// Leaves the cluster to the user, unless the demo is to exit, and then stops it.
pub(super) fn finish(
    vllm: &Vllm,
    arguments: &Arguments,
    interrupt: &Interrupt,
    suggestions: &[&str],
) -> Result<()> {
    let env = vllm.env();
    if !arguments.exit {
        env.with_manager(|manager| {
            wait_for_interrupt(env.target(), manager, interrupt, suggestions)
        })?;
    }
    println!("\nStopping the cluster.");
    env.cluster().down()
}

/// Prints the answer to a question as it is generated.
pub(super) fn ask(vllm: &Vllm, question: &str) -> Result<()> {
    println!("\n> {question}");
    let mut answer = vllm.ask(question)?;
    while let Some(text) = answer.next_text()? {
        print!("{text}");
        io::stdout().flush()?;
    }
    println!();
    Ok(())
}
