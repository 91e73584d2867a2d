//! Puts the stored objects into the format of an earlier release.

use lws_api::names::annotation;
use serde_json::Value;

use super::World;
use crate::actors::user::Release;
use crate::apiserver::Kind;

/// The current names, each with the name that the first release used.
const RENAMED: [(&str, &str); 7] = [
    ("\"everAvailableRevisions\"", "\"workingRevisions\""),
    ("\"reclaims\"", "\"yields\""),
    ("\"roundEndTime\"", "\"releaseTime\""),
    ("\"SurgeEviction\"", "\"Moving\""),
    ("\"WaitingForSurgeEviction\"", "\"WaitingForMove\""),
    ("/surge-eviction-replicas\"", "/spare-replicas\""),
    ("/rollout-unready-limit\"", "/rollout-idle-limit\""),
];

impl World {
    pub(super) fn upgrade_from(&mut self, release: Release) {
        self.crash_active_manager();
        let objects = self.store.all().filter(|(key, _)| key.kind != Kind::Lease);
        let rewritten = objects.filter_map(|(key, object)| {
            let earlier = as_stored_by(release, object);
            (earlier != **object).then(|| (key.clone(), earlier))
        });
        for (key, object) in Vec::from_iter(rewritten) {
            self.store.overwrite(key, object);
        }
    }
}

fn as_stored_by(release: Release, object: &Value) -> Value {
    let mut object = object.clone();
    for (parent, field) in [
        ("/status", "record"),
        ("/status", "servesWithUnreadyWorkers"),
        ("/metadata/annotations", annotation::REPLACEMENTS),
    ] {
        if let Some(Value::Object(fields)) = object.pointer_mut(parent) {
            fields.remove(field);
        }
    }
    // Renaming the text also renames the entries of `managedFields`.
    let mut text = object.to_string();
    if release == Release::First {
        for (current, former) in RENAMED {
            text = text.replace(current, former);
        }
    }
    serde_json::from_str(&text).unwrap()
}
