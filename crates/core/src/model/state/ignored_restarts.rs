//! The `ignored-restarts` annotation of a pod.

use lws_api::names::annotation;

use super::{Annotation, UidBinding};
use crate::model::{Meta, Pod, Restart};

/// The container restarts of a pod that matched an `Ignore` rule of the `failurePolicy`, and the
/// retries of its init containers before the group started under `RecreateGroupAfterStart`.
///
/// The format is `<pod UID>,<container>=<restart count>,...`. A pod that is restored from a backup
/// counts from 0 again, so the list has a [`UidBinding`].
#[derive(Clone, Copy, Debug, Default)]
pub struct IgnoredRestarts<'a> {
    /// The list after the UID.
    items: &'a str,
}

impl<'a> IgnoredRestarts<'a> {
    /// Reads the pod's list, which is empty if it belongs to another pod.
    pub fn read(pod: &'a Meta) -> Self {
        match pod.annotation(annotation::IGNORED_RESTARTS).split_once(',') {
            Some((uid, items)) if UidBinding::new(&pod.uid).matches(uid) => Self { items },
            _ => Self::default(),
        }
    }

    /// Encodes the list that has the latest restart of each container of `pod`.
    pub fn encode(pod: &Pod) -> Annotation {
        let mut items = vec![UidBinding::new(&pod.meta.uid).encode()];
        items.extend(pod.restarts.iter().map(item));
        (annotation::IGNORED_RESTARTS, items.join(","))
    }

    /// Returns whether the list has this restart. A later one of the same container is not in it.
    pub fn contains(&self, restart: &Restart) -> bool {
        let wanted = item(restart);
        self.items.split(',').any(|ignored| ignored == wanted)
    }
}

fn item(restart: &Restart) -> String {
    format!("{}={}", restart.container, restart.count)
}
