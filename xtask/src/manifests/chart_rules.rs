//! Generates the chart's named templates for the manager's RBAC rules from `config/`.

use anyhow::{Context, Result};

use crate::repository;

/// The generated file, relative to the repository root.
pub const FILE: &str = "charts/lws/templates/_rbac_rules.tpl";
const HEADER: &str =
    "{{- /* Generated from config/ by `cargo xtask manifests`. Do not edit. */}}\n";
/// The template for each paragraph of the rules in `config/rbac/role.yaml`.
const PARAGRAPHS: [&str; 4] = ["claimDeletion", "disruptionPolicy", "gangs", "manager"];
/// The name of each other template, and the role in `config/rbac` that has its rules.
const ROLES: [(&str, &str); 4] = [
    ("proxy", "proxy_role.yaml"),
    ("metricsReader", "metrics_reader.yaml"),
    ("leaderElection", "leader_election_role.yaml"),
    ("certificates", "certificates_role.yaml"),
];
/// The directories in `config/components` that add rules. Each has a template of the same name.
const COMPONENTS: [&str; 2] = ["volcano", "computedomain"];
/// The text that precedes each rule in the patch of a component.
const ADD_RULE: &str = "- op: add\n  path: /rules/-\n  value:\n    ";
/// The `resourceNames` that the chart spells differently. Its Lease can be renamed, and kustomize
/// adds the prefix to the name of the Secret.
const RESOURCE_NAMES: [(&str, &str); 2] = [
    (
        "[b8b2488c.x-k8s.io]",
        r#"[{{ include "lws.leaseName" . | quote }}]"#,
    ),
    ("[webhook-server-cert]", "[lws-webhook-server-cert]"),
];

/// Returns the content of [`FILE`].
pub fn render() -> Result<String> {
    let mut file = HEADER.to_owned();
    let rules = text_after("config/rbac/role.yaml", "\nrules:\n")?;
    let paragraphs = rules.trim_end().splitn(PARAGRAPHS.len(), "\n\n");
    for (name, paragraph) in PARAGRAPHS.into_iter().zip(paragraphs) {
        file.push_str(&define(name, &format!("{paragraph}\n")));
    }
    for (name, role) in ROLES {
        let rules = text_after(&format!("config/rbac/{role}"), "\nrules:\n")?;
        file.push_str(&define(name, &rules));
    }
    for name in COMPONENTS {
        let path = format!("config/components/{name}/role_patch.yaml");
        let mut rules = String::new();
        for rule in repository::read(path.as_str())?.split(ADD_RULE).skip(1) {
            rules.push_str("- ");
            rules.push_str(&rule.replace("\n    ", "\n  "));
        }
        file.push_str(&define(name, &rules));
    }
    for (in_config, in_chart) in RESOURCE_NAMES {
        file = file.replace(in_config, in_chart);
    }
    Ok(file)
}

/// Returns the rest of a file. The rules are copied as text to keep the comments that explain them.
fn text_after(path: &str, marker: &str) -> Result<String> {
    let text = repository::read(path)?;
    let (_, rest) = text
        .split_once(marker)
        .with_context(|| format!("{path} lacks {marker:?}"))?;
    Ok(rest.to_owned())
}

fn define(name: &str, rules: &str) -> String {
    format!("\n{{{{- define \"lws.rules.{name}\" -}}}}\n{rules}{{{{- end }}}}\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generated;

    #[test]
    fn chart_has_the_rules_of_the_kustomization() {
        generated::check(vec![(FILE.to_owned(), render().unwrap())], "manifests").unwrap();
    }
}
