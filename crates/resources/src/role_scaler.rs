//! The DisaggregatedSetRoleScaler through which an autoscaler resizes a role or sub-role of a
//! DisaggregatedSet.

use lws_api::names::ds_label;
use lws_api::rolescaler::DisaggregatedSetRoleScalerSpec;
use lws_model::{Ds, Kind};
use serde_json::Value;

use super::{custom_resource, int32, owned_metadata, string_map};

/// Returns the name of the scaler of a role or sub-role.
pub fn name(ds: &str, role: &str, sub_role: Option<&str>) -> String {
    match sub_role {
        None => format!("{ds}-{role}"),
        Some(sub_role) => format!("{ds}-{role}-{sub_role}"),
    }
}

/// Builds a scaler with an initial number of replicas.
pub fn role_scaler(ds: &Ds, role: &str, sub_role: Option<&str>, replicas: u32) -> Value {
    let mut labels = string_map([(ds_label::NAME, &*ds.key().name), (ds_label::ROLE, role)]);
    labels.extend(string_map(sub_role.map(|name| (ds_label::SUBROLE, name))));
    let name = name(&ds.key().name, role, sub_role);
    custom_resource(
        Kind::RoleScaler,
        owned_metadata(&name, labels, Kind::DisaggregatedSet, &ds.meta),
        DisaggregatedSetRoleScalerSpec {
            replicas: int32(replicas),
        },
    )
}

#[cfg(test)]
mod tests {
    use lws_fixtures::disaggregated_set;
    use serde_json::json;

    use super::*;

    #[test]
    fn builds_role_scaler() {
        let object = disaggregated_set("demo").build();
        let scaler = role_scaler(&object, "decode", Some("long"), 3);
        assert_eq!(
            scaler,
            json!({
                "apiVersion": "disaggregatedset.x-k8s.io/v1",
                "kind": "DisaggregatedSetRoleScaler",
                "metadata": {
                    "name": "demo-decode-long",
                    "namespace": "ns",
                    "labels": {ds_label::NAME: "demo", ds_label::ROLE: "decode", ds_label::SUBROLE: "long"},
                    "ownerReferences": [{
                        "apiVersion": "disaggregatedset.x-k8s.io/v1", "kind": "DisaggregatedSet", "name": "demo",
                        "uid": "demo-uid", "controller": true, "blockOwnerDeletion": true,
                    }],
                },
                "spec": {"replicas": 3},
            })
        );
        let for_role = role_scaler(&object, "decode", None, 0);
        assert_eq!(for_role["metadata"]["name"], "demo-decode");
        assert_eq!(for_role["metadata"]["labels"].get(ds_label::SUBROLE), None);
    }
}
