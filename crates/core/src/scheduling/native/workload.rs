//! Finds, creates and updates the Workload of a LeaderWorkerSet.

use std::sync::Arc;

use lws_api::names::{GROUP, label};
use serde_json::json;

use super::drift::{Difference, compare, drifted};
use crate::model::{Kind, Lws, ObjectKey, Target, Workload};
use crate::plan::ownership::controller;
use crate::plan::{Accept, Intent, Step, Why};
use crate::scheduling::native::resources as build;
use crate::scheduling::{Fault, Reason, Template, workload_name};

/// The result of looking up the Workload.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Found<'a> {
    /// The Workload must be created with this key.
    Missing(ObjectKey),
    /// The Workload exists. It is found by owner, so it can have any name.
    Existing(&'a Arc<Workload>),
}

impl Found<'_> {
    /// Returns the Workload name, which is also the prefix of its PodGroup names.
    pub fn name(&self) -> &str {
        match self {
            Self::Missing(key) => &key.name,
            Self::Existing(workload) => &workload.key().name,
        }
    }
}

/// Selects the Workload among those that `lws` controls. Fails if there are several, or if
/// `spec.controllerRef` points elsewhere.
pub(crate) fn find<'a>(lws: &Lws, controlled: &'a [Arc<Workload>]) -> Result<Found<'a>, Fault> {
    match controlled {
        [] => Ok(Found::Missing(lws.key().sibling(&workload_name(lws)))),
        [one] if is_of(one, lws) => Ok(Found::Existing(one)),
        [one] => Err(drifted(&told(one.key()))),
        [_, _, ..] => {
            let names: Vec<&str> = controlled.iter().map(|one| &*one.key().name).collect();
            Err(Fault::new(
                Reason::Invalid,
                format!(
                    "the LeaderWorkerSet controls multiple Workloads: {}",
                    names.join(", ")
                ),
            ))
        }
    }
}

/// Returns whether `spec.controllerRef` points to `lws`.
pub(crate) fn is_of(workload: &Workload, lws: &Lws) -> bool {
    workload.of.as_ref().is_some_and(|of| {
        *of.group == *GROUP
            && *of.kind == *Kind::LeaderWorkerSet.name()
            && *of.name == *lws.key().name
    })
}

fn told(key: &ObjectKey) -> String {
    format!("Workload {}", key.name)
}

/// Returns the step, if any, that creates the Workload or updates its label and `minCount`s. Fails
/// if it is terminating or an immutable field differs.
pub(crate) fn ensure(
    lws: &Lws,
    found: &Found<'_>,
    templates: &[Template],
) -> Result<Option<Step>, Fault> {
    match found {
        Found::Missing(key) => Ok(Some(create(lws, key, templates))),
        Found::Existing(workload) => update(lws, workload, templates),
    }
}

fn create(lws: &Lws, key: &ObjectKey, templates: &[Template]) -> Step {
    let foreign = format!(
        "{} exists and is not controlled by LeaderWorkerSet {}",
        told(key),
        lws.key().name
    );
    let intent = Intent::Create {
        target: Target {
            kind: Kind::Workload,
            key: key.clone(),
        },
        body: Arc::new(build::workload(lws, key, templates)),
        accept: Accept::Controlled {
            by: controller(lws),
            foreign,
        },
        claim: false,
    };
    Step::new(Why::WorkloadMissing, intent)
}

fn update(lws: &Lws, stored: &Workload, wanted: &[Template]) -> Result<Option<Step>, Fault> {
    let what = told(stored.key());
    if stored.meta.is_terminating() {
        return Err(Fault::new(
            Reason::WorkloadCreateFailed,
            format!("{what} is being deleted"),
        ));
    }
    if stored.is_composite || stored.templates.len() != wanted.len() {
        return Err(drifted(&what));
    }
    let mut counts_differ = false;
    for template in wanted {
        let found = stored
            .template(template.name)
            .ok_or_else(|| drifted(&what))?;
        counts_differ |= compare(&found.terms, &template.terms, &what)? == Difference::Count;
    }
    let mut body = json!({});
    if stored.meta.label(label::NAME) != &*lws.key().name {
        let label = json!({"metadata": {"labels": {label::NAME: &*lws.key().name}}});
        json_patch::merge(&mut body, &label);
    }
    if counts_differ {
        let patch = build::workload_policy_patch(stored, |template| {
            let named = wanted.iter().find(|of| *of.name == *template.name);
            named.map_or(template.terms.policy, |of| of.terms.policy)
        });
        json_patch::merge(&mut body, &patch);
    }
    let is_same = body == json!({});
    let intent = Intent::patch_unchanged(Kind::Workload, &stored.meta, body);
    Ok((!is_same).then(|| Step::new(Why::WorkloadDiffers, intent)))
}
