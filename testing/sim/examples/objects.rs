//! Prints the kind, name and owner of every object of a running LeaderWorkerSet, as JSON.

use lws_sim::actors::user::UserAction;
use lws_sim::apiserver::{Kind, str_at};
use lws_sim::world::{Setup, simulate};
use serde_json::{Value, json};

fn main() -> Result<(), String> {
    let setup = Setup {
        user_actions: vec![UserAction::Apply(Default::default())],
        ..Setup::default()
    };
    let (world, outcome) = simulate(&setup);
    outcome.map_err(|violation| format!("{violation:?}"))?;
    let infrastructure = [Kind::Node, Kind::Namespace, Kind::Lease];
    let objects = world
        .store
        .all()
        .filter(|(key, _)| !infrastructure.contains(&key.kind));
    let objects = objects.map(|(key, object)| {
        let owner = |field: &str| str_at(object, &format!("/metadata/ownerReferences/0/{field}"));
        json!({"kind": key.kind.name(), "name": key.name.as_ref(), "owner": [owner("kind"), owner("name")]})
    });
    println!("{}", Value::from_iter(objects));
    Ok(())
}
