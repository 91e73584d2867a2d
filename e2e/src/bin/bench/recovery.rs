//! Measures how fast a real vLLM group recovers from a killed rank, and draws the result.

use anyhow::{Context, Result};
use lws_testenv::{ManagerOptions, Options, Vllm};

use crate::report::{Limit, Measurement};

const RUNNING: &str = "kill to new containers running";
const SERVING: &str = "kill to first answer";
/// The left edge and the maximum width of a bar, in pixels.
const LEFT: f64 = 170.0;
const WIDTH: f64 = 480.0;

/// Kills a rank of `examples/vllm/production.yaml`. The baseline is the same group without
/// `failurePolicy`.
pub fn measure(cluster: &Options, manager: &ManagerOptions) -> Result<Vec<Measurement>> {
    let vllm = Vllm::start(cluster.clone(), manager.clone())?;
    let target = vllm.env().target();
    cluster.progress.report("vLLM with failurePolicy");
    target.apply(&vllm.example("production.yaml", 1)?)?;
    let with = vllm.fail_rank("SIGKILL", cluster.progress)?;

    cluster.progress.report("vLLM without failurePolicy");
    let patch = r#"--patch={"spec": {"failurePolicy": null}}"#;
    target.kubectl(&["patch", "lws/vllm", "--type=merge", patch])?;
    let without = vllm.fail_rank("SIGKILL", cluster.progress)?;
    Ok(vec![
        Measurement::seconds(RUNNING, with.running.as_secs_f64())
            .baseline(without.running.as_secs_f64())
            .limit(Limit::TimesBaseline(0.2)),
        Measurement::seconds(SERVING, with.serving.as_secs_f64())
            .baseline(without.serving.as_secs_f64()),
    ])
}

/// Returns an SVG bar chart. Fails unless `results` include those of [`measure`].
pub fn chart(results: &[Measurement]) -> Result<String> {
    let find = |name| {
        let result = results.iter().find(|result| result.name == name);
        result
            .and_then(|result| Some([result.baseline?, result.value]))
            .context("--chart needs --case vllm-recovery")
    };
    let (running, serving) = (find(RUNNING)?, find(SERVING)?);
    let scale = WIDTH / serving[0].max(serving[1]);
    let mut bars = String::new();
    for (row, label) in ["Without", "With"].into_iter().enumerate() {
        let (running, serving) = (running[row], serving[row]);
        let (middle, end) = (running * scale, serving * scale);
        let y = 48 + 52 * row;
        bars += &format!(
            r#"  <g transform="translate({LEFT} {y})">
    <text x="-12" y="17" text-anchor="end">{label} failurePolicy</text>
    <rect class="load" width="{end:.0}" height="24"/>
    <rect class="replace" width="{middle:.0}" height="24"/>
    <text x="{middle:.0}" y="40" text-anchor="middle">{running:.0} s</text>
    <text x="{end:.0}" dx="8" y="17">{serving:.0} s</text>
  </g>
"#
        );
    }
    Ok(include_str!("recovery.svg").replace("  <!-- bars -->\n", &bars))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bars_are_scaled_to_the_slowest_recovery() {
        let results = [
            Measurement::seconds(RUNNING, 10.0).baseline(80.0),
            Measurement::seconds(SERVING, 50.0).baseline(120.0),
        ];
        let svg = chart(&results).unwrap();
        for width in [40, 200, 320, 480] {
            assert!(svg.contains(&format!(r#"width="{width}""#)), "{svg}");
        }
        assert!(chart(&[]).is_err());
    }
}
