//! The check for exclusive placement.

use lws_api::names::annotation as names;
use serde_json::Value;

use super::{Invariant, Violation, violated};
use crate::actors::label;
use crate::actors::scheduler::node_name;
use crate::apiserver::{Key, Kind, Store};

/// Checks that the leader is bound and that the workers select its topology domain.
pub(super) fn follows(store: &Store, set: &Value, leader: &Value) -> Result<(), Violation> {
    let template = &set["spec"]["template"];
    let Some(topology) = template["metadata"]["annotations"][names::EXCLUSIVE_TOPOLOGY].as_str()
    else {
        return Ok(());
    };
    let node = node_name(leader).and_then(|node| store.get(&Key::new(Kind::Node, "", node)));
    let domain = node.map(|node| label(node, topology));
    let sent = template["spec"]["nodeSelector"][topology].as_str();
    if domain.is_some() && sent == domain {
        Ok(())
    } else {
        let message = format!("workers select {sent:?}, their leader is in {domain:?}");
        Err(violated(Invariant::WorkerStartup, message))
    }
}
