//! Runs the manifests in `examples/vllm` with the vLLM inference server on the CPUs of the real
//! node. Each pod runs one rank.

mod install;
mod overlay;
mod prefill_decode;
mod stream;
mod traffic;

use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::cache::Cache;
use crate::cluster::Options;
use crate::env::TestEnv;
use crate::installation::Certificates;
use crate::kubernetes::Kubernetes;
use crate::manager::{Manager, ManagerOptions};
use crate::node::{Image, Packages, prepare_real_node};
use crate::progress::Progress;
use crate::workspace::workspace_root;

pub use prefill_decode::{PrefillDecode, PromptTokens};
pub use stream::Stream;
pub use traffic::Traffic;

/// The timeout of a wait. A group starts in under a minute, but needs several on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(900);
/// The pause between the polls of a long wait. Each starts kubectl, which competes with the
/// engines.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The length of a response that nearly fills the context window of 2,048 tokens.
const LONG_RESPONSE_TOKENS: u32 = 1900;
/// A Python script that sends the signal named by its argument to the pod's rank.
const SIGNAL_RANK: &str = "import psutil, signal, sys
[rank] = [p for p in psutil.process_iter() if p.name().startswith('VLLM::Worker')]
rank.send_signal(signal.Signals[sys.argv[1]])";

/// A temporary cluster with a real node and a manager, for one example at a time.
pub struct Vllm {
    env: TestEnv,
    installation: PathBuf,
}

/// The times from the failure of a rank to the stages of its group's recovery.
#[derive(Clone, Copy, Debug)]
pub struct Recovery {
    /// The time until the containers of all replacement pods are running.
    pub running: Duration,
    /// The time until the new group has answered a request.
    pub serving: Duration,
}

impl Vllm {
    /// Installs the missing parts of the node, vLLM and the model, and returns vLLM's directory.
    ///
    /// Fails before any download unless this process is root on x86-64 Linux.
    pub fn prepare(version: Kubernetes, progress: Progress) -> Result<PathBuf> {
        ensure!(
            cfg!(target_arch = "x86_64") && rustix::process::geteuid().is_root(),
            "running vLLM on a local node needs root on x86-64 Linux"
        );
        prepare_real_node(version, progress)?;
        install::ensure(&Cache::from_env()?, progress)
    }

    /// Starts the cluster and the manager. The real node is the only node, regardless of `options`.
    pub fn start(mut options: Options, manager: ManagerOptions) -> Result<Self> {
        let installation = Self::prepare(options.kubernetes, options.progress)?;
        let system = Packages::VLLM.ensure(&Cache::from_env()?, options.progress)?;
        options.nodes = 0;
        options.real_node = true;
        let env = TestEnv::temporary(&options, Certificates::Files, manager)?;
        env.start_manager()?;
        env.cluster()
            .import_image(&Image::new(overlay::IMAGE).with(&system, "/"))?;
        env.target().kubectl(&[
            "create",
            "secret",
            "generic",
            "hf-token",
            "--from-literal=token=",
        ])?;
        Ok(Self { env, installation })
    }

    /// Returns the cluster and the manager.
    pub fn env(&self) -> &TestEnv {
        &self.env
    }

    /// Returns the objects of a file in `examples/vllm`, adapted to CPUs. The first one is the
    /// LeaderWorkerSet.
    pub fn example(&self, file: &str, replicas: usize) -> Result<Vec<Value>> {
        let (mut lws, others) = self.adapt(file)?;
        *overlay::field(&mut lws, "/spec/replicas")? = json!(replicas);
        Ok([vec![lws], others].concat())
    }

    /// Returns the set of an example, adapted to CPUs, and its other objects.
    fn adapt(&self, file: &str) -> Result<(Value, Vec<Value>)> {
        let path = workspace_root().join("examples/vllm").join(file);
        let mut objects = self.env.target().render(&path)?.into_iter();
        let mut set = objects.next().context("the example is empty")?;
        overlay::apply(&mut set, &self.installation)?;
        Ok((set, objects.collect()))
    }

    /// Prints the pods, the events and the end of each pod's log.
    pub fn print_diagnostics(&self) {
        let logs = "logs --prefix --tail=40 --selector=leaderworkerset.sigs.k8s.io/name";
        for line in ["get pods -owide", "events", logs] {
            let arguments: Vec<_> = line.split(' ').collect();
            let output = self.env.target().kubectl(&arguments);
            println!("{}", output.unwrap_or_default());
        }
    }

    /// Polls `condition`. Fails on a timeout or an interrupt, or if the manager exits.
    pub fn wait_until(
        &self,
        description: &str,
        mut condition: impl FnMut() -> Result<bool>,
    ) -> Result<()> {
        let interrupt = self.env.cluster().interrupt();
        interrupt.wait_until(description, TIMEOUT, || {
            self.env.with_manager(Manager::check_running)?;
            condition()
        })
    }

    /// Returns the `host:port` of each ready endpoint in the EndpointSlices of the example's
    /// Service. The node has no kube-proxy, so clients connect to these.
    pub fn endpoints(&self) -> Result<Vec<String>> {
        let selector = "-lkubernetes.io/service-name!=kubernetes,!service.kubernetes.io/headless";
        self.query(
            &["endpointslices", selector],
            "{{$ports := .ports}}{{range .endpoints}}{{if .conditions.ready}}\
             {{index .addresses 0}}:{{(index $ports 0).port}} {{end}}{{end}}",
        )
    }

    /// Waits until the Service has a ready endpoint and returns it.
    pub fn wait_for_endpoint(&self) -> Result<String> {
        let mut endpoint = None;
        self.wait_until("the Service has an endpoint", || {
            endpoint = self.endpoints()?.pop();
            Ok(endpoint.is_some())
        })?;
        endpoint.context("the Service has no endpoint")
    }

    /// Returns the UIDs of all pods, including terminating ones.
    pub fn pods(&self) -> Result<Vec<String>> {
        self.query(&["pods"], "{{.metadata.uid}}")
    }

    fn running_pods(&self) -> Result<Vec<String>> {
        let template = r#"{{if eq .status.phase "Running"}}{{.metadata.uid}}{{end}}"#;
        self.query(&["pods"], template)
    }

    /// Returns the words that a Go template produces for the items of `kubectl get`.
    fn query(&self, arguments: &[&str], template: &str) -> Result<Vec<String>> {
        let format = ["-ogo-template={{range .items}}", template, " {{end}}"].concat();
        let output = self
            .env
            .target()
            .kubectl(&[&["get", &format], arguments].concat())?;
        Ok(output.split_whitespace().map(str::to_owned).collect())
    }

    /// Waits for an endpoint and requests a short answer from it.
    pub fn ask(&self, question: &str) -> Result<Stream> {
        self.chat(&self.wait_for_endpoint()?, question, 48, false)
    }

    /// Requests exactly `tokens` tokens from an endpoint.
    pub fn generate(&self, endpoint: &str, tokens: u32) -> Result<Stream> {
        self.chat(endpoint, "Tell a story.", tokens, true)
    }

    /// Returns the number of tokens that an endpoint generates in about `duration`.
    pub fn tokens_in(&self, duration: Duration) -> Result<u32> {
        const SAMPLE: u32 = 16;
        let mut stream = self.generate(&self.wait_for_endpoint()?, SAMPLE)?;
        stream.next_text()?;
        let start = Instant::now();
        stream.finish()?;
        let per_token = (start.elapsed() / SAMPLE).as_micros().max(1);
        let tokens = u32::try_from(duration.as_micros() / per_token).unwrap_or(u32::MAX);
        Ok(tokens.clamp(SAMPLE, LONG_RESPONSE_TOKENS))
    }

    /// Requests a completion. With `ignore_eos`, it continues past the end-of-sequence token.
    fn chat(&self, endpoint: &str, prompt: &str, tokens: u32, ignore_eos: bool) -> Result<Stream> {
        let request = json!({
            "messages": [{"role": "user", "content": prompt}],
            "max_tokens": tokens,
            "ignore_eos": ignore_eos,
            "temperature": 0,
            "stream": true,
        });
        Stream::open(self.env.cluster(), endpoint, &request)
    }

    /// Sends `signal`, such as `SIGKILL`, to the process that runs the model in a pod.
    pub fn signal_rank(&self, pod: &str, signal: &str) -> Result<()> {
        let arguments = ["exec", pod, "--", "python3", "-c", SIGNAL_RANK, signal];
        self.env.target().kubectl(&arguments).map(drop)
    }

    /// Requests the eviction of a pod until it is allowed or the pod is gone, as `kubectl drain`
    /// does. Under a `disruptionPolicy`, the eviction of a worker ends in the second way.
    pub fn evict(&self, pod: &str) -> Result<()> {
        self.wait_until("the eviction is allowed", || {
            thread::sleep(POLL_INTERVAL);
            match self.env.target().try_evict(pod) {
                Ok(refusal) => Ok(refusal.is_none()),
                Err(error) if error.to_string().contains("(NotFound)") => Ok(true),
                Err(error) => Err(error),
            }
        })
    }

    /// Sends `signal`, such as `SIGKILL`, to rank 1 of the only group while a stream is in flight.
    /// Waits until the group has recovered, and reports each stage to `progress`.
    pub fn fail_rank(&self, signal: &str, progress: Progress) -> Result<Recovery> {
        let mut in_flight = self.generate(&self.wait_for_endpoint()?, LONG_RESPONSE_TOKENS)?;
        in_flight.next_text()?;
        let old = self.pods()?;
        self.signal_rank("vllm-0-1", signal)?;

        let start = Instant::now();
        let report = |stage: &str| {
            let elapsed = start.elapsed();
            progress.report(&format!("{:5.1} s  {stage}", elapsed.as_secs_f64()));
            elapsed
        };
        let wait_for = |stage, condition: &dyn Fn() -> Result<bool>| {
            self.wait_until(stage, condition).map(|()| report(stage))
        };
        let all_new = |pods: &[String]| pods.iter().all(|uid| !old.contains(uid));
        report(&format!("rank 1 receives {signal}"));
        wait_for("the group has left the Service", &|| {
            Ok(self.endpoints()?.is_empty())
        })?;
        wait_for("the old pods are gone", &|| Ok(all_new(&self.pods()?)))?;
        let running = wait_for("new containers are running", &|| {
            Ok(self.running_pods()?.len() == old.len())
        })?;
        self.generate(&self.wait_for_endpoint()?, 1)?.finish()?;
        let serving = report("the new group answers");
        Ok(Recovery { running, serving })
    }
}
