//! Patches the objects that a command selects.

use anyhow::{Context, Result, bail};
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use serde_json::Value;

use crate::cluster::{Cluster, Kind};
use crate::names::{self, ObjectName, Selection};
use crate::{output, warnings};

/// Number of retries after a conflict, which the controller's status writes often cause.
const MAX_RETRIES: u32 = 10;

/// A planned change to one object.
#[derive(Clone, Debug)]
pub struct Update {
    /// `None` if there is nothing to change.
    pub patch: Option<Patch<Value>>,
    /// The result to print after the object's name, such as "restarted".
    pub summary: String,
    /// Lines to print below the summary, such as the diff of a dry run.
    pub details: String,
}

/// The value of `--dry-run`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum DryRun {
    /// Make the change.
    #[default]
    #[value(alias = "false")]
    None,
    /// Print the change without sending it.
    #[value(alias = "true")]
    Client,
    /// Also have the API server check the change, without storing it.
    Server,
}

impl DryRun {
    /// Returns what kubectl appends to the result of a command.
    fn suffix(self) -> &'static str {
        match self {
            Self::None => "",
            Self::Client => " (dry run)",
            Self::Server => " (server dry run)",
        }
    }
}

/// The flags of every command that writes.
#[derive(clap::Args)]
pub struct WriteOptions {
    /// Name of the manager used to track field ownership.
    #[arg(long, value_name = "NAME", default_value = "kubectl-lws")]
    field_manager: String,
}

impl WriteOptions {
    /// Returns the parameters for a patch by the plugin.
    pub fn patch_params(&self) -> PatchParams {
        PatchParams {
            field_manager: Some(self.field_manager.clone()),
            ..PatchParams::default()
        }
    }
}

/// The arguments of every command that changes a set.
#[derive(clap::Args)]
pub struct UpdateOptions {
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    write: WriteOptions,
    /// Change a set even if another controller owns it and may undo the change.
    #[arg(long)]
    force: bool,
}

/// Plans an update for every selected object and then applies them, so that nothing changes if one
/// cannot be planned or would be denied. `verb` names the operation in errors.
pub async fn update(
    cluster: &Cluster,
    options: &UpdateOptions,
    dry_run: DryRun,
    verb: &str,
    plan: impl AsyncFn(&ObjectName) -> Result<Update>,
) -> Result<()> {
    let failed = |name: &ObjectName| format!("cannot {verb} {name}");
    let mut updates = Vec::new();
    for name in options.selection.resolve(cluster).await? {
        if !options.force {
            ensure_no_controller(cluster, &name)
                .await
                .with_context(|| failed(&name))?;
        }
        updates.push((plan(&name).await.with_context(|| failed(&name))?, name));
    }
    let store = options.write.patch_params();
    let check = store.clone().dry_run();
    if dry_run == DryRun::None {
        // Dry-run the updates first, so that a denial leaves all objects unchanged. The first
        // update needs no dry run, because nothing is written before it.
        for (update, name) in updates.iter().skip(1) {
            apply(cluster, name, update.clone(), &check, &plan)
                .await
                .with_context(|| failed(name))?;
        }
    }
    let (recording, received) = warnings::record(cluster);
    for (update, name) in updates {
        let applied = match dry_run {
            DryRun::None => apply(&recording, &name, update, &store, &plan).await,
            DryRun::Server => apply(&recording, &name, update, &check, &plan).await,
            DryRun::Client => Ok(update),
        };
        for warning in received.try_iter() {
            output::print_stderr(&format!("warning: {warning}"));
        }
        let update = applied.with_context(|| failed(&name))?;
        let (kind, suffix) = (name.kind.to_string().to_lowercase(), dry_run.suffix());
        output::print_line(&format!("{kind}/{} {}{suffix}", name.name, update.summary))?;
        output::print(&update.details)?;
    }
    Ok(())
}

/// Fails if another controller, such as KServe, owns the set, because it may undo the change.
async fn ensure_no_controller(cluster: &Cluster, name: &ObjectName) -> Result<()> {
    let set = cluster.dynamic_api(name.kind).get(&name.name).await?.object;
    // Do not suggest `--force` for a LeaderWorkerSet that a DisaggregatedSet owns. A later check
    // rejects that update even with `--force`.
    if name.kind == Kind::LeaderWorkerSet && names::parent(&set).is_some() {
        return Ok(());
    }
    let mut owners = set.owner_references().iter();
    if let Some(owner) = owners.find(|owner| owner.controller == Some(true)) {
        bail!(
            "its controller may undo the change; edit {} {} instead, or use --force",
            owner.kind,
            owner.name
        );
    }
    Ok(())
}

/// Applies an update, planning it again after a conflict, and returns the last plan.
async fn apply(
    cluster: &Cluster,
    name: &ObjectName,
    mut update: Update,
    params: &PatchParams,
    plan: &impl AsyncFn(&ObjectName) -> Result<Update>,
) -> Result<Update> {
    let (api, mut retries) = (cluster.dynamic_api(name.kind), 0);
    while let Some(patch) = update.patch.take() {
        match api.patch(&name.name, params, &patch).await {
            Ok(_) => break,
            Err(kube::Error::Api(status)) if status.code == 409 && retries < MAX_RETRIES => {
                retries += 1;
                update = plan(name).await?;
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(update)
}
