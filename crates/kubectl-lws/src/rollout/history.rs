//! `kubectl lws rollout history` and `undo`: list, compare and restore revisions.

mod fetch;

use anyhow::{Context, Result, anyhow, bail};
use kube::api::Patch;
use serde::Serialize;
use serde_json::Value;
use similar::TextDiff;

pub use self::fetch::fetch;
use crate::cluster::Cluster;
use crate::names::Selection;
use crate::output::{self, Colors, Format, Style, Table};
use crate::pause::PAUSED;
use crate::update::Update;

const LIMIT_HINT: &str =
    "revisions that are no longer in use are kept only up to spec.revisionHistoryLimit";

/// Arguments of `kubectl lws rollout history`.
#[derive(clap::Args)]
#[command(after_help = "Examples:
  kubectl lws rollout history llm                          List the revisions
  kubectl lws rollout history llm --revision 2             Show the templates of revision 2
  kubectl lws rollout history llm --diff 1                 Show what changed since revision 1
  kubectl lws rollout history llm --diff 1 --revision 2    Compare revisions 1 and 2")]
pub struct Arguments {
    #[command(flatten)]
    selection: Selection,
    /// Show the templates of this revision.
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = clap::value_parser!(i64).range(1..))]
    revision: Option<i64>,
    /// Show the changes from this revision to --revision, or to the current spec.
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = clap::value_parser!(i64).range(1..))]
    diff: Option<i64>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t, conflicts_with = "diff")]
    output: Format,
}

/// The revisions of a LeaderWorkerSet or DisaggregatedSet.
pub struct History {
    /// The stored revisions, oldest first.
    entries: Vec<Entry>,
    /// The templates in the current spec. They have no revision in `entries` if the API server
    /// rejected them in the controller's dry run.
    live: Value,
    /// Groups below this index are not updated.
    partition: i32,
    /// Whether the rollout is paused. Rolling back to any revision also resumes it.
    is_paused: bool,
}

/// A revision. Its fields define the JSON and YAML output.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Entry {
    revision: i64,
    /// The value of the revision label on this revision's pods.
    hash: String,
    is_current: bool,
    is_in_use: bool,
    /// Whether this is the latest revision, other than the current one, whose rollout has finished.
    #[serde(skip)]
    is_previous: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    change_cause: Option<String>,
    /// The pod templates and related fields, or an error if the stored data is unusable.
    #[serde(skip)]
    templates: Result<Value, String>,
    /// The patch that restores the revision, or the reason why there is none.
    #[serde(skip)]
    undo: Result<Patch<Value>, String>,
}

/// Runs `rollout history`.
pub async fn run(cluster: &Cluster, arguments: &Arguments, colors: Colors) -> Result<()> {
    let mut reports = Vec::new();
    for name in arguments.selection.resolve(cluster).await? {
        let failed = || format!("cannot show the history of {name}");
        let history = fetch(cluster, &name).await.with_context(failed)?;
        let report = history.render(arguments, colors).with_context(failed)?;
        reports.push(match arguments.output {
            Format::Table | Format::Wide => format!("{name}\n{report}"),
            Format::Json | Format::Yaml => report,
        });
    }
    output::print(&reports.join(arguments.output.separator()))
}

impl History {
    /// Plans a rollback to revision `number`, or if it is 0, to the latest other revision whose
    /// rollout has finished.
    pub fn undo(&self, number: i64) -> Result<Update> {
        let entry = self.undo_target(number)?;
        let number = entry.revision;
        if entry.is_current {
            let mut summary = format!("unchanged: revision {number} is already current");
            if self.is_paused {
                summary += &format!("; {PAUSED}");
            }
            return Ok(Update {
                patch: None,
                summary,
                details: String::new(),
            });
        }
        let patch = Some(entry.undo.clone().map_err(anyhow::Error::msg)?);
        let mut summary = format!("rolled back to revision {number}");
        if self.is_paused {
            summary += " and resumed";
        }
        if self.partition > 0 {
            summary += &format!(
                "; groups below partition {} are not updated",
                self.partition
            );
        }
        Ok(Update {
            patch,
            summary,
            details: String::new(),
        })
    }

    /// Plans a rollback like [`Self::undo`], and shows how it changes the templates.
    pub fn undo_with_diff(&self, number: i64, colors: Colors) -> Result<Update> {
        let mut update = self.undo(number)?;
        if update.patch.is_some() {
            let target = self.undo_target(number)?.revision;
            update.details = self.diff(None, Some(target), colors)?;
        }
        Ok(update)
    }

    fn undo_target(&self, number: i64) -> Result<&Entry> {
        if number != 0 {
            return self.find(number);
        }
        if self.entries.iter().all(|entry| entry.is_current) {
            bail!("there is no previous revision; {LIMIT_HINT}");
        }
        // The revision before the current one may be the very one that the user has rejected.
        self.entries.iter().rfind(|entry| entry.is_previous).with_context(|| {
            let revisions = Vec::from_iter(self.entries.iter().map(|it| it.revision));
            format!(
                "no other revision is known to have finished its rollout; compare the revisions \
                 {revisions:?} with `rollout history`, and choose one with --to-revision"
            )
        })
    }

    fn find(&self, number: i64) -> Result<&Entry> {
        if let Some(entry) = self.entries.iter().rfind(|entry| entry.revision == number) {
            return Ok(entry);
        }
        let known: Vec<_> = self.entries.iter().map(|entry| entry.revision).collect();
        Err(anyhow!(
            "revision {number} not found; the available revisions are {known:?}"
        ))
    }

    /// Returns the templates of a revision, or those of the spec, with sorted keys.
    fn templates(&self, number: Option<i64>) -> Result<Value> {
        let mut templates = match number {
            Some(number) => self
                .find(number)?
                .templates
                .clone()
                .map_err(anyhow::Error::msg)?,
            None => self.live.clone(),
        };
        templates.sort_all_objects();
        Ok(templates)
    }

    fn render(&self, arguments: &Arguments, colors: Colors) -> Result<String> {
        match (arguments.diff, arguments.revision) {
            (Some(from), to) => self.diff(Some(from), to, colors),
            (None, Some(number)) => {
                let templates = self.templates(Some(number))?;
                let yaml = output::yaml(&templates)?;
                output::format(&templates, arguments.output, || yaml)
            }
            (None, None) => output::format(&self.entries, arguments.output, || self.table(colors)),
        }
    }

    fn table(&self, colors: Colors) -> String {
        let mut table = Table::new(&["REVISION", "HASH", "STATUS", "CHANGE-CAUSE"]);
        for entry in &self.entries {
            let status = match (entry.is_current, entry.is_in_use) {
                (true, _) => "Current",
                (false, true) => "InUse",
                (false, false) => "Unused",
            };
            table.row(vec![
                entry.revision.to_string().into(),
                entry.hash.as_str().into(),
                status.into(),
                entry.change_cause.as_deref().unwrap_or("<none>").into(),
            ]);
        }
        table.render(colors)
    }

    /// Compares two revisions. `None` stands for the current spec.
    fn diff(&self, from: Option<i64>, to: Option<i64>, colors: Colors) -> Result<String> {
        let old = serde_saphyr::to_string(&self.templates(from)?)?;
        let new = serde_saphyr::to_string(&self.templates(to)?)?;
        if old == new {
            return Ok("No differences.\n".to_owned());
        }
        let title = |number: Option<i64>| match number {
            Some(number) => format!("revision {number}"),
            None => "current".to_owned(),
        };
        let diff = TextDiff::from_lines(&old, &new)
            .unified_diff()
            .header(&title(from), &title(to))
            .to_string();
        let lines = diff.lines().map(|line| {
            let style = match line.chars().next() {
                Some('+') => Style::Success,
                Some('-') => Style::Error,
                _ => Style::Plain,
            };
            match enclosing_key(&old, line) {
                Some(key) => output::one_line(&format!("{line} {key}")) + "\n",
                None => colors.paint(style, line) + "\n",
            }
        });
        Ok(lines.collect())
    }
}

/// Returns the top-level key of `yaml`, such as a role's name, that contains the start of a diff
/// hunk. Returns `None` if `header` is not a hunk header, or if the hunk already shows the key.
fn enclosing_key<'a>(yaml: &'a str, header: &str) -> Option<&'a str> {
    let (start, _) = header.strip_prefix("@@ -")?.split_once(',')?;
    let start: usize = start.parse().ok()?;
    let (number, key) = (1..=start)
        .zip(yaml.lines())
        .filter(|(_, line)| !line.is_empty() && !line.starts_with(' '))
        .last()?;
    if number == start {
        return None;
    }
    Some(key)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Builds a history in which revision N has the image `vN` and the undo patch `N`.
    fn history(numbers: &[i64], current: i64) -> History {
        let templates = |number| json!({"image": format!("v{number}"), "size": 2});
        let entries = numbers.iter().map(|&number| Entry {
            revision: number,
            hash: format!("h{number}"),
            is_current: number == current,
            is_in_use: number > 1,
            is_previous: Some(&number) == numbers.iter().rfind(|it| **it != current),
            change_cause: (number == 1).then(|| "first".to_owned()),
            templates: Ok(templates(number)),
            undo: Ok(Patch::Merge(number.into())),
        });
        History {
            entries: entries.collect(),
            live: templates(current),
            partition: 0,
            is_paused: false,
        }
    }

    #[test]
    fn undo_selects_the_requested_or_the_previous_revision() {
        for (current, requested, expected) in [
            (4, 0, Some(3)),
            (4, 1, Some(1)),
            (4, 4, None),
            // The spec has no revision, so the newest one is the previous one.
            (5, 0, Some(4)),
        ] {
            let update = history(&[1, 3, 4], current).undo(requested).unwrap();
            assert_eq!(
                update.patch,
                expected.map(|number| Patch::Merge(json!(number)))
            );
        }
    }

    #[test]
    fn undo_skips_a_revision_that_never_finished_its_rollout() {
        let mut history = history(&[1, 2, 3], 3);
        history.entries[1].is_previous = false;
        let error = history.undo(0).unwrap_err().to_string();
        assert!(error.contains("[1, 2, 3]") && error.contains("--to-revision"));
        history.entries[0].is_previous = true;
        assert_eq!(
            history.undo(0).unwrap().summary,
            "rolled back to revision 1"
        );
        assert_eq!(
            history.undo(2).unwrap().summary,
            "rolled back to revision 2"
        );
    }

    #[test]
    fn dry_run_of_undo_shows_the_change_from_the_current_spec() {
        let history = history(&[1, 2, 3], 3);
        let details = |number| {
            let update = history.undo_with_diff(number, Colors::default());
            update.unwrap().details
        };
        let diff =
            "--- current\n+++ revision 2\n@@ -1,2 +1,2 @@\n-image: v3\n+image: v2\n size: 2\n";
        assert_eq!(details(0), diff);
        assert_eq!(details(3), "");
    }

    #[test]
    fn undo_explains_a_missing_revision() {
        let error = |numbers: &[i64], requested| {
            history(numbers, 4).undo(requested).unwrap_err().to_string()
        };
        assert_eq!(
            error(&[1, 4], 2),
            "revision 2 not found; the available revisions are [1, 4]"
        );
        assert!(error(&[4], 0).contains("spec.revisionHistoryLimit"));
    }

    #[test]
    fn undo_mentions_a_pause_and_a_partition() {
        for (is_paused, partition, requested, ending) in [
            (false, 0, 1, "rolled back to revision 1"),
            (true, 0, 1, "rolled back to revision 1 and resumed"),
            (false, 3, 1, "1; groups below partition 3 are not updated"),
            (true, 0, 2, "is already current; the rollout is paused"),
        ] {
            let history = History {
                partition,
                is_paused,
                ..history(&[1, 2], 2)
            };
            let summary = history.undo(requested).unwrap().summary;
            assert!(summary.ends_with(ending), "{summary}");
        }
    }

    #[test]
    fn diff_names_the_changed_role() {
        let role = |image: &str| json!({"a": 1, "b": 1, "c": 1, "d": 1, "image": image});
        let mut history = history(&[1], 2);
        history.entries[0].templates = Ok(json!({"decode": role("v1"), "prefill": role("v1")}));
        history.live = json!({"decode": role("v1"), "prefill": role("v2")});
        let diff = history.diff(Some(1), None, Colors::default()).unwrap();
        assert!(diff.contains(" @@ prefill:\n"), "{diff}");
    }

    #[test]
    fn lists_and_compares_revisions() {
        let (history, colors) = (history(&[1, 2, 3], 3), Colors::default());
        let table = "REVISION   HASH   STATUS    CHANGE-CAUSE\n\
                     1          h1     Unused    first\n\
                     2          h2     InUse     <none>\n\
                     3          h3     Current   <none>\n";
        assert_eq!(history.table(colors), table);
        let diff =
            "--- revision 1\n+++ current\n@@ -1,2 +1,2 @@\n-image: v1\n+image: v3\n size: 2\n";
        assert_eq!(history.diff(Some(1), None, colors).unwrap(), diff);
        assert!(
            history
                .diff(Some(1), Some(2), colors)
                .unwrap()
                .contains("+image: v2")
        );
        assert_eq!(
            history.diff(Some(3), None, colors).unwrap(),
            "No differences.\n"
        );
        assert!(history.diff(Some(1), Some(9), colors).is_err());
    }
}
