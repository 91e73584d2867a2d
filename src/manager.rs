//! Starts and stops the components of the manager.
//!
//! There are two Tokio runtimes. Everything that decodes watched objects or takes the cache lock
//! runs on `controllers`. The Lease, probes and servers run on `serving`, so they stay responsive
//! however busy the controllers are.

use std::error::Error;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use jiff::Timestamp;
use kube::Client;
use lws_runtime::{Runtime, error_chain};
use lws_webhook::{Tls, TlsError};
use tokio::runtime::{Builder, Handle};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tokio_util::context::TokioContext;
use tokio_util::sync::CancellationToken;

use crate::api_writer::ApiWriter;
use crate::client::{ClientError, Clients};
use crate::config::{ConfigError, Configuration, FeatureGates};
use crate::controller::Context;
use crate::discovery::Discovery;
use crate::events::{EventRecorder, EventSink};
use crate::fence::Fence;
use crate::flags::{Concurrency, Flags};
use crate::health::Health;
use crate::leader_election::{Election, ElectionMetrics, LeaseError};
use crate::limiter::Limiter;
use crate::metrics::{Authorizer, Metrics, MetricsError, MetricsServer};
use crate::runtime::SharedRuntime;
use crate::watches::Watches;
use crate::webhooks::{WebhookError, Webhooks, cert_source};
use crate::{client, config, controller, discovery, health, listen, signals, version};

/// Threads per Tokio runtime, regardless of the CPU count. Heavy work uses blocking threads, and a
/// second thread would cost about 10% more CPU, because Tokio wakes it to steal short tasks.
const WORKER_THREADS: usize = 1;
/// The stack size of each thread. It is large, because nested templates are processed recursively.
const STACK_SIZE: usize = 8 << 20;
const SYNC_TIMEOUT: Duration = Duration::from_secs(120);
/// How often a replica without the Lease discards old tombstones (records of deleted objects) from
/// its cache.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(60);
/// Time that a graceful shutdown waits for running reconciles. The next two timeouts are for
/// posting the queued events and for releasing the Lease.
const RECONCILES_TIMEOUT: Duration = Duration::from_secs(5);
const EVENTS_TIMEOUT: Duration = Duration::from_secs(1);
const RELEASE_TIMEOUT: Duration = Duration::from_millis(1500);
/// Minimum time that the servers keep accepting requests after a shutdown begins.
const LISTENER_GRACE: Duration = Duration::from_secs(3);
/// Deadline for the whole shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(7800);

/// An error that makes the process exit.
#[derive(Debug, thiserror::Error)]
pub enum ManagerError {
    /// The configuration is invalid.
    #[error("unable to load the configuration")]
    Config(#[from] ConfigError),
    /// The API client could not be created.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The signal handlers could not be installed.
    #[error("could not listen for signals")]
    Signals(#[source] std::io::Error),
    /// The probe server failed.
    #[error("could not serve probes on {address}")]
    Probes {
        /// The value of `health.healthProbeBindAddress`.
        address: String,
        /// The error from binding the address.
        source: std::io::Error,
    },
    /// The `tls` configuration is invalid.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The metrics could not be registered or served.
    #[error(transparent)]
    Metrics(#[from] MetricsError),
    /// The webhook server failed.
    #[error(transparent)]
    Webhooks(#[from] WebhookError),
    /// An initial LIST did not complete in time.
    #[error("caches did not sync within {}s", SYNC_TIMEOUT.as_secs())]
    Sync,
    /// Leader election is misconfigured, or the Lease was lost.
    #[error(transparent)]
    Lease(#[from] LeaseError),
    /// A long-running task panicked.
    #[error("a background task panicked")]
    Panic,
}

/// Runs the manager until it receives a termination signal.
///
/// # Errors
/// Fails if a component cannot start or stops with a [`ManagerError`].
pub fn run(flags: Flags) -> Result<(), Box<dyn Error + Send + Sync>> {
    let Concurrency { lws, pod, ds } = &flags.concurrency;
    // Allow one blocking thread per concurrent reconcile, plus 64 for other work such as DNS
    // lookups.
    let blocking_threads = lws.get() + pod.get() + ds.get() + 64;
    let controllers = tokio_runtime("controllers")
        .max_blocking_threads(blocking_threads)
        .build()?;
    let serving = tokio_runtime("serving").build()?;
    let result = serving.block_on(serve(flags, controllers.handle()));
    // Leak the Tokio runtimes, because dropping them would wait for running reconciles and make
    // their timers panic. The process is about to exit, and a reconcile can safely be interrupted
    // at any point.
    std::mem::forget((serving, controllers));
    Ok(result?)
}

fn tokio_runtime(name: &str) -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder
        .worker_threads(WORKER_THREADS)
        .thread_name(name)
        .thread_stack_size(STACK_SIZE)
        .enable_all();
    builder
}

/// Interprets the `ENABLE_WEBHOOKS` environment variable.
fn has_webhooks(enabled: Option<&str>) -> bool {
    enabled != Some("false")
}

async fn serve(flags: Flags, controllers: &Handle) -> Result<(), ManagerError> {
    let has_webhooks = has_webhooks(std::env::var("ENABLE_WEBHOOKS").ok().as_deref());
    let loaded = config::load(&flags.config)?;
    if loaded.is_deprecated_version {
        tracing::warn!(target: "setup", "configuration API version config.lws.x-k8s.io/v1alpha1 is deprecated and will be removed in a future release; use config.lws.x-k8s.io/v1");
    }
    let mut configuration = loaded.configuration;
    tracing::info!(target: "setup", config = configuration.to_yaml(), "Successfully loaded configuration");
    flags.overrides.apply(&mut configuration)?;
    let gates = FeatureGates::effective(&configuration.feature_gates);
    tracing::info!(
        target: "setup",
        gitVersion = version::GIT_VERSION, buildDate = version::BUILD_DATE, gitCommit = version::GIT_COMMIT, userAgent = version::user_agent(),
        featureGates = %gates,
        "Initializing"
    );
    let metrics = Arc::new(Metrics::new().map_err(MetricsError::from)?);
    metrics
        .register_features(&gates)
        .map_err(MetricsError::from)?;
    let clients = client::connect(&flags.kubeconfig, &metrics).await?;
    let stop = signals::listen().map_err(ManagerError::Signals)?;
    Manager::start(
        &configuration,
        &clients,
        &metrics,
        flags.concurrency,
        has_webhooks,
        controllers,
        stop.clone(),
    )
    .await?
    .run_until(stop)
    .await
}

/// The running components.
struct Manager {
    health: Arc<Health>,
    /// Blocks writes while this replica does not hold the Lease.
    fence: Fence,
    /// Receives the fatal errors of components.
    fatal_errors: mpsc::Receiver<ManagerError>,
    controllers: JoinHandle<()>,
    events: JoinHandle<()>,
    close_events: CancellationToken,
    election: JoinHandle<()>,
    release: CancellationToken,
    webhooks: JoinHandle<()>,
    metrics_server: JoinHandle<()>,
    close_listeners: CancellationToken,
}

impl Manager {
    /// Starts every component. Probes come first, so that the kubelet does not restart a manager
    /// that is still listing. Watches and webhooks run on every replica, and only reconciles wait
    /// for the Lease.
    async fn start(
        configuration: &Configuration,
        clients: &Clients,
        metrics: &Arc<Metrics>,
        concurrency: Concurrency,
        has_webhooks: bool,
        controllers: &Handle,
        stop: CancellationToken,
    ) -> Result<Self, ManagerError> {
        let (fatal_errors, fatal_errors_rx) = mpsc::channel(8);
        let health = Arc::new(Health::default());
        start_probes(configuration, &health, &fatal_errors).await?;
        let close_listeners = CancellationToken::new();
        let tls = Tls::from_config(
            &configuration.tls.min_version,
            &configuration.tls.cipher_suites,
        )?;
        let closed = || close_listeners.clone().cancelled_owned();
        let metrics_server = serve_metrics(configuration, &tls, clients, metrics, closed()).await?;

        let fence = if configuration.leader_election.leader_elect {
            Fence::pending()
        } else {
            Fence::open()
        };
        let recorder = EventRecorder::new(metrics.clone());
        let close_events = CancellationToken::new();
        let sink = EventSink::new(clients.requests.clone());
        let post_events = recorder
            .clone()
            .run(sink, fence.clone(), close_events.clone());
        let events = spawn_on(controllers, &fatal_errors, post_events.map(Ok));

        let Concurrency { lws, pod, ds } = concurrency;
        let runtime = Arc::new(SharedRuntime::new(lws.get(), pod.get(), ds.get()));
        metrics.register_runtime(&runtime);
        let capabilities = discovery::configured(configuration);
        discovery::log(capabilities);
        let watches = Watches {
            client: clients.watches.clone(),
            runtime: runtime.clone(),
            recorder: recorder.clone(),
        };
        let start_discovery =
            Discovery::start(capabilities, clients.requests.clone(), watches.clone());
        // Run discovery in the controllers' Tokio runtime, so that the watches that it spawns run
        // there too.
        let discovery = TokioContext::new(start_discovery, controllers.clone()).await;
        let watches = {
            let _context = controllers.enter();
            watches.start()
        };
        spawn(&fatal_errors, watches.join_all().map(|_| Ok(())));
        let maintenance = maintain_cache(runtime.clone(), health.clone());
        spawn_on(controllers, &fatal_errors, maintenance);

        let config::Webhook { host, port, .. } = &configuration.webhook;
        let webhooks = if has_webhooks {
            // Post eviction events even without the Lease, because only the replica that receives
            // an eviction knows about it.
            let recorder = EventRecorder::new(metrics.clone());
            let sink = EventSink::new(clients.requests.clone());
            let post_events = recorder
                .clone()
                .run(sink, Fence::open(), close_events.clone());
            spawn_on(controllers, &fatal_errors, post_events.map(Ok));
            let webhooks = Webhooks {
                // The range was checked when the configuration was loaded.
                listen: (host.clone(), u16::try_from(*port).unwrap_or_default()),
                tls,
                source: cert_source(configuration),
                runtime: runtime.clone(),
                recorder,
                capabilities: discovery.capabilities(),
            };
            let (client, health) = (clients.serving.clone(), health.clone());
            let (metrics, closed) = (metrics.clone(), closed());
            spawn(&fatal_errors, async move {
                Ok(webhooks.serve(&client, &health, metrics, closed).await?)
            })
        } else {
            health.set_webhooks_ready(true);
            health.set_ca_injected(true);
            tokio::spawn(closed())
        };

        spawn_on(controllers, &fatal_errors, discovery.poll().map(Ok));

        let elected = CancellationToken::new();
        let release = CancellationToken::new();
        let election = elect(
            configuration,
            clients,
            metrics,
            &fence,
            &fatal_errors,
            elected.clone(),
            release.clone().cancelled_owned(),
        )?;
        let config::ClientConnection { qps, burst } = configuration.client_connection;
        let limiter = Limiter::new(qps, burst);
        let writer = ApiWriter::new(clients.requests.clone(), limiter, fence.clone());
        let context = Context {
            runtime: runtime.clone(),
            writer,
            recorder,
            create_failures: controller::CreateFailures::new(clients.requests.clone(), runtime),
            memory: controller::MemoryReservations::default(),
            metrics: metrics.clone(),
        };
        let controllers = spawn_on(
            controllers,
            &fatal_errors,
            reconcile(context, elected, stop),
        );
        tokio::spawn(log_server_version(clients.election.clone()));
        tracing::info!(target: "setup", "starting manager");
        Ok(Self {
            health,
            fence,
            fatal_errors: fatal_errors_rx,
            controllers,
            events,
            close_events,
            election,
            release,
            webhooks,
            metrics_server,
            close_listeners,
        })
    }

    /// Waits for a fatal error or a graceful shutdown.
    async fn run_until(mut self, stop: CancellationToken) -> Result<(), ManagerError> {
        tokio::select! {
            biased;
            Some(error) = self.fatal_errors.recv() => Err(error),
            () = stop.cancelled() => {
                self.stop().await;
                Ok(())
            }
        }
    }

    /// Finishes reconciles and events, releases the Lease, and closes the listeners last, because
    /// the API server keeps calling them until the Service endpoints are updated.
    async fn stop(self) {
        let started = Instant::now();
        self.health.set_stopping();
        if timeout(RECONCILES_TIMEOUT, self.controllers).await.is_err() {
            tracing::warn!(target: "setup", "timed out waiting for running reconciles");
        }
        self.close_events.cancel();
        let _ = timeout(EVENTS_TIMEOUT, self.events).await;
        self.fence.close();
        self.release.cancel();
        let _ = timeout(RELEASE_TIMEOUT, self.election).await;
        sleep_until(started + LISTENER_GRACE).await;
        self.close_listeners.cancel();
        let listeners = async { tokio::join!(self.webhooks, self.metrics_server) };
        let _ = timeout_at(started + SHUTDOWN_TIMEOUT, listeners).await;
        tracing::info!(target: "setup", "stopped");
    }
}

/// Spawns a task whose error or panic exits the process.
fn spawn(
    fatal_errors: &mpsc::Sender<ManagerError>,
    task: impl Future<Output = Result<(), ManagerError>> + Send + 'static,
) -> JoinHandle<()> {
    spawn_on(&Handle::current(), fatal_errors, task)
}

fn spawn_on(
    tokio: &Handle,
    fatal_errors: &mpsc::Sender<ManagerError>,
    task: impl Future<Output = Result<(), ManagerError>> + Send + 'static,
) -> JoinHandle<()> {
    let fatal_errors = fatal_errors.clone();
    tokio.spawn(async move {
        let caught = AssertUnwindSafe(task).catch_unwind().await;
        if let Err(error) = caught.unwrap_or(Err(ManagerError::Panic)) {
            // The receiver is dropped only when the process is already exiting.
            let _ = fatal_errors.send(error).await;
        }
    })
}

async fn start_probes(
    configuration: &Configuration,
    health: &Arc<Health>,
    fatal_errors: &mpsc::Sender<ManagerError>,
) -> Result<(), ManagerError> {
    let liveness = health.clone();
    tokio::spawn(async move { liveness.heartbeat().await });
    let address = configuration.health.health_probe_bind_address.clone();
    if listen::is_disabled(&address) {
        return Ok(());
    }
    let listener = listen::bind(&address)
        .await
        .map_err(|source| ManagerError::Probes { address, source })?;
    let (health, names) = (health.clone(), configuration.health.clone());
    spawn(fatal_errors, async move {
        health::serve(listener, health, &names).await;
        Ok(())
    });
    Ok(())
}

/// Waits for the initial LISTs, with a timeout.
async fn wait_for_cache_sync(runtime: &SharedRuntime) -> Result<(), ManagerError> {
    timeout(SYNC_TIMEOUT, runtime.wait_for_sync())
        .await
        .map_err(|_| ManagerError::Sync)
}

async fn maintain_cache(
    runtime: Arc<SharedRuntime>,
    health: Arc<Health>,
) -> Result<(), ManagerError> {
    wait_for_cache_sync(&runtime).await?;
    health.set_caches_synced();
    tracing::info!(target: "setup", "caches are synced");
    let mut interval = tokio::time::interval(EXPIRY_INTERVAL);
    loop {
        interval.tick().await;
        runtime.update(Runtime::expire_tombstones);
    }
}

/// Binds the metrics address and serves it in the background, unless it is disabled.
async fn serve_metrics(
    configuration: &Configuration,
    tls: &Tls,
    clients: &Clients,
    metrics: &Arc<Metrics>,
    closed: impl Future<Output = ()> + Send + 'static,
) -> Result<JoinHandle<()>, MetricsError> {
    let address = &configuration.metrics.bind_address;
    if listen::is_disabled(address) {
        return Ok(tokio::spawn(closed));
    }
    let access = Authorizer::new(&clients.serving);
    let server = MetricsServer::bind(address, tls, metrics.clone(), access).await?;
    Ok(tokio::spawn(server.serve(closed)))
}

/// Starts leader election. The `elected` token is cancelled once this replica holds the Lease.
fn elect(
    configuration: &Configuration,
    clients: &Clients,
    metrics: &Metrics,
    fence: &Fence,
    fatal_errors: &mpsc::Sender<ManagerError>,
    elected: CancellationToken,
    released: impl Future<Output = ()> + Send + 'static,
) -> Result<JoinHandle<()>, ManagerError> {
    let settings = &configuration.leader_election;
    if !settings.leader_elect {
        elected.cancel();
        return Ok(tokio::spawn(released));
    }
    let metrics = ElectionMetrics {
        is_leader: metrics.leader_status(&settings.resource_name),
        slow_path: metrics.lease_slow_path(&settings.resource_name),
    };
    let election = Election::new(clients.election.clone(), settings, fence.clone(), metrics)?;
    Ok(spawn(fatal_errors, async move {
        Ok(election.run(|| elected.cancel(), released).await?)
    }))
}

/// Runs the controllers once this replica holds the Lease and its cache is synced. If the initial
/// LIST of a newly discovered kind times out, the process exits, so that it does not hold the Lease
/// without reconciling.
async fn reconcile(
    context: Context,
    elected: CancellationToken,
    stop: CancellationToken,
) -> Result<(), ManagerError> {
    let may_start = async {
        elected.cancelled().await;
        wait_for_cache_sync(&context.runtime).await
    };
    tokio::select! {
        () = stop.cancelled() => return Ok(()),
        result = may_start => result?,
    }
    context.runtime.update(Runtime::start_leading);
    context.metrics.progress.groups.start(Timestamp::now());
    let (runtime, metrics) = (context.runtime.clone(), context.metrics.clone());
    controller::run(runtime, metrics, stop, move |controller, key| {
        context.reconcile(controller, key)
    })
    .await;
    Ok(())
}

/// Logs the version of the API server, with a warning if it is unsupported.
async fn log_server_version(client: Client) {
    match client.apiserver_version().await {
        Ok(info) if version::supports(&info.major, &info.minor) => {
            tracing::info!(target: "setup", version = info.git_version, "API server");
        }
        Ok(info) => {
            tracing::warn!(target: "setup", version = info.git_version, "API server is outside the supported versions 1.34 to 1.38");
        }
        Err(error) => {
            tracing::warn!(target: "setup", error = error_chain(&error), "failed to get the API server version")
        }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use kube::client::Body;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    /// Returns a client whose server accepts Lease writes, and a receiver of its requests.
    fn lease_server() -> (Client, mpsc::UnboundedReceiver<(http::Method, String)>) {
        let (sender, requests) = mpsc::unbounded_channel();
        let service = tower::service_fn(move |request: http::Request<Body>| {
            let (head, body) = request.into_parts();
            let _ = sender.send((head.method.clone(), head.uri.path().to_owned()));
            async move {
                if head.uri.query().is_some_and(|query| !query.is_empty()) {
                    std::future::pending::<()>().await;
                }
                let unheld = br#"{"metadata": {"resourceVersion": "1"}}"#.to_vec();
                let body = if head.method == "GET" {
                    unheld.into()
                } else {
                    body
                };
                Ok::<_, Infallible>(http::Response::new(body))
            }
        });
        (Client::new(service, "default"), requests)
    }

    #[tokio::test]
    async fn lease_and_probes_work_while_the_controllers_are_stalled() {
        // Nothing drives this runtime, as if all its threads were busy.
        let stalled = std::mem::ManuallyDrop::new(Builder::new_current_thread().build().unwrap());
        let (client, mut requests) = lease_server();
        let clients = Clients {
            requests: client.clone(),
            watches: client.clone(),
            serving: client.clone(),
            election: client,
        };
        let address = TcpListener::bind("127.0.0.1:0")
            .await
            .unwrap()
            .local_addr()
            .unwrap();
        let mut configuration = Configuration::default();
        configuration.health.health_probe_bind_address = address.to_string();
        configuration.metrics.bind_address = "0".into();
        configuration.leader_election.leader_elect = true;
        configuration.leader_election.retry_period.0 = Duration::from_millis(10);
        let metrics = Arc::new(Metrics::new().unwrap());
        let concurrency = Flags::parse_go(["lws-manager".into()]).unwrap().concurrency;
        let manager = Manager::start(
            &configuration,
            &clients,
            &metrics,
            concurrency,
            false,
            stalled.handle(),
            CancellationToken::new(),
        );
        let check = async {
            let _manager = manager.await.unwrap();
            let mut renewals = 0;
            while renewals < 3 {
                let (method, path) = requests.recv().await.unwrap();
                assert!(!path.ends_with("/pods"), "watches must be stalled");
                renewals += u8::from(method == "PUT");
            }
            let (mut probe, mut response) =
                (TcpStream::connect(address).await.unwrap(), String::new());
            probe
                .write_all(b"GET /healthz HTTP/1.0\r\n\r\n")
                .await
                .unwrap();
            probe.read_to_string(&mut response).await.unwrap();
            assert!(response.contains("200 OK"), "{response}");
        };
        timeout(Duration::from_secs(30), check).await.unwrap();
    }

    #[test]
    fn error_chain_lists_each_source_once() {
        let error = ManagerError::from(config::parse("kind: Other").unwrap_err());
        assert_eq!(
            error_chain(&error),
            "unable to load the configuration: Object 'apiVersion' is missing"
        );
    }

    #[test]
    fn only_false_disables_webhooks() {
        for (value, expected) in [
            (None, true),
            (Some("true"), true),
            (Some(""), true),
            (Some("false"), false),
        ] {
            assert_eq!(has_webhooks(value), expected, "{value:?}");
        }
    }
}
