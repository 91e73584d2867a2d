//! Sets the pod template fields whose defaults depend on other fields, such as `imagePullPolicy`.
//!
//! No client owns a defaulted value, so server-side apply keeps it even if, for example, the image
//! tag changes. After a rollback, the stored template would then differ from that of the old
//! groups, and Kubernetes would restart them.
//!
//! All other defaults of a pod template are constants.

use lws_model::json::list_at_mut;
use serde_json::Value;

use super::list_items::{by_key, key_of};

/// Where a pod spec can have images. Each entry has the path of a list, the path within an item,
/// the image field and the pull policy field.
const IMAGES: [(&str, &str, &str, &str); 3] = [
    ("/spec/containers", "", "image", "imagePullPolicy"),
    ("/spec/initContainers", "", "image", "imagePullPolicy"),
    ("/spec/volumes", "/image", "reference", "pullPolicy"),
];

/// The field for a pod's ServiceAccount and its deprecated alias, in the order of precedence.
const SERVICE_ACCOUNT: [&str; 2] = ["serviceAccountName", "serviceAccount"];

/// Sets each omitted pull policy in `template` to its default, if that default differs from the one
/// in the `previous` template.
///
/// If the default is the same, the policy stays omitted. The workload then keeps its stored policy,
/// so that a rollback restores exactly the old template.
pub(super) fn default_pull_policies(previous: &Value, template: &mut Value) {
    for (list, holder, image, policy) in IMAGES {
        let default_of = |item: &Value| {
            let image = item.pointer(holder)?.get(image)?.as_str()?;
            Some(default_pull_policy(image))
        };
        let previous = by_key(previous.pointer(list).unwrap_or(&Value::Null), "name");
        for item in list_at_mut(template, list) {
            let before = previous.get(key_of(item, "name")).copied();
            if let Some(default) = default_of(item)
                && before.and_then(default_of) != Some(default)
                && let Some(Value::Object(fields)) = item.pointer_mut(holder)
                && fields.get(policy).is_none_or(|value| value == "")
            {
                fields.insert(policy.to_owned(), default.into());
            }
        }
    }
}

/// Returns the API server's default: `Always` for the tag `latest`, which an image without a tag or
/// digest implies.
fn default_pull_policy(image: &str) -> &'static str {
    let name = image.rsplit('/').next().unwrap_or(image);
    let is_latest = match name.split_once('@') {
        Some((name, _digest)) => name.ends_with(":latest"),
        None => name.ends_with(":latest") || !name.contains(':'),
    };
    if is_latest { "Always" } else { "IfNotPresent" }
}

/// Sets `emptyDir`, the API server's default, on each volume of `template` that has no source.
///
/// The controller must own that field. Otherwise it would remain when a later template sets a
/// source, and the API server would reject the volume for having two.
pub(super) fn default_volume_sources(template: &mut Value) {
    for volume in list_at_mut(template, "/spec/volumes") {
        if let Some(fields) = volume.as_object_mut()
            && fields.iter().all(|(key, it)| key == "name" || it.is_null())
        {
            fields.insert("emptyDir".to_owned(), Value::Object(Default::default()));
        }
    }
}

/// Sets both `serviceAccountName` and the deprecated `serviceAccount`, if `template` has either.
///
/// The API server fills in each from the other. The controller must own both, or the unowned field
/// would bring back a removed ServiceAccount.
pub(super) fn mirror_service_account(template: &mut Value) {
    let Some(Value::Object(spec)) = template.get_mut("spec") else {
        return;
    };
    let mut values = SERVICE_ACCOUNT.iter().filter_map(|name| spec.get(*name));
    if let Some(account) = values.find(|value| *value != "").cloned() {
        spec.extend(SERVICE_ACCOUNT.map(|name| (name.to_owned(), account.clone())));
    }
}
