//! Resolves the names and label selectors on a command line to objects.

use std::fmt;
use std::str::FromStr;

use anyhow::{Context, Result, bail, ensure};
use kube::api::ListParams;
use kube::{Resource, ResourceExt};

use crate::cluster::{Cluster, Kind};
use crate::output;

/// A `NAME`, `KIND/NAME` or `KIND.GROUP/NAME` argument.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameArg {
    kind: Option<Kind>,
    name: String,
}

impl FromStr for NameArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (kind, name) = match text.split_once('/') {
            Some((kind, name)) => (Some(parse_kind(&kind.to_ascii_lowercase())?), name),
            None => (None, text),
        };
        // Validate the name, because it becomes part of URLs and label selectors.
        let is_alphanumeric = |c: char| c.is_ascii_alphanumeric();
        let is_allowed = |c| is_alphanumeric(c) || c == '-' || c == '.';
        if !name.starts_with(is_alphanumeric) || !name.chars().all(is_allowed) {
            return Err(format!("{name:?} is not a valid object name"));
        }
        let name = name.to_owned();
        Ok(Self { kind, name })
    }
}

fn parse_kind(text: &str) -> Result<Kind, String> {
    let unknown = || format!("unknown kind {text:?}, expected lws or dset");
    let (resource, group) = text.split_once('.').unwrap_or((text, ""));
    let kind = match resource {
        "lws" | "leaderworkerset" | "leaderworkersets" => Kind::LeaderWorkerSet,
        "dset" | "disaggset" | "disaggregatedset" | "disaggregatedsets" => Kind::DisaggregatedSet,
        "ds" => return Err("ds means DaemonSet; use dset/NAME for a DisaggregatedSet".to_owned()),
        _ => return Err(unknown()),
    };
    let group = group.strip_prefix("v1.").unwrap_or(group);
    if !group.is_empty() && group != kind.resource().group {
        return Err(unknown());
    }
    Ok(kind)
}

/// Rewrites kubectl's form `KIND NAME...` as `KIND/NAME...`, and leaves other arguments unchanged.
pub fn qualify(args: &[NameArg]) -> Vec<NameArg> {
    if let Some((first, names)) = args.split_first()
        && !names.is_empty()
        && args.iter().all(|arg| arg.kind.is_none())
        && let Ok(kind) = parse_kind(&first.name.to_ascii_lowercase())
    {
        let with_kind = |arg: &NameArg| NameArg {
            kind: Some(kind),
            name: arg.name.clone(),
        };
        return names.iter().map(with_kind).collect();
    }
    args.to_vec()
}

impl NameArg {
    /// Finds the object. Fails if it does not exist, or if the argument has no kind and matches
    /// both a LeaderWorkerSet and a DisaggregatedSet.
    pub async fn resolve(&self, cluster: &Cluster) -> Result<ObjectName> {
        let found = self.find_first(cluster).await?;
        if self.kind.is_none() && found.kind == Kind::LeaderWorkerSet {
            let name = &self.name;
            match self.exists(cluster, Kind::DisaggregatedSet).await {
                Ok(true) => bail!("{name} is ambiguous; use lws/{name} or dset/{name}"),
                Err(error) if !is_inaccessible(&error) => return Err(error.into()),
                _ => {}
            }
        }
        Ok(found)
    }

    /// Finds the LeaderWorkerSet that the argument matches, or else the DisaggregatedSet.
    async fn find_first(&self, cluster: &Cluster) -> Result<ObjectName> {
        let kinds = self.kind.map_or(Kind::ALL.to_vec(), |kind| vec![kind]);
        let (mut missing, mut denied) = (Vec::new(), None);
        let failed = || format!("cannot read {}", self.name);
        for kind in kinds {
            match self.exists(cluster, kind).await {
                Ok(true) => return Ok(ObjectName::new(kind, &self.name)),
                Ok(false) => missing.push(kind.to_string()),
                Err(error) if is_inaccessible(&error) => denied = denied.or(Some(error)),
                Err(error) => return Err(error).with_context(failed),
            }
        }
        let not_found = format!("{} {:?} not found", missing.join(" or "), self.name);
        match denied {
            Some(error) if missing.is_empty() => Err(error).with_context(failed),
            Some(error) => Err(error).context(not_found),
            None => bail!(not_found),
        }
    }

    async fn exists(&self, cluster: &Cluster, kind: Kind) -> kube::Result<bool> {
        Ok(cluster
            .dynamic_api(kind)
            .get_opt(&self.name)
            .await?
            .is_some())
    }
}

/// Returns whether a kind is forbidden to the user or not installed.
fn is_inaccessible(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if matches!(status.code, 403 | 404))
}

/// The kind and name of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectName {
    pub kind: Kind,
    pub name: String,
}

impl ObjectName {
    pub fn new(kind: Kind, name: &str) -> Self {
        let name = name.to_owned();
        Self { kind, name }
    }

    /// Formats the name and namespace as the arguments of a suggested command.
    pub fn to_args(&self, namespace: &str) -> String {
        format!("{}/{} -n {namespace}", self.kind.short_name(), self.name)
    }

    /// Returns the label selector for the object's pods and other dependents.
    pub fn selector(&self) -> String {
        format!("{}={}", self.kind.name_label(), self.name)
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

/// The objects that a command works on.
#[derive(clap::Args)]
#[group(required = true, multiple = false)]
pub struct Selection {
    /// NAME, lws/NAME or dset/NAME.
    name: Vec<NameArg>,
    /// Select objects by label, such as app=llm.
    #[arg(short = 'l', long, value_parser = parse_selector)]
    selector: Option<String>,
}

/// Rejects a blank selector, such as an unset shell variable, which would select everything.
pub fn parse_selector(text: &str) -> Result<String, &'static str> {
    match text.trim() {
        "" => Err("the selector is empty"),
        selector => Ok(selector.to_owned()),
    }
}

impl Selection {
    /// Finds the objects. Fails if there are none.
    ///
    /// A selector skips the LeaderWorkerSets of a DisaggregatedSet, which manages their rollout.
    pub async fn resolve(&self, cluster: &Cluster) -> Result<Vec<ObjectName>> {
        if let Some(selector) = &self.selector {
            return select(cluster, selector).await;
        }
        let mut names = Vec::new();
        for name in qualify(&self.name) {
            let name = name.resolve(cluster).await?;
            if !names.contains(&name) {
                names.push(name);
            }
        }
        Ok(names)
    }
}

async fn select(cluster: &Cluster, selector: &str) -> Result<Vec<ObjectName>> {
    let mut names = Vec::new();
    for kind in Kind::ALL {
        let params = ListParams::default().labels(selector);
        let listed = cluster.dynamic_api(kind).list(&params).await;
        let Some(objects) = if_accessible(kind, listed)? else {
            continue;
        };
        let standalone = objects.iter().filter(|object| parent(*object).is_none());
        names.extend(standalone.map(|object| ObjectName::new(kind, &object.name_any())));
    }
    let namespace = &cluster.namespace;
    ensure!(
        !names.is_empty(),
        "nothing matches {selector} in namespace {namespace}"
    );
    Ok(names)
}

/// Returns the result of listing `kind`, or `None` after a warning if the kind is inaccessible.
pub fn if_accessible<T>(kind: Kind, listed: kube::Result<T>) -> Result<Option<T>> {
    let is_skipped = listed.as_ref().is_err_and(is_inaccessible);
    match listed.with_context(|| format!("cannot list {kind}s")) {
        Err(error) if is_skipped => {
            output::warn(&error);
            Ok(None)
        }
        listed => listed.map(Some),
    }
}

/// Returns the DisaggregatedSet that owns an object.
pub fn parent(object: &impl Resource) -> Option<ObjectName> {
    let kind = Kind::DisaggregatedSet;
    let owner = object
        .owner_references()
        .iter()
        .find(|owner| owner.kind == kind.to_string())?;
    Some(ObjectName::new(kind, &owner.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_names_and_kind_aliases() {
        let [lws, ds] = Kind::ALL.map(Some);
        for (text, kind) in [
            ("llm", None),
            ("lws/llm", lws),
            ("LeaderWorkerSets/llm", lws),
            ("leaderworkerset.leaderworkerset.x-k8s.io/llm", lws),
            ("leaderworkersets.v1.leaderworkerset.x-k8s.io/llm", lws),
            ("dset/llm", ds),
            ("disaggregatedset.disaggregatedset.x-k8s.io/llm", ds),
        ] {
            let name = "llm".to_owned();
            assert_eq!(text.parse(), Ok(NameArg { kind, name }), "{text}");
        }
    }

    #[test]
    fn kind_as_first_argument_applies_to_the_following_names() {
        let parse = |line: &str| -> Vec<NameArg> {
            line.split(' ').map(|arg| arg.parse().unwrap()).collect()
        };
        for (line, expected) in [
            ("lws a b", "lws/a lws/b"),
            ("DisaggregatedSet a", "dset/a"),
            ("lws", "lws"),
            ("a lws", "a lws"),
            ("lws/lws a", "lws/lws a"),
        ] {
            assert_eq!(qualify(&parse(line)), parse(expected), "{line}");
        }
    }

    #[test]
    fn rejects_other_kinds_and_invalid_names() {
        for (text, message) in [
            ("ds/llm", "use dset/"),
            ("pod/llm", "unknown kind"),
            ("lws.apps/llm", "unknown kind"),
            ("", "not a valid"),
            ("lws/", "not a valid"),
            ("lws/llm/status", "not a valid"),
            ("..", "not a valid"),
            ("a,b", "not a valid"),
        ] {
            let error = text.parse::<NameArg>().unwrap_err();
            assert!(error.contains(message), "{text}: {error}");
        }
    }
}
