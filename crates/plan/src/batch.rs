//! Limits on the size of one reconcile.
//!
//! A small manifest can request a very large change. Planning it in batches bounds the memory of a
//! plan and frees the reconcile loop for other objects in between.

use std::time::Duration;

use lws_api::json_size::JsonSize;
use serde_json::Value;

/// The maximum number of objects or groups to which one reconcile makes the same kind of change.
/// The rest wait for the next reconcile.
pub const BATCH_SIZE: usize = 100;

/// The delay before the next batch, unless a watch event triggers it earlier.
pub const NEXT_BATCH_DELAY: Duration = Duration::from_secs(1);

const BATCH_BYTES: usize = 3 << 20;
const MAX_MESSAGES: usize = 10;

/// The number and [estimated memory](JsonSize) of the objects that a plan creates.
#[derive(Debug, Default)]
pub struct CreateBatch {
    objects: usize,
    bytes: usize,
}

impl CreateBatch {
    /// Counts an object that is to be created.
    pub fn record(&mut self, body: &Value) {
        self.objects += 1;
        self.bytes += JsonSize::estimate(body.to_string().as_bytes()).total;
    }

    /// Returns whether further objects must wait for the next reconcile.
    pub fn is_full(&self) -> bool {
        self.objects >= BATCH_SIZE || self.bytes >= BATCH_BYTES
    }
}

/// Keeps the first messages and replaces the others with their count.
pub fn truncate_messages(messages: &mut Vec<String>) {
    if messages.len() > MAX_MESSAGES {
        let omitted = messages.split_off(MAX_MESSAGES).len();
        messages.push(format!("and {omitted} more"));
    }
}
