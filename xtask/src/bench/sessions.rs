//! The measurements on control planes: which rows share a cluster, and what is done in it.

use std::collections::BTreeSet;
use std::mem::take;
use std::time::Duration;

use anyhow::{Context, Result};
use jiff::Timestamp;
use lws_testenv::Component;

use super::audit::{ADMIN, CONTROLLER, Entry, KWOK, Tally};
use super::figure::{self, Figure, Limit, Unit};
use super::in_process::Growth;
use super::lag::status_lags;
use super::manifest::{self, NAMESPACE, Pods};
use super::plant::{Bench, Course, Plant};
use super::row::{Row, Shape};
use super::watch::Workload;

/// How long a settled set is watched.
const IDLE: Duration = Duration::from_secs(60);
/// Between two deletions the cluster is idle.
const PAUSE: Duration = Duration::from_secs(2);
/// Deletions whose median is taken.
const DELETIONS: u32 = 11;
/// The worker StatefulSet, the patches that remove the leader's scheduling gate and record the
/// workers' UIDs, two events and one status update.
const REQUESTS_PER_GROUP: u32 = 6;
/// The revision, template dry runs, Service, leader StatefulSet, and their events and statuses.
const REQUESTS_PER_SET: u32 = 15;

/// What was found.
#[derive(Default)]
pub struct Findings {
    /// Figures in the order of rows.
    pub figures: Vec<Figure>,
    /// Requests of the controller for each row.
    pub requests: Vec<(Row, Tally)>,
    /// Cost by number of groups.
    pub growth: Vec<Growth>,
}

impl Findings {
    fn add(&mut self, figure: Figure) {
        self.figures.push(figure);
    }
}

/// Returns the most requests that creating or replacing all groups may take.
fn request_limit(shape: Shape) -> Limit {
    Limit::AtMost((shape.sets * (REQUESTS_PER_SET + shape.groups * REQUESTS_PER_GROUP)).into())
}

/// Measures the rows that need a control plane, as often as it was asked for.
pub fn run(bench: &Bench, rows: &BTreeSet<Row>) -> Result<Findings> {
    let runs = (0..bench.runs).map(|_| once(bench, rows));
    let mut runs: Vec<Findings> = runs.collect::<Result<_>>()?;
    let figures: Vec<Vec<Figure>> = runs.iter_mut().map(|run| take(&mut run.figures)).collect();
    let last = runs.pop().context("no run")?;
    Ok(Findings {
        figures: figure::of_runs(&figures),
        ..last
    })
}

fn once(bench: &Bench, rows: &BTreeSet<Row>) -> Result<Findings> {
    let mut findings = Findings::default();
    let any = |wanted: &[Row]| wanted.iter().any(|row| rows.contains(row));
    if any(&[Row::Groups200, Row::Settled, Row::Recreate, Row::Rollout]) {
        groups_200(bench, rows, &mut findings)?;
    }
    for (row, peak_mib) in [(Row::Sets50, 25.0), (Row::Groups500, 45.0)] {
        if rows.contains(&row) {
            let shape = row.shape(bench.is_small).context("no shape")?;
            let bare = bare(bench, row, shape, false)?;
            bench.progress.step(&format!("{}: controller", row.name()));
            let mut plant = Plant::with_controller(bench)?;
            let course = plant.create(Workload::Sets, &manifest::sets(shape))?;
            created(row, Some(&bare), &course, &plant, peak_mib, &mut findings)?;
        }
    }
    if any(&[Row::Groups1000, Row::ColdStart]) {
        groups_1000(bench, rows, &mut findings)?;
    }
    Ok(findings)
}

fn groups_200(bench: &Bench, rows: &BTreeSet<Row>, findings: &mut Findings) -> Result<()> {
    let shape = Row::Groups200.shape(bench.is_small).context("no shape")?;
    let needs_bare = rows.contains(&Row::Groups200) || rows.contains(&Row::Rollout);
    let bare = if needs_bare {
        let rolls = rows.contains(&Row::Rollout);
        Some(bare(bench, Row::Groups200, shape, rolls)?)
    } else {
        None
    };
    bench.progress.step("groups-200: controller");
    let mut plant = Plant::with_controller(bench)?;
    let course = plant.create(Workload::Sets, &manifest::sets(shape))?;
    if rows.contains(&Row::Groups200) {
        created(
            Row::Groups200,
            bare.as_ref(),
            &course,
            &plant,
            25.0,
            findings,
        )?;
        findings.figures.extend(status_lag(shape, &course)?);
    }
    if rows.contains(&Row::Settled) {
        bench.progress.step("settled: a minute of nothing");
        let tally = Tally::of(&plant.pass(IDLE)?);
        findings.add(
            Figure::new(
                Row::Settled,
                "requests in 60 s",
                Unit::Count,
                tally.total().into(),
            )
            .limit(Limit::Exactly(0.0)),
        );
        findings.requests.push((Row::Settled, tally));
    }
    if rows.contains(&Row::Recreate) {
        bench
            .progress
            .step("recreate: workers are deleted one by one");
        findings.add(recreate(&mut plant, shape)?);
    }
    if let (true, Some(bare)) = (rows.contains(&Row::Rollout), &bare) {
        bench.progress.step("rollout");
        rollout(&mut plant, shape, bare, findings)?;
    }
    Ok(())
}

/// The same work without a controller.
struct Bare {
    /// Creation of StatefulSets whose pods have only what they need.
    created: Course,
    /// Creation of those whose pods say as much as those of groups.
    created_of_groups: Course,
    /// Rollout of the StatefulSet that has as many pods as there are leaders, if it was asked for.
    rolled: Option<Course>,
}

fn bare(bench: &Bench, row: Row, shape: Shape, rolls: bool) -> Result<Bare> {
    let step = |what| bench.progress.step(&format!("{}: {what}", row.name()));
    step("bare StatefulSets");
    let mut plant = Plant::bare(bench)?;
    let created = plant.create(Workload::StatefulSets, &manifest::bare(shape, Pods::Plain))?;
    let rolled = if rolls {
        let update = manifest::update_of_stateful_set();
        Some(plant.update(Workload::StatefulSets, &manifest::name(0), &update)?)
    } else {
        None
    };
    drop(plant);
    step("bare StatefulSets with the pods of groups");
    let documents = manifest::bare(shape, Pods::OfGroups);
    Ok(Bare {
        created,
        created_of_groups: Plant::bare(bench)?.create(Workload::StatefulSets, &documents)?,
        rolled,
    })
}

/// The figures of a row that creates sets.
fn created(
    row: Row,
    bare: Option<&Bare>,
    course: &Course,
    plant: &Plant,
    peak_mib: f64,
    findings: &mut Findings,
) -> Result<()> {
    let walls = walls(row, bare, course);
    walls.into_iter().for_each(|wall| findings.add(wall));
    let tally = course.tally();
    findings.add(
        Figure::new(row, "requests", Unit::Count, tally.total().into())
            .limit(request_limit(row.shape(false).context("no shape")?)),
    );
    findings.add(Figure::new(
        row,
        "controller CPU",
        Unit::Seconds,
        course.cpu_seconds,
    ));
    findings.add(
        Figure::new(row, "peak RSS", Unit::MiB, plant.peak_mib()?).limit(Limit::AtMost(peak_mib)),
    );
    findings.requests.push((row, tally));
    Ok(())
}

/// How long a creation took, and what it cost Kubernetes, beside the same without a controller.
fn walls(row: Row, bare: Option<&Bare>, course: &Course) -> Vec<Figure> {
    let figure = |what, value| Figure::new(row, what, Unit::Seconds, value);
    let wall = figure("wall until all ready", course.seconds);
    let cluster_cpu = figure("CPU of Kubernetes", course.cluster_cpu_seconds);
    let Some(bare) = bare else {
        return vec![wall, cluster_cpu];
    };
    vec![
        wall.beside(bare.created.seconds)
            .limit(Limit::TimesBare(1.25)),
        figure("wall, beside bare pods that say as much", course.seconds)
            .beside(bare.created_of_groups.seconds),
        cluster_cpu.beside(bare.created.cluster_cpu_seconds),
    ]
}

fn status_lag(shape: Shape, course: &Course) -> Result<[Figure; 2]> {
    let lags = status_lags(shape, &course.entries, &course.ready_counts)
        .context("a pod or status update is missing from the measurement")?;
    let longest = lags.iter().copied().fold(f64::NAN, f64::max);
    let figure = |what, value| Figure::new(Row::Groups200, what, Unit::Seconds, value);
    Ok([
        figure("status lag, median", figure::median(lags)),
        figure("status lag, maximum", longest).limit(Limit::Deadline(2.0)),
    ])
}

/// Measures the median time between the API server receiving a worker's forced deletion and
/// receiving the deletion of its leader.
fn recreate(plant: &mut Plant, shape: Shape) -> Result<Figure> {
    let mut latencies = Vec::new();
    for group in 0..DELETIONS.min(shape.groups) {
        plant.settle(PAUSE)?;
        let leader = format!("{}-{group}", manifest::name(0));
        let worker = format!("{leader}-1");
        let is_of = |entry: &Entry, user: &str, name: &str| {
            entry.user == user
                && entry.verb == "delete"
                && entry.resource == "pods"
                && entry.name == name
        };
        let arguments = [
            "delete",
            "pod",
            &worker,
            "-n",
            NAMESPACE,
            "--force",
            "--grace-period=0",
            "--wait=false",
        ];
        let entries = plant.until_answered(
            |plant| Ok(plant.target().kubectl(&arguments).map(drop)?),
            |entry| is_of(entry, CONTROLLER, &leader),
        )?;
        let deleted = entries
            .iter()
            .find(|entry| is_of(entry, ADMIN, &worker))
            .context("no deletion in the audit log")?;
        let asked = entries
            .iter()
            .find(|entry| is_of(entry, CONTROLLER, &leader))
            .context("no deletion of the leader")?;
        latencies.push(
            asked
                .received
                .duration_since(deleted.received)
                .as_secs_f64()
                * 1000.0,
        );
    }
    let what = "worker DELETE → leader DELETE, median";
    Ok(Figure::new(
        Row::Recreate,
        what,
        Unit::Milliseconds,
        figure::median(latencies),
    )
    .limit(Limit::AtMost(50.0)))
}

fn rollout(plant: &mut Plant, shape: Shape, bare: &Bare, findings: &mut Findings) -> Result<()> {
    let course = plant.update(
        Workload::Sets,
        &manifest::name(0),
        &manifest::update_of_set(),
    )?;
    let figure = |what, unit, value| Figure::new(Row::Rollout, what, unit, value);
    findings.add(
        figure(
            "wall, beside the bare create of the first row",
            Unit::Seconds,
            course.seconds,
        )
        .beside(bare.created.seconds)
        .limit(Limit::TimesBare(4.0)),
    );
    if let Some(rolled) = &bare.rolled {
        findings.add(
            figure(
                "wall, beside the rollout of a bare StatefulSet of the leaders",
                Unit::Seconds,
                course.seconds,
            )
            .beside(rolled.seconds),
        );
    }
    let tally = course.tally();
    findings.add(figure("requests", Unit::Count, tally.total().into()).limit(request_limit(shape)));
    findings.add(figure("controller CPU", Unit::Seconds, course.cpu_seconds));
    let leaders = count(
        course
            .entries
            .iter()
            .filter(|entry| is_deletion_of_leader(entry))
            .count(),
    );
    findings.add(
        figure("leader deletions", Unit::Count, leaders).limit(Limit::Exactly(shape.groups.into())),
    );
    let clashes = plant
        .log_of(Component::ControllerManager)
        .matches("object is being deleted")
        .count();
    findings.add(
        figure(
            "\"object is being deleted\" errors",
            Unit::Count,
            count(clashes),
        )
        .limit(Limit::Exactly(0.0)),
    );
    findings.requests.push((Row::Rollout, tally));
    Ok(())
}

/// The fake kubelets end what others have deleted.
fn is_deletion_of_leader(entry: &Entry) -> bool {
    let prefix = format!("{}-", manifest::name(0));
    let is_leader = entry
        .name
        .strip_prefix(&prefix)
        .is_some_and(|rest| rest.parse::<u32>().is_ok());
    entry.verb == "delete"
        && entry.resource == "pods"
        && entry.has_changed()
        && entry.user != KWOK
        && is_leader
}

fn groups_1000(bench: &Bench, rows: &BTreeSet<Row>, findings: &mut Findings) -> Result<()> {
    let shape = Row::Groups1000.shape(bench.is_small).context("no shape")?;
    bench.progress.step("groups-1000: controller");
    let mut plant = Plant::with_controller(bench)?;
    let course = plant.create(Workload::Sets, &manifest::sets(shape))?;
    if rows.contains(&Row::Groups1000) {
        created(Row::Groups1000, None, &course, &plant, 80.0, findings)?;
    }
    if rows.contains(&Row::ColdStart) {
        bench.progress.step("cold-start");
        findings.add(cold_start(&mut plant, shape)?);
    }
    Ok(())
}

/// While the controller is down, one group more is asked for; no webhook sees that. Its first write says that it is at work.
fn cold_start(plant: &mut Plant, shape: Shape) -> Result<Figure> {
    let stopped = plant.stop_controller()?;
    let replicas = format!("--replicas={}", shape.groups + 1);
    plant.target().kubectl(&[
        "scale",
        "leaderworkersets",
        &manifest::name(0),
        "-n",
        NAMESPACE,
        &replicas,
    ])?;
    let is_first =
        |entry: &Entry| entry.is_counted() && entry.has_changed() && entry.namespace == NAMESPACE;
    let mut began = Timestamp::now();
    let entries = plant.until_answered(
        |plant| {
            began = Timestamp::now();
            plant.start_controller(stopped)
        },
        is_first,
    )?;
    let first = entries
        .iter()
        .find(|entry| is_first(entry))
        .context("no write")?;
    let seconds = first.received.duration_since(began).as_secs_f64();
    Ok(Figure::new(
        Row::ColdStart,
        "start of the process → first write",
        Unit::Seconds,
        seconds,
    )
    .limit(Limit::AtMost(3.0)))
}

fn count(number: usize) -> f64 {
    u32::try_from(number).unwrap_or(u32::MAX).into()
}
