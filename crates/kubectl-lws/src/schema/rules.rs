//! Evaluates the CEL rules (`x-kubernetes-validations`) of a schema.
//!
//! `kube-cel` 0.8 cannot compile these rules, because they use optional chaining (`self.?spec`).

use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use anyhow::{Result, anyhow};
use cel::objects::OptionalValue;
use cel::{Context, Env, Program};
use lws_admission::set::schema::{
    child_path, entries, field_or_null, field_schema, list_key, non_null_fields,
};
use lws_model::{FieldError, FieldErrorType};
use serde_json::Value;

static ENV: LazyLock<Arc<Env>> = LazyLock::new(|| Arc::new(Env::stdlib()));
/// Compiled rules by their source. Parsing takes much longer than evaluating.
static PROGRAMS: LazyLock<Mutex<HashMap<String, Program>>> = LazyLock::new(Mutex::default);

/// Appends the violated rules of `value` and its fields to `errors`. As in the API server, rules
/// that use `oldSelf` are skipped without an `old` value unless they declare it optional.
pub(super) fn check(
    path: &str,
    schema: &Value,
    value: &Value,
    old: Option<&Value>,
    errors: &mut Vec<FieldError>,
) -> Result<()> {
    for rule in entries(&schema["x-kubernetes-validations"]) {
        if !is_satisfied(rule, value, old)? {
            let field = format!("{path}{}", rule["fieldPath"].as_str().unwrap_or_default());
            let message = rule["message"].as_str().unwrap_or("failed rule");
            errors.push(FieldError::new(
                field.trim_start_matches('.'),
                FieldErrorType::Invalid,
                message,
            ));
        }
    }
    for (name, field) in non_null_fields(value) {
        if let Some(schema) = field_schema(schema, name) {
            let old = old.and_then(|old| old.get(name));
            check(&child_path(path, name), schema, field, old, errors)?;
        }
    }
    for (index, item) in entries(value).enumerate() {
        let old = old.and_then(|old| old_item(schema, old, item));
        check(
            &format!("{path}[{index}]"),
            field_or_null(schema, "items"),
            item,
            old,
            errors,
        )?;
    }
    Ok(())
}

/// Finds the old version of `item` by its list key. Returns `None` if the list has no keys, because
/// positions can shift.
fn old_item<'a>(list_schema: &Value, old_list: &'a Value, item: &Value) -> Option<&'a Value> {
    let key = list_key(list_schema, item)?;
    entries(old_list).find(|old| list_key(list_schema, old).as_ref() == Some(&key))
}

fn is_satisfied(rule: &Value, value: &Value, old: Option<&Value>) -> Result<bool> {
    let source = rule["rule"].as_str().unwrap_or_default();
    let mut context = Context::with_env(ENV.clone());
    match old.map(to_cel) {
        old if rule["optionalOldSelf"] == true => {
            let old = old.map_or_else(OptionalValue::none, OptionalValue::of);
            context.add_variable_from_value("oldSelf", cel::Value::Opaque(Arc::new(old)));
        }
        Some(old) => context.add_variable_from_value("oldSelf", old),
        None if source.contains("oldSelf") => return Ok(true),
        None => {}
    }
    context.add_variable_from_value("self", to_cel(value));
    let mut programs = PROGRAMS.lock().unwrap_or_else(PoisonError::into_inner);
    if !programs.contains_key(source) {
        let program = ENV
            .compile(source)
            .map_err(|error| anyhow!("cannot compile a CRD rule: {error}"))?;
        programs.insert(source.to_owned(), program);
    }
    // The API server also rejects an object for which a rule cannot be evaluated.
    let result = programs
        .get(source)
        .map(|program| program.execute(&context));
    Ok(matches!(result, Some(Ok(cel::Value::Bool(true)))))
}

/// Converts JSON to CEL. Unlike `cel::to_value`, this makes all integers signed, like Kubernetes.
fn to_cel(value: &Value) -> cel::Value {
    match value {
        Value::Null => cel::Value::Null,
        Value::Bool(flag) => cel::Value::Bool(*flag),
        Value::Number(number) => match number.as_i64() {
            Some(integer) => cel::Value::Int(integer),
            None => cel::Value::Float(number.as_f64().unwrap_or_default()),
        },
        Value::String(text) => text.as_str().into(),
        Value::Array(items) => items.iter().map(to_cel).collect::<Vec<_>>().into(),
        Value::Object(_) => non_null_fields(value)
            .map(|(name, field)| (name.to_owned(), to_cel(field)))
            .collect::<HashMap<_, _>>()
            .into(),
    }
}
