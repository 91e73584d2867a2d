//! Finds and reports the parts of a stored spec that this version of lws does not understand.
//!
//! Decoding drops unknown fields and enum values, so their defaults apply. Acting on a default
//! could replace or remove running groups, so the controllers check [`Unsupported`] before they do
//! either.

use serde::Serialize;
use serde_json::Value;

/// The type and reason of the condition that reports unknown fields, and the reason of its event.
pub const UNSUPPORTED_FIELDS: &str = "UnsupportedFields";

const RESTART_POLICY: &str = ".leaderWorkerTemplate.restartPolicy";

/// Enum fields that decide how groups are built or replaced.
const ROLLOUT_FIELDS: [&str; 7] = [
    ".groupIdentity",
    RESTART_POLICY,
    ".networkConfig.subdomainPolicy",
    ".subGroupPolicy.subGroupPolicyType",
    ".placementPolicy.type",
    ".placementPolicy.subGroup.type",
    ".rolloutStrategy.type",
];

/// The parts of a stored spec that this version of lws cannot decode, such as unknown fields and
/// enum values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unsupported {
    /// Paths of unknown fields and enum values, each with its value if that is a string.
    unknown: Vec<(String, Option<String>)>,
    /// The error for a known field whose value does not fit its type.
    error: Option<String>,
}

impl Unsupported {
    /// Records that a known field of the spec could not be decoded. That spec must not be
    /// reconciled, because using the field's default could scale the set down.
    pub fn undecodable(error: &str) -> Self {
        Self {
            unknown: Vec::new(),
            error: Some(error.to_owned()),
        }
    }

    /// Returns whether a known field of the spec could not be decoded.
    pub fn is_undecodable(&self) -> bool {
        self.error.is_some()
    }

    /// Finds the fields and enum values of a `stored` spec that are missing from its `decoded`
    /// form.
    pub fn find(stored: &Value, decoded: &impl Serialize) -> Self {
        let mut found = Self::default();
        found.compare("spec", stored, serde_json::to_value(decoded).ok().as_ref());
        found
    }

    fn compare(&mut self, path: &str, stored: &Value, decoded: Option<&Value>) {
        let is_empty =
            stored.is_null() || stored == "" || stored.as_array().is_some_and(Vec::is_empty);
        if is_empty || decoded == Some(stored) {
            return;
        }
        let Some(decoded) = decoded else {
            return self
                .unknown
                .push((path.to_owned(), stored.as_str().map(str::to_owned)));
        };
        for (name, field) in stored.as_object().into_iter().flatten() {
            self.compare(&format!("{path}.{name}"), field, decoded.get(name));
        }
        for (index, item) in stored.as_array().into_iter().flatten().enumerate() {
            self.compare(&format!("{path}[{index}]"), item, decoded.get(index));
        }
    }

    /// Returns whether rollouts must pause, because a field that affects them has an unknown value.
    pub fn blocks_rollout(&self) -> bool {
        ROLLOUT_FIELDS.iter().any(|field| self.has(field))
    }

    /// Returns whether failed groups must not be recreated, because `restartPolicy` or a part of a
    /// `failurePolicy` rule is unknown.
    pub fn blocks_recreation(&self) -> bool {
        // Without the unknown part of a rule, lws could recreate a group that the user's rule is
        // meant to keep.
        let mut paths = self.unknown.iter().map(|(path, _)| path);
        self.has(RESTART_POLICY) || paths.any(|path| path.starts_with("spec.failurePolicy.rules["))
    }

    /// Returns whether scaling must pause, because a role has an unknown `scaling.mode`.
    pub fn blocks_scaling(&self) -> bool {
        self.has(".scaling.mode")
    }

    fn has(&self, suffix: &str) -> bool {
        self.unknown.iter().any(|(path, _)| path.ends_with(suffix))
    }

    /// Returns the message that lists the unknown fields, and says what is paused because of them.
    pub fn message(&self) -> String {
        if let Some(error) = &self.error {
            return format!("Reconciliation is paused because the spec cannot be decoded: {error}");
        }
        let effect = if self.blocks_scaling() {
            "Scaling and rollouts are paused because of"
        } else {
            match (self.blocks_rollout(), self.blocks_recreation()) {
                (true, true) => "Rollouts and group recreation are paused because of",
                (true, false) => "Rollouts are paused because of",
                (false, true) => "Group recreation is paused because of",
                (false, false) => "Ignoring",
            }
        };
        let fields: Vec<String> = self
            .unknown
            .iter()
            .map(|(path, value)| match value {
                Some(value) => format!("{path}={value:?}"),
                None => path.clone(),
            })
            .collect();
        format!(
            "{effect} fields or values that this controller version does not support: {}",
            fields.join(", ")
        )
    }
}
