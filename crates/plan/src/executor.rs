//! Turns the steps of a plan into API requests and interprets the responses.
//!
//! An [`Intent`] can need several [`Request`]s: for example, a create that finds the name taken is
//! followed by a GET. One request is in flight at a time, so the simulator can inject a crash or a
//! lost response at every point.

mod managed_fields;
mod request;

use std::sync::Arc;

use lws_model::json::str_at;
use lws_model::{Kind, Meta, Target, Uid, wire};
use serde::Deserialize;
use serde_json::Value;

pub use self::request::Request;
use self::request::request;
use crate::denial::{ApiDenial, is_by_policy};
use crate::dropped_fields::with_free_name;
use crate::outcome::{ErrorKind, Expectation, Failure, Outcome, StepResult, Written};
use crate::ownership::{Ownership, classify};
use crate::{Intent, OnAlreadyExists, OnError, Step, Subresource};

/// Which request of the current step the executor is handling.
#[derive(Clone, Debug, PartialEq)]
enum Stage {
    /// The current step has not started.
    Ready,
    /// The step's main request is about to be sent, or awaits its response.
    Sent,
    /// The next page of a LIST is being read. The value is its `continue` token.
    Paging(String),
    /// A create failed with `AlreadyExists`, so the existing object is being read.
    ReadingExisting,
    /// A dry run failed with `AlreadyExists` and returned no object. It is repeated with a
    /// generated name, to see which fields the API server drops.
    RepeatingDryRun,
    /// A policy denied a dry run with this failure, so the pod of the running template is tried.
    ComparingDryRun(Failure, Arc<Value>),
    /// The object is being read before an apply, to convert the `managedFields` entry of its
    /// creation to `Apply`.
    ReadingManagedFields,
    /// Before an apply, this patch converts the `managedFields` entry of the object's creation to
    /// `Apply`.
    UpgradingBeforeApply(Value),
    /// After a create, this patch converts the new `managedFields` entry to `Apply`.
    UpgradingAfterCreate(Value),
}

/// Executes the steps of a plan, one request at a time.
#[derive(Clone, Debug, PartialEq)]
pub struct Executor {
    steps: Vec<Arc<Step>>,
    position: usize,
    stage: Stage,
    /// The kinds for which a quota has rejected a create. Later creates of these kinds are skipped.
    over_quota: Vec<Kind>,
    outcome: Outcome,
}

impl Executor {
    /// Creates an executor for `steps`.
    pub fn new(steps: Vec<Step>) -> Self {
        let results = vec![StepResult::Skipped; steps.len()];
        Self {
            steps: steps.into_iter().map(Arc::new).collect(),
            position: 0,
            stage: Stage::Ready,
            over_quota: Vec::new(),
            outcome: Outcome {
                results,
                ..Outcome::default()
            },
        }
    }

    /// Returns the next request, or `None` when execution has finished.
    pub fn next_request(&mut self) -> Option<Request> {
        let step = self.steps.get(self.position)?;
        let target = step.intent.target().clone();
        let request = match (&self.stage, &step.intent) {
            (
                Stage::Ready,
                Intent::Apply {
                    upgrade_managed_fields: true,
                    ..
                },
            ) => {
                self.stage = Stage::ReadingManagedFields;
                Request::Read { target }
            }
            (Stage::Ready | Stage::Sent, intent) => {
                let request = request(intent.clone(), "");
                self.stage = Stage::Sent;
                request
            }
            (Stage::Paging(page), intent) => request(intent.clone(), page),
            (Stage::RepeatingDryRun, intent) => match request(intent.clone(), "") {
                Request::DryRun { target, body } => Request::DryRun {
                    target,
                    body: Arc::new(with_free_name(&body)),
                },
                other => other,
            },
            (Stage::ComparingDryRun(_, body), _) => Request::DryRun {
                target,
                body: body.clone(),
            },
            (Stage::ReadingExisting | Stage::ReadingManagedFields, _) => Request::Read { target },
            (Stage::UpgradingBeforeApply(body) | Stage::UpgradingAfterCreate(body), _) => {
                Request::Patch {
                    target,
                    subresource: Subresource::None,
                    body: body.clone(),
                }
            }
        };
        Some(request)
    }

    /// Returns all steps, in order.
    pub fn steps(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().map(|step| &**step)
    }

    /// Returns the current step.
    pub fn step(&self) -> Option<&Step> {
        self.steps.get(self.position).map(|step| &**step)
    }

    /// Returns the outcome so far.
    pub fn outcome(&self) -> &Outcome {
        &self.outcome
    }

    /// Consumes the executor and returns the outcome.
    pub fn finish(self) -> Outcome {
        self.outcome
    }

    /// Handles the response to the last request from [`Self::next_request`].
    pub fn handle_response(&mut self, response: Result<Value, Failure>) {
        let Some(step) = self.steps.get(self.position).cloned() else {
            return;
        };
        match (self.stage.clone(), response) {
            (Stage::Ready | Stage::Sent | Stage::Paging(_), Ok(object)) => {
                self.handle_success(&step, object)
            }
            // Ignore a failure of the repeated dry run, which only looks for dropped fields. The
            // first dry run has already passed admission.
            (Stage::RepeatingDryRun, answer) => {
                self.handle_success(&step, answer.unwrap_or_default())
            }
            (Stage::ComparingDryRun(failure, _), answer) => {
                let denial = match answer {
                    Err(other) if other.message == failure.message => ApiDenial::MissingPermission,
                    Ok(_) | Err(_) => ApiDenial::from_message(&failure.message),
                };
                self.handle_denial(&step, failure, denial)
            }
            (Stage::ReadingExisting, Ok(object)) => self.check_existing(&step, object),
            (Stage::ReadingManagedFields, Ok(object)) => self.upgrade_before_apply(&step, &object),
            (Stage::UpgradingBeforeApply(_), Ok(object)) => {
                self.expect_version(&step, &object);
                self.stage = Stage::Sent;
            }
            (Stage::UpgradingAfterCreate(_), Ok(object)) => {
                self.expect_version(&step, &object);
                self.advance();
            }
            // If the `managedFields` patch fails after a create, continue. It is retried before the
            // next apply.
            (Stage::UpgradingAfterCreate(_), Err(_)) => self.advance(),
            (_, Err(failure)) if step.on_error == OnError::Tolerate => self.tolerate(failure),
            (_, Err(failure)) => self.handle_failure(&step, failure),
        }
        self.skip_creates_over_quota();
    }

    /// Skips the upcoming create steps, as if they had failed, if a quota has already rejected an
    /// object of the same kind. Only a quota has this effect, because other rejections can be
    /// specific to one object.
    fn skip_creates_over_quota(&mut self) {
        while let Some(step) = self.steps.get(self.position).cloned()
            && let Intent::Create { target, .. } = &step.intent
            && self.over_quota.contains(&target.kind)
        {
            self.apply_error_policy(&step);
        }
    }

    fn handle_success(&mut self, step: &Step, object: Value) {
        match &step.intent {
            // If the response still has the resourceVersion from before the patch, the patch
            // changed nothing. Report that as a rejection.
            Intent::Patch { precondition, .. }
                if step.must_change && precondition.is_met_by(&metadata(&object)) =>
            {
                let message = "a mutating webhook or policy undid the change".to_owned();
                let failure = own_failure(ErrorKind::Rejected, message);
                return self.fail_with_event(step, failure, Some(ApiDenial::Other));
            }
            Intent::Delete {
                target,
                precondition,
                ..
            } => self.expect_deletion(target, &precondition.uid),
            Intent::Evict { target, uid } => self.expect_deletion(target, uid),
            Intent::Create { .. }
            | Intent::Apply { .. }
            | Intent::Patch { .. }
            | Intent::SetCondition { .. } => self.expect_version(step, &object),
            Intent::Verify { requirement, .. } if !requirement.is_met_by(Some(&object)) => {
                return self.handle_unmet_requirement(step);
            }
            Intent::Verify { .. } => {
                if let Some(Value::String(page)) = object.pointer("/metadata/continue")
                    && !page.is_empty()
                {
                    self.stage = Stage::Paging(page.clone());
                    return;
                }
            }
            Intent::CheckQuotas { usage, .. } => {
                if let Some(message) = usage.exceeded_limit(&object) {
                    let failure = own_failure(ErrorKind::Rejected, message);
                    return self.fail_with_event(step, failure, Some(ApiDenial::AboveHardLimit));
                }
            }
            Intent::DryRun { on_dropped, .. } => {
                if let Some((expected, warning)) = on_dropped.as_deref() {
                    let dropped = expected.dropped_from(&object);
                    if !dropped.is_empty() {
                        let warning = warning.clone().with_error(&dropped.join(", "));
                        self.outcome.events.push(warning);
                    }
                }
            }
        }
        self.outcome.events.extend(step.on_success.iter().cloned());
        match &step.intent {
            Intent::Create {
                upgrade_managed_fields: true,
                ..
            } => {
                self.stage =
                    Stage::UpgradingAfterCreate(managed_fields::patch(&object, &metadata(&object)));
                self.record(StepResult::Performed(object));
            }
            // Discard the response to save memory. A plan can check hundreds of objects, and each
            // can be large.
            Intent::Verify { .. } | Intent::DryRun { .. } => {
                self.record(StepResult::Performed(Value::Null));
                self.advance();
            }
            _ => {
                self.record(StepResult::Performed(object));
                self.advance();
            }
        }
    }

    fn handle_failure(&mut self, step: &Step, failure: Failure) {
        match (&step.intent, failure.kind) {
            (Intent::Verify { requirement, .. }, ErrorKind::NotFound) => {
                if requirement.is_met_by(None) {
                    self.advance()
                } else {
                    self.handle_unmet_requirement(step)
                }
            }
            // A PodDisruptionBudget refused the eviction. That is not an error, so continue.
            (Intent::Evict { .. }, ErrorKind::Throttled) => self.advance(),
            (_, ErrorKind::Rejected) => self.handle_rejection(step, failure),
            (Intent::DryRun { on_dropped, .. }, ErrorKind::AlreadyExists) => match on_dropped {
                Some(_) => self.stage = Stage::RepeatingDryRun,
                None => self.handle_success(step, Value::Null),
            },
            (
                Intent::Delete {
                    target,
                    precondition,
                    ..
                },
                kind @ (ErrorKind::NotFound | ErrorKind::Conflict),
            ) if kind == ErrorKind::NotFound || precondition.resource_version.is_none() => {
                // The object is already deleted, so only wait for the cache to observe that.
                self.expect_deletion(target, &precondition.uid);
                self.advance();
            }
            (Intent::Create { .. }, ErrorKind::AlreadyExists)
                if self.stage != Stage::ReadingExisting =>
            {
                self.stage = Stage::ReadingExisting
            }
            (intent, ErrorKind::NotFound | ErrorKind::Conflict) => {
                self.outcome.written.extend(conflicting_version(intent));
                self.stop_on_conflict();
            }
            (_, ErrorKind::NamespaceTerminating) => self.stop(),
            (_, ErrorKind::AlreadyExists | ErrorKind::Throttled | ErrorKind::Unknown) => {
                self.fail_with_event(step, failure, None)
            }
        }
    }

    /// Records the failure of an optional step and continues. The reconcile does not fail.
    fn tolerate(&mut self, failure: Failure) {
        let result = match failure.kind {
            ErrorKind::AlreadyExists
            | ErrorKind::NotFound
            | ErrorKind::Conflict
            | ErrorKind::NamespaceTerminating => return self.advance(),
            ErrorKind::Rejected => {
                StepResult::Rejected(ApiDenial::from_message(&failure.message), failure.message)
            }
            ErrorKind::Throttled | ErrorKind::Unknown => StepResult::Failed(failure.message),
        };
        self.record(result);
        self.advance();
    }

    fn handle_rejection(&mut self, step: &Step, failure: Failure) {
        if let Intent::DryRun {
            running: Some(pod), ..
        } = &step.intent
            && is_by_policy(&failure.message)
        {
            self.stage = Stage::ComparingDryRun(failure, pod.clone());
            return;
        }
        let denial = ApiDenial::from_message(&failure.message);
        self.handle_denial(step, failure, denial);
    }

    fn handle_denial(&mut self, step: &Step, failure: Failure, denial: ApiDenial) {
        match &step.intent {
            Intent::DryRun {
                on_unauthorized, ..
            } if denial == ApiDenial::MissingPermission => {
                let warning = on_unauthorized.clone().with_error(&failure.message);
                self.outcome.events.push(warning);
                return self.handle_success(step, Value::Null);
            }
            Intent::DryRun { .. } if !denial.is_template_error() => {
                return self.handle_success(step, Value::Null);
            }
            // If the quotas cannot be listed, treat the check as passed. The dry runs still check
            // each single pod against the quotas.
            Intent::CheckQuotas { .. } => return self.handle_success(step, Value::Null),
            Intent::Create { target, .. } if denial.exceeds_quota() => {
                self.over_quota.push(target.kind);
            }
            _ => {}
        }
        self.fail_with_event(step, failure, Some(denial));
    }

    fn handle_unmet_requirement(&mut self, step: &Step) {
        self.outcome.events.extend(step.on_failure.clone());
        self.apply_error_policy(step);
    }

    fn check_existing(&mut self, step: &Step, object: Value) {
        let Intent::Create {
            body,
            on_already_exists,
            ..
        } = &step.intent
        else {
            return self.advance();
        };
        let controller = match on_already_exists {
            OnAlreadyExists::AcceptIfControlled { controller, .. }
            | OnAlreadyExists::AcceptUnlessTerminating { controller, .. }
            | OnAlreadyExists::AcceptIfSameData { controller } => controller,
            OnAlreadyExists::AcceptAny => return self.accept(step, object),
        };
        let meta = metadata(&object);
        let ownership = classify(&meta, controller);
        let already_exists = |message| own_failure(ErrorKind::AlreadyExists, message);
        match (on_already_exists, ownership) {
            (OnAlreadyExists::AcceptIfSameData { .. }, Ownership::Owned)
                if object.get("data") == body.get("data") =>
            {
                self.accept(step, object)
            }
            (OnAlreadyExists::AcceptIfSameData { .. }, _) => {
                let message = format!(
                    "{} {} already exists with different data",
                    step.intent.target().kind.name(),
                    meta.key
                );
                self.fail_with_event(step, already_exists(message), None);
            }
            (OnAlreadyExists::AcceptUnlessTerminating { .. }, Ownership::Owned)
                if meta.is_terminating() =>
            {
                self.stop_on_conflict()
            }
            (_, Ownership::Owned) | (OnAlreadyExists::AcceptAny, _) => self.accept(step, object),
            (_, Ownership::Leftover) => self.stop_on_conflict(),
            (OnAlreadyExists::AcceptUnlessTerminating { foreign, .. }, Ownership::Foreign) => {
                self.outcome.events.push((**foreign).clone());
                self.fail(step, already_exists(foreign.note.clone()), None);
            }
            (OnAlreadyExists::AcceptIfControlled { foreign, .. }, Ownership::Foreign) => {
                self.fail_with_event(step, already_exists(foreign.clone()), None)
            }
        }
    }

    /// Completes a create step with the object that an earlier reconcile created. The step's
    /// success event is not recorded again.
    fn accept(&mut self, step: &Step, object: Value) {
        self.expect_version(step, &object);
        self.record(StepResult::Found(object));
        self.advance();
    }

    fn fail_with_event(&mut self, step: &Step, failure: Failure, denial: Option<ApiDenial>) {
        if let Some(event) = &step.on_failure {
            self.outcome
                .events
                .push(event.clone().with_error(&failure.message));
        }
        self.fail(step, failure, denial);
    }

    /// Records a failure without an event, and applies the step's error policy.
    fn fail(&mut self, step: &Step, failure: Failure, denial: Option<ApiDenial>) {
        let message = failure.message.clone();
        self.record(match denial {
            Some(denial) => StepResult::Rejected(denial, message),
            None => StepResult::Failed(message),
        });
        if self.outcome.failure.is_none() {
            let message = match &step.context {
                Some(context) => format!("{context}: {}", failure.message),
                None => failure.message,
            };
            self.outcome.failure = Some(Failure { message, ..failure });
        }
        self.apply_error_policy(step);
    }

    fn apply_error_policy(&mut self, step: &Step) {
        match step.on_error {
            OnError::Stop => self.stop(),
            OnError::SkipToStatus => self.position = self.steps.len(),
            OnError::Continue | OnError::Tolerate => self.advance(),
            OnError::SkipBatch => {
                self.advance();
                while self.step().is_some_and(|next| next.batch == step.batch) {
                    self.advance();
                }
            }
        }
    }

    /// Prepares the patch that converts `managedFields` before an apply. If `object` does not meet
    /// the apply's precondition, stops with a conflict instead.
    fn upgrade_before_apply(&mut self, step: &Step, object: &Value) {
        if let Intent::Apply { precondition, .. } = &step.intent
            && !precondition.is_met_by(&metadata(object))
        {
            return self.stop_on_conflict();
        }
        self.stage = Stage::UpgradingBeforeApply(managed_fields::patch(object, &metadata(object)));
    }

    fn expect_deletion(&mut self, target: &Target, uid: &Uid) {
        self.outcome.written.push(Written {
            target: target.clone(),
            uid: uid.clone(),
            expectation: Expectation::Deleted,
        });
    }

    /// Records that the cache must observe `object` before the next reconcile.
    fn expect_version(&mut self, step: &Step, object: &Value) {
        let version = str_at(object, "/metadata/resourceVersion");
        if version.is_empty() {
            return;
        }
        self.outcome.written.push(Written {
            target: step.intent.target().clone(),
            uid: str_at(object, "/metadata/uid").into(),
            expectation: Expectation::Version(version.into()),
        });
    }

    /// Records the result of the current step.
    fn record(&mut self, result: StepResult) {
        if let Some(slot) = self.outcome.results.get_mut(self.position) {
            *slot = result;
        }
    }

    fn advance(&mut self) {
        self.position += 1;
        self.stage = Stage::Ready;
    }

    fn stop_on_conflict(&mut self) {
        self.outcome.conflict = true;
        self.stop();
    }

    fn stop(&mut self) {
        self.outcome.aborted = true;
        self.position = self.steps.len();
    }
}

/// Builds a failure for a problem that the executor itself found in a successful response.
fn own_failure(kind: ErrorKind, message: String) -> Failure {
    Failure {
        kind,
        message,
        retry_after: None,
    }
}

/// Returns what the next reconcile must wait for after `intent` has conflicted: the cache must no
/// longer show the stale resourceVersion.
fn conflicting_version(intent: &Intent) -> Option<Written> {
    let (Intent::Patch { precondition, .. }
    | Intent::SetCondition { precondition, .. }
    | Intent::Delete { precondition, .. }) = intent
    else {
        return None;
    };
    let version = precondition.resource_version.clone()?;
    Some(Written {
        target: intent.target().clone(),
        uid: precondition.uid.clone(),
        expectation: Expectation::NotVersion(version),
    })
}

fn metadata(object: &Value) -> Meta {
    object
        .get("metadata")
        .and_then(|meta| wire::Metadata::deserialize(meta).ok())
        .unwrap_or_default()
        .meta
}

#[cfg(test)]
mod tests;
