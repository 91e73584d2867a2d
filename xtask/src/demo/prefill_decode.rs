//! `cargo xtask demo --prefill-decode`: answers a question through real prefill and decode engines,
//! and rolls them out under traffic.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use lws_testenv::{Interrupt, PrefillDecode, Traffic};

use super::vllm::{ask, finish, start};
use super::{Arguments, show, show_status, step};

const SUGGESTIONS: [&str; 2] = [
    "kubectl port-forward service/vllm-pd 8080",
    "kubectl lws rollout undo dset/vllm-pd",
];
/// The pause between two lines of progress during the rollout.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Runs the demo on a temporary cluster with a real node.
pub fn run(arguments: &Arguments, interrupt: &Interrupt) -> Result<()> {
    let (vllm, plugin) = start(interrupt)?;
    let target = vllm.env().target();

    step(
        3,
        "examples/vllm/prefill-decode.yaml with one group per role, on CPUs",
    );
    let mut set = PrefillDecode::new(&vllm)?;
    set.apply()?;
    println!("Both engines load the model. This takes about a minute.");
    set.wait_for_rollout()?;
    show(target, "lws,pods")?;

    step(
        4,
        "Prefill reads the question, and decode writes the answer",
    );
    let before = set.prompt_tokens("decode")?;
    ask(&vllm, "What is the capital of France?")?;
    let received = set.prompt_tokens("decode")?.since(before).received;
    println!("\nDecode received the KV cache of {received} prompt tokens from prefill.");

    let progress = step(
        5,
        "Under traffic, both roles roll out to an incompatible data type",
    );
    set.change_data_type()?;
    let traffic = Traffic::during(&vllm, |so_far| {
        set.apply()?;
        let start = Instant::now();
        vllm.wait_until("the rollout is complete", || {
            thread::sleep(REPORT_INTERVAL);
            progress.report(&format!(
                "{:3} s  {}",
                start.elapsed().as_secs(),
                so_far.lock()
            ));
            set.is_rolled_out()
        })
    })?;
    println!("\n{traffic}");
    ensure!(traffic.failures.is_empty(), "{:#?}", traffic.failures);

    step(6, "The new revision answers");
    ask(&vllm, "What is the capital of Italy?")?;
    show_status(target, &plugin, PrefillDecode::RESOURCE)?;
    finish(&vllm, arguments, interrupt, &SUGGESTIONS)
}
