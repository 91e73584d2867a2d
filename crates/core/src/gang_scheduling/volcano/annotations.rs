//! The annotations by which users configure the PodGroups of a LeaderWorkerSet.

use std::collections::BTreeMap;

use lws_api::leaderworkerset::LeaderWorkerTemplate;
use lws_api::names::annotation::{
    VOLCANO_HIGHEST_TIER, VOLCANO_PREFIX, VOLCANO_QUEUE_NAME, VOLCANO_TOPOLOGY_MODE,
};
use lws_api::template::PodTemplate;
use serde::Serialize;

/// The values of [`VOLCANO_TOPOLOGY_MODE`].
pub(crate) const TOPOLOGY_MODES: [&str; 2] = [DEFAULT_TOPOLOGY_MODE, "soft"];
const DEFAULT_TOPOLOGY_MODE: &str = "hard";

/// The effective Volcano annotations of a group, each with the place where it is set.
///
/// Volcano copies pod annotations only to PodGroups that it creates itself. lws therefore has to
/// apply the annotations of the pod templates to its own PodGroups.
#[derive(Debug)]
pub(crate) struct VolcanoAnnotations(BTreeMap<String, (AnnotationSource, String)>);

/// A place for Volcano annotations, in order of decreasing precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AnnotationSource {
    /// The LeaderWorkerSet, or the role that it is created from.
    Lws,
    LeaderTemplate,
    WorkerTemplate,
    DisaggregatedSet,
}

/// `spec.networkTopology` of a PodGroup.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NetworkTopology<'a> {
    mode: &'a str,
    highest_tier_allowed: u32,
}

/// The reason why the annotations describe no valid [`NetworkTopology`].
#[derive(Debug)]
pub(crate) enum TopologyError<'a> {
    UnknownMode(AnnotationSource, &'a str),
    InvalidTier(AnnotationSource, &'a str),
    /// The topology mode is set at the given source, but the required highest tier is not set
    /// anywhere.
    MissingTier(AnnotationSource),
}

impl VolcanoAnnotations {
    /// Merges the Volcano annotations. For each key, the LeaderWorkerSet takes precedence, then the
    /// leader template, the worker template and the DisaggregatedSet.
    pub fn merge<'a>(
        lws: impl Iterator<Item = (&'a str, &'a str)>,
        group: &LeaderWorkerTemplate,
        ds: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Self {
        let leader = group.leader_template.iter();
        let mut merged = Self(BTreeMap::new());
        merged.add_missing(AnnotationSource::Lws, lws);
        merged.add_missing(
            AnnotationSource::LeaderTemplate,
            leader.flat_map(PodTemplate::annotations),
        );
        merged.add_missing(
            AnnotationSource::WorkerTemplate,
            group.worker_template.annotations(),
        );
        merged.add_missing(AnnotationSource::DisaggregatedSet, ds);
        merged
    }

    /// Returns the name of the queue, or `None` to let Volcano choose the default one.
    pub fn queue(&self) -> Option<(AnnotationSource, &str)> {
        self.get(VOLCANO_QUEUE_NAME)
    }

    /// Returns the network topology, or `None` if none is requested.
    pub fn network_topology(&self) -> Result<Option<NetworkTopology<'_>>, TopologyError<'_>> {
        let mode = self.get(VOLCANO_TOPOLOGY_MODE);
        if let Some((source, mode)) = mode
            && !TOPOLOGY_MODES.contains(&mode)
        {
            return Err(TopologyError::UnknownMode(source, mode));
        }
        let Some((source, tier)) = self.get(VOLCANO_HIGHEST_TIER) else {
            return match mode {
                Some((source, _)) => Err(TopologyError::MissingTier(source)),
                None => Ok(None),
            };
        };
        let Ok(highest_tier_allowed) = tier.parse() else {
            return Err(TopologyError::InvalidTier(source, tier));
        };
        Ok(Some(NetworkTopology {
            mode: mode.map_or(DEFAULT_TOPOLOGY_MODE, |(_, mode)| mode),
            highest_tier_allowed,
        }))
    }

    /// Iterates over the annotations that are copied to the PodGroup.
    pub fn inherited(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .filter(|(key, _)| key.starts_with(VOLCANO_PREFIX))
            .map(|(key, (_, value))| (key.as_str(), value.as_str()))
    }

    fn get(&self, key: &str) -> Option<(AnnotationSource, &str)> {
        let (source, value) = self.0.get(key)?;
        Some((*source, value))
    }

    fn add_missing<S: AsRef<str>>(
        &mut self,
        source: AnnotationSource,
        annotations: impl IntoIterator<Item = (S, S)>,
    ) {
        for (key, value) in annotations {
            let (key, value) = (key.as_ref(), value.as_ref());
            // Treat an empty queue name as unset, because Helm charts often render it that way.
            let is_queue = key == VOLCANO_QUEUE_NAME && !value.is_empty();
            if is_queue || key.starts_with(VOLCANO_PREFIX) {
                self.0
                    .entry(key.to_owned())
                    .or_insert((source, value.to_owned()));
            }
        }
    }
}
