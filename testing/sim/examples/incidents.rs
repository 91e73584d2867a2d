//! Prints the seconds of serving that each incident costs without and with policies, as JSON.

use std::thread;

use lws_sim::scenarios::fleets::seconds_down_with_four_at_a_time;
use lws_sim::scenarios::incidents::{LOAD_SECONDS, OBSERVED_SECONDS, table};
use serde_json::{Value, json};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    let runs = table()
        .into_iter()
        .map(|row| thread::spawn(move || json!([row.name, row.losses()])));
    let runs = Vec::from_iter(runs);
    let fleet = json!([
        "fleet_upgrade",
        seconds_down_with_four_at_a_time(LOAD_SECONDS)
    ]);
    let rows = runs.into_iter().map(|run| run.join().unwrap());
    let rows = Value::from_iter(rows.chain([fleet]));
    println!("{}", json!([LOAD_SECONDS, OBSERVED_SECONDS, rows]));
}
