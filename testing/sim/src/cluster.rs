//! A fake cluster for tests, fuzz targets and benchmarks.

use lws_cache::Cache;
use lws_plan::outcome::Failure;
use serde_json::Value;
use strum::IntoEnumIterator;

use crate::apiserver::{Key, Kind, Response, api, str_at};
use crate::world::{Setup, World};

/// A three-node cluster that runs all lws controllers, without faults or invariant checks.
#[derive(Clone, Debug)]
pub struct Cluster {
    world: World,
}

impl Default for Cluster {
    fn default() -> Self {
        Self::new()
    }
}

impl Cluster {
    /// Creates an empty cluster with unlimited capacity.
    pub fn new() -> Self {
        let setup = Setup {
            standalone: true,
            hash_identity: true,
            ..Setup::default()
        };
        Self {
            world: World::new(setup),
        }
    }

    /// Creates an object, or merge-patches it if it exists, and returns the stored object.
    ///
    /// # Errors
    /// If the kind is unknown, the name is missing, or admission or validation rejects the object.
    pub fn apply(&mut self, manifest: &Value) -> Response {
        let key = Key::try_from(manifest)?;
        let store = &mut self.world.store;
        match store.get(&key) {
            Some(_) => api::patch(store, "user", &key, manifest),
            None => api::create(store, "user", key, manifest.clone()),
        }
    }

    /// Stores an object like [`Self::apply`], but bypasses admission and keeps its status.
    ///
    /// # Errors
    /// If the kind is unknown, the name is missing, or built-in validation rejects the object.
    pub fn insert(&mut self, object: &Value) -> Response {
        let key = Key::try_from(object)?;
        let store = &mut self.world.store;
        let stored = match store.get(&key) {
            Some(_) => store.patch("user", &key, object)?,
            None => store.create("user", key.clone(), object.clone())?,
        };
        match object.get("status") {
            Some(status) => {
                store.patch_status("user", &key, &serde_json::json!({"status": status}))
            }
            None => Ok(stored),
        }
    }

    /// Runs for at most `max_steps` steps and returns whether the cluster converged.
    ///
    /// A step is one write, one watch delivery or one stage of a request: sending it, processing it
    /// or receiving its response.
    pub fn run(&mut self, max_steps: u64) -> bool {
        (0..max_steps).any(|_| self.world.step() == Ok(false))
    }

    /// Returns the objects of a kind, ordered by namespace and name.
    pub fn list(&self, kind: Kind) -> impl Iterator<Item = &Value> {
        self.world.store.list(kind).map(|(_, object)| &**object)
    }

    /// Returns all objects.
    pub fn objects(&self) -> impl Iterator<Item = &Value> {
        self.world.store.all().map(|(_, object)| &**object)
    }

    /// Returns the manager's cache, or `None` if the manager has not started yet.
    pub fn cache(&self) -> Option<&Cache> {
        Some(self.world.processes.first()?.as_ref()?.runtime.cache())
    }
}

impl TryFrom<&Value> for Key {
    type Error = Failure;

    fn try_from(object: &Value) -> Result<Key, Failure> {
        let kind = Kind::iter().find(|kind| object["kind"] == kind.name());
        let kind = match kind {
            Some(Kind::PodGroup) if object["apiVersion"] == "scheduling.volcano.sh/v1beta1" => {
                Kind::VolcanoPodGroup
            }
            Some(kind) => kind,
            None => return Err(api::rejected(format!("unknown kind {}", object["kind"]))),
        };
        let name = str_at(object, "/metadata/name")
            .ok_or_else(|| api::rejected("metadata.name: Required value".to_owned()))?;
        let namespace = match kind {
            Kind::Node | Kind::Namespace => "",
            _ => str_at(object, "/metadata/namespace").unwrap_or("default"),
        };
        Ok(Key::new(kind, namespace, name))
    }
}
