//! Reads a response of vLLM's chat completions API, which streams it as server-sent events.

use std::io::{self, BufRead, BufReader};
use std::process::{Child, ChildStdout, Stdio};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use crate::cluster::Cluster;

/// A response in flight. Dropping it cancels the request.
#[derive(Debug)]
pub struct Stream {
    curl: Child,
    events: BufReader<ChildStdout>,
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
        Ok(Self { curl, events })
    }

    /// Returns the next piece of text, or `None` after the last one.
    ///
    /// Fails if the request failed, the server aborted it, or the stream was truncated.
    pub fn next_text(&mut self) -> Result<Option<String>> {
        for line in (&mut self.events).lines() {
            match line?.strip_prefix("data: ") {
                Some("[DONE]") => return Ok(None),
                Some(event) => return parse_event(event).map(Some),
                None => {}
            }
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

/// Returns the text of an event. vLLM reports errors and aborts in a stream that ends normally.
fn parse_event(data: &str) -> Result<String> {
    let event: Value = serde_json::from_str(data).context("invalid event")?;
    let string = |pointer| event.pointer(pointer).and_then(Value::as_str);
    let finish_reason = string("/choices/0/finish_reason");
    ensure!(
        event.get("error").is_none() && matches!(finish_reason, None | Some("stop" | "length")),
        "vLLM ended the stream early: {data}"
    );
    Ok(string("/choices/0/delta/content")
        .unwrap_or_default()
        .to_owned())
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
            assert_eq!(parse_event(event).ok().as_deref(), expected, "{event}");
        }
    }
}
