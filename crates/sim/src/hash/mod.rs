//! Sets with Hash identity: families for random runs, what people do to them, and stories.

pub mod stories;

use lws_api::names::annotation as names;
use serde_json::{Value, json};

use crate::actors::deployment::resolve;
use crate::actors::user::{Deed, Wanted, image, key, scale};
use crate::faults::Faults;
use crate::random::Random;
use crate::store::Kind;
use crate::world::{Setup, World};

/// Families of sets that random runs use.
pub const FAMILIES: [&str; 12] = [
    "hash-plain",
    "hash-surge",
    "hash-percent",
    "hash-immediate",
    "hash-budget",
    "hash-backoff",
    "hash-after-start",
    "hash-leader-ready",
    "hash-parallel",
    "hash-unique",
    "hash-alone",
    "hash-none",
];

/// The set of a family.
pub fn wanted(family: &str) -> Wanted {
    let base = Wanted::default();
    let template = |more: Value| json!({"leaderWorkerTemplate": more});
    let numbers = |unavailable: Value, surge: Value| json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"maxUnavailable": unavailable, "maxSurge": surge}}});
    let (more, base) = match family {
        "hash-surge" => (numbers(json!(0), json!(1)), base),
        "hash-percent" => {
            let base = Wanted {
                replicas: 3,
                size: 2,
                ..base
            };
            (numbers(json!("25%"), json!("25%")), base)
        }
        "hash-immediate" => (json!({"groupReplacementPolicy": "Immediate"}), base),
        "hash-budget" => (template(json!({"maxGroupRestarts": 1})), base),
        "hash-backoff" => {
            let backoff = json!({"restartBackoff": {"baseSeconds": 20, "capSeconds": 60}});
            (template(backoff), base)
        }
        "hash-after-start" => {
            let policy = json!({"restartPolicy": "RecreateGroupAfterStart"});
            (template(policy), base)
        }
        "hash-leader-ready" => (json!({"startupPolicy": "LeaderReady"}), base),
        "hash-parallel" => (json!({"podTerminationPolicy": "Parallel"}), base),
        "hash-unique" => {
            let network = json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}});
            (network, base)
        }
        "hash-alone" => (json!({}), Wanted { size: 1, ..base }),
        "hash-none" => (template(json!({"restartPolicy": "None"})), base),
        _ => (json!({}), base),
    };
    identified(Wanted { more, ..base })
}

/// The set with Hash identity.
pub fn identified(mut wanted: Wanted) -> Wanted {
    json_patch::merge(&mut wanted.more, &json!({"groupIdentity": "Hash"}));
    wanted
}

/// The case of a seed.
pub fn case(seed: u64) -> (&'static str, Setup) {
    let mut random = Random::new(seed.wrapping_mul(6151).wrapping_add(17));
    let family = random.pick(&FAMILIES).copied().unwrap_or("hash-plain");
    let mut faults = Faults::some(&mut random);
    // Where failures are counted there are enough of them.
    if matches!(family, "hash-budget" | "hash-backoff") {
        faults.mishap = 50;
    }
    let setup = Setup {
        seed,
        deeds: vec![Deed::Apply(Box::new(wanted(family)))],
        faults,
        fault_steps: 300 + random.below(1200),
        processes: 1 + usize::from(random.chance(400)),
        gate: random.chance(700),
        hash: true,
        ..Setup::default()
    };
    let election = setup.processes > 1 && random.chance(500);
    (family, Setup { election, ..setup })
}

/// What a user does to the set at random (FM-19).
pub fn edit(random: &mut Random) -> Deed {
    match random.below(9) {
        0 | 1 => scale(i64::try_from(random.below(4)).unwrap_or_default()),
        2 | 3 => image(random.pick(&["v1", "v2", "v3"]).copied().unwrap_or("v1")),
        4 => Deed::Edit(json!({"leaderWorkerTemplate": {"size": 1 + random.below(3)}})),
        5 => {
            let pairs = [
                json!([1, 0]),
                json!([0, 1]),
                json!([1, 1]),
                json!([2, 0]),
                json!(["25%", "25%"]),
                json!([0, "50%"]),
                json!(["50%", 0]),
            ];
            let pair = random.pick(&pairs).cloned().unwrap_or_default();
            Deed::Edit(json!({"rolloutStrategy": {"rollingUpdateConfiguration":
                {"maxUnavailable": pair[0], "maxSurge": pair[1]}}}))
        }
        6 => {
            let policies = ["Immediate", "PostTermination"];
            let policy = random.pick(&policies).copied().unwrap_or_default();
            Deed::Edit(json!({"groupReplacementPolicy": policy}))
        }
        7 => {
            let exclusive = json!({"type": "ExclusiveTopology", "topology": "rack"});
            Deed::Edit(json!({"placementPolicy": random.chance(500).then_some(exclusive)}))
        }
        _ => place_exclusively(random.chance(500)),
    }
}

/// Sets or removes the exclusive-topology annotation.
pub fn place_exclusively(wanted: bool) -> Deed {
    let topology = if wanted { json!("rack") } else { Value::Null };
    let set = key(Kind::LeaderWorkerSet, "demo");
    let patch = json!({"metadata": {"annotations": {names::EXCLUSIVE_TOPOLOGY: topology}}});
    Deed::Patch(set, patch)
}

/// A rollout, however bad our view is and whatever becomes of our writes.
pub fn rolling(seed: u64) -> (&'static str, Setup) {
    let (family, mut setup) = case(seed);
    setup.deeds.extend([Deed::Wait(30), image("v2")]);
    setup.faults = Faults::view();
    (family, setup)
}

/// A rollout of N groups ends N leaders, none of them new, and leaves as many serving as it must.
pub fn ends_once(world: &World) -> Result<(), String> {
    let (groups, missing) = missing(world.setup());
    let ends = world.ended_leaders();
    if ends.len() > groups {
        return Err(format!("{ends:?} ended in a rollout of {groups} groups"));
    }
    stories::at_least(world, groups, groups - missing)
}

/// Groups of the set that a run applies, and how many of them may be missing in a rollout.
fn missing(setup: &Setup) -> (usize, usize) {
    let applied = setup.deeds.iter().find_map(|deed| match deed {
        Deed::Apply(wanted) => Some(wanted.manifest()),
        _ => None,
    });
    let manifest = applied.unwrap_or_default();
    let replicas = manifest["spec"]["replicas"].as_i64().unwrap_or(0);
    let numbers = &manifest["spec"]["rolloutStrategy"]["rollingUpdateConfiguration"];
    let unavailable = resolve(&numbers["maxUnavailable"], replicas, false);
    let surge = resolve(&numbers["maxSurge"], replicas, true);
    // HASH-18: one, if both come to nothing.
    let missing = if unavailable + surge == 0 {
        1
    } else {
        unavailable
    };
    let number = |number: i64| usize::try_from(number).unwrap_or(0);
    (number(replicas), number(missing))
}
