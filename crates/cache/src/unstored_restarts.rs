//! Remembers the restarts that groups have failed to store.
//!
//! All groups of a set store their restart counts in one annotation. If many groups fail together,
//! all but one of their writes conflict. The next write therefore includes the restarts of the
//! other groups, so that the number of writes grows no faster than the number of groups.

use std::sync::Arc;

use lws_model::state::Restart;
use lws_model::{Lws, ObjectKey, Uid};

use super::Cache;

impl Cache {
    /// Returns the groups of `lws` that have a restart to store, each with that restart.
    pub fn unstored_restarts<'a>(
        &'a self,
        lws: &'a Lws,
    ) -> impl Iterator<Item = (&'a ObjectKey, &'a Arc<Restart>)> {
        self.unstored_restarts
            .iter()
            .filter(|(_, (set, _))| *set == lws.meta.uid)
            .map(|(group, (_, restart))| (group, restart))
    }

    /// Replaces the restart that `group` has to store on the LeaderWorkerSet with the given UID.
    pub fn set_unstored_restart(
        &mut self,
        group: &ObjectKey,
        restart: Option<(Uid, Arc<Restart>)>,
    ) {
        match restart {
            Some(restart) => self.unstored_restarts.insert(group.clone(), restart),
            None => self.unstored_restarts.remove(group),
        };
    }
}
