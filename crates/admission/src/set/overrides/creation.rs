//! Applies the overrides of `groupIdentity` and `podTerminationPolicy`, which take effect only when
//! a set or role is created.
//!
//! Updates keep the stored value: it is immutable in a LeaderWorkerSet, and changing it in a role
//! would replace the role's groups. An annotation of the set, the *record*, remembers the value
//! even after the override is removed. Otherwise, a platform that sends the default value in every
//! update would always be denied.
//!
//! If a role got its value from its own spec, the record lists the role as exempt, and updates may
//! change that value.

use std::collections::BTreeSet;

use lws_api::names::annotation::{GROUP_IDENTITY, OVERRIDES, POD_TERMINATION_POLICY};
use lws_model::json::raw;
use lws_model::state::Annotated as _;
use serde_json::{Map, Value, json};

use super::roles;
use crate::object::stored_role;

/// Marks a role in the [record annotation](Field::record), as in `spec:prefill`. The role got the
/// field's value from its own spec rather than from an override, so updates may change that value.
const BY_SPEC: &str = "spec:";

/// A spec field with two possible values. The `overrides` annotation can set the field only when a
/// set or role is created.
struct Field {
    name: &'static str,
    default: &'static str,
    other: &'static str,
    /// The annotation that remembers the field's value, so that updates keep that value after the
    /// override is removed. It lists both values if the roles differ.
    record: &'static str,
}

const FIELDS: [Field; 2] = [
    Field {
        name: "groupIdentity",
        default: "Ordinal",
        other: "Hash",
        record: GROUP_IDENTITY,
    },
    Field {
        name: "podTerminationPolicy",
        default: "Sequential",
        other: "Parallel",
        record: POD_TERMINATION_POLICY,
    },
];

/// Removes `groupIdentity` and `podTerminationPolicy` from the `overrides`, and returns them as an
/// object.
pub(super) fn take_fields(overrides: &mut Map<String, Value>) -> Value {
    FIELDS
        .iter()
        .filter_map(|field| overrides.remove_entry(field.name))
        .collect()
}

/// Sets `groupIdentity` and `podTerminationPolicy` in a LeaderWorkerSet, or in each role. Returns a
/// warning for each field that keeps its stored value although the request asks for another.
///
/// `chosen` and `previous` are the new and the stored overrides. `stored` is null on create.
pub(super) fn apply(
    set: &mut Value,
    stored: &Value,
    chosen: &Value,
    previous: &Value,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for field in &FIELDS {
        warnings.extend(field.apply(set, stored, field.read(chosen), field.read(previous)));
    }
    warnings
}

impl Field {
    fn apply(
        &self,
        set: &mut Value,
        stored: &Value,
        chosen: Option<&'static str>,
        previous: Option<&'static str>,
    ) -> Option<String> {
        let (name, record) = (self.name, self.record);
        let pinned = self.pinned_values(set, [chosen, previous]);
        let mut to_record = BTreeSet::new();
        let stored_record = stored.get_annotation(record).unwrap_or_default();
        let mut exemptions: Vec<String> = Vec::new();
        let mut unchanged = None;
        let mut apply_to = |owner: &mut Value, stored: &Value| {
            let (sent, current) = (self.value_of(owner), self.value_of(stored));
            let wanted = chosen.unwrap_or(sent);
            let role = raw(owner, "/name").as_str();
            let exemption = role.map(|role| format!("{BY_SPEC}{role}"));
            let is_exempt = stored_record
                .split(',')
                .any(|it| Some(it) == exemption.as_deref());
            let value = if stored.is_null() {
                wanted
            } else if pinned.contains(current) && !is_exempt {
                if chosen != Some(current) {
                    to_record.insert(current);
                }
                current
            } else {
                if (is_exempt || sent != current) && pinned.contains(sent) {
                    exemptions.extend(exemption);
                }
                sent
            };
            if value != wanted {
                unchanged = Some(value);
            }
            if value != sent {
                json_patch::merge(owner, &json!({"spec": {name: value}}));
            }
        };
        if raw(set, "/spec/roles").is_null() {
            apply_to(set, stored);
        }
        for role in roles(set) {
            apply_to(role, stored_role(stored, role));
        }
        self.write_record(set, &to_record, &exemptions);
        let value = unchanged?;
        Some(match chosen {
            Some(_) => format!(
                "{name} stays {value}, because annotation {OVERRIDES} sets it only when a set or \
                 role is created"
            ),
            None => format!(
                "{name} stays {value}, because annotation {OVERRIDES} chose it; annotation \
                 {record} records that"
            ),
        })
    }

    /// Writes the annotation that records which `values` of this field updates must keep, and which
    /// roles are exempt from that. If `values` is empty, the values already in the annotation stay.
    fn write_record(&self, set: &mut Value, values: &BTreeSet<&str>, exemptions: &[String]) {
        let record = self.record;
        let sent = set.get_annotation(record).unwrap_or_default();
        let mut entries: Vec<&str> = values.iter().copied().collect();
        if entries.is_empty() {
            entries.extend(
                sent.split(',')
                    .filter(|it| !it.is_empty() && !it.starts_with(BY_SPEC)),
            );
        }
        entries.extend(exemptions.iter().map(String::as_str));
        let text = entries.join(",");
        if text != sent {
            let text = if text.is_empty() { None } else { Some(text) };
            json_patch::merge(set, &json!({"metadata": {"annotations": {record: text}}}));
        }
    }

    /// Returns the values that the current or an earlier `overrides` annotation gave this field. If
    /// the stored field has one of these values, updates cannot change it.
    fn pinned_values(
        &self,
        set: &Value,
        overrides: [Option<&'static str>; 2],
    ) -> BTreeSet<&'static str> {
        let mut pinned = BTreeSet::from_iter(overrides.into_iter().flatten());
        let recorded = set.get_annotation(self.record).unwrap_or_default();
        pinned.extend(recorded.split(',').filter_map(|text| self.parse(text)));
        pinned
    }

    /// Returns the value of this field in a LeaderWorkerSet or role, or its default.
    fn value_of(&self, owner: &Value) -> &'static str {
        self.read(raw(owner, "/spec")).unwrap_or(self.default)
    }

    fn read(&self, spec: &Value) -> Option<&'static str> {
        self.parse(spec.get(self.name)?.as_str()?)
    }

    fn parse(&self, text: &str) -> Option<&'static str> {
        let values = [self.default, self.other];
        values.into_iter().find(|value| *value == text)
    }
}
