//! Keeps an object that cannot be read from breaking the watch of its kind (KRS-22).
//!
//! That of kube (`DeserializeGuard`) makes a copy of every object in a general form first, which costs several times as much as reading it.

use std::borrow::Cow;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use kube::core::error_boundary::InvalidObject;
use kube::core::object::HasSpec;
use lws_core::unsupported::Unsupported;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

/// An object or its decoding error, and the parts of its spec that decoding dropped.
#[derive(Clone, Debug)]
pub struct Guarded<K>(pub Result<K, InvalidObject>, pub Unsupported);

impl<'de, K: DeserializeOwned + HasSpec<Spec: Serialize>> Deserialize<'de> for Guarded<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Object {
            metadata: ObjectMeta,
        }
        #[derive(Deserialize)]
        struct Stored {
            spec: Value,
        }
        let text = Box::<RawValue>::deserialize(deserializer)?;
        let text = text.get();
        let read = match serde_json::from_str::<K>(text) {
            Ok(object) => Ok(object),
            Err(error) => {
                let Object { metadata } = serde_json::from_str(text).map_err(D::Error::custom)?;
                let error = error.to_string();
                Err(InvalidObject { error, metadata })
            }
        };
        let unsupported = match (&read, serde_json::from_str(text)) {
            (Ok(object), Ok(Stored { spec })) => Unsupported::find(&spec, object.spec()),
            _ => Unsupported::default(),
        };
        Ok(Self(read, unsupported))
    }
}

impl<K: Resource> Resource for Guarded<K> {
    type DynamicType = K::DynamicType;
    type Scope = K::Scope;

    fn kind(of: &K::DynamicType) -> Cow<'_, str> {
        K::kind(of)
    }

    fn group(of: &K::DynamicType) -> Cow<'_, str> {
        K::group(of)
    }

    fn version(of: &K::DynamicType) -> Cow<'_, str> {
        K::version(of)
    }

    fn plural(of: &K::DynamicType) -> Cow<'_, str> {
        K::plural(of)
    }

    fn meta(&self) -> &ObjectMeta {
        self.0.as_ref().map_or_else(|bad| &bad.metadata, K::meta)
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        self.0
            .as_mut()
            .map_or_else(|bad| &mut bad.metadata, K::meta_mut)
    }
}

#[cfg(test)]
mod tests {
    use lws_api::leaderworkerset::LeaderWorkerSet;

    use super::*;

    fn read(spec: &str) -> Guarded<LeaderWorkerSet> {
        let object = format!(r#"{{"metadata": {{"name": "demo"}}, "spec": {spec}}}"#);
        serde_json::from_str(&object).expect("metadata can be read")
    }

    #[test]
    fn krs_22_what_cannot_be_read_still_has_metadata() {
        let good = r#"{"leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": []}}}}"#;
        let bad = r#"{"replicas": 99999999999}"#;
        for (spec, is_good) in [(good, true), (bad, false)] {
            let set = read(spec);
            assert_eq!(set.0.is_ok(), is_good, "{:?}", set.0);
            assert_eq!(set.meta().name.as_deref(), Some("demo"));
        }
    }
}
