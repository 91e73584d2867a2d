//! Reads a response of vLLM's chat completions API, which streams it as server-sent events.

use std::io::{self, BufRead, BufReader};
use std::process::{Child, ChildStdout, Stdio};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use crate::cluster::Cluster;

/// curl's exit code if it could not connect.
const COULD_NOT_CONNECT: i32 = 7;

/// A response in flight. Dropping it cancels the request.
#[derive(Debug)]
pub struct Stream {
    curl: Child,
    events: BufReader<ChildStdout>,
    /// The latest event.
    event: Event,
}

#[derive(Debug, Default)]
struct Event {
    /// The ID of the response.
    id: String,
    text: String,
    /// The model has finished the response.
    is_last: bool,
}

impl Stream {
    /// Sends `request` to the `host:port` of a pod, without retries.
    pub(super) fn open(cluster: &Cluster, endpoint: &str, request: &Value) -> Result<Self> {
        let mut curl = cluster
            .command_on_node_network("curl")?
            .args(["--silent", "--show-error", "--fail", "--no-buffer"])
            .args(["--noproxy", "*", "--max-time", "900"])
            .args(["--header", "Content-Type: application/json"])
            .args(["--data", &request.to_string()])
            .arg(format!("http://{endpoint}/v1/chat/completions"))
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .context("failed to start nsenter")?;
        let events = BufReader::new(curl.stdout.take().context("stdout is not a pipe")?);
        Ok(Self {
            curl,
            events,
            event: Event::default(),
        })
    }

    /// Returns the ID of the response, which is empty until its first text has been read.
    pub(super) fn id(&self) -> &str {
        &self.event.id
    }

    /// Returns the next piece of text, or `None` after the last one.
    ///
    /// Fails if the request failed, the server aborted it, or the stream was truncated. If the
    /// server never saw the request, the error is [`io::ErrorKind::ConnectionRefused`].
    pub fn next_text(&mut self) -> Result<Option<String>> {
        for line in (&mut self.events).lines() {
            match line?.strip_prefix("data: ") {
                Some("[DONE]") if self.event.is_last => return Ok(None),
                // vLLM reports no error if it fails before the first token, as when it cannot read
                // the KV cache.
                Some("[DONE]") => bail!("vLLM ended the stream early, without a reason"),
                Some(data) => {
                    self.event = parse_event(data)?;
                    return Ok(Some(self.event.text.clone()));
                }
                None => {}
            }
        }
        if self.curl.wait()?.code() == Some(COULD_NOT_CONNECT) {
            return Err(io::Error::from(io::ErrorKind::ConnectionRefused).into());
        }
        let stderr = self.curl.stderr.as_mut().context("stderr is not a pipe")?;
        bail!(
            "incomplete response: {}",
            io::read_to_string(stderr)?.trim()
        )
    }

    /// Returns the remaining text. Fails like [`Self::next_text`].
    pub fn finish(mut self) -> Result<String> {
        std::iter::from_fn(|| self.next_text().transpose()).collect()
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let _ = self.curl.kill();
        let _ = self.curl.wait();
    }
}

/// Parses an event. vLLM reports errors and aborts in a stream that ends normally.
fn parse_event(data: &str) -> Result<Event> {
    let event: Value = serde_json::from_str(data).context("invalid event")?;
    let string = |pointer| event.pointer(pointer).and_then(Value::as_str);
    let finish_reason = string("/choices/0/finish_reason");
    ensure!(
        event.get("error").is_none() && matches!(finish_reason, None | Some("stop" | "length")),
        "vLLM ended the stream early: {data}"
    );
    let owned = |pointer| string(pointer).unwrap_or_default().to_owned();
    Ok(Event {
        id: owned("/id"),
        text: owned("/choices/0/delta/content"),
        is_last: finish_reason.is_some(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_and_aborts_fail_the_stream() {
        for (event, expected) in [
            (r#"{"choices": [{"delta": {"content": "a"}}]}"#, Some("a")),
            (r#"{"choices": [{"finish_reason": "length"}]}"#, Some("")),
            (r#"{"choices": [{"finish_reason": "abort"}]}"#, None),
            (r#"{"error": {"code": 500}}"#, None),
            (r#"{"choices": ["#, None),
        ] {
            let text = parse_event(event).ok().map(|event| event.text);
            assert_eq!(text.as_deref(), expected, "{event}");
        }
    }
}
