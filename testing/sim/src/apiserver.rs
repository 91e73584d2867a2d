//! A fake API server with resource versions, watches, preconditions, finalizers and grace periods.
//!
//! Objects are stored as JSON. Every write appends a [`Commit`] to a log, from which watches and
//! stale LISTs are served. The `by` argument of a write names the client, for invariants and
//! reports.

pub mod api;
pub mod apply;
mod defaults;
pub mod foreign_webhook;
pub mod gang;
mod kind;
mod validate;

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
pub use kind::{Key, Kind};
use lws_model::Capabilities;
use lws_plan::outcome::{ErrorKind, Failure};
use lws_policies::faulty_nodes::AvoidedNodes;
use serde_json::{Map, Value, json};

use self::foreign_webhook::ForeignWebhook;

/// Finalizer of an object that waits for its dependents.
pub const FOREGROUND: &str = "foregroundDeletion";
/// Finalizer of an object whose dependents are being orphaned.
pub const ORPHAN: &str = "orphan";

/// The stored object, or an API error.
pub type Response = Result<Arc<Value>, Failure>;

/// The type of a watch event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Change {
    /// The object was created.
    Added,
    /// The object was updated.
    Modified,
    /// The object was removed. The event carries its last state.
    Deleted,
}

/// One stored write, which is an entry of the watch log.
#[derive(Clone, Debug)]
pub struct Commit {
    /// The store version after the write.
    pub version: u64,
    /// The time of the write.
    pub at: Timestamp,
    /// The client. The names of `lws-manager` replicas start with `lws`.
    pub by: &'static str,
    /// The event type.
    pub change: Change,
    /// The object's key.
    pub key: Key,
    /// The object after the write.
    pub object: Arc<Value>,
    /// The object before the write.
    pub before: Option<Arc<Value>>,
}

/// A deletion propagation policy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Cascade {
    /// Dependents are deleted after the owner.
    #[default]
    Background,
    /// The owner waits for its blocking dependents.
    Foreground,
    /// Dependents lose their owner reference.
    Orphan,
}

/// A delete request.
#[derive(Clone, Debug, Default)]
pub struct Deletion {
    /// The required UID.
    pub uid: Option<String>,
    /// The required resourceVersion.
    pub version: Option<String>,
    /// The propagation policy.
    pub cascade: Cascade,
    /// Overrides a pod's grace period, in seconds.
    pub grace: Option<i64>,
}

/// All objects and the log of all writes.
#[derive(Clone, Debug)]
pub struct Store {
    version: u64,
    /// Resource versions are counted per kind, and UIDs per name, so that independent writes give
    /// the same result in any order. Exhaustive search relies on this to merge states.
    versions: BTreeMap<Kind, u64>,
    /// How often each name has been created.
    instances: BTreeMap<Key, u32>,
    /// Number of names generated from `generateName`.
    generated: u64,
    admission: Capabilities,
    /// The avoided nodes that the pod webhook has cached, and applies to the next pod that is
    /// created.
    pub(crate) avoided_nodes: AvoidedNodes,
    foreign_webhook: Option<ForeignWebhook>,
    now: Timestamp,
    objects: BTreeMap<Key, Arc<Value>>,
    log: Vec<Commit>,
}

impl Store {
    /// Creates an empty store.
    pub fn new(now: Timestamp) -> Self {
        Self {
            version: 1,
            versions: BTreeMap::new(),
            instances: BTreeMap::new(),
            generated: 0,
            admission: Capabilities::default(),
            avoided_nodes: AvoidedNodes::default(),
            foreign_webhook: None,
            now,
            objects: BTreeMap::new(),
            log: Vec::new(),
        }
    }

    /// Returns the version of the latest write.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns the number of writes to a kind.
    pub fn writes(&self, kind: Kind) -> u64 {
        self.versions.get(&kind).copied().unwrap_or_default()
    }

    /// Returns the configuration of the admission webhooks.
    pub fn admission(&self) -> Capabilities {
        self.admission
    }

    /// Configures the admission webhooks.
    pub fn set_admission(&mut self, capabilities: Capabilities) {
        self.admission = capabilities;
    }

    /// Returns the mutating webhook that runs beside ours, if there is one.
    pub fn foreign_webhook(&self) -> Option<ForeignWebhook> {
        self.foreign_webhook
    }

    /// Installs, replaces or removes that webhook.
    pub fn set_foreign_webhook(&mut self, webhook: Option<ForeignWebhook>) {
        self.foreign_webhook = webhook;
    }

    /// Sets the clock for creation and deletion timestamps.
    pub fn set_now(&mut self, now: Timestamp) {
        self.now = now;
    }

    /// Returns the API server's clock.
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// Returns the log after a version, oldest first.
    pub fn since(&self, version: u64) -> impl Iterator<Item = &Commit> {
        let start = self.log.partition_point(|commit| commit.version <= version);
        self.log.iter().skip(start)
    }

    /// Returns the whole log, oldest first.
    pub fn log(&self) -> &[Commit] {
        &self.log
    }

    /// Returns an object.
    pub fn get(&self, key: &Key) -> Option<&Arc<Value>> {
        self.objects.get(key)
    }

    /// Returns the objects of a kind, ordered by namespace and name.
    pub fn list(&self, kind: Kind) -> impl Iterator<Item = (&Key, &Arc<Value>)> {
        self.objects
            .iter()
            .skip_while(move |(key, _)| key.kind < kind)
            .take_while(move |(key, _)| key.kind == kind)
    }

    /// Returns all objects.
    pub fn all(&self) -> impl Iterator<Item = (&Key, &Arc<Value>)> {
        self.objects.iter()
    }

    /// Returns the objects of a kind as of `version`.
    pub fn list_at(&self, kind: Kind, version: u64) -> BTreeMap<Key, Arc<Value>> {
        let mut objects = BTreeMap::new();
        let commits = self.log.iter().filter(|c| c.key.kind == kind);
        for commit in commits.filter(|c| c.version <= version) {
            match commit.change {
                Change::Deleted => objects.remove(&commit.key),
                _ => objects.insert(commit.key.clone(), commit.object.clone()),
            };
        }
        objects
    }

    /// Creates an object.
    pub fn create(&mut self, by: &'static str, key: Key, mut object: Value) -> Response {
        if let Some(existing) = self.get(&key) {
            let prefix = if is_terminating(existing) {
                "object is being deleted: "
            } else {
                ""
            };
            return Err(fail(
                ErrorKind::AlreadyExists,
                format!("{prefix}{key} already exists"),
            ));
        }
        let namespace = Key::new(Kind::Namespace, "", &key.namespace);
        if self.get(&namespace).is_some_and(|o| is_terminating(o)) {
            let reason = format!(
                "{key}: unable to create new content in namespace {} because it is being terminated",
                key.namespace
            );
            return Err(fail(ErrorKind::NamespaceTerminating, reason));
        }
        defaults::fill(key.kind, &mut object);
        validate::check(key.kind, None, &object)?;
        let posted = object.clone();
        let instance = self.instances.entry(key.clone()).or_default();
        *instance += 1;
        let mut uid = format!("uid-{}-{}-{instance}", key.kind.name(), key.name);
        if !["", "default"].contains(&&*key.namespace) {
            uid.push_str(&format!("-in-{}", key.namespace));
        }
        let meta = metadata(&mut object);
        meta.insert("namespace".into(), json!(key.namespace));
        meta.insert("name".into(), json!(key.name));
        meta.insert("uid".into(), json!(uid));
        if key.kind.has_generation() {
            meta.insert("generation".into(), json!(1));
        }
        meta.insert("creationTimestamp".into(), json!(self.now.to_string()));
        meta.remove("resourceVersion");
        validate::check_name(key.kind, &object)?;
        drop_empty(metadata(&mut object));
        init_status(key.kind, &mut object);
        apply::record_create(by, &posted, &mut object);
        Ok(self.commit(by, key, object, Change::Added))
    }

    /// Creates an object from `metadata.generateName`.
    pub fn generate(
        &mut self,
        by: &'static str,
        kind: Kind,
        namespace: &str,
        object: Value,
    ) -> Response {
        let prefix = str_at(&object, "/metadata/generateName").unwrap_or_default();
        self.generated += 1;
        let name = format!("{prefix}{:05x}", self.generated);
        self.create(by, Key::new(kind, namespace, &name), object)
    }

    /// Performs a forced server-side apply. The body must carry the UID.
    pub fn apply(&mut self, by: &'static str, key: &Key, body: &Value) -> Response {
        self.admit_apply(by, key, body, |_, _| Ok(()))
    }

    /// Performs [`Self::apply`] and passes the new and old versions to `admission`.
    pub fn admit_apply(
        &mut self,
        by: &'static str,
        key: &Key,
        body: &Value,
        admission: impl FnOnce(&mut Value, &Value) -> Result<(), Failure>,
    ) -> Response {
        let uid = str_at(body, "/metadata/uid").unwrap_or_default();
        let Some(live) = self.objects.get(key).cloned() else {
            return Err(fail(
                ErrorKind::Conflict,
                format!(
                    "{key}: uid mismatch: the provided object specified uid {uid}, and no existing object was found"
                ),
            ));
        };
        check_preconditions(key, &live, body)?;
        let mut object = (*live).clone();
        apply::apply(by, body, &mut object);
        defaults::fill(key.kind, &mut object);
        apply::disown_edited_fields(&live, &mut object);
        admission(&mut object, &live)?;
        self.update(by, key, &live, object)
    }

    /// Returns an object, or a NotFound error.
    fn read(&self, key: &Key) -> Response {
        let not_found = || fail(ErrorKind::NotFound, format!("{key} not found"));
        self.get(key).cloned().ok_or_else(not_found)
    }

    /// Merge-patches an object, except for its status.
    pub fn patch(&mut self, by: &'static str, key: &Key, body: &Value) -> Response {
        self.admit_patch(by, key, body, |_, _| Ok(()))
    }

    /// Merge-patches the status subresource.
    pub fn patch_status(&mut self, by: &'static str, key: &Key, body: &Value) -> Response {
        let live = self.read(key)?;
        check_preconditions(key, &live, body)?;
        let mut object = (*live).clone();
        if let Some(status) = body.get("status") {
            json_patch::merge(&mut object["status"], status);
        }
        self.update(by, key, &live, object)
    }

    /// Merge-patches an object and passes the new and old versions to `admission`.
    pub fn admit_patch(
        &mut self,
        by: &'static str,
        key: &Key,
        body: &Value,
        admission: impl FnOnce(&mut Value, &Value) -> Result<(), Failure>,
    ) -> Response {
        let live = self.read(key)?;
        check_preconditions(key, &live, body)?;
        let mut object = (*live).clone();
        let mut patch = body.clone();
        if let Some(fields) = patch.as_object_mut() {
            fields.remove("status");
        }
        json_patch::merge(&mut object, &patch);
        keep_system_metadata(&live, &mut object);
        defaults::fill(key.kind, &mut object);
        apply::record_template_edit(by, &live, &mut object);
        admission(&mut object, &live)?;
        self.update(by, key, &live, object)
    }

    /// Deletes an object, or marks it as terminating if it has finalizers or a grace period.
    pub fn delete(&mut self, by: &'static str, key: &Key, deletion: &Deletion) -> Response {
        let live = self.read(key)?;
        let desired =
            json!({"metadata": {"uid": deletion.uid, "resourceVersion": deletion.version}});
        check_preconditions(key, &live, &desired)?;
        let grace = deletion
            .grace
            .unwrap_or_else(|| default_grace_period(key.kind, &live));
        let finalizer = match deletion.cascade {
            Cascade::Background => None,
            Cascade::Foreground => Some(FOREGROUND),
            Cascade::Orphan => Some(ORPHAN),
        };
        let mut object = (*live).clone();
        mark_deleted(&mut object, self.now, grace, finalizer);
        if grace_left(&object) == 0 && finalizers(&object).is_empty() {
            return Ok(self.commit(by, key.clone(), object, Change::Deleted));
        }
        if object == *live {
            Ok(live)
        } else {
            Ok(self.commit(by, key.clone(), object, Change::Modified))
        }
    }

    /// Completes a pod's graceful deletion, as the kubelet does once the containers exit.
    pub fn finish_termination(&mut self, by: &'static str, key: &Key) {
        let Some(live) = self.objects.get(key).cloned() else {
            return;
        };
        let mut object = (*live).clone();
        metadata(&mut object).insert("deletionGracePeriodSeconds".into(), json!(0));
        if finalizers(&object).is_empty() {
            self.commit(by, key.clone(), object, Change::Deleted);
        } else if object != *live {
            self.commit(by, key.clone(), object, Change::Modified);
        }
    }

    fn update(
        &mut self,
        by: &'static str,
        key: &Key,
        live: &Arc<Value>,
        mut object: Value,
    ) -> Response {
        drop_empty(metadata(&mut object));
        defaults::keep_equivalent_templates(key.kind, live, &mut object);
        if object == **live {
            return Ok(live.clone());
        }
        validate::check(key.kind, Some(live), &object)?;
        let is_binding = object["spec"].get("nodeName") != live["spec"].get("nodeName");
        let is_changed = object.get("spec") != live.get("spec") && !is_binding;
        if key.kind.has_generation() && is_changed {
            let generation = live["metadata"]["generation"].as_i64().unwrap_or(0);
            object["metadata"]["generation"] = json!(generation.saturating_add(1));
        }
        let is_removable =
            is_terminating(&object) && finalizers(&object).is_empty() && grace_left(&object) == 0;
        if is_removable {
            return Ok(self.commit(by, key.clone(), object, Change::Deleted));
        }
        Ok(self.commit(by, key.clone(), object, Change::Modified))
    }

    /// Stores an object with its own UID and status, without defaulting or validation.
    pub fn restore(&mut self, key: Key, mut object: Value) {
        let meta = metadata(&mut object);
        meta.insert("namespace".into(), json!(key.namespace));
        meta.entry("uid")
            .or_insert(json!(format!("uid-restored-{}", self.version)));
        meta.remove("managedFields");
        self.commit("user", key, object, Change::Added);
    }

    /// Replaces a stored object, without defaulting or validation.
    pub fn overwrite(&mut self, key: Key, object: Value) {
        self.commit("user", key, object, Change::Modified);
    }

    fn commit(
        &mut self,
        by: &'static str,
        key: Key,
        mut object: Value,
        change: Change,
    ) -> Arc<Value> {
        self.version += 1;
        let version = self.versions.entry(key.kind).or_default();
        *version += 1;
        metadata(&mut object).insert("resourceVersion".into(), json!(version.to_string()));
        let object = Arc::new(object);
        let before = match change {
            Change::Added | Change::Modified => self.objects.insert(key.clone(), object.clone()),
            Change::Deleted => self.objects.remove(&key),
        };
        self.log.push(Commit {
            version: self.version,
            at: self.now,
            by,
            change,
            key,
            object: object.clone(),
            before,
        });
        object
    }
}

/// Removes null and empty fields, which the API server does not store.
fn drop_empty(fields: &mut Map<String, Value>) {
    fields.retain(|_, field| match field {
        Value::Null => false,
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => true,
    });
}

/// Replaces a submitted status with the kind's initial status.
fn init_status(kind: Kind, object: &mut Value) {
    match kind {
        Kind::Pod => set_field(object, "status", json!({"phase": "Pending"})),
        Kind::StatefulSet
        | Kind::LeaderWorkerSet
        | Kind::DisaggregatedSet
        | Kind::RoleScaler
        | Kind::Deployment
        | Kind::ReplicaSet
        | Kind::Workload => {
            if let Some(fields) = object.as_object_mut() {
                fields.remove("status");
            }
        }
        Kind::PodGroup => gang::init_pod_group(object),
        _ => {}
    }
}

fn fail(kind: ErrorKind, message: String) -> Failure {
    Failure {
        kind,
        message,
        retry_after: None,
    }
}

fn check_preconditions(key: &Key, live: &Value, body: &Value) -> Result<(), Failure> {
    for (path, what) in [
        ("/metadata/uid", "UID"),
        ("/metadata/resourceVersion", "resourceVersion"),
    ] {
        let desired = str_at(body, path);
        if desired.is_some() && desired != str_at(live, path) {
            return Err(fail(
                ErrorKind::Conflict,
                format!("{key}: precondition failed: {what}"),
            ));
        }
    }
    Ok(())
}

fn keep_system_metadata(live: &Value, object: &mut Value) {
    let kept = [
        "uid",
        "name",
        "namespace",
        "creationTimestamp",
        "generation",
        "deletionTimestamp",
        "deletionGracePeriodSeconds",
    ];
    let meta = metadata(object);
    for name in kept {
        match live["metadata"].get(name) {
            Some(value) => meta.insert(name.into(), value.clone()),
            None => meta.remove(name),
        };
    }
}

fn mark_deleted(object: &mut Value, now: Timestamp, grace: i64, finalizer: Option<&str>) {
    let seconds = |grace: i64| jiff::SignedDuration::from_secs(grace.clamp(0, i32::MAX.into()));
    let old_grace = grace_left(object);
    let old_deadline: Option<Timestamp> =
        str_at(object, "/metadata/deletionTimestamp").and_then(|time| time.parse().ok());
    let meta = metadata(object);
    if old_deadline.is_none()
        && let Some(generation) = meta.get("generation").and_then(Value::as_i64)
    {
        meta.insert("generation".into(), json!(generation.saturating_add(1)));
    }
    if old_deadline.is_none() || grace < old_grace {
        // A shorter grace period counts from the first request.
        let requested = old_deadline.map_or(now, |deadline| deadline - seconds(old_grace));
        let deadline = now.max(requested + seconds(grace));
        meta.insert("deletionTimestamp".into(), json!(deadline.to_string()));
        meta.insert("deletionGracePeriodSeconds".into(), json!(grace));
    }
    // This request's propagation policy replaces that of an earlier deletion.
    let mut list = meta
        .get("finalizers")
        .and_then(Value::as_array)
        .cloned()
        .unwrap_or_default();
    list.retain(|known| {
        known != ORPHAN && known != FOREGROUND || finalizer.is_some_and(|f| known == f)
    });
    if let Some(finalizer) = finalizer.filter(|f| !list.iter().any(|known| known == f)) {
        list.push(json!(finalizer));
    }
    if list.is_empty() {
        meta.remove("finalizers");
    } else {
        meta.insert("finalizers".into(), json!(list));
    }
}

fn default_grace_period(kind: Kind, object: &Value) -> i64 {
    let is_terminal = matches!(
        str_at(object, "/status/phase"),
        Some("Failed" | "Succeeded")
    );
    let is_bound = str_at(object, "/spec/nodeName").is_some_and(|node| !node.is_empty());
    if kind != Kind::Pod || !is_bound || is_terminal {
        return 0;
    }
    value_at(object, "/spec/terminationGracePeriodSeconds")
        .and_then(Value::as_i64)
        .unwrap_or(30)
}

fn grace_left(object: &Value) -> i64 {
    value_at(object, "/metadata/deletionGracePeriodSeconds")
        .and_then(Value::as_i64)
        .unwrap_or(0)
}

/// Returns whether an object has a deletion timestamp.
pub fn is_terminating(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

/// Returns an object's finalizers.
pub fn finalizers(object: &Value) -> Vec<&str> {
    object["metadata"]["finalizers"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .collect()
}

/// Iterates over a JSON array. Any other value counts as empty.
pub fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// Returns the string at a JSON pointer.
pub fn str_at<'a>(object: &'a Value, pointer: &str) -> Option<&'a str> {
    value_at(object, pointer).and_then(Value::as_str)
}

/// Resolves a JSON pointer. It does not unescape, which is faster than [`Value::pointer`].
pub fn value_at<'a>(object: &'a Value, pointer: &str) -> Option<&'a Value> {
    let mut names = pointer.split('/').skip(1);
    names.try_fold(object, |value, name| match value {
        Value::Object(fields) => fields.get(name),
        Value::Array(items) => items.get(name.parse::<usize>().ok()?),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    })
}

/// Returns the metadata, inserting it if it is missing.
pub fn metadata(object: &mut Value) -> &mut Map<String, Value> {
    if !object.get("metadata").is_some_and(Value::is_object) {
        set_field(object, "metadata", json!({}));
    }
    object["metadata"]
        .as_object_mut()
        .expect("metadata was just made an object")
}

/// Sets a top-level field.
pub fn set_field(object: &mut Value, name: &str, value: Value) {
    if !object.is_object() {
        *object = json!({});
    }
    object[name] = value;
}
