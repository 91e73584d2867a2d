//! The interface through which [`crate::exhaustive`] chooses each step and hashes the state.

use std::sync::Arc;

use super::{Action, World};
use crate::actors::user::UserAction;
use crate::fingerprint::Fingerprint;
use crate::invariants::Violation;
use crate::random::Rng;
use crate::replica::Watch;

impl World {
    /// Appends to the script and lets the caller choose steps. Time advances only when idle.
    pub fn explore_with(&mut self, user_actions: &[UserAction]) {
        self.exploring = true;
        self.user_actions.extend(user_actions.iter().cloned());
        self.setup.fault_steps = 0;
    }

    /// Returns to choosing steps at random.
    pub fn resume_randomly(&mut self, rng: Rng) {
        self.exploring = false;
        self.rng = rng;
        self.steps = 0;
    }

    /// Returns the number of possible steps. An idle cluster has one, which advances time.
    pub fn choices(&mut self) -> usize {
        self.distinct_actions().len().max(1)
    }

    /// Returns the possible actions, except for watch deliveries that carry no event.
    fn distinct_actions(&mut self) -> Vec<(Arc<Action>, u64)> {
        let mut actions = self.enabled_actions();
        actions.retain(|(action, _)| {
            let Action::Deliver(index, kind) = **action else {
                return true;
            };
            let watch = self.processes[index]
                .as_ref()
                .and_then(|manager| manager.watches.get(&kind));
            let Some(Watch::At(version)) = watch else {
                return true;
            };
            self.store
                .since(*version)
                .any(|commit| commit.key.kind == kind)
        });
        actions
    }

    /// Completes the initial LISTs of a restarted manager in one step.
    ///
    /// Interleaving them would use up the search depth before the manager reconciles anything.
    fn finish_startup(&mut self) -> Result<(), Violation> {
        let is_startup = |(action, _): &(Arc<Action>, u64)| {
            matches!(**action, Action::List(..) | Action::Lead(_))
        };
        while let Some((action, _)) = self.enabled_actions().into_iter().find(is_startup) {
            self.perform(Arc::unwrap_or_clone(action))?;
        }
        Ok(())
    }

    /// Takes the step with this index, and returns its description and result.
    pub fn choose(&mut self, index: usize) -> (String, Result<(), Violation>) {
        // Reset the generator so that equal states have equal next states.
        self.rng = Rng::new(0);
        match self.distinct_actions().into_iter().nth(index) {
            Some((action, _)) => {
                let name = format!("{action:?}");
                let result = self.perform(Arc::unwrap_or_clone(action));
                (name, result.and_then(|()| self.finish_startup()))
            }
            None => {
                let result = self.idle().and_then(|can_advance| match can_advance {
                    true => Ok(()),
                    false => self.check_converged(),
                });
                ("time passes".to_owned(), result)
            }
        }
    }

    /// Hashes the state that affects future behavior.
    pub fn fingerprint(&self, into: &mut Fingerprint) {
        into.hash_debug(&self.now);
        for (key, object) in self.store.all() {
            into.hash(key);
            into.hash(&**object);
        }
        for manager in &self.processes {
            match manager {
                Some(manager) => manager.fingerprint(&self.store, into),
                None => into.hash_debug(&"down"),
            }
        }
        into.hash_debug(&self.user_actions.len());
        into.hash_debug(&(&self.failed_creates, self.wait_until, self.last_write));
        let history = &self.history;
        into.hash_debug(&(
            &history.failures,
            &history.required_recreations,
            &history.deleted_leaders,
        ));
        into.hash_debug(&(
            &history.recreations,
            &history.pod_deletions,
            history.writes_may_repeat,
        ));
        into.hash_debug(&history.ready_leaders);
    }
}
