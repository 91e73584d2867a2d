//! Posts events (CLI-4, KRS-65): a queue that never makes a reconcile wait, and the task that empties it.
//!
//! Which events are posted and when is decided by [`Sink`]. What fails for half a minute is told in the log and nowhere else: nothing may depend on
//! an event.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::events::v1::{Event, EventSeries};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client};
use lws_api::names::{DS_REPORTING_CONTROLLER, FIELD_MANAGER, REPORTING_CONTROLLER};
use lws_core::intent::{Kind, Plan};
use lws_core::model::decode::Lenient;
use lws_core::notice::sink::{Post, Sink};
use lws_core::notice::{Notice, Reference};
use lws_core::run::Outcome;
use serde_json::json;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::fence::Fence;
use crate::identity;
use crate::metrics::Metrics;

const QUEUE: usize = 1024;
const POST_LIMIT: Duration = Duration::from_secs(10);
/// Pauses between the tries of a post double from the first to the longest: half a minute together, in which an API server has restarted.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(16);
/// Posts under way at a time.
const AT_A_TIME: usize = 8;
/// Longest wait when nothing is due.
const IDLE: Duration = Duration::from_secs(3600);

/// Where reconciles leave what is to be told.
#[derive(Clone)]
pub struct Notices {
    queue: mpsc::Sender<Notice>,
    metrics: Arc<Metrics>,
}

/// The queue of notices, and its end for [`run`].
pub fn channel(metrics: Arc<Metrics>) -> (Notices, mpsc::Receiver<Notice>) {
    let (queue, receiver) = mpsc::channel(QUEUE);
    (Notices { queue, metrics }, receiver)
}

impl Notices {
    /// Returns the metrics of the process.
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Leaves what a plan tells, and what became of its passes.
    pub fn post(&self, plan: &Plan, passes: &[Outcome]) {
        plan.notices
            .iter()
            .chain(passes.iter().flat_map(|pass| &pass.notices))
            .cloned()
            .for_each(|notice| self.send(notice));
    }

    /// Leaves one notice; when too many wait already, it is dropped.
    pub fn send(&self, notice: Notice) {
        if let Err(error) = self.queue.try_send(notice) {
            let (TrySendError::Full(notice) | TrySendError::Closed(notice)) = &error;
            let controller = reporting_controller(notice.regarding.target.kind);
            self.metrics.dropped_events(controller).inc();
            tracing::warn!(%error, "an event is dropped");
        }
    }
}

/// Posts what is `queued` while `fence` lets this replica write, until `closed` is over; then posts what is left.
pub async fn run(
    queued: mpsc::Receiver<Notice>,
    poster: Poster,
    fence: Fence,
    closed: impl Future<Output = ()>,
) {
    let (posts, due) = mpsc::channel(QUEUE);
    tokio::join!(gather(queued, posts, closed), poster.post_all(due, &fence));
}

/// Turns notices into `posts`, deduplicated and rate-limited.
async fn gather(
    mut queued: mpsc::Receiver<Notice>,
    posts: mpsc::Sender<Post>,
    closed: impl Future<Output = ()>,
) {
    let started = Instant::now();
    let mut sink = Sink::default();
    let mut closed = pin!(closed);
    loop {
        let deadline = sink
            .next_deadline()
            .map_or_else(|| Instant::now() + IDLE, |deadline| started + deadline);
        tokio::select! {
            Some(notice) = queued.recv() => send(sink.offer(notice, started.elapsed()), &posts).await,
            () = sleep_until(deadline) => send(sink.due(started.elapsed()), &posts).await,
            () = &mut closed => break,
        }
    }
    while let Ok(notice) = queued.try_recv() {
        send(sink.offer(notice, started.elapsed()), &posts).await;
    }
}

async fn send(due: impl IntoIterator<Item = Post>, posts: &mpsc::Sender<Post>) {
    for post in due {
        // The other end is read as long as there is this one.
        let _ = posts.send(post).await;
    }
}

/// Writes events of this process.
#[derive(Clone)]
pub struct Poster {
    client: Client,
    /// Host of this process.
    host: Arc<str>,
    /// Makes names of events that no other process makes.
    nonce: Arc<str>,
}

impl Poster {
    /// A poster with names of its own.
    pub fn new(client: Client) -> Self {
        let nonce: String = identity::new_uuid().chars().take(8).collect();
        Self {
            client,
            host: identity::host_name().into(),
            nonce: nonce.into(),
        }
    }

    /// Some at a time: one that the API server does not take yet holds up no others.
    async fn post_all(&self, due: mpsc::Receiver<Post>, fence: &Fence) {
        let posts = stream::unfold(due, async |mut due| Some((due.recv().await?, due)));
        posts
            .for_each_concurrent(AT_A_TIME, async |post| {
                if let Err(error) = self.insist(&post, fence).await {
                    tracing::warn!(reason = post.notice.reason, object = %post.notice.regarding.target.key, error, "event not posted");
                }
            })
            .await;
    }

    /// Posts as soon as this replica may write and the API server takes it, or gives up. Where another one leads, that one tells.
    async fn insist(&self, post: &Post, fence: &Fence) -> Result<(), String> {
        let event = self.event(post);
        let mut pause = FIRST_PAUSE;
        loop {
            let outcome = if fence.admit(Instant::now()).is_err() {
                Ok(())
            } else {
                match timeout(POST_LIMIT, self.post(&event)).await {
                    Ok(Ok(())) => return Ok(()),
                    Ok(Err(error)) if is_refusal(&error) => return Err(error.to_string()),
                    Ok(Err(error)) => Err(error.to_string()),
                    Err(_) => Err("no answer in time".to_owned()),
                }
            };
            if pause > LONGEST_PAUSE {
                return outcome;
            }
            sleep(pause).await;
            pause *= 2;
        }
    }

    /// KRS-64: an event that is gone by the time it happens again is created anew.
    async fn post(&self, event: &Event) -> kube::Result<()> {
        let namespace = event.metadata.namespace.clone().unwrap_or_default();
        let api: Api<Event> = Api::namespaced(self.client.clone(), &namespace);
        if let (Some(series), Some(name)) = (&event.series, &event.metadata.name) {
            // Anyone who can edit events in the namespace may have changed this one.
            let api: Api<Lenient<Event>> = Api::namespaced(self.client.clone(), &namespace);
            let patch = Patch::Merge(json!({"series": series}));
            match api
                .patch(name, &PatchParams::apply(FIELD_MANAGER), &patch)
                .await
            {
                Err(kube::Error::Api(status)) if status.is_not_found() => {}
                patched => return patched.map(|_| ()),
            }
        }
        self.create(&api, event).await
    }

    async fn create(&self, api: &Api<Event>, event: &Event) -> kube::Result<()> {
        let parameters = PostParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            ..PostParams::default()
        };
        match api.create(&parameters, event).await {
            // The answer to an earlier try was lost: nobody else makes events of this name.
            Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
            created => created.map(|_| ()),
        }
    }

    fn event(&self, post: &Post) -> Event {
        let now = Timestamp::now();
        let happened = MicroTime(now.checked_sub(post.age).unwrap_or(now));
        let series = (post.count > 1).then(|| EventSeries {
            count: i32::try_from(post.count).unwrap_or(i32::MAX),
            last_observed_time: happened.clone(),
        });
        let controller = reporting_controller(post.notice.regarding.target.kind);
        Event {
            metadata: self.metadata(
                &post.notice.regarding.target.key.namespace,
                &post.notice.regarding.target.key.name,
                post.id,
            ),
            event_time: Some(happened),
            reporting_controller: Some(controller.to_owned()),
            reporting_instance: Some(self.instance(controller)),
            action: Some(post.notice.action.as_str().to_owned()),
            reason: Some(post.notice.reason.to_owned()),
            type_: Some(post.notice.severity.as_str().to_owned()),
            note: Some(post.notice.note.clone()),
            regarding: Some(reference(&post.notice.regarding)),
            related: post.notice.related.as_ref().map(reference),
            series,
            ..Event::default()
        }
    }

    /// CLI-4: name of this process in events of `controller`.
    fn instance(&self, controller: &str) -> String {
        format!("{controller}-{}", self.host)
            .chars()
            .take(128)
            .collect()
    }

    fn metadata(&self, namespace: &str, name: &str, id: u64) -> ObjectMeta {
        let name: String = name.chars().take(200).collect();
        ObjectMeta {
            namespace: Some(namespace.to_owned()),
            name: Some(format!("{name}.{}{id:08x}", self.nonce)),
            ..ObjectMeta::default()
        }
    }

    /// LE-3.
    pub async fn tell_of_lease(&self, lease: &ObjectReference, note: &str) {
        let namespace = lease.namespace.clone().unwrap_or_default();
        let id: String = identity::new_uuid().chars().take(8).collect();
        let id = u64::from_str_radix(&id, 16).unwrap_or_default();
        let event = Event {
            metadata: self.metadata(&namespace, lease.name.as_deref().unwrap_or_default(), id),
            event_time: Some(MicroTime(Timestamp::now())),
            reporting_controller: Some(REPORTING_CONTROLLER.to_owned()),
            reporting_instance: Some(self.instance(REPORTING_CONTROLLER)),
            action: Some("LeaderElection".to_owned()),
            reason: Some("LeaderElection".to_owned()),
            type_: Some("Normal".to_owned()),
            note: Some(note.to_owned()),
            regarding: Some(lease.clone()),
            ..Event::default()
        };
        let api: Api<Event> = Api::namespaced(self.client.clone(), &namespace);
        if let Ok(Err(error)) = timeout(POST_LIMIT, self.create(&api, &event)).await {
            tracing::warn!(%error, "event on the Lease not posted");
        }
    }
}

/// Whether another try would have the same answer.
fn is_refusal(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if (400..500).contains(&status.code) && status.code != 429)
}

/// CLI-4: the controller that events about an object of this kind come from.
fn reporting_controller(kind: Kind) -> &'static str {
    match kind {
        Kind::DisaggregatedSet | Kind::RoleScaler => DS_REPORTING_CONTROLLER,
        Kind::LeaderWorkerSet
        | Kind::StatefulSet
        | Kind::Deployment
        | Kind::ControllerRevision
        | Kind::Service
        | Kind::Pod
        | Kind::PersistentVolumeClaim
        | Kind::Workload
        | Kind::PodGroup
        | Kind::VolcanoPodGroup => REPORTING_CONTROLLER,
    }
}

fn reference(of: &Reference) -> ObjectReference {
    let key = &of.target.key;
    ObjectReference {
        api_version: Some(of.target.kind.api_version().to_owned()),
        kind: Some(of.target.kind.name().to_owned()),
        namespace: Some(key.namespace.to_string()),
        name: Some(key.name.to_string()),
        uid: Some(of.uid.to_string()).filter(|uid| !uid.is_empty()),
        ..ObjectReference::default()
    }
}

#[cfg(test)]
mod tests {
    use http::{Method, Request, Response};
    use kube::client::Body;
    use lws_core::intent::{Kind, Target};
    use lws_core::model::ObjectKey;
    use lws_core::notice::{Action, Severity};
    use serde_json::Value;
    use tokio::sync::oneshot;
    use tower_test::mock::{self, Handle};

    use super::*;

    fn regarding() -> Reference {
        Reference {
            target: Target {
                kind: Kind::LeaderWorkerSet,
                key: ObjectKey::new("ns", "demo"),
            },
            uid: "u1".into(),
        }
    }

    fn notice(note: &str) -> Notice {
        Notice::normal(regarding(), "GroupsProgressing", Action::Create, note)
    }

    fn post(count: u32) -> Post {
        Post {
            id: 7,
            count,
            age: Duration::from_secs(9),
            notice: Notice {
                regarding: regarding(),
                related: Some(Reference {
                    target: Target {
                        kind: Kind::Pod,
                        key: ObjectKey::new("ns", "demo-0"),
                    },
                    uid: "u2".into(),
                }),
                severity: Severity::Warning,
                reason: "FailedCreate",
                action: Action::Create,
                note: "words".into(),
            },
        }
    }

    type Server = Handle<Request<Body>, Response<Body>>;

    fn poster() -> (Poster, Server) {
        let (service, handle) = mock::pair::<Request<Body>, Response<Body>>();
        (Poster::new(Client::new(service, "default")), handle)
    }

    /// The next request, answered with `code`.
    async fn answer(server: &mut Server, code: u16) -> (Method, String, Value) {
        let (request, respond) = server.next_request().await.expect("a request");
        let (head, body) = request.into_parts();
        let sent: Value =
            serde_json::from_slice(&body.collect_bytes().await.expect("a body")).expect("JSON");
        let reason = match code {
            404 => "NotFound",
            409 => "AlreadyExists",
            _ => "",
        };
        let answer = if code < 400 {
            json!({"metadata": {}})
        } else {
            json!({"kind": "Status", "code": code, "reason": reason})
        };
        respond.send_response(
            Response::builder()
                .status(code)
                .body(Body::from(answer.to_string().into_bytes()))
                .expect("a response"),
        );
        (head.method, head.uri.path().to_owned(), sent)
    }

    fn metrics() -> Arc<Metrics> {
        Arc::new(Metrics::new().expect("every name once"))
    }

    #[tokio::test]
    async fn ops_cli_4_event_as_posted() {
        let (poster, mut server) = poster();
        let post = post(1);
        let event = poster.event(&post);
        let (posted, (method, path, sent)) =
            tokio::join!(poster.post(&event), answer(&mut server, 201));
        posted.expect("posted");
        assert_eq!(
            (method, path.as_str()),
            (Method::POST, "/apis/events.k8s.io/v1/namespaces/ns/events")
        );
        for (pointer, value) in [
            ("/reportingController", "leaderworkerset"),
            (
                "/reportingInstance",
                format!("leaderworkerset-{}", identity::host_name()).as_str(),
            ),
            ("/type", "Warning"),
            ("/reason", "FailedCreate"),
            ("/action", "Create"),
            ("/note", "words"),
            ("/regarding/apiVersion", "leaderworkerset.x-k8s.io/v1"),
            ("/regarding/kind", "LeaderWorkerSet"),
            ("/regarding/uid", "u1"),
            ("/related/kind", "Pod"),
            ("/related/name", "demo-0"),
        ] {
            assert_eq!(
                sent.pointer(pointer).and_then(Value::as_str),
                Some(value),
                "{pointer}"
            );
        }
        assert!(
            sent["metadata"]["name"]
                .as_str()
                .expect("a name")
                .starts_with("demo.")
        );
        assert!(sent.get("series").is_none());
        let at: Timestamp = sent["eventTime"]
            .as_str()
            .expect("a time")
            .parse()
            .expect("RFC 3339");
        assert!(Timestamp::now().duration_since(at) >= post.age.try_into().expect("seconds"));
    }

    #[tokio::test]
    async fn krs_64_a_series_is_updated_and_created_when_it_is_gone() {
        let (poster, mut server) = poster();
        let event = poster.event(&post(3));
        let (posted, (patched, created)) = tokio::join!(poster.post(&event), async {
            (
                answer(&mut server, 404).await,
                answer(&mut server, 201).await,
            )
        });
        posted.expect("posted");
        assert_eq!(patched.0, Method::PATCH);
        assert_eq!(patched.2["series"]["count"], 3);
        assert_eq!(created.0, Method::POST);
        assert!(
            patched
                .1
                .ends_with(created.2["metadata"]["name"].as_str().expect("a name"))
        );
    }

    #[tokio::test(start_paused = true)]
    async fn events_are_posted_at_once_and_flushed_at_shutdown() {
        let (poster, mut server) = poster();
        let (notices, queued) = channel(metrics());
        let (close, closed) = oneshot::channel::<()>();
        let running = tokio::spawn(run(queued, poster, Fence::open(), async move {
            let _ = closed.await;
        }));
        let start = Instant::now();
        notices.send(notice("first"));
        answer(&mut server, 201).await;
        assert_eq!(start.elapsed(), Duration::ZERO);
        notices.send(notice("second"));
        close.send(()).expect("runs");
        let (_, _, sent) = answer(&mut server, 201).await;
        assert_eq!(sent["note"], "second");
        running.await.expect("ends");
    }

    #[tokio::test(start_paused = true)]
    async fn krs_65_an_event_outlasts_a_restart_of_the_api_server() {
        let (poster, mut server) = poster();
        let (notices, queued) = channel(metrics());
        let fence = Fence::shut();
        let running = tokio::spawn(run(queued, poster, fence.clone(), std::future::pending()));
        notices.send(notice("first"));
        sleep(Duration::from_secs(5)).await;
        let until = Instant::now() + Duration::from_secs(60);
        fence.hold(until, until);
        let mut names = Vec::new();
        for code in [503, 409] {
            let (_, _, sent) = answer(&mut server, code).await;
            names.push(sent["metadata"]["name"].clone());
        }
        assert_eq!(names[0], names[1]);
        let again = timeout(Duration::from_secs(60), server.next_request());
        assert!(again.await.is_err());
        running.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn krs_65_silent_while_not_leading() {
        let (poster, mut server) = poster();
        let (notices, queued) = channel(metrics());
        let running = tokio::spawn(run(queued, poster, Fence::shut(), std::future::pending()));
        notices.send(notice("first"));
        assert!(
            timeout(Duration::from_secs(60), server.next_request())
                .await
                .is_err()
        );
        running.abort();
    }

    #[test]
    fn krs_65_a_full_queue_makes_nobody_wait() {
        let (notices, mut queued) = channel(metrics());
        (0..QUEUE + 10).for_each(|_| notices.send(notice("x")));
        assert_eq!(std::iter::from_fn(|| queued.try_recv().ok()).count(), QUEUE);
    }
}
