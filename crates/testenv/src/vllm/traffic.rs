//! A client that keeps requests in flight to the routers of [`PrefillDecode`](super::PrefillDecode).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fmt, io, thread};

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;

use super::Vllm;

/// The duration of a long response on an idle machine. It outlasts an engine's `preStop` sleep, so
/// that the engine has to finish the response during its shutdown.
const STREAM_DURATION: Duration = Duration::from_secs(15);
const SHORT_RESPONSE_TOKENS: u32 = 2;
/// The pause between two short requests, and before a retry.
const PAUSE: Duration = Duration::from_secs(1);
/// The attempts of one request. Only a refused connection leads to another.
const ATTEMPTS: u32 = 3;

/// The results of the requests that were sent during an action.
#[derive(Debug, Default)]
pub struct Traffic {
    /// The number of answered requests, by the revision of the engines that answered.
    pub answers: BTreeMap<String, u32>,
    /// The number of long responses among them.
    pub streams: u32,
    /// The number of refused connections that the client retried.
    pub retries: u32,
    /// The error of each request that failed, or that was answered by two revisions.
    pub failures: Vec<String>,
}

impl Traffic {
    /// Runs `action` while one client sends a short request every second, and another reads one
    /// long response after the other. `action` can read the results so far.
    ///
    /// Fails if `action` does, but not if a request does.
    pub fn during(vllm: &Vllm, action: impl FnOnce(&Mutex<Self>) -> Result<()>) -> Result<Self> {
        let stream_tokens = vllm.tokens_in(STREAM_DURATION)?;
        let client = Client {
            vllm,
            results: Mutex::default(),
            revisions: Mutex::default(),
            is_stopped: AtomicBool::new(false),
        };
        thread::scope(|scope| {
            scope.spawn(|| client.repeat(SHORT_RESPONSE_TOKENS, PAUSE));
            scope.spawn(|| client.repeat(stream_tokens, Duration::ZERO));
            let outcome = action(&client.results);
            client.is_stopped.store(true, Ordering::Relaxed);
            outcome
        })?;
        Ok(client.results.into_inner())
    }
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} answers ({} long), {} failed, {} refused connection(s) retried",
            self.answers.values().sum::<u32>(),
            self.streams,
            self.failures.len(),
            self.retries
        )?;
        for (revision, answers) in &self.answers {
            write!(f, "; {answers} from revision {revision}")?;
        }
        Ok(())
    }
}

struct Client<'a> {
    vllm: &'a Vllm,
    results: Mutex<Traffic>,
    /// The revision of each pod IP that was ever seen. The node does not reuse one within a test.
    revisions: Mutex<BTreeMap<String, String>>,
    is_stopped: AtomicBool,
}

impl Client<'_> {
    fn repeat(&self, tokens: u32, pause: Duration) {
        while !self.is_stopped.load(Ordering::Relaxed) {
            match self.request_with_retries(tokens) {
                Ok(revision) => {
                    let mut results = self.results.lock();
                    *results.answers.entry(revision).or_default() += 1;
                    results.streams += u32::from(tokens > SHORT_RESPONSE_TOKENS);
                }
                Err(error) => {
                    let failure = format!("{}: {error:#}", jiff::Timestamp::now());
                    self.results.lock().failures.push(failure);
                    thread::sleep(PAUSE);
                }
            }
            thread::sleep(pause);
        }
    }

    fn request_with_retries(&self, tokens: u32) -> Result<String> {
        for _ in 1..ATTEMPTS {
            match self.request(tokens) {
                Err(error) if is_refused(&error) => self.results.lock().retries += 1,
                outcome => return outcome,
            }
            thread::sleep(PAUSE);
        }
        self.request(tokens)
    }

    /// Sends a request to a random endpoint, as kube-proxy would, and returns the revision that
    /// answered.
    fn request(&self, tokens: u32) -> Result<String> {
        let router = fastrand::choice(self.vllm.endpoints()?);
        let router = router.context("the Service has no endpoint")?;
        let mut stream = self.vllm.generate(&router, tokens)?;
        let context = || format!("request for {tokens} tokens to {router}");
        stream.next_text().with_context(context)?;
        let (prefill, decode) = engines(stream.id())
            .with_context(|| format!("the ID {} names no engines", stream.id()))?;
        let (prefill, decode) = (self.revision_at(prefill)?, self.revision_at(decode)?);
        stream.finish().with_context(context)?;
        ensure!(
            prefill == decode,
            "prefill of revision {prefill} was paired with decode of revision {decode}"
        );
        Ok(decode)
    }

    fn revision_at(&self, ip: &str) -> Result<String> {
        let mut revisions = self.revisions.lock();
        if !revisions.contains_key(ip) {
            let template = r#"{{.status.podIP}}={{index .metadata.labels "disaggregatedset.x-k8s.io/revision"}}"#;
            let pods = self.vllm.query(&["pods"], template)?;
            let pairs = pods.iter().filter_map(|pod| pod.split_once('='));
            revisions.extend(pairs.map(|(ip, revision)| (ip.to_owned(), revision.to_owned())));
        }
        let revision = revisions.get(ip).cloned();
        revision.with_context(|| format!("no pod has the IP {ip}"))
    }
}

fn is_refused(error: &anyhow::Error) -> bool {
    let kind = error.downcast_ref::<io::Error>().map(io::Error::kind);
    kind == Some(io::ErrorKind::ConnectionRefused)
}

/// Returns the IPs of the prefill and the decode engine, which the router puts into a request's ID.
fn engines(id: &str) -> Option<(&str, &str)> {
    let ip_after = |marker| Some(id.split_once(marker)?.1.split_once(':')?.0);
    ip_after("___prefill_addr_").zip(ip_after("___decode_addr_"))
}
