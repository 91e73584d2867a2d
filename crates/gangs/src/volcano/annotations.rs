//! The annotations by which users configure the PodGroups of a LeaderWorkerSet.

use std::collections::BTreeMap;

use lws_api::leaderworkerset::LeaderWorkerTemplate;
use lws_api::names::annotation::{
    VOLCANO_HIGHEST_TIER, VOLCANO_HIGHEST_TIER_ALLOWED, VOLCANO_PREFIX, VOLCANO_QUEUE_NAME,
    VOLCANO_TOPOLOGY_MODE,
};
use lws_api::template::PodTemplate;
use serde::Serialize;

/// The values of [`VOLCANO_TOPOLOGY_MODE`].
pub const TOPOLOGY_MODES: [&str; 2] = [DEFAULT_TOPOLOGY_MODE, "soft"];
const DEFAULT_TOPOLOGY_MODE: &str = "hard";

/// The effective Volcano annotations of a group, each with the place where it is set.
///
/// Volcano copies pod annotations only to PodGroups that it creates itself. lws therefore has to
/// apply the annotations of the pod templates to its own PodGroups.
#[derive(Debug)]
pub struct VolcanoAnnotations(BTreeMap<String, (AnnotationSource, String)>);

/// A place for Volcano annotations, in order of decreasing precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AnnotationSource {
    /// The LeaderWorkerSet, or the role that it is created from.
    Lws,
    /// The metadata of the leader template.
    LeaderTemplate,
    /// The metadata of the worker template.
    WorkerTemplate,
    /// The metadata of the DisaggregatedSet.
    DisaggregatedSet,
}

/// `spec.networkTopology` of a PodGroup.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NetworkTopology {
    mode: &'static str,
    highest_tier_allowed: u32,
}

/// The reason why the annotations describe no valid [`NetworkTopology`].
#[derive(Debug)]
pub enum TopologyError<'a> {
    /// The mode has this unknown value.
    UnknownMode(AnnotationSource, &'a str),
    /// A tier is invalid.
    InvalidTier {
        /// Where the annotation is set.
        source: AnnotationSource,
        /// The key of the annotation.
        key: &'static str,
        /// Its value.
        value: &'a str,
    },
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

    /// Returns the network topology, or `None` without a tier. Volcano 1.13 would assume tier 1, in
    /// which a group may not fit.
    pub fn network_topology(&self) -> Result<Option<NetworkTopology>, TopologyError<'_>> {
        let mode = self.get(VOLCANO_TOPOLOGY_MODE).map(|(source, value)| {
            let mut known = TOPOLOGY_MODES.into_iter();
            let mode = known.find(|it| it.eq_ignore_ascii_case(value));
            mode.ok_or(TopologyError::UnknownMode(source, value))
        });
        let tier = [VOLCANO_HIGHEST_TIER, VOLCANO_HIGHEST_TIER_ALLOWED]
            .into_iter()
            .filter_map(|key| Some((key, self.get(key)?)))
            .min_by_key(|(_, (source, _))| *source)
            .map(|(key, (source, value))| {
                value
                    .parse()
                    .or(Err(TopologyError::InvalidTier { source, key, value }))
            });
        let mode = mode.transpose()?.unwrap_or(DEFAULT_TOPOLOGY_MODE);
        Ok(tier
            .transpose()?
            .map(|highest_tier_allowed| NetworkTopology {
                mode,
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
