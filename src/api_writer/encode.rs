//! Encodes planned requests as HTTP, including the field manager and preconditions.

use http::Method;
use http::header::{ACCEPT, CONTENT_TYPE};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{DeleteOptions, Preconditions};
use lws_api::names::{FIELD_MANAGER, PATCH_FIELD_MANAGER, label};
use lws_model::{Kind, Target};
use lws_plan::Subresource;
use lws_plan::executor::Request;
use lws_resources::revision::canonical;
use serde_json::{json, to_vec};

const JSON: &str = "application/json";
/// The `Accept` header for a metadata-only response. It also accepts plain JSON, which the API
/// server uses for errors.
const METADATA: &str =
    "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1, application/json";
/// The URL-encoded field selector for pods that have not succeeded or failed.
const NOT_ENDED: &str = "status.phase%21%3DSucceeded%2Cstatus.phase%21%3DFailed";

/// Builds the HTTP request. The client adds the server address.
pub(super) fn encode(request: &Request) -> Result<http::Request<Vec<u8>>, tower::BoxError> {
    let field_manager = match request {
        Request::Patch { target, .. } if target.kind == Kind::StatefulSet => PATCH_FIELD_MANAGER,
        _ => FIELD_MANAGER,
    };
    let query = format!("fieldManager={field_manager}");
    let (method, uri, media_type, body) = match request {
        Request::Create { target, body, .. } => (
            Method::POST,
            format!("{}?{query}", collection_path(target)),
            JSON,
            // Create a ControllerRevision with the exact JSON bytes that Go would produce. The API
            // server re-encodes its immutable `data` on every patch, and rejects the patch if the
            // bytes change.
            if target.kind == Kind::ControllerRevision {
                canonical(body).into_bytes()
            } else {
                to_vec(body)?
            },
        ),
        Request::DryRun { target, body } => (
            Method::POST,
            format!("{}?{query}&dryRun=All", collection_path(target)),
            JSON,
            to_vec(body)?,
        ),
        Request::ListQuotas { target } => {
            let namespace = &target.key.namespace;
            let path = format!("/api/v1/namespaces/{namespace}/resourcequotas?limit=50");
            (Method::GET, path, JSON, Vec::new())
        }
        Request::ListDomainPods {
            target,
            is_labeled,
            page,
        } => {
            // Neither the name of an object nor a `continue` token needs escaping.
            let (key, domain) = (label::COMPUTE_DOMAIN, &target.key);
            let selection = if *is_labeled {
                format!("labelSelector={key}%3D{}&limit=1", domain.name)
            } else {
                format!("labelSelector=%21{key}&fieldSelector={NOT_ENDED}&limit=50")
            };
            let namespace = &domain.namespace;
            let path = format!("/api/v1/namespaces/{namespace}/pods?{selection}&continue={page}");
            (Method::GET, path, JSON, Vec::new())
        }
        Request::Read { target } => (Method::GET, object_path(target)?, JSON, Vec::new()),
        Request::Apply { target, body } => (
            Method::PATCH,
            format!("{}?{query}&force=true", object_path(target)?),
            "application/apply-patch+yaml",
            to_vec(body)?,
        ),
        Request::Patch {
            target,
            subresource,
            body,
        } => {
            let suffix = match subresource {
                Subresource::None => "",
                Subresource::Status => "/status",
            };
            (
                Method::PATCH,
                format!("{}{suffix}?{query}", object_path(target)?),
                "application/merge-patch+json",
                to_vec(body)?,
            )
        }
        Request::MergeStatus { target, body } => (
            Method::PATCH,
            format!("{}/status?{query}", object_path(target)?),
            "application/strategic-merge-patch+json",
            to_vec(body)?,
        ),
        Request::Evict { target, uid } => {
            let eviction = json!({
                "apiVersion": "policy/v1",
                "kind": "Eviction",
                "metadata": {"name": target.key.name},
                "deleteOptions": {"preconditions": {"uid": uid.as_str()}},
            });
            let path = format!("{}/eviction", object_path(target)?);
            (Method::POST, path, JSON, to_vec(&eviction)?)
        }
        Request::Delete {
            target,
            uid,
            resource_version,
            propagation,
            grace_period_seconds,
        } => {
            let options = DeleteOptions {
                api_version: Some("v1".to_owned()),
                kind: Some("DeleteOptions".to_owned()),
                preconditions: Some(Preconditions {
                    uid: Some(uid.as_str().to_owned()),
                    resource_version: resource_version.as_ref().map(ToString::to_string),
                }),
                propagation_policy: Some(<&str>::from(propagation).to_owned()),
                grace_period_seconds: grace_period_seconds.map(i64::from),
                ..DeleteOptions::default()
            };
            let body = to_vec(&options)?;
            (Method::DELETE, object_path(target)?, JSON, body)
        }
    };
    let accepted = if request.reads_metadata_only() {
        METADATA
    } else {
        JSON
    };
    http::Request::builder()
        .method(method)
        .uri(uri)
        .header(ACCEPT, accepted)
        .header(CONTENT_TYPE, media_type)
        .body(body)
        .map_err(Into::into)
}

fn collection_path(target: &Target) -> String {
    let (version, plural) = (target.kind.api_version(), target.kind.plural());
    let root = if version.contains('/') { "apis" } else { "api" };
    let namespace = &target.key.namespace;
    match target.kind {
        Kind::Node => format!("/{root}/{version}/{plural}"),
        _ => format!("/{root}/{version}/namespaces/{namespace}/{plural}"),
    }
}

/// Returns the path of an object. Some names come from tenants' annotations, so a name must not be
/// able to select another resource or add query parameters.
fn object_path(target: &Target) -> Result<String, String> {
    let name = &*target.key.name;
    if matches!(name, "" | "." | "..") || name.contains(['/', '%', '?', '#']) {
        return Err(format!("invalid {} name {name:?}", target.kind.name()));
    }
    Ok(format!("{}/{name}", collection_path(target)))
}

#[cfg(test)]
mod tests {
    use lws_model::ObjectKey;

    use super::*;

    #[test]
    fn names_cannot_change_the_request_path() {
        for name in [
            "",
            "..",
            "../../other/pods/x",
            "x%2Fstatus",
            "x?watch=1",
            "x#",
        ] {
            let target = Target {
                kind: Kind::Pod,
                key: ObjectKey::new("ns", name),
            };
            assert!(encode(&Request::Read { target }).is_err(), "{name}");
        }
    }
}
