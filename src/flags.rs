//! Command-line flags, in Go's syntax so that upstream's manifests work unchanged.
//!
//! The last occurrence of a flag wins, so a patch can override one by appending it.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::num::NonZeroUsize;

use clap::{ArgAction, Parser, ValueEnum};

use crate::config::{self, ConfigError, Configuration, GoDuration, parse_feature_gates};

/// Runs the controllers and the admission server for LeaderWorkerSets and DisaggregatedSets.
#[derive(Debug, Parser)]
#[command(
    name = "lws-manager",
    disable_version_flag = true,
    args_override_self = true
)]
pub struct Flags {
    /// Path of the configuration file
    #[arg(long, value_name = "FILE", default_value = "")]
    pub config: String,
    /// Print version, build date and commit, and exit
    #[arg(long, value_parser = go_bool, action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "false")]
    pub version: bool,
    /// Path of a kubeconfig; only needed outside a cluster
    #[arg(long, value_name = "FILE", default_value = "")]
    pub kubeconfig: String,
    #[command(flatten)]
    pub overrides: Overrides,
    #[command(flatten)]
    pub concurrency: Concurrency,
    #[command(flatten)]
    pub log: LogFlags,
}

/// Flags that override fields of the configuration file.
#[derive(Debug, Default, clap::Args)]
pub struct Overrides {
    /// Address of the metrics server (deprecated: use metrics.bindAddress) [default: :8443]
    #[arg(long, value_name = "ADDRESS")]
    metrics_bind_address: Option<String>,
    /// Address of the probe server (deprecated: use health.healthProbeBindAddress) [default: :8081]
    #[arg(long, value_name = "ADDRESS")]
    health_probe_bind_address: Option<String>,
    /// Requests per second to the API server [default: 500]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    kube_api_qps: Option<f32>,
    /// Maximum burst of requests to the API server [default: 500]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    kube_api_burst: Option<i32>,
    /// Elect a leader before the controllers start [default: true]
    #[arg(long, value_parser = go_bool, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    leader_elect: Option<bool>,
    /// Time after the last renewal until another replica takes over (deprecated) [default: 15s]
    #[arg(long, value_name = "DURATION")]
    leader_elect_lease_duration: Option<GoDuration>,
    /// Time that the leader keeps trying to renew before giving up (deprecated) [default: 10s]
    #[arg(long, value_name = "DURATION")]
    leader_elect_renew_deadline: Option<GoDuration>,
    /// Interval between attempts to acquire or renew the Lease (deprecated) [default: 2s]
    #[arg(long, value_name = "DURATION")]
    leader_elect_retry_period: Option<GoDuration>,
    /// Lock type; only leases is supported (deprecated) [default: leases]
    #[arg(long, value_name = "KIND")]
    leader_elect_resource_lock: Option<String>,
    /// Name of the Lease (deprecated) [default: b8b2488c.x-k8s.io]
    #[arg(long, value_name = "NAME")]
    leader_elect_resource_name: Option<String>,
    /// Feature gates, such as A=true,B=false; can be repeated, and overrides the configuration file
    #[arg(long, value_name = "GATES", value_parser = parse_feature_gates)]
    feature_gates: Vec<BTreeMap<String, bool>>,
}

/// The maximum number of concurrent reconciles of each controller.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Concurrency {
    /// Maximum concurrent LeaderWorkerSet reconciles
    #[arg(long = "lws-concurrency", value_name = "N", default_value = "4")]
    pub lws: NonZeroUsize,
    /// Maximum concurrent reconciles of groups (a leader pod and its workers)
    #[arg(long = "pod-concurrency", value_name = "N", default_value = "16")]
    pub pod: NonZeroUsize,
    /// Maximum concurrent DisaggregatedSet reconciles
    #[arg(long = "ds-concurrency", value_name = "N", default_value = "4")]
    pub ds: NonZeroUsize,
}

/// Log format and verbosity, with the flag names of controller-runtime.
#[derive(Debug, clap::Args)]
pub struct LogFlags {
    /// Default to console format and debug level instead of JSON and info level
    #[arg(long, value_parser = go_bool, action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "true")]
    pub zap_devel: bool,
    /// Log format; the default depends on --zap-devel
    #[arg(long, value_name = "FORMAT")]
    pub zap_encoder: Option<Encoder>,
    /// Log level: debug, info, error, panic or a positive verbosity; the default depends on
    /// --zap-devel
    #[arg(long, value_name = "LEVEL", value_parser = log_level)]
    pub zap_log_level: Option<LogLevel>,
    /// Ignored; accepted for compatibility with existing manifests
    #[arg(long, value_name = "LEVEL", value_parser = ["info", "error", "panic"])]
    pub zap_stacktrace_level: Option<String>,
    /// Timestamp format
    #[arg(long, value_name = "FORMAT", default_value = "rfc3339")]
    pub zap_time_encoding: TimeEncoding,
    /// Log format; overrides --zap-encoder
    #[arg(long, value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
}

/// Value of `--zap-encoder`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Encoder {
    Json,
    Console,
}

/// Value of `--log-format`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    Json,
    Text,
}

/// Value of `--zap-time-encoding`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TimeEncoding {
    Epoch,
    Millis,
    Nanos,
    Iso8601,
    Rfc3339,
    Rfc3339nano,
}

/// Value of `--zap-log-level`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogLevel {
    Error,
    Info,
    Debug,
    /// A numeric level. Higher is more verbose.
    Verbosity(u8),
}

impl Flags {
    /// Parses the command line. As in Go, long flags may start with a single dash.
    ///
    /// # Errors
    /// Returns a clap error, whose exit code is 0 for `--help` and 2 otherwise.
    pub fn parse_go(args: impl IntoIterator<Item = OsString>) -> Result<Self, clap::Error> {
        let mut args = args.into_iter();
        let program = args.next();
        Self::try_parse_from(program.into_iter().chain(args.map(two_dashes)))
    }
}

/// Converts `-name` to `--name`, and leaves short flags and negative numbers unchanged.
fn two_dashes(arg: OsString) -> OsString {
    match arg.to_str() {
        Some(flag) if matches!(flag.as_bytes(), [b'-', b'a'..=b'z', _, ..]) => {
            format!("-{flag}").into()
        }
        _ => arg,
    }
}

impl Overrides {
    /// Overrides the configuration with the flags that were set.
    ///
    /// # Errors
    /// Fails if the result is invalid, for example because of an unknown feature gate.
    pub fn apply(self, configuration: &mut Configuration) -> Result<(), ConfigError> {
        let Configuration {
            metrics,
            health,
            client_connection,
            leader_election: lease,
            feature_gates,
            ..
        } = configuration;
        set(&mut metrics.bind_address, self.metrics_bind_address);
        set(
            &mut health.health_probe_bind_address,
            self.health_probe_bind_address,
        );
        set(&mut client_connection.qps, self.kube_api_qps);
        set(&mut client_connection.burst, self.kube_api_burst);
        set(&mut lease.leader_elect, self.leader_elect);
        set(&mut lease.lease_duration, self.leader_elect_lease_duration);
        set(&mut lease.renew_deadline, self.leader_elect_renew_deadline);
        set(&mut lease.retry_period, self.leader_elect_retry_period);
        set(&mut lease.resource_lock, self.leader_elect_resource_lock);
        set(&mut lease.resource_name, self.leader_elect_resource_name);
        feature_gates.extend(self.feature_gates.into_iter().flatten());
        config::check(configuration)
    }
}

fn set<T>(field: &mut T, given: Option<T>) {
    if let Some(value) = given {
        *field = value;
    }
}

fn go_bool(text: &str) -> Result<bool, String> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(false),
        other => Err(format!("expected true or false, got {other:?}")),
    }
}

fn log_level(text: &str) -> Result<LogLevel, String> {
    match text.to_ascii_lowercase().as_str() {
        "debug" => Ok(LogLevel::Debug),
        "info" => Ok(LogLevel::Info),
        "error" | "panic" => Ok(LogLevel::Error),
        number => match number.parse::<u8>() {
            Ok(n) if n > 0 => Ok(LogLevel::Verbosity(n)),
            Ok(_) | Err(_) => Err(format!(
                "expected debug, info, error, panic or a number from 1 to 255, got {text:?}"
            )),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(args: &[&str]) -> Result<Flags, clap::Error> {
        Flags::parse_go(["lws-manager"].iter().chain(args).map(OsString::from))
    }

    fn with_overrides(file: &str, args: &[&str]) -> Configuration {
        let text = format!("apiVersion: config.lws.x-k8s.io/v1\nkind: Configuration\n{file}");
        let mut configuration = crate::config::parse(&text).unwrap().configuration;
        let flags = parse(args).unwrap();
        flags.overrides.apply(&mut configuration).unwrap();
        configuration
    }

    #[test]
    fn accepts_go_flag_syntax() {
        for (arg, value) in [
            ("--leader-elect=false", false),
            ("-leader-elect=false", false),
            ("-leader-elect=F", false),
            ("--leader-elect", true),
        ] {
            assert_eq!(parse(&[arg]).unwrap().overrides.leader_elect, Some(value));
        }
        assert_eq!(parse(&["-config", "x.yaml"]).unwrap().config, "x.yaml");
        assert!(parse(&["--version"]).unwrap().version);
        assert!(!parse(&[]).unwrap().version);
        assert!(!parse(&["--zap-devel=false"]).unwrap().log.zap_devel);
        let twice = parse(&["--zap-log-level=2", "--leader-elect", "--zap-log-level=5"]);
        assert_eq!(
            twice.unwrap().log.zap_log_level,
            Some(LogLevel::Verbosity(5))
        );
    }

    #[test]
    fn exit_codes_match_go() {
        for arg in ["--nope", "--lws-concurrency=0", "--leader-elect=perhaps"] {
            assert_eq!(parse(&[arg]).unwrap_err().exit_code(), 2, "{arg}");
        }
        assert_eq!(parse(&["--help"]).unwrap_err().exit_code(), 0);
        assert_eq!(parse(&["-h"]).unwrap_err().exit_code(), 0);
    }

    #[test]
    fn accepts_every_flag() {
        parse(&[
            "--config=c",
            "--metrics-bind-address=:1",
            "--health-probe-bind-address=:2",
            "--kube-api-qps=-1",
            "--kube-api-burst=3",
            "--leader-elect",
            "--leader-elect-lease-duration=15s",
            "--leader-elect-renew-deadline=10s",
            "--leader-elect-retry-period=2s",
            "--leader-elect-resource-lock=leases",
            "--leader-elect-resource-name=n",
            "--kubeconfig=k",
            "--zap-devel",
            "--zap-encoder=json",
            "--zap-log-level=2",
            "--zap-stacktrace-level=error",
            "--zap-time-encoding=rfc3339nano",
            "--feature-gates=A=true",
            "--lws-concurrency=1",
            "--pod-concurrency=1",
            "--ds-concurrency=1",
            "--log-format=text",
        ])
        .unwrap();
    }

    #[test]
    fn flags_override_the_file() {
        let file = "leaderElection: {leaderElect: true, resourceName: test}\nhealth: {healthProbeBindAddress: \":8081\"}\n";
        let both = with_overrides(
            file,
            &["--leader-elect=false", "--health-probe-bind-address=:9443"],
        );
        assert!(!both.leader_election.leader_elect);
        assert_eq!(both.health.health_probe_bind_address, ":9443");
        assert_eq!(both.leader_election.resource_name, "test");

        let metrics = "metrics: {bindAddress: \":7777\"}";
        assert_eq!(with_overrides(metrics, &[]).metrics.bind_address, ":7777");
        let overridden = with_overrides(metrics, &["--metrics-bind-address=:9999"]);
        assert_eq!(overridden.metrics.bind_address, ":9999");

        let gates = with_overrides(
            "featureGates: {AllAlpha: false, AllBeta: true}",
            &["--feature-gates=AllAlpha=true"],
        )
        .feature_gates;
        assert_eq!(
            gates,
            [("AllAlpha".to_owned(), true), ("AllBeta".to_owned(), true)].into()
        );
    }

    #[test]
    fn repeated_feature_gates_add_up() {
        let flags = [
            "--feature-gates=ClaimDeletion=false",
            "--feature-gates=DisruptionPolicy=false",
        ];
        let disabled = crate::discovery::configured(&with_overrides("", &flags)).disabled;
        assert!(disabled.claim_deletion && disabled.disruption_policy);
    }

    #[test]
    fn rejects_unknown_feature_gates() {
        let flags = parse(&["--feature-gates=WorkloadAwareSchedulin=true"]).unwrap();
        let rejected = flags.overrides.apply(&mut Configuration::default());
        let message = rejected.unwrap_err().to_string();
        assert!(
            message.contains("featureGates[WorkloadAwareSchedulin]"),
            "{message}"
        );
    }

    #[test]
    fn parses_log_levels() {
        assert_eq!(log_level("2"), Ok(LogLevel::Verbosity(2)));
        assert_eq!(log_level("panic"), Ok(LogLevel::Error));
        assert!(log_level("0").is_err());
        assert!(log_level("loud").is_err());
    }
}
