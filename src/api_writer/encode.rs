//! Encodes planned requests as HTTP, including the field manager and preconditions.

use http::Method;
use http::header::{ACCEPT, CONTENT_TYPE};
use lws_api::names::{FIELD_MANAGER, PATCH_FIELD_MANAGER};
use lws_core::model::{Kind, Target};
use lws_core::plan::Subresource;
use lws_core::plan::executor::Request;
use lws_core::resources::revision::canonical;
use serde_json::{Value, json};

const JSON: &str = "application/json";
/// Requests a metadata-only response. Errors use the plain JSON fallback.
const METADATA: &str =
    "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1, application/json";

/// Builds the HTTP request. The client adds the server address.
pub(super) fn encode(request: &Request) -> Result<http::Request<Vec<u8>>, tower::BoxError> {
    let manager = match request {
        Request::Patch { target, .. } if target.kind == Kind::StatefulSet => PATCH_FIELD_MANAGER,
        _ => FIELD_MANAGER,
    };
    let query = format!("fieldManager={manager}");
    let (method, uri, media_type, body) = match request {
        Request::Create { target, body, .. } => (
            Method::POST,
            format!("{}?{query}", collection(target)),
            JSON,
            // A patch re-encodes the immutable `data` of a ControllerRevision, and the API server
            // rejects it unless that yields the stored bytes.
            if target.kind == Kind::ControllerRevision {
                canonical(body).into_bytes()
            } else {
                bytes(body)
            },
        ),
        Request::DryRun { target, body } => (
            Method::POST,
            format!("{}?{query}&dryRun=All", collection(target)),
            JSON,
            bytes(body),
        ),
        Request::Read { target } => (Method::GET, object(target)?, JSON, Vec::new()),
        Request::Apply { target, body } => (
            Method::PATCH,
            format!("{}?{query}&force=true", object(target)?),
            "application/apply-patch+yaml",
            bytes(body),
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
                format!("{}{suffix}?{query}", object(target)?),
                "application/merge-patch+json",
                bytes(body),
            )
        }
        Request::MergeStatus { target, body } => (
            Method::PATCH,
            format!("{}/status?{query}", object(target)?),
            "application/strategic-merge-patch+json",
            bytes(body),
        ),
        Request::Delete {
            target,
            uid,
            resource_version,
            propagation,
            grace_period_seconds,
        } => {
            let policy = <&str>::from(propagation);
            let preconditions = match resource_version {
                Some(version) => json!({"uid": uid.as_str(), "resourceVersion": version}),
                None => json!({"uid": uid.as_str()}),
            };
            let mut options = json!({
                "apiVersion": "v1",
                "kind": "DeleteOptions",
                "preconditions": preconditions,
                "propagationPolicy": policy,
            });
            if let (Some(options), Some(seconds)) = (options.as_object_mut(), grace_period_seconds)
            {
                options.insert("gracePeriodSeconds".to_owned(), json!(seconds));
            }
            (Method::DELETE, object(target)?, JSON, bytes(&options))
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

fn bytes(body: &Value) -> Vec<u8> {
    // Serializing a `Value` cannot fail.
    serde_json::to_vec(body).unwrap_or_default()
}

fn collection(target: &Target) -> String {
    let kind: Kind = target.kind;
    let version = kind.api_version();
    let root = if version.contains('/') { "apis" } else { "api" };
    if kind == Kind::Node {
        return format!("/{root}/{version}/{}", kind.plural());
    }
    format!(
        "/{root}/{version}/namespaces/{}/{}",
        target.key.namespace,
        kind.plural()
    )
}

/// Returns the path of an object. Some names come from tenants' annotations, so a name must not be
/// able to select another resource or add query parameters.
fn object(target: &Target) -> Result<String, String> {
    let name = &*target.key.name;
    if matches!(name, "" | "." | "..") || name.contains(['/', '%', '?', '#']) {
        return Err(format!("invalid {} name {name:?}", target.kind.name()));
    }
    Ok(format!("{}/{name}", collection(target)))
}

#[cfg(test)]
mod tests {
    use lws_core::model::ObjectKey;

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
