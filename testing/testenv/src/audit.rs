//! Reads the API server's audit log.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::path::PathBuf;

use anyhow::Result;
use jiff::Timestamp;
use serde_json::Value;

use crate::files;

/// The prefix of the user agent of `lws-manager`.
const MANAGER_AGENT: &str = "lws/";

/// A completed API request. Fields that do not apply to it are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request {
    /// The authenticated user.
    pub user: String,
    /// The client's user agent.
    pub agent: String,
    /// The ID of the client's token. Each manager process has its own.
    pub token: String,
    /// The API verb, such as `list` or `patch`.
    pub verb: String,
    /// The resource and subresource, such as `pods/status`.
    pub resource: String,
    /// The namespace of the object.
    pub namespace: String,
    /// The name of the object.
    pub name: String,
    /// The HTTP status code of the response.
    pub code: i64,
    /// Whether RBAC denied the request. The status code is ambiguous, as admission also uses 403.
    pub forbidden: bool,
    /// The time at which the API server received the request.
    pub received: Timestamp,
    /// The time at which the API server completed the response.
    pub completed: Timestamp,
}

impl Request {
    /// Returns whether the user agent is that of `lws-manager`.
    pub fn is_from_manager(&self) -> bool {
        self.agent.starts_with(MANAGER_AGENT)
    }

    /// Returns whether the request modifies objects.
    pub fn is_write(&self) -> bool {
        !matches!(self.verb.as_str(), "get" | "list" | "watch")
            && self.resource != "selfsubjectreviews"
    }

    /// Returns whether this is a write that the API server accepted.
    pub fn is_successful_write(&self) -> bool {
        self.is_write() && self.code < 300
    }

    /// Returns the verb, resource and namespace that RBAC checks. A watch counts as a list, because
    /// an allowed watch is not logged until it ends.
    fn permission(&self) -> [&str; 3] {
        let verb = if self.verb == "watch" {
            "list"
        } else {
            &self.verb
        };
        [verb, &self.resource, &self.namespace]
    }

    fn parse(line: &str) -> Option<Self> {
        let event: Value = serde_json::from_str(line).ok()?;
        let field = |pointer| {
            let value = event.pointer(pointer).and_then(Value::as_str);
            value.unwrap_or_default().to_owned()
        };
        let code = event.pointer("/responseStatus/code");
        Some(Self {
            user: field("/user/username"),
            agent: field("/userAgent"),
            token: field("/user/extra/authentication.kubernetes.io~1credential-id/0"),
            verb: field("/verb"),
            resource: match field("/objectRef/subresource").as_str() {
                "" => field("/objectRef/resource"),
                subresource => format!("{}/{subresource}", field("/objectRef/resource")),
            },
            namespace: field("/objectRef/namespace"),
            name: field("/objectRef/name"),
            code: code.and_then(Value::as_i64).unwrap_or_default(),
            forbidden: field("/annotations/authorization.k8s.io~1decision") == "forbid",
            received: field("/requestReceivedTimestamp").parse().ok()?,
            completed: field("/stageTimestamp").parse().ok()?,
        })
    }
}

/// The audit log of a cluster. A position is a byte offset into it.
#[derive(Debug)]
pub struct AuditLog(pub(crate) PathBuf);

impl AuditLog {
    /// Returns the current end of the log.
    pub fn position(&self) -> Result<u64> {
        let metadata = self.0.metadata().map_err(files::error("read", &self.0))?;
        Ok(metadata.len())
    }

    /// Returns the requests that were logged after `position`.
    pub fn since(&self, mut position: u64) -> Result<Vec<Request>> {
        self.read(&mut position)
    }

    /// Returns the requests that were logged after `position`, and advances it past them.
    pub fn read(&self, position: &mut u64) -> Result<Vec<Request>> {
        self.read_matching(position, "")
    }

    /// Returns the manager's requests after `position` that RBAC denied.
    ///
    /// An API server denies requests for a moment after it starts, so a denial is ignored if an
    /// equivalent request was allowed.
    pub(crate) fn forbidden_since(&self, mut position: u64) -> Result<Vec<Request>> {
        let (mut forbidden, allowed): (Vec<_>, Vec<_>) = self
            .read_matching(&mut position, MANAGER_AGENT)?
            .into_iter()
            .filter(Request::is_from_manager)
            .partition(|request| request.forbidden);
        let granted: BTreeSet<_> = allowed.iter().map(Request::permission).collect();
        forbidden.retain(|request| !granted.contains(&request.permission()));
        Ok(forbidden)
    }

    /// Parses the lines that contain `pattern`. An incomplete last line is left for the next call.
    fn read_matching(&self, position: &mut u64, pattern: &str) -> Result<Vec<Request>> {
        let mut file = BufReader::new(File::open(&self.0).map_err(files::error("open", &self.0))?);
        file.seek(SeekFrom::Start(*position))?;
        let (mut requests, mut line) = (Vec::new(), String::new());
        let end = self.position()?;
        while *position < end && file.read_line(&mut line)? > 0 && line.ends_with('\n') {
            *position += u64::try_from(line.len())?;
            if line.contains(pattern) {
                requests.extend(Request::parse(&line));
            }
            line.clear();
        }
        Ok(requests)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn line(agent: &str, resource: &str, decision: &str) -> String {
        let event = json!({
            "userAgent": agent,
            "verb": "patch",
            "objectRef": {"resource": resource, "subresource": "status", "namespace": "n"},
            "responseStatus": {"code": 403},
            "annotations": {"authorization.k8s.io/decision": decision},
            "requestReceivedTimestamp": "2026-08-01T10:00:00.000001Z",
            "stageTimestamp": "2026-08-01T10:00:00.002001Z",
        });
        format!("{event}\n")
    }

    #[test]
    fn reports_only_permissions_that_the_manager_never_had() {
        let dir = tempfile::tempdir().unwrap();
        let log = AuditLog(dir.path().join("audit.log"));
        let lines = [
            line("lws/0.1.0", "nodes", "allow"),
            line("lws/0.1.0", "nodes", "forbid"),
            line("kubectl-lws/0.1.0", "services", "forbid"),
            line("lws/0.1.0", "pods", "forbid"),
        ];
        files::write(&log.0, &lines.concat()).unwrap();
        let [request] = log.forbidden_since(0).unwrap().try_into().unwrap();
        assert_eq!(request.permission(), ["patch", "pods/status", "n"]);
        assert!(request.is_write() && !request.is_successful_write());
        assert!(request.received < request.completed);
    }

    #[test]
    fn incomplete_line_is_returned_once_it_is_complete() {
        let dir = tempfile::tempdir().unwrap();
        let (log, mut position) = (AuditLog(dir.path().join("audit.log")), 0);
        let lines = line("kubectl", "pods", "allow").repeat(2);
        for (missing_bytes, expected) in [(9, 1), (1, 0), (0, 1), (0, 0)] {
            files::write(&log.0, &lines[..lines.len() - missing_bytes]).unwrap();
            assert_eq!(log.read(&mut position).unwrap().len(), expected);
        }
    }
}
