//! Parses, formats and distributes group counts per sub-role.

use std::collections::BTreeMap;
use std::sync::Arc;

/// The maximum number of names in an annotation. A role has at most 32 sub-roles, but removed
/// ones stay listed with a count of 0.
const MAX_NAMES: usize = 128;
const MAX_ANNOTATION_BYTES: usize = 16 * 1024;

/// Groups per sub-role, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SubRoleCounts(BTreeMap<Arc<str>, u64>);

/// The reason why a sub-role annotation is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubRoleCountsError {
    /// The value is not a JSON object of non-negative `int32` values.
    #[error("expected a JSON object of non-negative 32-bit integers")]
    Malformed,
    /// The sum does not fit in `spec.replicas`.
    #[error("the counts add up to more than 2147483647")]
    TooMany,
    /// The annotation lists more sub-roles than a role can have.
    #[error("too many sub-roles")]
    TooManyNames,
    /// The annotation combines sub-role names with the empty name, which requests the removal of
    /// all sub-roles.
    #[error("an empty sub-role name cannot be combined with other names")]
    Mixed,
    /// The sum differs from the child's `spec.replicas`.
    #[error("the counts do not add up to spec.replicas")]
    WrongSum,
}

impl SubRoleCounts {
    /// Returns the `subrole-plan` value that requests the removal of all sub-roles. It lists every
    /// group under the empty name.
    pub fn removal_plan(replicas: u64) -> Self {
        Self([("".into(), replicas)].into())
    }

    /// Parses an annotation such as `{"long":2,"short":1}`.
    pub fn parse(value: &str) -> Result<Self, SubRoleCountsError> {
        if value.len() > MAX_ANNOTATION_BYTES {
            return Err(SubRoleCountsError::TooManyNames);
        }
        let mut counts: BTreeMap<Arc<str>, u64> =
            serde_json::from_str(value).map_err(|_| SubRoleCountsError::Malformed)?;
        if counts.len() > MAX_NAMES {
            counts.retain(|_, count| *count > 0);
            // Accept at most half of `MAX_NAMES` nonzero counts, because the next write also lists
            // every sub-role of the spec and must stay within the limit.
            if counts.len() > MAX_NAMES / 2 {
                return Err(SubRoleCountsError::TooManyNames);
            }
        }
        if counts.values().any(|count| i32::try_from(*count).is_err()) {
            return Err(SubRoleCountsError::Malformed);
        }
        let counts = Self(counts);
        if i32::try_from(counts.sum()).is_err() {
            return Err(SubRoleCountsError::TooMany);
        }
        if counts.0.contains_key("") && counts.0.len() > 1 {
            return Err(SubRoleCountsError::Mixed);
        }
        Ok(counts)
    }

    /// Parses a `subrole-plan` annotation into the replicas and, optionally, the minimum ready
    /// groups per sub-role. The value is either the counts alone or `{"counts":…,"readyFloor":…}`.
    pub fn parse_plan(value: &str) -> Result<(Self, Option<Self>), SubRoleCountsError> {
        let plan: serde_json::Value =
            serde_json::from_str(value).map_err(|_| SubRoleCountsError::Malformed)?;
        match (plan.get("counts"), plan.get("readyFloor")) {
            (Some(counts), Some(floor)) => Ok((
                Self::parse(&counts.to_string())?,
                Some(Self::parse(&floor.to_string())?),
            )),
            _ => Ok((Self::parse(value)?, None)),
        }
    }

    /// Formats a `subrole-plan` annotation.
    pub fn to_plan_json(&self, ready_floor: Option<&Self>) -> String {
        let counts = self.to_json();
        match ready_floor.map(Self::to_json) {
            Some(floor) => format!(r#"{{"counts":{counts},"readyFloor":{floor}}}"#),
            None => counts,
        }
    }

    /// Replaces each count with the result of `change`.
    #[must_use]
    pub fn map(&self, change: impl Fn(&str, u64) -> u64) -> Self {
        self.iter()
            .map(|(name, count)| (name.clone(), change(name, count)))
            .collect()
    }

    /// Formats the counts as an annotation value.
    pub fn to_json(&self) -> String {
        serde_json::json!(self.0).to_string()
    }

    /// Returns the total number of groups.
    pub fn sum(&self) -> u64 {
        self.0.values().sum()
    }

    /// Returns the count of a sub-role, or 0 if it is not listed.
    pub fn get(&self, name: &str) -> u64 {
        self.0.get(name).copied().unwrap_or_default()
    }

    /// Lists the counts, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, u64)> {
        self.0.iter().map(|(name, count)| (name, *count))
    }

    /// Lists the counts for modification, sorted by name.
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&Arc<str>, &mut u64)> {
        self.0.iter_mut()
    }

    /// Returns how many of a child's `total` groups belong to `sub_role`, or to no sub-role if it
    /// is `None`. `counts` is `None` for a child without sub-roles.
    pub fn part(counts: Option<&Self>, sub_role: Option<&str>, total: u64) -> u64 {
        match (counts, sub_role) {
            (Some(counts), Some(name)) => counts.get(name),
            (None, None) => total,
            (Some(_), None) | (None, Some(_)) => 0,
        }
    }

    /// Checks whether a sub-role is listed, even with a count of 0.
    pub fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Returns `None` if no sub-role is listed.
    pub fn non_empty(self) -> Option<Self> {
        if self.is_empty() { None } else { Some(self) }
    }

    /// Checks whether no sub-role is listed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks whether these counts are the special `subrole-plan` value that requests the removal
    /// of all sub-roles.
    pub fn is_removal_plan(&self) -> bool {
        self.0.contains_key("")
    }

    /// Adds a count of 0 for each sub-role that only `other` lists.
    #[must_use]
    pub fn with_names_of(mut self, other: &Self) -> Self {
        for name in other.0.keys() {
            self.0.entry(name.clone()).or_default();
        }
        self
    }

    /// Checks whether any sub-role has fewer groups than in `other`.
    pub fn is_below(&self, other: &Self) -> bool {
        other.iter().any(|(name, count)| self.get(name) < count)
    }
}

impl FromIterator<(Arc<str>, u64)> for SubRoleCounts {
    fn from_iter<I: IntoIterator<Item = (Arc<str>, u64)>>(counts: I) -> Self {
        Self(counts.into_iter().collect())
    }
}

/// Divides `total` groups among the sub-roles in name order, giving each at most its value in
/// `counts`. Any groups left over go to the first sub-role.
pub fn distribute(counts: &SubRoleCounts, total: u64) -> SubRoleCounts {
    let mut left = total;
    let mut fitted = counts.clone();
    for count in fitted.0.values_mut() {
        *count = left.min(*count);
        left -= *count;
    }
    if let Some(mut first) = fitted.0.first_entry() {
        *first.get_mut() += left;
    }
    fitted
}

/// Assigns a sub-role to each group so that the totals match `counts`, keeping a group's current
/// label where possible. Surplus groups get `None`.
pub fn assign_sticky<'a>(
    groups: impl IntoIterator<Item = Option<&'a Arc<str>>>,
    counts: &SubRoleCounts,
) -> Vec<Option<Arc<str>>> {
    let mut left = counts.0.clone();
    let mut assigned = Vec::new();
    for label in groups {
        match label.and_then(|name| left.get_mut(name)) {
            Some(count) if *count > 0 => {
                *count -= 1;
                assigned.push(label.cloned());
            }
            Some(_) | None => assigned.push(None),
        }
    }
    let mut rest = left
        .into_iter()
        .flat_map(|(name, count)| (0..count).map(move |_| name.clone()));
    for group in assigned.iter_mut().filter(|group| group.is_none()) {
        *group = rest.next();
    }
    assigned
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts<const N: usize>(counts: [(&str, u64); N]) -> SubRoleCounts {
        let counts = counts.into_iter();
        counts.map(|(name, count)| (name.into(), count)).collect()
    }

    #[test]
    fn distributes_a_total_in_name_order() {
        for (given, total, fitted) in [
            ([("a", 2), ("b", 2)], 3, [("a", 2), ("b", 1)]),
            ([("a", 1), ("b", 1)], 5, [("a", 4), ("b", 1)]),
            ([("a", 0), ("b", 0)], 0, [("a", 0), ("b", 0)]),
            ([("b", 3), ("a", 1)], 2, [("a", 1), ("b", 1)]),
        ] {
            assert_eq!(
                distribute(&counts(given), total),
                counts(fitted),
                "{given:?}, {total}"
            );
        }
        assert_eq!(
            distribute(&SubRoleCounts::default(), 3),
            SubRoleCounts::default()
        );
    }

    #[test]
    fn groups_keep_their_label_where_possible() {
        let groups: [Option<Arc<str>>; 4] =
            [Some("a".into()), Some("a".into()), Some("b".into()), None];
        let assigned = assign_sticky(
            groups.iter().map(Option::as_ref),
            &counts([("a", 1), ("b", 2), ("c", 1)]),
        );
        let names: Vec<Option<&str>> = assigned.iter().map(Option::as_deref).collect();
        assert_eq!(names, [Some("a"), Some("b"), Some("b"), Some("c")]);
    }

    #[test]
    fn groups_beyond_the_sub_role_counts_get_no_label() {
        let present: Arc<str> = "gone".into();
        let assigned = assign_sticky([Some(&present), None], &counts([("a", 1)]));
        assert_eq!(assigned, [Some("a".into()), None]);
    }

    #[test]
    fn rejects_invalid_annotations() {
        for (value, error) in [
            ("", SubRoleCountsError::Malformed),
            ("[]", SubRoleCountsError::Malformed),
            (r#"{"a":-1}"#, SubRoleCountsError::Malformed),
            (r#"{"a":1.5}"#, SubRoleCountsError::Malformed),
            (r#"{"a":2147483648}"#, SubRoleCountsError::Malformed),
            (r#"{"a":2147483647,"b":1}"#, SubRoleCountsError::TooMany),
            (r#"{"":1,"b":1}"#, SubRoleCountsError::Mixed),
        ] {
            assert_eq!(SubRoleCounts::parse(value), Err(error), "{value}");
        }
    }

    #[test]
    fn zero_counts_are_dropped_from_a_long_list_if_at_most_64_sub_roles_have_groups() {
        for (used, unused, expected) in [
            (32, 96, Ok(128)),
            (64, 65, Ok(64)),
            (65, 64, Err(SubRoleCountsError::TooManyNames)),
            (0, 20_000, Err(SubRoleCountsError::TooManyNames)),
        ] {
            let entry =
                |index: usize| (Arc::<str>::from(index.to_string()), u64::from(index < used));
            let listed: SubRoleCounts = (0..used + unused).map(entry).collect();
            let parsed = SubRoleCounts::parse(&listed.to_json());
            assert_eq!(parsed.map(|counts| counts.iter().count()), expected);
        }
    }

    #[test]
    fn counts_round_trip_through_json() {
        for given in [
            counts([("b", 2), ("a", 0)]),
            SubRoleCounts::removal_plan(4),
            SubRoleCounts::default(),
        ] {
            assert_eq!(SubRoleCounts::parse(&given.to_json()), Ok(given));
        }
        assert_eq!(counts([("b", 2), ("a", 0)]).to_json(), r#"{"a":0,"b":2}"#);
    }
}
