//! Patches the objects that a command selects.

use anyhow::{Context, Result};
use kube::api::{Patch, PatchParams};
use serde_json::Value;

use crate::cluster::{Cluster, Kind};
use crate::names::{ObjectName, Selection};
use crate::output;

/// Number of retries after a conflict, which the controller's status writes often cause.
const MAX_RETRIES: u32 = 10;

/// A planned change to one object.
#[derive(Clone, Debug)]
pub struct Update {
    /// `None` if there is nothing to change.
    pub patch: Option<Patch<Value>>,
    /// The result to print after the object's name, such as "restarted".
    pub summary: String,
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

/// Plans an update for every selected object and then applies them, so that nothing changes if one
/// cannot be planned or would be denied. `verb` names the operation in errors.
pub async fn update(
    cluster: &Cluster,
    selection: &Selection,
    write: &WriteOptions,
    verb: &str,
    plan: impl AsyncFn(&ObjectName) -> Result<Update>,
) -> Result<()> {
    let failed = |name: &ObjectName| format!("cannot {verb} {name}");
    let mut updates = Vec::new();
    for name in selection.resolve(cluster, &Kind::ALL).await? {
        updates.push((plan(&name).await.with_context(|| failed(&name))?, name));
    }
    // The first update needs no dry run: if it is denied, nothing has been changed yet.
    let dry_run = write.patch_params().dry_run();
    for (update, name) in updates.iter().skip(1) {
        apply(cluster, name, update.clone(), &dry_run, &plan)
            .await
            .with_context(|| failed(name))?;
    }
    for (update, name) in updates {
        let summary = apply(cluster, &name, update, &write.patch_params(), &plan)
            .await
            .with_context(|| failed(&name))?;
        let kind = name.kind.to_string().to_lowercase();
        output::print_line(&format!("{kind}/{} {summary}", name.name))?;
    }
    Ok(())
}

/// Applies an update, planning it again after a conflict, and returns its summary.
async fn apply(
    cluster: &Cluster,
    name: &ObjectName,
    mut update: Update,
    params: &PatchParams,
    plan: &impl AsyncFn(&ObjectName) -> Result<Update>,
) -> Result<String> {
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
    Ok(update.summary)
}
