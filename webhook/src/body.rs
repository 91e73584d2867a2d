//! Reads request bodies with a size limit and a deadline.

use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody as _};
use http_body_util::BodyExt as _;
use kube::core::Status;
use serde::Deserialize as _;
use tokio::time::{Instant, timeout_at};

use crate::handlers::{bad_request, too_large};

/// The size limit of a request body. An AdmissionReview contains at most two objects, and the API
/// server accepts 3 MiB for each.
const MAX_BODY_BYTES: usize = (7 << 20) - 1;
/// The API server waits at most this long for a webhook.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
const PREFIX_BYTES: usize = 2048;

/// A request body of which only the beginning is buffered.
pub(crate) struct BodyReader {
    body: Body,
    prefix: Vec<u8>,
    declared_len: Option<usize>,
    deadline: Instant,
}

impl BodyReader {
    pub(crate) fn new(body: Body) -> Self {
        let declared_len = body.size_hint().exact().and_then(|len| len.try_into().ok());
        Self {
            body,
            prefix: Vec::new(),
            declared_len,
            deadline: Instant::now() + READ_TIMEOUT,
        }
    }

    /// Buffers the beginning of the body for [`Self::peek`].
    pub(crate) async fn read_prefix(&mut self) -> Result<(), Box<Status>> {
        while self.prefix.len() < PREFIX_BYTES
            && let Some(chunk) = self.next().await?
        {
            self.prefix.extend_from_slice(&chunk);
        }
        Ok(())
    }

    /// Returns the first string field named `field` in the prefix, or an empty string.
    ///
    /// The API server writes a request's UID and namespace before its objects, so both are known
    /// even if the rest is never buffered. A string value cannot imitate a field, because its
    /// quotes are escaped.
    pub(crate) fn peek(&self, field: &str) -> String {
        let prefix =
            String::from_utf8_lossy(self.prefix.get(..PREFIX_BYTES).unwrap_or(&self.prefix));
        let (_, value) = prefix
            .split_once(&format!("\"{field}\":"))
            .unwrap_or_default();
        String::deserialize(&mut serde_json::Deserializer::from_str(value)).unwrap_or_default()
    }

    /// Returns the number of bytes that [`Self::read_to_end`] allocates.
    pub(crate) fn capacity(&self) -> Result<usize, Box<Status>> {
        check_len(self.declared_len.unwrap_or(MAX_BODY_BYTES))
    }

    /// Returns the whole body, including the bytes that were already read.
    pub(crate) async fn read_to_end(&mut self) -> Result<Vec<u8>, Box<Status>> {
        let mut bytes = Vec::with_capacity(self.capacity()?);
        bytes.extend(std::mem::take(&mut self.prefix));
        while let Some(chunk) = self.next().await? {
            check_len(bytes.len() + chunk.len())?;
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    }

    /// Reads and discards the rest of the body. Otherwise a client that is still sending would get
    /// a connection reset instead of the response.
    pub(crate) async fn discard_rest(mut self) {
        self.prefix = Vec::new();
        while Instant::now() < self.deadline && matches!(self.next().await, Ok(Some(_))) {}
    }

    async fn next(&mut self) -> Result<Option<Bytes>, Box<Status>> {
        let frame = timeout_at(self.deadline, self.body.frame())
            .await
            .map_err(|_| bad_request("timed out reading the request body"))?
            .transpose()
            .map_err(|error| bad_request(&format!("failed to read the request body: {error}")))?;
        Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
    }
}

fn check_len(len: usize) -> Result<usize, Box<Status>> {
    if len > MAX_BODY_BYTES {
        return Err(too_large(
            "the admission request must be smaller than 7 MiB",
        ));
    }
    Ok(len)
}
