//! Creates the same random sets under both controllers, and compares the results. Each cluster
//! then switches to the other controller.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use kube::api::PostParams;
use serde_json::{Value, json};

use super::admission::{ACCEPTED, outcome};
use super::declared::{DECLARED, Difference, SINCE_V1_0};
use super::objects::{Field, Fields};
use super::random::{self, NAME};
use super::release::Release;
use super::switching::{INSTALL_LWS, MANIFESTS, switch, switch_back};
use super::testbed::{Controller, Testbed, namespace_of};

/// Returns the seeds: `$LWS_SEEDS` in the form `FIRST..END`, or else 500.
fn seeds() -> Result<std::ops::Range<u64>> {
    let text = std::env::var("LWS_SEEDS").unwrap_or_else(|_| "0..500".to_owned());
    let (first, end) = text.split_once("..").unwrap_or(("0", &text));
    Ok(first.parse()?..end.parse()?)
}

#[tokio::test(flavor = "multi_thread")]
async fn random_sets_have_only_the_declared_differences() -> Result<()> {
    let release = Release::from_env()?;
    let mut testbed = Testbed::start("compare-upstream", &release).await?;
    testbed
        .install(Controller::Upstream, MANIFESTS.install)
        .await?;
    let upstream = observe(&testbed).await?;
    let switched = switch(&mut testbed, MANIFESTS).await;
    drop(testbed);

    let mut testbed = Testbed::start("compare-lws", &release).await?;
    testbed.install(Controller::Lws, INSTALL_LWS).await?;
    let lws = observe(&testbed).await?;
    let switched_back = switch_back(&mut testbed, MANIFESTS).await;

    let results = [compare(&upstream, &lws, &release), switched, switched_back];
    let errors = Vec::from_iter(
        results
            .iter()
            .filter_map(|it| Some(format!("{:#}", it.as_ref().err()?))),
    );
    ensure!(errors.is_empty(), "{}", errors.join("\n\n"));
    Ok(())
}

/// Creates the sets, and then tries one update of each in a dry run.
async fn observe(testbed: &Testbed) -> Result<Fields> {
    let sets = Vec::from_iter(seeds()?.map(|seed| random::set("seed", seed, &testbed.release)));
    testbed.prepare_for(&sets)?;
    let mut fields = Fields::default();
    for (index, set) in sets.iter().enumerate() {
        fields.add(
            namespace_of(set),
            "Create",
            NAME,
            &outcome(testbed.create(set).await)?,
        );
        if index % 100 == 99 {
            println!("submitted {} of {} sets", index + 1, sets.len());
        }
    }
    testbed.settle().await?;
    fields.add_objects(testbed).await?;
    for (seed, set) in seeds()?.zip(&sets) {
        if let Some(result) = try_update(testbed, set, seed).await? {
            fields.add(namespace_of(set), "Update", NAME, &result);
        }
    }
    Ok(fields)
}

async fn try_update(testbed: &Testbed, set: &Value, seed: u64) -> Result<Option<Value>> {
    let api = testbed.api_for(set);
    let Some(stored) = api.get_opt(NAME).await? else {
        return Ok(None);
    };
    let edited = serde_json::from_value(random::edit(&json!(stored), seed, &testbed.release))?;
    let params = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    outcome(api.replace(NAME, &params, &edited).await).map(Some)
}

/// Prints in how many sets each declared difference occurs. Fails if there is another difference.
fn compare(upstream: &Fields, lws: &Fields, release: &Release) -> Result<()> {
    let sets = Vec::from_iter(seeds()?.map(|seed| random::set("seed", seed, release)));
    let manifests = BTreeMap::from_iter(sets.iter().map(|set| (namespace_of(set), set)));
    let mut declared = Vec::from_iter(&DECLARED);
    if release.is_v1_0() {
        declared.extend(&SINCE_V1_0);
    }
    let mut seen: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let mut undeclared = BTreeMap::new();
    for field in BTreeSet::from_iter(upstream.0.keys().chain(lws.0.keys())) {
        // If only one controller has accepted a set, that is the set's only difference.
        let exists = |fields| is_created(fields, &field.namespace);
        let [ours, theirs] = [lws, upstream].map(|it| it.0.get(field).map(|it| it.join(" | ")));
        if ours == theirs || (field.kind != "Create" && exists(upstream) != exists(lws)) {
            continue;
        }
        let difference = Difference {
            field,
            upstream: theirs.as_deref(),
            lws: ours.as_deref(),
            manifest: manifests[field.namespace.as_str()],
        };
        if let Some(known) = declared.iter().find(|it| (it.covers)(&difference)) {
            seen.entry(known.row).or_default().insert(&field.namespace);
        } else {
            let example = format!("{field:?}\n  upstream: {theirs:?}\n  lws: {ours:?}");
            undeclared.insert((&field.namespace, &field.kind), example);
        }
    }
    let accepted = manifests
        .keys()
        .filter(|it| is_created(upstream, it))
        .count();
    println!(
        "{} accepts {accepted} of {} sets",
        release.version,
        sets.len()
    );
    for known in declared {
        println!(
            "{:>5}  {}",
            seen.get(known.row).map_or(0, BTreeSet::len),
            known.row
        );
    }
    let undeclared = Vec::from_iter(undeclared.into_values()).join("\n");
    ensure!(
        undeclared.is_empty(),
        "undeclared differences:\n{undeclared}"
    );
    Ok(())
}

fn is_created(fields: &Fields, namespace: &str) -> bool {
    let field = Field {
        namespace: namespace.to_owned(),
        kind: "Create".to_owned(),
        name: NAME.to_owned(),
        path: String::new(),
    };
    fields
        .0
        .get(&field)
        .is_some_and(|outcome| outcome == &[ACCEPTED])
}
