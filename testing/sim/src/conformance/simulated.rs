//! The simulator's side of a conformance test, which sends the same random requests (a trace) to
//! the simulator and to a real cluster.

use lws_plan::outcome::{ErrorKind, Failure};
use serde_json::Value;

use super::trace::{UNKNOWN_UID, UNKNOWN_VERSION};
use super::{Aliases, ObjectName, Operation, View};
use crate::apiserver;
use crate::apiserver::{Cascade, Deletion, Key, Response, api, str_at};
use crate::world::{Setup, World};

/// A deliberate API server bug, which shows that the traces detect differences.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApiServerBug {
    /// Ignores UID and resourceVersion preconditions.
    IgnoresPreconditions,
    /// Always uses background propagation.
    IgnoresPropagation,
    /// Treats server-side apply as a merge patch.
    AppliesAsMergePatch,
}

impl ApiServerBug {
    /// All variants.
    pub const ALL: [Self; 3] = [
        Self::IgnoresPreconditions,
        Self::IgnoresPropagation,
        Self::AppliesAsMergePatch,
    ];
}

/// A simulated cluster that executes a trace.
pub struct Simulated {
    world: World,
    namespace: String,
    aliases: Aliases,
    bug: Option<ApiServerBug>,
}

impl Simulated {
    /// Creates an empty cluster, with or without a manager, that sends requests to `namespace`.
    pub fn new(seed: u64, namespace: &str, with_manager: bool) -> Self {
        let setup = Setup {
            seed,
            processes: usize::from(with_manager),
            ..Setup::default()
        };
        Self {
            world: World::new(setup),
            namespace: namespace.to_owned(),
            aliases: Aliases::default(),
            bug: None,
        }
    }

    /// Injects an API server bug.
    pub fn with_bug(self, bug: ApiServerBug) -> Self {
        Self {
            bug: Some(bug),
            ..self
        }
    }

    fn has_bug(&self, bug: ApiServerBug) -> bool {
        self.bug == Some(bug)
    }

    fn key(&self, id: &ObjectName) -> Key {
        Key::new(id.kind, &self.namespace, &id.name)
    }

    /// Sends a request. Returns the status code and reason, or whether the object changed.
    pub fn execute(&mut self, operation: &Operation) -> String {
        let key = self.key(operation.target());
        let live = self.world.store.get(&key).cloned();
        let owner = |id: &ObjectName| {
            let owner = self.world.store.get(&self.key(id))?;
            str_at(owner, "/metadata/uid").map(str::to_owned)
        };
        let mut body = operation.body(live.as_deref(), owner);
        let is_patch = !matches!(operation, Operation::Apply(..));
        if let Some(metadata) = body.get_mut("metadata").and_then(Value::as_object_mut)
            && self.has_bug(ApiServerBug::IgnoresPreconditions)
            && is_patch
        {
            metadata.remove("uid");
            metadata.remove("resourceVersion");
        }
        let response = self.send(operation, key.clone(), live.as_deref(), body);
        let after = self.world.store.get(&key).map(|object| &**object);
        let is_changed = operation.is_changed(live.as_deref(), after);
        match response {
            Ok(_) => format!("OK{}", if is_changed { "" } else { ", unchanged" }),
            Err(failure) => reason(&failure),
        }
    }

    fn send(
        &mut self,
        operation: &Operation,
        key: Key,
        live: Option<&Value>,
        body: Value,
    ) -> Response {
        let checks_preconditions = !self.has_bug(ApiServerBug::IgnoresPreconditions);
        let propagates = !self.has_bug(ApiServerBug::IgnoresPropagation);
        let merges = self.has_bug(ApiServerBug::AppliesAsMergePatch);
        let store = &mut self.world.store;
        match operation {
            Operation::Apply(..) if merges => store.patch("applier", &key, &body),
            Operation::Create(..) => api::create(store, "user", key, body),
            Operation::Generate(..) => api::generate(store, "user", &key, body),
            Operation::Apply(..) => store.apply("applier", &key, &body),
            Operation::Patch(..) => api::patch(store, "user", &key, &body),
            // The scale subresource bypasses the webhooks.
            Operation::Scale(..) => store.patch("user", &key, &body),
            Operation::PatchStatus(..) => store.patch_status("user", &key, &body),
            Operation::Delete(_, by_uid, by_version, cascade, grace) => {
                let field = |pointer| live.and_then(|object| str_at(object, pointer));
                let uid = by_uid.value(field("/metadata/uid"), UNKNOWN_UID);
                let version = by_version.value(field("/metadata/resourceVersion"), UNKNOWN_VERSION);
                let cascade = cascade.unwrap_or_else(|| previous_cascade(live));
                let deletion = Deletion {
                    uid: uid.filter(|_| checks_preconditions),
                    version: version.filter(|_| checks_preconditions),
                    cascade: if propagates {
                        cascade
                    } else {
                        Cascade::Background
                    },
                    grace: *grace,
                };
                store.delete("user", &key, &deletion)
            }
        }
    }

    /// Runs until convergence and returns the namespace's objects.
    ///
    /// # Errors
    /// If an invariant is violated.
    pub fn converge(&mut self) -> Result<View, String> {
        let outcome = self.world.run();
        outcome.map_err(|violation| format!("the simulated cluster: {violation:?}"))?;
        let objects = self.world.store.all();
        let in_namespace = objects.filter(|(key, _)| *key.namespace == *self.namespace);
        let objects: Vec<(ObjectName, Value)> = in_namespace
            .map(|(key, object)| {
                let id = ObjectName {
                    kind: key.kind,
                    name: key.name.to_string(),
                };
                (id, (**object).clone())
            })
            .collect();
        Ok(View::new(&objects, &mut self.aliases))
    }
}

/// Returns the policy of an earlier deletion, which a request without a policy keeps.
fn previous_cascade(live: Option<&Value>) -> Cascade {
    let finalizers = live.map(apiserver::finalizers).unwrap_or_default();
    if finalizers.contains(&apiserver::ORPHAN) {
        Cascade::Orphan
    } else if finalizers.contains(&apiserver::FOREGROUND) {
        Cascade::Foreground
    } else {
        Cascade::Background
    }
}

/// Returns the HTTP status code and reason of an error.
fn reason(failure: &Failure) -> String {
    let reason = match failure.kind {
        ErrorKind::NotFound => "404 NotFound",
        ErrorKind::Conflict => "409 Conflict",
        ErrorKind::AlreadyExists => "409 AlreadyExists",
        ErrorKind::Rejected => "422 Invalid",
        ErrorKind::Throttled => "429 TooManyRequests",
        ErrorKind::NamespaceTerminating => "403 Forbidden",
        ErrorKind::Unknown => "500 InternalError",
    };
    reason.to_owned()
}
