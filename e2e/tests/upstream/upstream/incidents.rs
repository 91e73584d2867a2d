//! Plays the same incidents under both controllers. Wherever the model recovers under upstream, it
//! must recover under lws too, without policies and with the recommended ones.
//!
//! Fixtures and terms are defined in [`lws_e2e::fixtures::model`].

use std::cell::RefCell;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use lws_e2e::fixtures::capacity::{NEW, OLD, wait_for_bound_pods};
use lws_e2e::fixtures::model::{Fault, Model, ONE_GROUP, RECOVERY, Roles, TWO_ROLES, with_model};
use lws_e2e::fixtures::starts::Start;
use lws_e2e::{NamespaceState, TestContext, on_cluster};
use tokio::time::sleep;

use super::release::Release;
use super::switching::{INSTALL_LWS, MANIFESTS};
use super::testbed::{Controller, Testbed};

/// The seconds that a pod loads. The second incident of a pair comes before a load ends.
const LOAD: u64 = 12;
const BETWEEN_INCIDENTS: Duration = Duration::from_secs(6);
/// Upstream waits for no timer, so its model is back within a few loads, or never.
const RECOVERY_UNDER_UPSTREAM: Duration = Duration::from_secs(4 * LOAD);
/// With 24, the scheduler of a two-core machine falls half a minute behind, and cases time out.
const CASES_AT_ONCE: usize = 10;

#[derive(Clone, Copy, Debug)]
enum Incident {
    /// The set starts with an image that hangs, and the user then corrects it.
    FirstImageHangs,
    Crash,
    /// The old image cannot be pulled until the incidents are over.
    CrashWithoutImage,
    /// The group hangs at every later start.
    CrashAndHang,
    /// The node returns.
    Drain,
    Update(Start),
    UpdateThatDoesNotFit,
}

const FAULTS: [Incident; 3] = [
    Incident::Crash,
    Incident::CrashWithoutImage,
    Incident::Drain,
];
const UPDATES: [Incident; 3] = [
    Incident::Update(Start::Crashes),
    Incident::Update(Start::LacksImage),
    Incident::UpdateThatDoesNotFit,
];

#[derive(Clone, Copy, Debug)]
struct Case {
    identity: &'static str,
    roles: Roles,
    /// Whether the pool has room for one more group of each role.
    has_spare_nodes: bool,
    incidents: (Incident, Option<Incident>),
}

fn cases() -> Vec<Case> {
    let mut stories = Vec::from_iter(FAULTS.into_iter().chain(UPDATES).map(|it| (it, None)));
    stories.push((Incident::FirstImageHangs, None));
    stories.push((Incident::Crash, Some(Incident::Drain)));
    stories.push((Incident::CrashAndHang, Some(Incident::Update(Start::Loads))));
    for fault in FAULTS {
        for update in UPDATES {
            stories.extend([(fault, Some(update)), (update, Some(fault))]);
        }
    }
    let sets = [
        ("Ordinal", ONE_GROUP),
        ("Hash", ONE_GROUP),
        ("Ordinal", TWO_ROLES),
    ];
    let mut cases = Vec::new();
    for incidents in stories {
        for (identity, roles) in sets {
            cases.extend([false, true].map(|has_spare_nodes| Case {
                identity,
                roles,
                has_spare_nodes,
                incidents,
            }));
        }
    }
    cases
}

#[tokio::test(flavor = "multi_thread")]
async fn model_recovers_wherever_it_does_under_upstream() -> Result<()> {
    let (release, cases) = (Release::from_env()?, cases());
    let recovered = RefCell::new(Vec::new());
    let under_upstream = async |ctx: &TestContext, case: Case| {
        with_model(ctx, case.identity, case.roles, async |mut model| {
            model.remove_policies();
            if recovers(model, case, RECOVERY_UNDER_UPSTREAM).await? {
                recovered.borrow_mut().push(case);
            } else {
                println!("upstream stays down: {case:?}");
            }
            Ok(())
        })
        .await
    };
    run(
        &release,
        Controller::Upstream,
        cases.clone(),
        under_upstream,
    )
    .await?;
    let recovered = recovered.take();
    println!(
        "{} recovers in {} of {} cases",
        release.version,
        recovered.len(),
        cases.len()
    );
    ensure!(!recovered.is_empty(), "upstream never recovers");

    let runs = recovered
        .into_iter()
        .flat_map(|it| [(it, false), (it, true)]);
    let under_lws = async |ctx: &TestContext, (case, has_policies): (Case, bool)| {
        with_model(ctx, case.identity, case.roles, async |mut model| {
            if !has_policies {
                model.remove_policies();
            }
            ensure!(
                recovers(model, case, RECOVERY).await?,
                "the model stays down"
            );
            Ok(())
        })
        .await
    };
    run(&release, Controller::Lws, runs.collect(), under_lws).await
}

/// Runs the scenario for each case, in a new cluster with `controller`.
async fn run<T: Copy + std::fmt::Debug>(
    release: &Release,
    controller: Controller,
    cases: Vec<T>,
    scenario: impl AsyncFn(&TestContext, T) -> Result<()>,
) -> Result<()> {
    let (name, script) = match controller {
        Controller::Upstream => ("incidents-upstream", MANIFESTS.install),
        Controller::Lws => ("incidents-lws", INSTALL_LWS),
    };
    let mut testbed = Testbed::start(name, release).await?;
    testbed.install(controller, script).await?;
    on_cluster(testbed.env(controller)?, async |ctx| {
        ctx.for_every_case(CASES_AT_ONCE, cases, scenario).await
    })
    .await
}

/// Returns whether the model serves again within `timeout` after the incidents.
async fn recovers(mut model: Model<'_>, case: Case, timeout: Duration) -> Result<bool> {
    model.load = LOAD;
    let spare_groups = usize::from(case.has_spare_nodes) * case.roles.len();
    let (first, second) = case.incidents;
    if matches!(first, Incident::FirstImageHangs) {
        return serves_after_a_first_image_that_hangs(&model, spare_groups, timeout).await;
    }
    let leader = model.start(spare_groups).await?;
    for incident in [Some(first), second].into_iter().flatten() {
        match incident {
            Incident::FirstImageHangs => bail!("the set has already started"),
            Incident::Crash => model.inject(Fault::Crash, &leader).await?,
            Incident::CrashWithoutImage => {
                model.old.set(Start::LacksImage);
                model.inject(Fault::Crash, &leader).await?;
            }
            Incident::CrashAndHang => {
                model.old.set(Start::Hangs);
                model.inject(Fault::Crash, &leader).await?;
            }
            Incident::Drain => model.inject(Fault::DrainAndReturn, &leader).await?,
            Incident::Update(start) => {
                model.new.set(start);
                model.apply(NEW).await?;
            }
            Incident::UpdateThatDoesNotFit => {
                model.size = (model.pods() + 2 * spare_groups + 1).try_into()?;
                model.apply(NEW).await?;
            }
        }
        sleep(BETWEEN_INCIDENTS).await;
    }
    if model.old.get() == Start::LacksImage {
        model.old.set(Start::Loads);
    }
    // A group that has crashed can look ready until the controller deletes it.
    let is_fault = |it| !matches!(it, Incident::Update(_) | Incident::UpdateThatDoesNotFit);
    let has_fault = is_fault(first) || second.is_some_and(is_fault);
    let serves = |state: &NamespaceState| {
        [OLD, NEW].iter().any(|it| model.serves(state, it))
            && !(has_fault && state.serving_uids().contains(leader.uid()))
    };
    let waited = model
        .ctx
        .wait_for_within(timeout, "the model serves", serves);
    Ok(waited.await.is_ok())
}

async fn serves_after_a_first_image_that_hangs(
    model: &Model<'_>,
    spare_groups: usize,
    timeout: Duration,
) -> Result<bool> {
    let ctx = model.ctx;
    ctx.add_gpu_nodes("a", model.pods() + 2 * spare_groups, 1)
        .await?;
    model.new.set(Start::Hangs);
    model.apply(NEW).await?;
    wait_for_bound_pods(ctx, model.pods()).await?;
    sleep(BETWEEN_INCIDENTS).await;
    model.apply(OLD).await?;
    let waited = ctx.wait_for_within(timeout, "the model serves", |it| model.serves(it, OLD));
    Ok(waited.await.is_ok())
}
