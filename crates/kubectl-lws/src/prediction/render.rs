//! Formats the forecast of one set as human-readable text.

use lws_forecast::{
    Capacity, Forecast, Manager, MissingCapacity, NoForecast, Note, PredictedOutcome, Remedy,
    UnknownReason,
};

use super::outcome::{describe, style, with_arrow};
use super::{Entry, Prediction, advice};
use crate::output::{Colors, Style, age, one_line, wrap};

/// The warning for a manager whose Lease has expired.
pub const STOPPED: &str = "The manager of lws is not running, so no policy acts and no group is \
                           replaced. Run kubectl lws doctor.";

/// Text that is wrapped to the width of the terminal.
pub struct Page {
    pub text: String,
    width: usize,
    colors: Colors,
}

impl Page {
    /// Starts a page. Its first line says which controller the forecast assumes, unless that is a
    /// running manager of lws.
    pub fn new(manager: Manager, width: usize, colors: Colors) -> Self {
        let mut page = Self {
            text: String::new(),
            width,
            colors,
        };
        match manager {
            Manager::Running => {}
            Manager::AssumedRunning => page.line(
                "The manager's Lease could not be read. The forecast assumes that lws is running.",
            ),
            Manager::Stopped => page.paragraph(Style::Error, "", STOPPED),
            Manager::Upstream => page.line(
                "The upstream controller manages this cluster. An arrow shows the result with lws \
                 and its policies.",
            ),
        }
        page
    }

    pub fn line(&mut self, text: &str) {
        self.paragraph(Style::Plain, "", text);
    }

    fn paragraph(&mut self, style: Style, prefix: &str, text: &str) {
        let indent = " ".repeat(prefix.len().max(2));
        for line in wrap(text, prefix, &indent, self.width) {
            self.text += &(self.colors.paint(style, &line) + "\n");
        }
    }

    fn row(&mut self, style: Style, title: &str, text: &str) {
        self.paragraph(style, &format!("  {title:<13}"), text);
    }

    fn outcomes(&mut self, forecast: &Forecast, manager: Manager) {
        for (title, now, with_policies) in events(forecast) {
            let text = with_arrow(describe(now), now, with_policies, manager);
            self.row(style(now), title, &text);
        }
    }
}

/// Formats the outcomes of a stored set, and the command that prints the rest.
pub fn summary(
    entry: &Entry,
    manager: Manager,
    flags: &str,
    width: usize,
    colors: Colors,
) -> String {
    let mut page = Page::new(manager, width, colors);
    if let Prediction::Forecast(forecast) = &entry.prediction {
        page.line("If this happened now:");
        page.outcomes(forecast, manager);
    }
    let command = one_line(&format!("kubectl lws forecast {}", entry.target(flags)));
    page.text + &format!("For the details and the remedies, run: {command}\n")
}

/// Formats the outcomes, the free capacity and the remedies. `flags` are the connection flags that
/// the printed commands repeat.
pub fn details(
    entry: &Entry,
    manager: Manager,
    flags: &str,
    width: usize,
    colors: Colors,
) -> String {
    let mut page = Page::new(manager, width, colors);
    let set = format!("{} {}", entry.kind, entry.name);
    let forecast = match &entry.prediction {
        Prediction::Forecast(forecast) => forecast,
        Prediction::NoForecast(reason) => {
            page.line(&format!("{set} {}.", no_forecast(*reason)));
            return page.text;
        }
    };
    let load = match forecast.load_seconds {
        Some(seconds) => format!("loads in about {}", age(seconds)),
        None => "has an unknown load time".to_owned(),
    };
    let when = if entry.is_applied {
        "now"
    } else {
        "once the manifest is applied"
    };
    page.line(&format!("{set} {load}. If this happened {when}:"));
    page.outcomes(forecast, manager);
    let advises_hook = |it: &Remedy| matches!(it, Remedy::AddPreStopHook { .. });
    let seconds = forecast.requests.grace_period_seconds;
    if forecast.requests.has_pre_stop_hook {
        let text = format!("A preStop hook lets running requests finish, for at most {seconds}s.");
        page.row(Style::Success, "Requests", &text);
    } else if !forecast.remedies.iter().any(advises_hook) {
        let text = "No preStop hook: stopping a pod can cut off its requests.";
        page.row(Style::Warning, "Requests", text);
    }
    for it in &forecast.notes {
        page.paragraph(Style::Warning, "", &note(*it, forecast));
    }

    let of_each_role = if forecast.roles > 1 {
        " of each role"
    } else {
        ""
    };
    let estimate = capacity(&forecast.capacity);
    page.line(&format!(
        "Free capacity for one more group{of_each_role}: {estimate}"
    ));
    if let Some(at_once) = &forecast.capacity_in_updating_slices
        && *at_once != forecast.capacity
    {
        let estimate = capacity(at_once);
        page.line(&format!(
            "Free capacity for all slices that update at once: {estimate}"
        ));
    }

    if !forecast.remedies.is_empty() {
        page.line("To improve this:");
    }
    for remedy in &forecast.remedies {
        page.paragraph(
            Style::Plain,
            "  - ",
            &advice::describe(remedy, forecast, manager),
        );
        // A command is not wrapped, so that it can be pasted.
        for line in advice::command(remedy, forecast, &entry.target(flags)) {
            page.text += &format!("      {}\n", one_line(&line));
        }
    }
    page.text
}

/// Lists the title of each event, its outcome now, and its outcome with the advised policies.
pub fn events(forecast: &Forecast) -> [(&'static str, &PredictedOutcome, &PredictedOutcome); 4] {
    let (now, advised) = (&forecast.outcomes, &forecast.with_policies);
    [
        ("Node drain", &now.drain, &advised.drain),
        ("Rollout", &now.rollout, &advised.rollout),
        ("Crash", &now.crash, &advised.crash),
        ("Lost node", &now.lost_node, &advised.lost_node),
    ]
}

fn capacity(capacity: &Capacity) -> String {
    match capacity {
        Capacity::Yes => "yes (estimated).".to_owned(),
        Capacity::Unknown { reason } => format!("unknown. {}", unknown_reason(*reason)),
        Capacity::No { lack: missing } => format!("no (estimated). {}", lack(missing)),
    }
}

/// Says what is unknown, and how the user can find out.
fn unknown_reason(reason: UnknownReason) -> String {
    let try_it = "To find out, add a replica, and see whether its pods are scheduled.";
    let (cause, check) = match reason {
        UnknownReason::Cluster => (
            "The nodes and pods of the whole cluster were not listed.",
            "To find out, run kubectl lws forecast as a user who may list them.",
        ),
        UnknownReason::Quota => (
            "A ResourceQuota could not be read, or may block the group.",
            "To find out, run kubectl describe quota.",
        ),
        UnknownReason::Scheduler => (
            "The estimate does not cover Kueue, scheduling gates, gangs or custom schedulers.",
            try_it,
        ),
        UnknownReason::Devices => (
            "The nodes do not report whether the pods' devices are free.",
            "To find out, compare the ResourceSlices with the ResourceClaims of all namespaces.",
        ),
        UnknownReason::Affinity => (
            "The estimate does not cover pod affinity or topology spread.",
            try_it,
        ),
        UnknownReason::Volumes => ("A volume may be tied to a node or a zone.", try_it),
        UnknownReason::Tolerations => (
            "The pods fit only if admission adds a toleration to them.",
            "To find out, apply the manifest, and look again.",
        ),
        UnknownReason::Termination => (
            "The group fits only once terminating pods are gone.",
            "Run the forecast again then.",
        ),
        UnknownReason::Preemption => (
            "The group fits only by preempting pods of a lower priority.",
            "If those pods may be preempted, the capacity is free.",
        ),
    };
    format!("{cause} {check}")
}

fn lack(lack: &MissingCapacity) -> String {
    let group = |role: &str| match role {
        "" => "A group".to_owned(),
        role => format!("Besides the other added groups, a group of {role}"),
    };
    match lack {
        MissingCapacity::Nodes {
            role,
            pods,
            fitting,
            devices,
        } => {
            let amounts = Vec::from_iter(
                devices
                    .iter()
                    .map(|(name, amount)| format!("{amount} {name}")),
            );
            let size = if amounts.is_empty() {
                String::new()
            } else {
                format!(" (up to {} per pod)", amounts.join(" and "))
            };
            format!(
                "{} needs {pods} pod(s){size}, but the nodes have capacity for {fitting}.",
                group(role)
            )
        }
        MissingCapacity::Domain { role, topology } => {
            format!(
                "{} needs its own {topology} domain, and no free domain is large enough.",
                group(role)
            )
        }
        MissingCapacity::Quota { name, resource } => {
            format!("The ResourceQuota {name} has too little {resource} left.")
        }
        MissingCapacity::LocalVolume => "A volume is tied to a node.".to_owned(),
        MissingCapacity::TerminatingClaim { name } => {
            format!("The PersistentVolumeClaim {name} is being deleted.")
        }
    }
}

fn note(note: Note, forecast: &Forecast) -> String {
    let no_surge_group = "A drain cannot start a new group first, because";
    match note {
        Note::OverridesNotInEffect => {
            "The overrides annotation takes effect at the set's next update. Apply the set again."
                .into()
        }
        Note::GroupsDoNotFit => {
            "The groups of the manifest do not all fit. The outcomes assume that they serve.".into()
        }
        Note::RolloutInProgress => "A rollout is in progress.".into(),
        Note::RolloutHeld => "A pause, a partition or a canary holds a rollout.".into(),
        Note::SurgeEvictionInProgress => "lws is still replacing an evicted group.".into(),
        Note::UnreadyGroups { ready } => {
            format!("Only {ready} of {} groups are ready.", forecast.groups)
        }
        Note::NoSurgeGroupWithoutRestarts => format!("{no_surge_group} restartPolicy is None."),
        Note::NoSurgeGroupUnderKueue => format!("{no_surge_group} Kueue admits the groups."),
        Note::NoSurgeGroupForSubRoles => format!("{no_surge_group} a role has sub-roles."),
        Note::NoSurgeGroupForSelectedGroup => {
            format!("{no_surge_group} a Service selects a single group.")
        }
        Note::OrdinalUnderKarpenter => String::from(
            "Under Karpenter, use waitForReplacementSeconds only with groupIdentity: Hash, or \
             consolidation moves the same group again and again.",
        ),
        Note::LongStartupDeadline { load_seconds } => format!(
            "A start that hangs keeps its nodes until startupDeadlineSeconds. The groups loaded in \
             {}, so set that deadline to about twice the load on a new node.",
            age(load_seconds)
        ),
        Note::TemplateNamesGroup => String::from(
            "The template names a pod of group 0, so no second group can start. Use \
             $(LWS_LEADER_ADDRESS) instead, and look again.",
        ),
        Note::BudgetsUnknown => {
            "The PodDisruptionBudgets could not be listed. One of yours may block a drain.".into()
        }
        Note::UnknownHookDuration {
            grace_period_seconds,
        } => format!(
            "A preStop hook can lengthen an outage by up to the grace period of \
             {grace_period_seconds}s."
        ),
        Note::VolumeMayBeLocal => {
            "If a volume is tied to its node, the model is down until that node returns.".into()
        }
        Note::GroupsMayShareNode => {
            "If the groups share a node, draining or losing that node stops all of them.".into()
        }
        Note::WorkersMayServe => String::from(
            "If the workers take requests too, the policies alone make more requests fail. First \
             read docs/reference/overrides.md#groups-in-which-every-pod-serves.",
        ),
    }
}

/// Says why a set has no forecast, as the rest of a sentence that starts with its name.
pub fn no_forecast(reason: NoForecast) -> &'static str {
    match reason {
        NoForecast::Malformed => "has no forecast, because its spec is invalid",
        NoForecast::Child => "is part of a DisaggregatedSet, whose forecast covers it",
        NoForecast::NoGroups => "has no forecast, because it is scaled to 0",
        NoForecast::TooManyGroups => "has no forecast, because it has over 10,000 groups",
        NoForecast::NotServing => {
            "has no forecast, because it does not serve now. kubectl lws status shows why"
        }
        NoForecast::NotOnDrainedNodes => "has no pod on the drained nodes",
    }
}
