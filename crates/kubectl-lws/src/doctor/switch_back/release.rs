//! The releases of upstream, and what each does to the pods of a set that it takes over.
//!
//! v0.7 and v0.10 were tried. The others are judged by their source. See
//! `docs/getting-started/switch-back.md`.

use std::str::FromStr;

/// A minor release of upstream to which a cluster can return.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display, strum::EnumString)]
pub enum Release {
    #[strum(serialize = "v0.7")]
    V0_7,
    #[strum(serialize = "v0.8")]
    V0_8,
    #[strum(serialize = "v0.9")]
    V0_9,
    #[strum(serialize = "v0.10")]
    V0_10,
    #[strum(serialize = "v0.11")]
    V0_11,
    #[strum(serialize = "v1.0")]
    V1_0,
}

impl Release {
    /// Reads a version such as `v0.10`, `0.7.0` or `v1.0.0`.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let parts = Vec::from_iter(text.trim_start_matches('v').split('.').take(2));
        Self::from_str(&format!("v{}", parts.join(".")))
            .map_err(|_| "expected a release of upstream from v0.7 to v1.0.0")
    }
}

/// What is known about a set.
#[derive(Clone, Copy, Debug, Default)]
pub struct SetFacts {
    pub is_disaggregated: bool,
    /// The set or one of its roles has `groupIdentity: Hash`.
    pub has_hash_identity: bool,
    /// lws, or for a DisaggregatedSet a recent upstream, has created its current revision.
    pub has_own_revision: bool,
    /// Recent upstream releases would give the revision of a DisaggregatedSet another name.
    pub is_renamed: bool,
    pub has_claim_templates: bool,
}

/// What a release does to the pods of a set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Stays,
    /// It replaces them in a rollout.
    Rolls,
    /// The rollout also gives them new, empty PersistentVolumeClaims.
    RollsWithNewClaims,
    /// It knows no Hash identity, and starts a StatefulSet beside the Deployment.
    Duplicates,
    /// It has no controller for DisaggregatedSets, and rolls out each child by itself.
    Abandons,
}

impl Outcome {
    pub fn of(set: SetFacts, release: Release) -> Self {
        if set.is_disaggregated && release <= Release::V0_8 {
            return Self::Abandons;
        }
        if set.has_hash_identity && release < Release::V1_0 {
            return Self::Duplicates;
        }
        if !set.is_disaggregated {
            // These releases compare revisions byte by byte, and later ones by their meaning.
            if set.has_own_revision && release <= Release::V0_8 {
                return Self::Rolls;
            }
            return Self::Stays;
        }
        // Up to v0.10, the name of a revision follows from fewer fields.
        let is_renamed = set.is_renamed || (set.has_own_revision && release <= Release::V0_10);
        match (is_renamed, set.has_claim_templates) {
            (false, _) => Self::Stays,
            (true, false) => Self::Rolls,
            (true, true) => Self::RollsWithNewClaims,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Outcome::*;
    use super::Release::*;
    use super::*;

    #[test]
    fn release_is_never_guessed() {
        for (text, expected) in [
            ("v0.7.0", Some(V0_7)),
            ("0.10", Some(V0_10)),
            ("v1.0.0", Some(V1_0)),
            ("v0.6.3", None),
            ("v1", None),
            ("latest", None),
        ] {
            assert_eq!(Release::parse(text).ok(), expected, "{text}");
        }
    }

    #[test]
    fn outcome_depends_on_the_release() {
        let untouched = SetFacts::default();
        let own = SetFacts {
            has_own_revision: true,
            ..untouched
        };
        let hash = SetFacts {
            has_hash_identity: true,
            ..own
        };
        let roles = |set| SetFacts {
            is_disaggregated: true,
            ..set
        };
        let claims = SetFacts {
            has_claim_templates: true,
            ..roles(own)
        };
        let renamed = SetFacts {
            is_renamed: true,
            ..roles(own)
        };
        for (set, expected) in [
            (untouched, [Stays, Stays, Stays, Stays]),
            (roles(hash), [Abandons, Duplicates, Duplicates, Stays]),
            (own, [Rolls, Stays, Stays, Stays]),
            (hash, [Duplicates, Duplicates, Duplicates, Stays]),
            (roles(untouched), [Abandons, Stays, Stays, Stays]),
            (roles(own), [Abandons, Rolls, Rolls, Stays]),
            (
                claims,
                [Abandons, RollsWithNewClaims, RollsWithNewClaims, Stays],
            ),
            (renamed, [Abandons, Rolls, Rolls, Rolls]),
        ] {
            let outcomes = [V0_8, V0_9, V0_10, V1_0].map(|release| Outcome::of(set, release));
            assert_eq!(outcomes, expected, "{set:?}");
        }
    }
}
