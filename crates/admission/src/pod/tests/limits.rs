//! The size limit of the patch. Pods are built from their name and group size; see [`Pod`].

use serde_json::{Value, json};

use super::{Denial, Pod};

fn tpu_containers(count: usize, port: &str) -> Value {
    let container = json!({
        "resources": {"limits": {"google.com/tpu": "4"}},
        "env": [{"name": "TPU_PROCESS_PORT", "value": port}],
    });
    vec![container; count].into()
}

#[test]
fn denies_pods_whose_patch_would_be_too_large() {
    let long = "8".repeat(100_000);
    let leader = |size| Pod::leader("demo-0", size);
    let tpu = |size, count, port| leader(size).containers(tpu_containers(count, port));
    let plain = |count| leader(2).containers(vec![json!({"name": "c"}); count].into());
    for (case, pod) in [
        ("long port", tpu(20_000, 1, long.as_str())),
        (
            "subgroup",
            tpu(20_000, 1, &long).annotation("subgroup-size", "10000"),
        ),
        ("long subdomain", tpu(20_000, 1, "1").subdomain(&long)),
        ("many TPU containers", tpu(1, 5_000, "1")),
        (
            "huge size",
            tpu(2, 1, "1").annotation("size", &i64::MAX.to_string()),
        ),
        ("many containers", plain(5_000)),
        (
            "long address",
            plain(100).annotation("leader-address", &long),
        ),
        (
            "escaped address",
            plain(2).annotation("leader-address", &"\u{1}".repeat(100_000)),
        ),
        (
            "padded size",
            plain(100).annotation("size", &format!("{}2", "0".repeat(100_000))),
        ),
        (
            "long topology",
            plain(1).annotation("exclusive-topology", &long.repeat(6)),
        ),
    ] {
        assert!(matches!(pod.denial(), Denial::TooLarge { .. }), "{case}");
    }
}

#[test]
fn admits_a_tpu_slice_of_thousands_of_hosts() {
    let name = "n".repeat(50);
    let pod = Pod::leader(&format!("{name}-0"), 4096).subdomain(&name);
    let pod = pod.containers(tpu_containers(1, "8476")).admit();
    let hosts = pod.variable("containers/0", "TPU_WORKER_HOSTNAMES");
    assert_eq!(hosts.split(',').count(), 4096);
}

#[test]
fn deduplicates_a_long_environment_in_order() {
    let env: Value = (0..20_000)
        .map(|i| json!({"name": format!("V{}", i % 19_000)}))
        .collect();
    let pod = Pod::leader("demo-0", 2).containers(json!([{"env": env}]));
    let env = pod.admit().env("containers/0");
    assert!(
        env.into_iter()
            .skip(3)
            .eq((0..19_000).map(|i| format!("V{i}=<unset>")))
    );
}
