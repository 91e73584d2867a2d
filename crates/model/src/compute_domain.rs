//! NVIDIA's ComputeDomains, their names, and the annotations with which a LeaderWorkerSet or
//! DisaggregatedSet requests them.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_api::disaggregatedset::{EmbeddedMetadata, Role};
use lws_api::names::{COMPUTE_DOMAIN_CLAIM, annotation, ds_annotation, label};
use lws_api::packed::Packed;
use serde_json::Value;

use super::identity::{safe_string, sha256_hex, short_key};
use super::state::compute_domain::{
    ENABLED, MAX_NAME_LENGTH, is_per_group, is_per_slice, is_valid_name, opts_out,
};
use super::{CompactMap, Ds, Lws, Meta};

/// How many characters are kept when a ComputeDomain's name is too long. A dash and a digest
/// replace the rest.
const KEPT_LENGTH: usize = 52;
/// The number of characters in the UID digest and in the random suffix, which are both parts of a
/// ComputeDomain's name.
const TOKEN_LENGTH: usize = 5;

/// A cached ComputeDomain of `resource.nvidia.com/v1beta1`, or *domain* for short. The pods in a
/// domain can share GPU memory across nodes, over NVLink.
///
/// NVIDIA's driver creates a ResourceClaimTemplate for each domain, and lws gives both the same
/// name. A pod joins the domain through a claim from that template, called the *channel*.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComputeDomain {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
}

impl ComputeDomain {
    /// Extracts the cached fields.
    pub fn new(meta: &ObjectMeta) -> Self {
        Self {
            meta: Meta::filtered(meta),
        }
    }

    /// Returns whether lws created this ComputeDomain for a set. The set may have been deleted
    /// since.
    pub fn is_managed(&self) -> bool {
        !self.meta.label(label::COMPUTE_DOMAIN_OWNER).is_empty()
            && (self.meta.lws_key().is_some() || self.meta.ds_key().is_some())
            && is_valid_name(&self.meta.key.name)
    }

    /// Returns whether the ComputeDomain belongs to the set with this name and UID.
    ///
    /// A set that is restored from a backup, or recreated after `--cascade=orphan`, has a new UID
    /// but still uses its old ComputeDomains. So a domain with another UID in its owner label also
    /// counts, if its name was built from that UID and this set's name.
    pub fn belongs_to(&self, set: &str, uid: &str) -> bool {
        let owner = self.meta.label(label::COMPUTE_DOMAIN_OWNER);
        let prefix = Self::prefix(set, owner);
        let kept = prefix.get(..KEPT_LENGTH).unwrap_or(&prefix);
        !owner.is_empty() && (owner == uid || self.meta.key.name.starts_with(kept))
    }

    /// Returns the name prefix of a set's ComputeDomains. It includes a digest of the UID, so that
    /// a recreated set never shares a domain with the pods of the deleted set.
    pub fn prefix(set: &str, uid: &str) -> String {
        let digest: String = sha256_hex(uid).chars().take(TOKEN_LENGTH).collect();
        format!("{set}-{digest}")
    }

    /// Returns a name for the ComputeDomain of a new group. The name has a random suffix, so that a
    /// recreated group never shares a domain with the pods that it replaces.
    pub fn group_name(prefix: &str, revision: &str, group_index: &str, random: u128) -> String {
        let (group, token) = (short_key(group_index), safe_string(random, TOKEN_LENGTH));
        shorten(format!("{prefix}-{revision}-{group}-{token}"))
    }

    /// Returns the name of the ComputeDomain for one slice and revision of a DisaggregatedSet.
    pub fn slice_name(ds: &Meta, slice: u32, revision: &str) -> String {
        let prefix = Self::prefix(&ds.key.name, ds.uid.as_str());
        shorten(format!("{prefix}-s{slice}-{revision}"))
    }

    /// Returns the name of the ComputeDomain that a pod or template joins through its
    /// `resourceClaims`.
    pub fn claimed_by(claims: &[Value]) -> Option<&str> {
        let channel = claims.iter().find(|claim| Self::is_channel(claim))?;
        let name = channel.get("resourceClaimTemplateName")?.as_str();
        name.filter(|name| is_valid_name(name))
    }

    /// Returns whether a claim of a pod or container is the *channel*: the claim through which the
    /// pod joins its ComputeDomain. lws reserves a name for that claim.
    pub fn is_channel(claim: &Value) -> bool {
        claim.get("name").and_then(Value::as_str) == Some(COMPUTE_DOMAIN_CLAIM)
    }
}

fn shorten(name: String) -> String {
    if name.len() <= MAX_NAME_LENGTH {
        return name;
    }
    let kept: String = name.chars().take(KEPT_LENGTH).collect();
    let digest_length = MAX_NAME_LENGTH - KEPT_LENGTH - 1;
    let digest: String = sha256_hex(&name).chars().take(digest_length).collect();
    format!("{}-{digest}", kept.trim_end_matches(['-', '.']))
}

impl Lws {
    /// Returns the ComputeDomain that this LeaderWorkerSet's pod templates claim, if it is the
    /// child of a DisaggregatedSet. This scans the templates, so avoid calling it in a loop.
    pub fn slice_domain(&self) -> Option<String> {
        self.meta.ds_key()?;
        let group = &self.spec.leader_worker_template;
        let mut templates = group.leader_template.iter().chain([&group.worker_template]);
        templates.find_map(|template| {
            ComputeDomain::claimed_by(&template.resource_claims()).map(str::to_owned)
        })
    }

    /// Returns a copy whose annotation requests a ComputeDomain for each group if `is_enabled`, and
    /// requests none otherwise.
    #[must_use]
    pub fn with_group_domains(&self, is_enabled: bool) -> Self {
        let mut lws = self.clone();
        if is_per_group(&self.meta) != is_enabled {
            let value = if is_enabled { Some(ENABLED) } else { None };
            set_annotation(&mut lws.meta, annotation::AUTO_COMPUTE_DOMAIN, value);
        }
        lws
    }
}

impl Ds {
    /// Returns whether the pods of `role` join the ComputeDomain of their slice.
    pub fn shares_slice_domain(&self, role: &Role) -> bool {
        is_per_slice(&self.meta) && !opts_out(&role_annotations(role))
    }

    /// Copies the set's `auto-compute-domain` annotation to each role that has not opted out. Only
    /// the roles are hashed into a revision, so this makes the annotation part of the revision.
    pub(super) fn with_annotated_roles(mut self) -> Self {
        if is_per_slice(&self.meta) {
            for role in &mut self.spec.roles {
                if !opts_out(&role_annotations(role)) {
                    set_slice_domain(role, Some(ENABLED));
                }
            }
        }
        self
    }

    /// Returns a copy that does not request a ComputeDomain for each slice.
    #[must_use]
    pub fn without_slice_domains(&self) -> Self {
        let mut ds = self.clone();
        for role in &mut ds.spec.roles {
            if self.shares_slice_domain(role) {
                set_slice_domain(role, None);
            }
        }
        set_annotation(&mut ds.meta, ds_annotation::AUTO_COMPUTE_DOMAIN, None);
        ds
    }
}

/// Returns the annotations that a role passes to its LeaderWorkerSets.
pub fn role_annotations(role: &Role) -> BTreeMap<String, String> {
    role.unpack_metadata().annotations.unwrap_or_default()
}

/// Sets or removes the annotation that says whether a role joins the ComputeDomain of its slice.
pub fn set_slice_domain(role: &mut Role, value: Option<&str>) {
    let mut metadata = role.unpack_metadata();
    let mut annotations = metadata.annotations.take().unwrap_or_default();
    set_entry(&mut annotations, ds_annotation::AUTO_COMPUTE_DOMAIN, value);
    if !annotations.is_empty() {
        metadata.annotations = Some(annotations);
    }
    role.metadata = if metadata == EmbeddedMetadata::default() {
        None
    } else {
        Some(Packed::new(&metadata))
    };
}

fn set_annotation(meta: &mut Meta, key: &str, value: Option<&str>) {
    let mut annotations: BTreeMap<String, String> = meta
        .annotations
        .iter()
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect();
    set_entry(&mut annotations, key, value);
    meta.annotations = CompactMap::all(Some(&annotations));
}

fn set_entry(map: &mut BTreeMap<String, String>, key: &str, value: Option<&str>) {
    match value {
        Some(value) => map.insert(key.to_owned(), value.to_owned()),
        None => map.remove(key),
    };
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn long_names_stay_valid_and_distinct() {
        let prefix = ComputeDomain::prefix(&"a".repeat(51), "uid");
        let [first, second] =
            [1, 2].map(|random| ComputeDomain::group_name(&prefix, "59c4bf5ddd", "0", random));
        assert_ne!(first, second);
        assert!(is_valid_name(&first), "{first}");
    }

    #[test]
    fn only_lower_case_label_values_are_valid_names() {
        for (name, is_valid) in [
            ("a.b-0", true),
            ("", false),
            ("a-", false),
            ("A", false),
            ("a,b=c", false),
            ("a".repeat(64).as_str(), false),
        ] {
            assert_eq!(is_valid_name(name), is_valid, "{name}");
        }
    }

    #[test]
    fn domain_belongs_to_its_owner_and_to_a_set_that_has_adopted_its_name() {
        let set = serde_json::from_value(json!({"name": "pd", "uid": "pd-uid"})).unwrap();
        let name = ComputeDomain::slice_name(&Meta::filtered(&set), 0, "907fa611");
        for (owner, set_uid, expected) in [
            ("pd-uid", "pd-uid", true),
            ("pd-uid", "restored-uid", true),
            ("restored-uid", "restored-uid", true),
            ("other-uid", "pd-uid", false),
            ("", "pd-uid", false),
        ] {
            let metadata = json!({"name": name, "labels": {label::COMPUTE_DOMAIN_OWNER: owner}});
            let domain = ComputeDomain::new(&serde_json::from_value(metadata).unwrap());
            assert_eq!(domain.belongs_to("pd", set_uid), expected, "{owner}");
        }
    }
}
