//! The `ignored-restarts` annotation of a pod.

use lws_api::names::annotation;

use super::{Annotation, UidBinding};
use crate::{Meta, Pod, Restart};

/// The container restarts of a pod that do not make its group fail. These are:
/// - Restarts that matched an `Ignore` rule of `failurePolicy`.
/// - With `RecreateGroupAfterStart`, retries of init containers before the group started.
///
/// The format is `<pod UID>,<container>=<restart count>,...`. The [UID](UidBinding) is included
/// because a pod that is restored from a backup counts its restarts from 0 again.
#[derive(Clone, Copy, Debug, Default)]
pub struct IgnoredRestarts<'a> {
    /// The comma-separated `<container>=<restart count>` entries.
    items: &'a str,
}

impl<'a> IgnoredRestarts<'a> {
    /// Reads the pod's `ignored-restarts` annotation. The list is empty if the annotation has the
    /// UID of another pod.
    pub fn read(pod: &'a Meta) -> Self {
        match pod.annotation(annotation::IGNORED_RESTARTS).split_once(',') {
            Some((uid, items)) if UidBinding::new(&pod.uid).matches(uid) => Self { items },
            _ => Self::default(),
        }
    }

    /// Encodes the annotation which records that the latest restart of each container of `pod` does
    /// not make the group fail.
    pub fn encode(pod: &Pod) -> Annotation {
        let mut items = vec![UidBinding::new(&pod.meta.uid).encode()];
        items.extend(pod.restarts.iter().map(item));
        (annotation::IGNORED_RESTARTS, items.join(","))
    }

    /// Returns whether this restart is ignored. The restart count must match, so a later restart of
    /// the same container is not ignored.
    pub fn contains(&self, restart: &Restart) -> bool {
        let wanted = item(restart);
        self.items.split(',').any(|ignored| ignored == wanted)
    }
}

fn item(restart: &Restart) -> String {
    format!("{}={}", restart.container, restart.count)
}
