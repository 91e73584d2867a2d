//! Checks the Dockerfile against the Deployment and the workspace, without a container engine.
//! The real-node suite runs the static release binary in an image like its last stage.

use std::fs;
use std::os::unix::fs::symlink;

use lws_testenv::workspace_root;
use serde_json::Value;

use crate::documents::{Documents, default_chart, read, run};

/// Returns the arguments of each occurrence of an instruction.
fn instructions<'a>(text: &'a str, name: &str) -> Vec<&'a str> {
    let prefix = format!("{name} ");
    text.lines()
        .filter_map(|line| line.strip_prefix(prefix.as_str()))
        .collect()
}

#[test]
fn image_provides_the_command_and_user_that_the_deployments_need() {
    let text = read("Dockerfile");
    let (_, stage) = text.rsplit_once("\nFROM ").expect("a final stage");
    let entrypoint: Value = serde_json::from_str(instructions(stage, "ENTRYPOINT")[0]).unwrap();
    let copied = instructions(stage, "COPY")[0].rsplit(' ').next();
    assert_eq!(copied, entrypoint[0].as_str());

    let manifests = Documents::parse(&read("manifests.yaml"));
    for documents in [&manifests, default_chart()] {
        assert_eq!(documents.container()["command"], entrypoint);
    }
    // Under runAsNonRoot, the kubelet rejects both root and a user name.
    let user = instructions(stage, "USER")[0].split(':').next().unwrap();
    assert!(user.parse::<u32>().is_ok_and(|uid| uid != 0), "{user}");
}

#[test]
fn cargo_finds_the_binary_in_the_build_context() {
    let context = tempfile::tempdir().unwrap();
    let ignore = read(".dockerignore");
    for name in ignore.lines().filter_map(|line| line.strip_prefix('!')) {
        symlink(workspace_root().join(name), context.path().join(name)).unwrap();
    }
    assert!(context.path().join("Cargo.lock").exists());
    let metadata = run(lws_testenv::cargo()
        .args(["metadata", "--no-deps", "--format-version=1"])
        .current_dir(context.path()));
    let metadata: Value = serde_json::from_str(&metadata).unwrap();

    let text = read("Dockerfile");
    let build = instructions(&text, "RUN cargo build")[0];
    // Returns the entry of `list` whose name is the value of `flag` in the build command.
    let find_by_flag = |flag: &str, list: &Value| {
        let name = build
            .split(' ')
            .skip_while(|word| *word != flag)
            .nth(1)
            .unwrap();
        let found = list
            .as_array()
            .unwrap()
            .iter()
            .find(|item| item["name"] == name);
        found
            .unwrap_or_else(|| panic!("{flag} {name} is not in the context"))
            .clone()
    };
    let package = find_by_flag("--package", &metadata["packages"]);
    let binary = find_by_flag("--bin", &package["targets"]);
    assert!(fs::exists(binary["src_path"].as_str().unwrap()).unwrap());
}
