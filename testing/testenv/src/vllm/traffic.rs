//! Clients that keep requests in flight while a test disrupts an example.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fmt, io, thread};

use anyhow::{Context, Result, anyhow, ensure};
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
    /// The number of answered requests, by the revision of the engines behind a router, or else by
    /// the endpoint.
    pub answers: BTreeMap<String, u32>,
    /// The number of long responses among them.
    pub streams: u32,
    /// The number of refused connections that the client retried.
    pub retries: u32,
    /// The error of each request that failed, or that was answered by two revisions.
    pub failures: Vec<String>,
}

impl Traffic {
    /// Runs `action` while one client sends a short request every second to the routers of
    /// [`PrefillDecode`](super::PrefillDecode), and another reads one long response after the
    /// other. `action` can read the results so far.
    ///
    /// Fails if `action` does, but not if a request does.
    pub fn during(vllm: &Vllm, action: impl FnOnce(&Mutex<Self>) -> Result<()>) -> Result<Self> {
        let stream_tokens = vllm.tokens_in(STREAM_DURATION)?;
        let client = Client::new(vllm);
        thread::scope(|scope| {
            scope.spawn(|| client.repeat(SHORT_RESPONSE_TOKENS, PAUSE));
            scope.spawn(|| client.repeat(stream_tokens, Duration::ZERO));
            let outcome = action(&client.results);
            client.is_stopped.store(true, Ordering::Relaxed);
            outcome
        })?;
        Ok(client.results.into_inner())
    }

    /// Like [`Self::during`], but every ready endpoint has both clients, and they never retry.
    pub fn to_every_endpoint(vllm: &Vllm, action: impl FnOnce() -> Result<()>) -> Result<Self> {
        let stream_tokens = vllm.tokens_in(STREAM_DURATION)?;
        let client = Client::new(vllm);
        thread::scope(|scope| {
            scope.spawn(|| client.repeat_at_every_endpoint([SHORT_RESPONSE_TOKENS, stream_tokens]));
            let has_begun = || Ok(client.results.lock().answers.len() == vllm.endpoints()?.len());
            let outcome = vllm
                .wait_until("every endpoint has answered", has_begun)
                .and_then(|()| action());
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
        for (source, answers) in &self.answers {
            write!(f, "; {answers} from {source}")?;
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

impl<'a> Client<'a> {
    fn new(vllm: &'a Vllm) -> Self {
        Self {
            vllm,
            results: Mutex::default(),
            revisions: Mutex::default(),
            is_stopped: AtomicBool::new(false),
        }
    }

    fn repeat(&self, tokens: u32, pause: Duration) {
        while !self.is_stopped.load(Ordering::Relaxed) {
            self.record(tokens, self.request_with_retries(tokens));
            thread::sleep(pause);
        }
    }

    /// Keeps a request for each of these numbers of tokens in flight to every ready endpoint.
    fn repeat_at_every_endpoint(&self, lengths: [u32; 2]) {
        thread::scope(|scope| {
            let mut in_flight = BTreeMap::<_, thread::ScopedJoinHandle<'_, ()>>::new();
            while !self.is_stopped.load(Ordering::Relaxed) {
                in_flight.retain(|_, request| !request.is_finished());
                let endpoints = self.vllm.endpoints().unwrap_or_default();
                if endpoints.is_empty() {
                    self.record(0, Err(anyhow!("no endpoint was found")));
                }
                for key in endpoints
                    .iter()
                    .flat_map(|it| lengths.map(|tokens| (it.clone(), tokens)))
                {
                    let (endpoint, tokens) = key.clone();
                    let send = move || self.record(tokens, self.request_at(endpoint, tokens));
                    in_flight.entry(key).or_insert_with(|| scope.spawn(send));
                }
                thread::sleep(PAUSE);
            }
        });
    }

    /// Counts a request. Its `outcome` is a key of [`Traffic::answers`].
    fn record(&self, tokens: u32, outcome: Result<String>) {
        match outcome {
            Ok(source) => {
                let mut results = self.results.lock();
                *results.answers.entry(source).or_default() += 1;
                results.streams += u32::from(tokens > SHORT_RESPONSE_TOKENS);
            }
            Err(error) => {
                let failure = format!("{}: {error:#}", jiff::Timestamp::now());
                self.results.lock().failures.push(failure);
                thread::sleep(PAUSE);
            }
        }
    }

    fn request_at(&self, endpoint: String, tokens: u32) -> Result<String> {
        let response = self.vllm.generate(&endpoint, tokens)?.finish();
        response.with_context(|| format!("request for {tokens} tokens to {endpoint}"))?;
        Ok(endpoint)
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
