//! Scales a slice that has no old revision. Rollout limits do not apply, so each role moves
//! directly to its desired replicas.

use super::revisions::Revisions;
use super::sub_roles::{Routed, route};
use super::{Act, Child, Pass, Rest, Scale, Slice};
use crate::controllers::disaggregatedset::sub_roles::Ask;
use crate::controllers::disaggregatedset::targets::RoleTarget;

/// Creates or scales the child of each role, in spec order.
pub(super) fn pass(slice: &Slice) -> Pass {
    let revisions = Revisions::of(slice);
    let mut pass = Pass {
        acts: Vec::new(),
        on_failure: Rest::GoesOn,
        events: Vec::new(),
        is_unfinished: false,
        faults: Vec::new(),
    };
    for target in &slice.roles {
        match revisions.target.get(&target.role) {
            None => pass.acts.push(Act::Create {
                role: target.role.clone(),
                starting: target.replicas,
                intended: target.replicas,
            }),
            // The replacement needs the same name.
            Some(child) if child.is_terminating => pass.is_unfinished = true,
            Some(child) => follow(child, target, &mut pass),
        }
    }
    pass
}

fn follow(child: &Child, target: &RoleTarget, pass: &mut Pass) {
    let counts = target.counts();
    let is_partitioned = !counts.is_empty();
    let ask = Ask {
        target: is_partitioned.then(|| counts.clone()),
        baseline: is_partitioned.then(|| counts.clone()),
        membership: Some(counts),
        is_only_revision: true,
    };
    match route(child, &ask, false) {
        Routed::Undivided => pass.acts.extend(resize(child, target.replicas)),
        Routed::Settled => {}
        Routed::Waits(act) => {
            pass.acts.extend(act);
            pass.is_unfinished = true;
        }
        Routed::Faulty(fault) => pass.faults.push(fault),
    }
}

/// Sets `spec.replicas` and `initial-replicas`, which the next rollout measures its drain against.
fn resize(child: &Child, wanted: u64) -> Option<Act> {
    let initial = (child.initial != Some(wanted)).then_some(wanted);
    let replicas = (child.spec != wanted).then_some(Scale {
        from: child.spec,
        to: wanted,
        is_told: false,
    });
    (initial.is_some() || replicas.is_some()).then(|| Act::Update {
        child: child.name.clone(),
        initial,
        replicas,
    })
}
