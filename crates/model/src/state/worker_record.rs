//! The `worker-uids` and `worker-uids-leader` annotations of a leader.

use lws_api::names::{annotation, label};

use super::{Annotation, UidBinding};
use crate::identity::sha256_hex;
use crate::{Meta, Pod};

/// The worker pods that a group had when all of them first existed. A later difference shows that a
/// worker was replaced.
///
/// The format is `<revision>|sha256:<digest of the worker UIDs>:<count>[:started]`. A restore from
/// a backup changes every UID but is not a failure, so the record is valid only for [one leader
/// UID](UidBinding).
#[derive(Clone, Copy, Debug)]
pub struct WorkerRecord<'a> {
    digest: &'a str,
    /// The number of workers, at least 1.
    pub count: usize,
    /// Whether the group had started when it was recorded: none of its pods was Pending.
    pub started: bool,
}

impl<'a> WorkerRecord<'a> {
    /// Reads the leader's `worker-uids` annotation. Returns `None` if it is missing, is malformed
    /// or belongs to another revision or pod.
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

    /// Encodes the annotations that record the UIDs of `workers` on their `leader`.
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
