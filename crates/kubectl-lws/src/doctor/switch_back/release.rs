//! Predicts what each upstream release does to the pods of a set that it takes over from lws.
//!
//! The suite `upstream` tests v1.0.0 and v1.1.0. The behavior of v0.11 is inferred from its source
//! code. See `docs/getting-started/switch-back.md`.

/// An upstream release. Releases that behave the same share a variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
pub enum Release {
    /// A release before v0.10. Switching back to it is not supported.
    #[strum(serialize = "a release before v0.10")]
    Older,
    #[strum(serialize = "v0.10")]
    V0_10,
    /// v0.11.0, or an unknown patch release.
    #[strum(serialize = "v0.11")]
    V0_11,
    #[strum(serialize = "v0.11.1")]
    V0_11_1,
    #[strum(serialize = "v1.0")]
    V1_0,
    #[strum(serialize = "v1.1")]
    V1_1,
}

impl Release {
    /// Reads a version such as `v0.10`, `0.11.1` or `v1.0.0`.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let numbers = text.trim_start_matches('v').split('.').map(str::parse);
        match numbers.collect::<Result<Vec<u32>, _>>().as_deref() {
            Ok([0, 0..10, ..]) => Ok(Self::Older),
            Ok([0, 10, ..]) => Ok(Self::V0_10),
            Ok([0, 11] | [0, 11, 0]) => Ok(Self::V0_11),
            Ok([0, 11, _]) => Ok(Self::V0_11_1),
            Ok([1, 0, ..]) => Ok(Self::V1_0),
            Ok([1, 1, ..]) => Ok(Self::V1_1),
            _ => Err("expected a release of upstream from v0.10 to v1.1"),
        }
    }
}

/// The properties of a set that decide what happens when an upstream release takes it over.
#[derive(Clone, Copy, Debug, Default)]
pub struct SetFacts {
    /// Whether the set or one of its roles has `groupIdentity: Hash`.
    pub has_hash_identity: bool,
    /// The name of a field that the set uses, that affects its pods, and that upstream v1.0.0
    /// supports but v0.x may not.
    pub recent_field: Option<&'static str>,
    /// The name of a feature that the set uses, that affects its pods, and that upstream added in
    /// v1.1.0.
    pub newest_feature: Option<&'static str>,
    /// Whether the set has groups or LeaderWorkerSets of an old revision that a rollout replaces.
    pub is_rolling_out: bool,
    /// Whether the set is a DisaggregatedSet whose current revision was created by lws or by
    /// upstream v1.
    pub has_recent_revision: bool,
    /// Whether upstream v1 would compute a different hash for the current revision.
    pub is_renamed: bool,
    pub has_claim_templates: bool,
}

/// What happens to the pods of a set when an upstream release takes it over from lws.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReleaseEffect {
    Stays,
    /// The upstream release continues the rollout that is in progress.
    ContinuesRollout,
    /// The upstream release replaces the set's pods in a rollout.
    Rolls,
    /// The release replaces the pods in a rollout, and gives them new, empty
    /// PersistentVolumeClaims.
    RollsWithNewClaims,
    /// The upstream release may not know the named field. It would then drop the field, and restart
    /// or remove the pods.
    MayDrop(&'static str),
    /// The set uses `groupIdentity: Hash`, which is known to work in upstream v0.11.1 but not in
    /// v0.11.0.
    NeedsPatchRelease,
    /// The release does not support Hash identity. It creates a StatefulSet next to the Deployment,
    /// which duplicates the groups.
    Duplicates,
}

impl ReleaseEffect {
    /// Returns everything that `release` does to a set, the worst first.
    pub fn of(set: SetFacts, release: Release) -> Vec<Self> {
        let is_v0 = release < Release::V1_0;
        let mut outcomes = Vec::new();
        match (set.has_hash_identity, release) {
            (true, Release::Older | Release::V0_10) => outcomes.push(Self::Duplicates),
            (true, Release::V0_11) => outcomes.push(Self::NeedsPatchRelease),
            _ => {}
        }
        outcomes.extend(set.recent_field.filter(|_| is_v0).map(Self::MayDrop));
        if release < Release::V1_1 {
            outcomes.extend(set.newest_feature.map(Self::MayDrop));
        }
        // Upstream v0.x hashes fewer fields than lws and v1.0.0 do. It therefore sees a revision
        // that they created as a template change, and starts a rollout.
        let is_renamed = set.is_renamed || (set.has_recent_revision && is_v0);
        match (is_renamed, set.has_claim_templates) {
            (true, true) => outcomes.push(Self::RollsWithNewClaims),
            (true, false) => outcomes.push(Self::Rolls),
            (false, _) if set.is_rolling_out => outcomes.push(Self::ContinuesRollout),
            (false, _) if outcomes.is_empty() => outcomes.push(Self::Stays),
            (false, _) => {}
        }
        outcomes
    }
}

#[cfg(test)]
mod tests {
    use super::Release::*;
    use super::ReleaseEffect::*;
    use super::*;

    #[test]
    fn release_is_never_guessed() {
        for (text, expected) in [
            ("v0.9.1", Some(Older)),
            ("0.10", Some(V0_10)),
            ("v0.11.0", Some(V0_11)),
            ("v0.11.2", Some(V0_11_1)),
            ("v1.0.0", Some(V1_0)),
            ("v0.12", None),
            ("v1", None),
            ("latest", None),
        ] {
            assert_eq!(Release::parse(text).ok(), expected, "{text}");
        }
    }

    #[test]
    fn outcome_depends_on_the_release() {
        let untouched = SetFacts::default();
        let hash = SetFacts {
            has_hash_identity: true,
            ..untouched
        };
        let sub_roles = SetFacts {
            recent_field: Some("subRoles"),
            ..untouched
        };
        let updated = SetFacts {
            has_recent_revision: true,
            ..untouched
        };
        let claims = SetFacts {
            has_claim_templates: true,
            ..updated
        };
        let renamed = SetFacts {
            is_renamed: true,
            ..updated
        };
        let (dropped, emptied) = (MayDrop("subRoles"), RollsWithNewClaims);
        for (set, expected) in [
            (untouched, [Stays; 4]),
            (hash, [Duplicates, NeedsPatchRelease, Stays, Stays]),
            (sub_roles, [dropped, dropped, dropped, Stays]),
            (updated, [Rolls, Rolls, Rolls, Stays]),
            (claims, [emptied, emptied, emptied, Stays]),
            (renamed, [Rolls; 4]),
        ] {
            let outcomes =
                [V0_10, V0_11, V0_11_1, V1_0].map(|release| ReleaseEffect::of(set, release));
            assert_eq!(outcomes, expected.map(|it| vec![it]), "{set:?}");
        }
        let both = SetFacts {
            has_hash_identity: true,
            ..claims
        };
        assert_eq!(ReleaseEffect::of(both, V0_11), [NeedsPatchRelease, emptied]);
    }
}
