//! Tells the user why nodes are avoided, and how much is known about them.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::capacity::NodeFailure;

use super::ranking::{NodeRanking, scores};

/// The maximum number of nodes that a message lists by name.
const NAMED_NODES: usize = 8;

/// Returns messages that explain why new pods avoid the `avoided` nodes. Each starts in lower case.
///
/// A node that Kubernetes has identified as the cause of a failure gets its own message. The other
/// nodes share one message, which says that one of them may be faulty.
// Test: `explanation_tells_this_node_from_one_of_these_nodes`.
pub fn explain_avoided_nodes(
    avoided: &[String],
    failures: &BTreeMap<String, NodeFailure>,
) -> Vec<String> {
    let (mut texts, mut unnamed) = (Vec::new(), BTreeSet::new());
    for node in avoided {
        let names_it = |it: &&NodeFailure| it.nodes.is_empty() && it.node == *node;
        let named = Vec::from_iter(failures.values().filter(names_it));
        if named.is_empty() {
            unnamed.insert(node.as_str());
        } else {
            let (count, details) = (named.len(), details(&named));
            texts.push(format!(
                "new pods avoid node {node}, where {count} failure(s) began, {details}"
            ));
        }
    }
    let involves = |it: &&NodeFailure| it.nodes.iter().any(|node| unnamed.contains(&**node));
    let shared = Vec::from_iter(failures.values().filter(involves));
    if !shared.is_empty() {
        let mut scores = scores(shared.iter().copied());
        scores.retain(|node, _| unnamed.contains(node));
        let (count, details) = (shared.len(), details(&shared));
        texts.push(format!(
            "new pods avoid {} after {count} failure(s) of a group, {details}. {}",
            name_nodes(&Vec::from_iter(unnamed.iter().copied())),
            likely_cause(&NodeRanking::ranked(scores)),
        ));
    }
    texts
}

/// Describes the most recent of the `failures`, and the device that was last reported as unhealthy.
fn details(failures: &[&NodeFailure]) -> String {
    let time = |it: &&&NodeFailure| it.time.as_ref().map(|time| time.0);
    let Some(last) = failures.iter().max_by_key(time) else {
        return String::new();
    };
    let mut text = format!("the last in pod {} ({})", last.pod, last.reason);
    let with_device = failures.iter().filter(|it| !it.unhealthy_device.is_empty());
    if let Some(failure) = with_device.max_by_key(time) {
        let device = &failure.unhealthy_device;
        text.push_str(&format!(". Device {device} was reported as Unhealthy"));
    }
    if !last.revision.is_empty() {
        text.push_str(". That revision has never been available, so check its template first");
    }
    text
}

fn likely_cause(ranking: &NodeRanking<'_>) -> String {
    let tiers = Vec::from_iter(ranking.tiers());
    match &tiers[..] {
        [only] if only.len() == 1 => "That node may be faulty, but this is not certain".to_owned(),
        [worst, _, ..] => format!(
            "One of these nodes may be faulty, most likely {}{}",
            if worst.len() > 1 { "one of " } else { "" },
            name_nodes(worst)
        ),
        _ => "One of these nodes may be faulty".to_owned(),
    }
}

fn name_nodes(names: &[&str]) -> String {
    match (names, names.split_at_checked(NAMED_NODES)) {
        ([only], _) => format!("node {only}"),
        (_, Some((named, rest @ [_, ..]))) => {
            format!("nodes {} and {} more", named.join(", "), rest.len())
        }
        _ => format!("nodes {}", names.join(", ")),
    }
}
