//! Tests the startup, shutdown and exit codes of the manager process, without a cluster.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);

fn manager(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_lws-manager"));
    command
        .args(arguments)
        .env_remove("KUBECONFIG")
        .env_remove("KUBERNETES_SERVICE_HOST")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command
}

/// An API server that accepts connections but never responds, and a home directory whose kubeconfig
/// points to it.
struct HangingServer {
    dir: TempDir,
    listener: TcpListener,
    probe_port: u16,
}

impl HangingServer {
    fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        listener.set_nonblocking(true).unwrap();
        let port = listener.local_addr().unwrap().port();
        let kubeconfig = format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: a\n\
             clusters: [{{name: a, cluster: {{server: \"http://127.0.0.1:{port}\"}}}}]\n\
             users: [{{name: a, user: {{token: none}}}}]\n\
             contexts: [{{name: a, context: {{cluster: a, user: a}}}}]\n"
        );
        fs::create_dir(dir.path().join(".kube")).unwrap();
        fs::write(dir.path().join(".kube/config"), kubeconfig).unwrap();
        let probe_port = free_port();
        let config = format!(
            "apiVersion: config.lws.x-k8s.io/v1\nkind: Configuration\n\
             leaderElection: {{leaderElect: false}}\nmetrics: {{bindAddress: \"0\"}}\n\
             health: {{healthProbeBindAddress: \"127.0.0.1:{probe_port}\"}}\n"
        );
        fs::write(dir.path().join("config"), config).unwrap();
        Self {
            dir,
            listener,
            probe_port,
        }
    }

    fn file(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    /// Starts a manager in this home directory. `flag` and `variable` are the servers that
    /// `--kubeconfig` and `KUBECONFIG` point to.
    fn manager(&self, flag: Option<&Self>, variable: Option<&Self>) -> Child {
        let flag = flag.map(|server| format!("--kubeconfig={}", server.file(".kube/config")));
        let config = format!("--config={}", self.file("config"));
        let mut command = manager(&[&config]);
        command.args(flag).env("HOME", self.dir.path());
        if let Some(server) = variable {
            command.env("KUBECONFIG", server.file(".kube/config"));
        }
        let command = command.env("ENABLE_WEBHOOKS", "false");
        command.spawn().unwrap()
    }

    /// Starts a manager and waits until it serves probes.
    fn running_manager(&self) -> Child {
        let process = self.manager(Some(self), None);
        wait_for("the health check", || {
            self.probe_returns("/readyz/shutdown", 200)
        });
        process
    }

    /// Returns whether a client has connected since the last call.
    fn has_connection(&self) -> bool {
        self.listener.accept().is_ok()
    }

    /// Returns the HTTP status line of a probe, if the manager responds.
    fn probe(&self, path: &str) -> Option<String> {
        let mut probe = TcpStream::connect((Ipv4Addr::LOCALHOST, self.probe_port)).ok()?;
        let request = format!("GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
        probe.write_all(request.as_bytes()).ok()?;
        let mut response = String::new();
        probe.read_to_string(&mut response).ok()?;
        response.lines().next().map(str::to_owned)
    }

    fn probe_returns(&self, path: &str, code: u16) -> bool {
        self.probe(path)
            .is_some_and(|line| line.starts_with(&format!("HTTP/1.1 {code}")))
    }
}

fn free_port() -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    listener.local_addr().unwrap().port()
}

fn wait_for(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        sleep(Duration::from_millis(20));
    }
}

fn exit_code(mut process: Child) -> Option<i32> {
    let mut status = None;
    wait_for("the process to exit", || {
        status = process.try_wait().unwrap();
        status.is_some()
    });
    status.and_then(|status| status.code())
}

fn terminate(process: &Child) {
    kill_process(Pid::from_child(process), Signal::TERM).unwrap();
}

#[test]
fn exit_code_distinguishes_usage_and_configuration_errors() {
    let cases: [(&[&str], i32); 3] = [
        (&["--version"], 0),
        (&["--no-such-flag"], 2),
        (&["--config=no/such/file"], 1),
    ];
    for (arguments, expected) in cases {
        let process = manager(arguments).spawn().unwrap();
        assert_eq!(exit_code(process), Some(expected), "{arguments:?}");
    }
}

#[test]
fn shuts_down_cleanly_while_the_api_server_hangs() {
    let server = HangingServer::start();
    let process = server.running_manager();
    terminate(&process);
    assert_eq!(exit_code(process), Some(0));
}

#[test]
fn second_signal_exits_immediately() {
    let server = HangingServer::start();
    let process = server.running_manager();
    terminate(&process);
    wait_for("shutdown to begin", || {
        server.probe_returns("/readyz/shutdown", 500)
    });
    terminate(&process);
    assert_eq!(exit_code(process), Some(1));
}

/// The in-cluster configuration is not covered, because it needs files that only a pod has.
#[test]
fn kubeconfig_precedence_is_flag_then_variable_then_home() {
    let [flag, variable, home] = [(); 3].map(|()| HangingServer::start());
    let cases = [
        ("the flag", Some(&flag), Some(&variable), &flag),
        ("the variable", None, Some(&variable), &variable),
        ("the home directory", None, None, &home),
    ];
    for (source, flag, variable, expected) in cases {
        let process = home.manager(flag, variable);
        wait_for(&format!("a connection through {source}"), || {
            expected.has_connection()
        });
        kill_process(Pid::from_child(&process), Signal::KILL).unwrap();
        assert_eq!(exit_code(process), None);
    }
    fs::remove_dir_all(home.dir.path().join(".kube")).unwrap();
    assert_eq!(exit_code(home.manager(None, None)), Some(1));
}

#[test]
fn failed_login_reveals_neither_its_arguments_nor_its_environment() {
    let mut command = manager(&["--kubeconfig=tests/failing_login.kubeconfig"]);
    let output = command.stderr(Stdio::piped()).output().unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(log.contains("auth exec command"), "{log}");
    assert!(!log.contains("secret-"), "{log}");
}

#[test]
fn refused_connection_is_logged_once_per_watch_with_its_cause_and_address() {
    let home = HangingServer::start();
    let (kubeconfig, log_file) = (home.file(".kube/config"), home.file("log"));
    let address = home.listener.local_addr().unwrap().to_string();
    let text = fs::read_to_string(&kubeconfig).unwrap();
    fs::write(&kubeconfig, text.replace(&address, "127.0.0.1:1")).unwrap();
    let process = manager(&[
        "--kubeconfig",
        &kubeconfig,
        "--config",
        &home.file("config"),
    ])
    .env("ENABLE_WEBHOOKS", "false")
    .stderr(fs::File::create(&log_file).unwrap())
    .spawn()
    .unwrap();
    let read_log = || fs::read_to_string(&log_file).unwrap();
    wait_for("a watch to fail", || read_log().contains("/api/v1/nodes"));
    // The shutdown takes 3 s, in which every watch is retried.
    terminate(&process);
    assert_eq!(exit_code(process), Some(0));
    let log = read_log();
    assert_eq!(log.matches("/api/v1/nodes").count(), 1, "{log}");
    assert!(!log.contains("\tERROR\t"), "{log}");
    for line in log.lines().filter(|line| line.contains("\tWARN\t")) {
        assert!(line.contains("http://127.0.0.1:1/"), "{line}");
        assert!(line.contains("Connection refused"), "{line}");
    }
}
