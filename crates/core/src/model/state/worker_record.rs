//! The `worker-uids` and `worker-uids-leader` annotations of a leader.

use lws_api::names::{annotation, label};

use super::{Annotation, UidBinding};
use crate::model::identity::sha256_hex;
use crate::model::{Meta, Pod};

/// The workers that a group had when it was first seen complete.
///
/// The format is `<revision>|sha256:<digest of the worker UIDs>:<count>[:started]`. A restore from
/// a backup changes the UID of every worker, which is not a failure, so the record has a
/// [`UidBinding`].
#[derive(Clone, Copy, Debug)]
pub struct WorkerRecord<'a> {
    digest: &'a str,
    /// The number of workers, at least 1.
    pub count: usize,
    /// Whether no pod of the group was Pending.
    pub started: bool,
}

impl<'a> WorkerRecord<'a> {
    /// Reads the leader's record, unless it is malformed or belongs to another revision or pod.
    pub fn read(leader: &'a Meta) -> Option<Self> {
        let stored_uid = leader.annotation(annotation::WORKER_UIDS_LEADER);
        if !UidBinding::new(&leader.uid).matches(stored_uid) {
            return None;
        }
        let (digest, rest) = leader
            .annotation(annotation::WORKER_UIDS)
            .strip_prefix(leader.label(label::REVISION))?
            .strip_prefix("|sha256:")?
            .split_once(':')?;
        let (count, started) = match rest.strip_suffix(":started") {
            Some(count) => (count, true),
            None => (rest, false),
        };
        let count = count.parse().ok()?;
        if count == 0 || !is_sha256_hex(digest) {
            return None;
        }
        Some(Self {
            digest,
            count,
            started,
        })
    }

    /// Encodes the record of `workers` for `leader`.
    pub fn encode(leader: &Meta, workers: &[&Pod], started: bool) -> [Annotation; 2] {
        let revision = leader.label(label::REVISION);
        let (digest, count) = (digest(workers), workers.len());
        let suffix = if started { ":started" } else { "" };
        let record = format!("{revision}|sha256:{digest}:{count}{suffix}");
        let binding = UidBinding::new(&leader.uid);
        [
            (annotation::WORKER_UIDS, record),
            (annotation::WORKER_UIDS_LEADER, binding.encode()),
        ]
    }

    /// Returns whether `workers` are exactly the recorded pods, in any order.
    pub fn matches(&self, workers: &[&Pod]) -> bool {
        digest(workers) == self.digest
    }
}

fn digest(workers: &[&Pod]) -> String {
    let mut uids: Vec<_> = workers.iter().map(|pod| pod.meta.uid.as_str()).collect();
    uids.sort_unstable();
    sha256_hex(&uids.join(","))
}

fn is_sha256_hex(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|c| matches!(c, b'0'..=b'9' | b'a'..=b'f'))
}
