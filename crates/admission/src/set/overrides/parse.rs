//! Parses the `overrides` annotation. It is untrusted input, because any user who can annotate a
//! platform's service can set it.

use std::sync::LazyLock;

use lws_api::extensions::EXTENSIONS;
use lws_model::json::raw;
use lws_model::{ErrorList, FieldError, FieldErrorType, Kind};
use serde_json::{Map, Value, json};

use super::{creation, path};
use crate::set::schema::Violations;
use crate::set::spelling::simplify;

/// The maximum size of the annotation. The recommended value needs about 250 bytes.
const MAX_BYTES: usize = 16 << 10;
/// The fields that the `overrides` annotation can set, besides the [`EXTENSIONS`]. Never list a
/// field that changes a running pod, or that would let the annotation's author run more pods than a
/// rollout does.
const OTHER_FIELDS: [&str; 9] = [
    "groupIdentity",
    "leaderWorkerTemplate.maxGroupRestarts",
    "leaderWorkerTemplate.restartBackoff",
    "podTerminationPolicy",
    "rolloutStrategy.maxConcurrentSlices",
    "rolloutStrategy.rollingUpdateConfiguration.maxSurge",
    "rolloutStrategy.rollingUpdateConfiguration.maxUnavailable",
    "scalingPolicy.scaleUpDuringRollout",
    "scalingPolicy.subRoleScaleDelaySeconds",
];

static SCHEMAS: LazyLock<Schemas> = LazyLock::new(Schemas::from_crds);

/// The parts of the CRD schemas that describe the fields that can be overridden.
struct Schemas {
    /// The schema for the spec of a LeaderWorkerSet or role.
    lws: Value,
    /// The schema for the top-level spec of a DisaggregatedSet.
    ds: Value,
}

impl Schemas {
    fn from_crds() -> Self {
        // This cannot fail in practice: the schemas are compiled in, and a test checks that they
        // parse.
        let crds = lws_api::crd::all().unwrap_or_default();
        let schema_of = |kind: Kind| {
            let crd = crds
                .iter()
                .find(|crd| raw(&crd.definition, "/spec/names/kind") == kind.name());
            let spec = "/spec/versions/0/schema/openAPIV3Schema/properties/spec";
            select_fields(crd.map_or(&Value::Null, |crd| raw(&crd.definition, spec)))
        };
        Self {
            lws: schema_of(Kind::LeaderWorkerSet),
            ds: schema_of(Kind::DisaggregatedSet),
        }
    }

    /// Returns the schema of the annotation on a set of this kind.
    fn of_annotation(&self, kind: Kind) -> Value {
        let mut schema = self.lws.clone();
        if kind == Kind::DisaggregatedSet {
            json_patch::merge(&mut schema, &self.ds);
        }
        schema
    }
}

/// Iterates over the paths of the fields that can be overridden in either kind of set.
fn fields() -> impl Iterator<Item = &'static str> {
    EXTENSIONS.iter().copied().chain(OTHER_FIELDS)
}

/// Reduces the schema of a `spec` to the [`fields`] that can be overridden.
fn select_fields(spec: &Value) -> Value {
    let mut selected = json!({});
    for field in fields() {
        if let Some(schema) = schema_at(spec, field) {
            let nested = field.rsplit('.').fold(
                schema.clone(),
                |inner, name| json!({"type": "object", "properties": {name: inner}}),
            );
            json_patch::merge(&mut selected, &nested);
        }
    }
    selected
}

fn schema_at<'a>(schema: &'a Value, field: &str) -> Option<&'a Value> {
    field
        .split('.')
        .try_fold(schema, |parent, name| parent.get("properties")?.get(name))
}

/// The parsed and validated content of the `overrides` annotation.
#[derive(Debug, PartialEq)]
pub(super) struct Overrides {
    /// The merge patch for the spec of the set. It has no nulls.
    pub of_set: Value,
    /// The merge patch for the spec of each role. It is empty for a LeaderWorkerSet.
    pub of_roles: Value,
    /// The overrides that apply only when a set or role is created (see [`creation`]). They are not
    /// part of `of_set` or `of_roles`.
    pub at_creation: Value,
}

impl Default for Overrides {
    fn default() -> Self {
        Self {
            of_set: json!({}),
            of_roles: json!({}),
            at_creation: json!({}),
        }
    }
}

impl Overrides {
    /// Parses the annotation of a set of this `kind`. It is YAML, and may be empty.
    ///
    /// # Errors
    /// Returns an error for each key that is unknown, cannot be overridden or has an invalid value.
    pub fn parse(kind: Kind, text: &str) -> Result<Self, ErrorList> {
        let mut fields = parse_yaml(text)
            .map_err(|detail| FieldError::new(path(), FieldErrorType::Invalid, detail))?;
        check_fields(kind, &fields)?;
        let at_creation = creation::take_fields(&mut fields);
        let (mut of_set, mut of_roles): (Map<_, _>, Map<_, _>) =
            fields.into_iter().partition(|(name, _)| {
                kind == Kind::LeaderWorkerSet || schema_at(&SCHEMAS.ds, name).is_some()
            });
        if kind == Kind::DisaggregatedSet {
            move_limits_to_roles(&mut of_set, &mut of_roles);
        }
        Ok(Self {
            of_set: of_set.into(),
            of_roles: of_roles.into(),
            at_creation,
        })
    }

    /// Returns whether the overrides set any part of the field at `path`, such as
    /// `spec.failurePolicy.rules`.
    pub fn sets_field(&self, path: &str) -> bool {
        let has = |field: &str| {
            let pointer = format!("/{}", field.replace('.', "/"));
            self.of_set.pointer(&pointer).is_some()
                || self.of_roles.pointer(&pointer).is_some()
                || self.at_creation.pointer(&pointer).is_some()
        };
        fields().any(|field| has(field) && path.contains(&format!("spec.{field}")))
    }
}

/// Divides `rolloutStrategy`, of which both a DisaggregatedSet and its roles have one.
fn move_limits_to_roles(of_set: &mut Map<String, Value>, of_roles: &mut Map<String, Value>) {
    let Some((name, Value::Object(mut strategy))) = of_set.remove_entry("rolloutStrategy") else {
        return;
    };
    if let Some((field, limits)) = strategy.remove_entry("rollingUpdateConfiguration") {
        of_roles.insert(name.clone(), json!({field: limits}));
    }
    if !strategy.is_empty() {
        of_set.insert(name, strategy.into());
    }
}

fn parse_yaml(text: &str) -> Result<Map<String, Value>, String> {
    if text.len() > MAX_BYTES {
        let length = text.len();
        return Err(format!(
            "has {length} bytes, but may have at most {MAX_BYTES}"
        ));
    }
    // Forbid YAML aliases, so that the size of the text bounds the size of the result.
    let options = serde_saphyr::options! {
        with_snippet: false,
        budget: serde_saphyr::budget! { max_aliases: 0, max_depth: 16 },
    };
    let mut parsed = serde_saphyr::from_str_with_options(text, options);
    parsed.iter_mut().for_each(simplify);
    match parsed {
        Ok(Value::Object(fields)) => Ok(fields),
        Ok(Value::Null) => Ok(Map::new()),
        Ok(_) => Err("must be a YAML mapping of spec fields, such as `capacityPolicy: {}`".into()),
        Err(error) => {
            // Cut off the advice for programmers that the parser appends to some messages.
            let mut reason = error.to_string();
            for advice in [", set DuplicateKeyPolicy", "use from_str_multiple"] {
                reason.truncate(reason.find(advice).unwrap_or(reason.len()));
            }
            let reason = reason.trim_end_matches([' ', ';', ',']);
            Err(format!(
                "must be one valid YAML document, which has no aliases: {reason}"
            ))
        }
    }
}

fn check_fields(kind: Kind, overrides: &Map<String, Value>) -> Result<(), ErrorList> {
    let schema = SCHEMAS.of_annotation(kind);
    let violations = Violations::find(&schema, &overrides.clone().into());
    let mut found = ErrorList::from_iter(violations.errors);
    for key in violations.unknown {
        let detail = format!(
            "is unknown or cannot be overridden; the keys allowed here are {}",
            siblings(&schema, &key).join(", ")
        );
        found.forbidden(key, detail);
    }
    if found.is_empty() {
        return Ok(());
    }
    let mut errors = ErrorList::default();
    errors.append_nested(&path(), found);
    Err(errors)
}

/// Returns the keys that `schema` allows in place of the unknown one at `path`.
fn siblings<'a>(schema: &'a Value, path: &str) -> Vec<&'a str> {
    let mut parent = schema;
    for step in path.split('.') {
        let name = step.split('[').next().unwrap_or_default();
        let field = schema_at(parent, name).map(|field| field.get("items").unwrap_or(field));
        match field {
            Some(field) if field.get("properties").is_some() => parent = field,
            Some(_) | None => break,
        }
    }
    let known = raw(parent, "/properties").as_object().into_iter().flatten();
    known.map(|(name, _)| name.as_str()).collect()
}
