//! Reduces each object of a response to its cached form before the next one is decoded.

use std::marker::PhantomData;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use lws_model::decode::{DecodeErrors, Lenient};
use serde::{Deserialize, Deserializer};

/// A [`Lenient<K, U>`] whose object is converted to `T`. Use it as `Api<Trimmed<K, T>>`.
///
/// A decoded `K` can be a hundred times larger than its JSON, so each object is converted before
/// the next one is decoded.
#[derive(Clone, Debug)]
pub(crate) struct Trimmed<K, T, U = ()> {
    pub object: T,
    pub errors: DecodeErrors,
    pub unsupported: U,
    /// Holds only the `resourceVersion`, which the watcher needs to resume.
    metadata: ObjectMeta,
    kind: PhantomData<fn() -> K>,
}

impl<'de, K, T, U> Deserialize<'de> for Trimmed<K, T, U>
where
    K: Resource + Into<T>,
    Lenient<K, U>: Deserialize<'de>,
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let decoded = Lenient::<K, U>::deserialize(deserializer)?;
        Ok(Self {
            metadata: ObjectMeta {
                resource_version: decoded.object.meta().resource_version.clone(),
                ..ObjectMeta::default()
            },
            object: decoded.object.into(),
            errors: decoded.errors,
            unsupported: decoded.unsupported,
            kind: PhantomData,
        })
    }
}

impl<K: Resource, T, U> Resource for Trimmed<K, T, U> {
    lws_model::same_kind_as!(K);

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}
