//! The client of the brokers' admin API (JSON over mTLS). It is a trait, with a fake for tests.
//!
//! Each call opens a connection to the pod's IP. The broker's certificate must have the pod's own name: a new pod may
//! have the IP of a deleted one.
//!
//! Each call carries the operator's token. Each new holder of the Lease has a higher token, and brokers refuse lower
//! ones.

use std::{collections::BTreeMap, fmt, net::SocketAddr, sync::Arc, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Method, Request, StatusCode, client::conn::http1, http::request};
use hyper_util::rt::TokioIo;
use rustls::{ClientConfig, pki_types::ServerName};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use socket2::{SockRef, TcpKeepalive};
use thiserror::Error;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::{lease::Token, percent_encoding::percent_encoded};

mod backup;
mod fake;
mod groups;
mod health;
mod membership;
mod queues;
mod recovery;
mod restore;

use backup::Holds;
pub use backup::{Barrier, BarrierRequest, BarrierTotals, MissingGroup};
pub use fake::FakeBrokers;
pub use groups::{Group, Replica, Without};
pub use health::{Alarm, Failover, GroupCounts, Health, KnownMember, MemberState, ZoneFault};
pub use membership::{Move, Rebalance};
pub use queues::Queue;
pub use recovery::{
    PersonNeeded, PlannedCluster, PlannedGroup, PlannedPosition, PlannedQueue, RecoveryPart, RecoveryPlan,
    RecoveryStep, Survey, begun_under,
};
pub use restore::{RestoreProgress, RestoreState};

pub const ADMIN_PORT: u16 = 5690;
/// Time limit for calls that only read memory.
const QUICK: Duration = Duration::from_secs(2);
/// Time limit for calls that need a commit by a majority.
const COMMIT: Duration = Duration::from_secs(10);
/// Time limit for an import of definitions, in which each object needs a commit.
const IMPORT: Duration = Duration::from_secs(120);
/// An error names at most this many refused objects.
const MOST_REFUSED: usize = 10;
/// A connection without traffic for this time is probed.
const SILENCE: Duration = Duration::from_secs(15);
/// The maximum size of an answer, which limits the operator's memory. The longest answer is the list of all groups,
/// with half a kilobyte for each group. If that list is too long, the operator removes no pod.
const MAX_ANSWER_BYTES: usize = 64 << 20;
/// Asks for all groups or queues, because no answer within [`MAX_ANSWER_BYTES`] has this many.
const MAX_GROUPS: u32 = 1_000_000;

#[derive(Clone)]
pub struct Endpoint {
    /// Also the name of the member's pod.
    pub member: String,
    /// The name that the broker's certificate must have.
    pub host: String,
    pub address: SocketAddr,
    pub tls: Arc<ClientConfig>,
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.member, self.address)
    }
}

/// A member as the operator describes it to the brokers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpectedMember {
    pub name: String,
    /// `host:port` of the member's peer listener.
    pub address: String,
    pub zone: String,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credentials {
    pub name: String,
    pub password: String,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "user {}", self.name)
    }
}

/// `POST /v1/bootstrap`: founds the cluster. Repeating it with the same `cluster_id` does no harm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Bootstrap {
    pub cluster_id: String,
    pub members: Vec<ExpectedMember>,
    pub user: Credentials,
    pub default_replication_factor: i32,
    /// How many replicas must have a message on disk before it is confirmed; 0 stands for a majority.
    pub default_min_in_sync_replicas: i32,
}

#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum AdminError {
    /// No connection, no valid answer in time, or the wrong certificate.
    #[error("{member} does not answer: {why}")]
    NoAnswer { member: String, why: String },
    #[error("{member} refuses ({status}): {error}{}", if hint.is_empty() { String::new() } else { format!("; {hint}") })]
    Refused { member: String, status: u16, error: String, hint: String },
}

pub type Call<'a, T> = BoxFuture<'a, Result<T, AdminError>>;

pub trait BrokerAdmin: Send + Sync {
    fn health<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Health>;
    /// Founds the cluster. The operator sends this to only one member, which `plan::bootstrap_guard` chooses.
    fn bootstrap<'a>(&'a self, endpoint: &'a Endpoint, request: &'a Bootstrap) -> Call<'a, ()>;
    /// Sets the complete list of members.
    fn put_members<'a>(&'a self, endpoint: &'a Endpoint, members: &'a [ExpectedMember]) -> Call<'a, ()>;
    /// Asks a member to leave. The brokers first copy its replicas to other members, which may take long. The member
    /// has left when the other members no longer list it. Repeating the request does no harm. If the brokers refuse,
    /// the call fails with status 409 and the reason.
    fn remove_member<'a>(&'a self, endpoint: &'a Endpoint, member: &'a str) -> Call<'a, ()>;
    /// Reads which members are leaving and which groups are moving. Only the leader of the metadata group can answer.
    fn rebalance<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Rebalance>;
    /// Creates the user, or sets its password.
    fn put_user<'a>(&'a self, endpoint: &'a Endpoint, user: &'a Credentials) -> Call<'a, ()>;
    /// Fails with status 404 if there is no such user.
    fn delete_user<'a>(&'a self, endpoint: &'a Endpoint, name: &'a str) -> Call<'a, ()>;
    /// Imports definitions as `user`, or by the operator's certificate if the broker refuses that user. The broker
    /// imports what it can. If it refuses some objects, the call fails with status 400 and names them.
    fn import_definitions<'a>(&'a self, endpoint: &'a Endpoint, user: &'a Credentials, file: &'a [u8]) -> Call<'a, ()>;
    /// Sets how many replicas must have a message on disk before it is confirmed; 0 stands for a majority. Applies to
    /// queues without a policy.
    fn put_min_in_sync<'a>(&'a self, endpoint: &'a Endpoint, copies: i32) -> Call<'a, ()>;
    /// Sets how many replicas queues without a policy have.
    fn put_factor<'a>(&'a self, endpoint: &'a Endpoint, replicas: i32) -> Call<'a, ()>;
    /// Lists the groups that have a replica on the broker.
    fn groups<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Vec<Group>>;
    /// Lists all queues with their policies.
    fn queues<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Vec<Queue>>;
    /// Makes the member hand over the leadership of its groups to other members within `deadline`. Returns how many
    /// groups it still leads.
    fn drain_leaders<'a>(&'a self, endpoint: &'a Endpoint, deadline: Duration) -> Call<'a, u64>;
    /// Freezes the member for `time`, or ends the freeze if `time` is zero. A frozen member adds nothing to its
    /// journal, so that a recovery plan stays valid. A member with a quorum refuses.
    fn recovery_freeze<'a>(&'a self, endpoint: &'a Endpoint, time: Duration) -> Call<'a, ()>;
    /// Reads what the member's disk holds, as input for a forced recovery.
    fn recovery_survey<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Survey>;
    /// Plans a forced recovery from the surveyed disks in `found`. Changes nothing.
    fn recovery_plan<'a>(&'a self, endpoint: &'a Endpoint, found: &'a [Survey]) -> Call<'a, RecoveryPlan>;
    fn recovery_part<'a>(&'a self, endpoint: &'a Endpoint, step: RecoveryStep, part: &'a RecoveryPart) -> Call<'a, ()>;
    /// Reads how much of a backup a blank member has received.
    fn restore_progress<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, RestoreProgress>;
    /// Founds the cluster with the received backup. The member's process ends and restarts as the founder. As with
    /// [`BrokerAdmin::bootstrap`], only one member may get this request.
    fn restore_apply<'a>(&'a self, endpoint: &'a Endpoint, backup: &'a str, request: &'a Bootstrap) -> Call<'a, ()>;
    /// Makes a blank member delete what it has received of `backup`.
    fn restore_discard<'a>(&'a self, endpoint: &'a Endpoint, backup: &'a str) -> Call<'a, ()>;
    /// Takes a barrier: a consistent cut through all queues, whose files the members hold.
    fn take_barrier<'a>(&'a self, endpoint: &'a Endpoint, request: &'a BarrierRequest) -> Call<'a, Barrier>;
    /// Extends a hold to `time` from now. The member refuses if the hold has ended.
    fn renew_hold<'a>(&'a self, endpoint: &'a Endpoint, barrier: &'a str, time: Duration) -> Call<'a, ()>;
    /// Lists the barriers whose files the member holds.
    fn holds<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Vec<String>>;
    /// Releases a hold. Succeeds also if there is no such hold.
    fn release_hold<'a>(&'a self, endpoint: &'a Endpoint, barrier: &'a str) -> Call<'a, ()>;
}

pub struct HttpAdmin {
    token: Arc<Token>,
}

impl HttpAdmin {
    pub fn new(token: Arc<Token>) -> Self {
        Self { token }
    }

    async fn call<T: DeserializeOwned>(
        &self,
        endpoint: &Endpoint,
        method: Method,
        path: &str,
        body: Option<Value>,
        limit: Duration,
    ) -> Result<T, AdminError> {
        let body = body.map_or_else(Bytes::new, |body| body.to_string().into());
        self.send(endpoint, method, path, body, limit).await
    }

    async fn send<T: DeserializeOwned>(
        &self,
        endpoint: &Endpoint,
        method: Method,
        path: &str,
        body: Bytes,
        limit: Duration,
    ) -> Result<T, AdminError> {
        self.carry_out(endpoint, Request::builder().method(method).uri(path), body, limit).await
    }

    async fn carry_out<T: DeserializeOwned>(
        &self,
        endpoint: &Endpoint,
        request: request::Builder,
        body: Bytes,
        limit: Duration,
    ) -> Result<T, AdminError> {
        let no_answer = |why: String| AdminError::NoAnswer { member: endpoint.member.clone(), why };
        let path = request.uri_ref().map(ToString::to_string).unwrap_or_default();
        let exchange = exchange(endpoint, request, body, self.token.get());
        let (status, answer) = tokio::time::timeout(limit, exchange)
            .await
            .map_err(|_| no_answer(format!("nothing within {} s", limit.as_secs())))?
            .map_err(|error| no_answer(error.to_string()))?;
        if !status.is_success() {
            let refusal = refusal(endpoint, status, &answer);
            if let Some(newer) = newer_token(&refusal) {
                self.token.refused_for(newer);
            }
            return Err(refusal);
        }
        let text: &[u8] = if answer.is_empty() { b"null" } else { &answer };
        serde_json::from_slice(text).map_err(|error| no_answer(format!("cannot parse its answer to {path}: {error}")))
    }
}

type Failure = Box<dyn std::error::Error + Send + Sync>;

async fn exchange(
    endpoint: &Endpoint,
    request: request::Builder,
    body: Bytes,
    token: u64,
) -> Result<(StatusCode, Bytes), Failure> {
    let socket = TcpStream::connect(endpoint.address).await?;
    keep_alive(&socket)?;
    let name = ServerName::try_from(endpoint.host.clone())?;
    let stream = TlsConnector::from(endpoint.tls.clone()).connect(name, socket).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let request = request
        .header("host", &endpoint.host)
        .header("content-type", "application/json")
        .header("x-holdfast-token", token)
        .body(Full::new(body))?;
    let answer = async {
        let response = sender.send_request(request).await?;
        let status = response.status();
        let bytes = Limited::new(response.into_body(), MAX_ANSWER_BYTES).collect().await?.to_bytes();
        Ok::<_, Failure>((status, bytes))
    };
    // The response arrives only while the connection is polled.
    let mut connection = std::pin::pin!(connection.fuse());
    let mut answer = std::pin::pin!(answer);
    loop {
        tokio::select! {
            done = &mut answer => return done,
            ended = &mut connection, if !futures::future::FusedFuture::is_terminated(&*connection) => ended?,
        }
    }
}

/// Enables keep-alive probes. Some calls read a whole disk, which may take hours. If the node dies meanwhile, only
/// failed probes end the connection.
fn keep_alive(socket: &TcpStream) -> std::io::Result<()> {
    let asked = TcpKeepalive::new().with_time(SILENCE).with_interval(SILENCE / 3).with_retries(3);
    SockRef::from(socket).set_tcp_keepalive(&asked)
}

fn refusal(endpoint: &Endpoint, status: StatusCode, answer: &[u8]) -> AdminError {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Said {
        error: String,
        hint: String,
        /// The message in answers of the management API, whose `error` is only a single word.
        reason: String,
        refused: Vec<BTreeMap<String, Value>>,
    }
    let said: Said = serde_json::from_slice(answer).unwrap_or_else(|_| Said {
        error: String::from_utf8_lossy(answer).chars().take(200).collect(),
        ..Said::default()
    });
    let error = match said.reason.is_empty() {
        true => said.error,
        false => format!("{}{}", said.reason, objects(&said.refused)),
    };
    AdminError::Refused { member: endpoint.member.clone(), status: status.as_u16(), error, hint: said.hint }
}

/// Formats the refused objects of a definitions file, each with the reason: `; queues orders: …`.
fn objects(refused: &[BTreeMap<String, Value>]) -> String {
    let object = |object: &BTreeMap<String, Value>| {
        let field = |key: &str| object.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
        let name = ["name", "user", "source", "vhost"].map(&field).into_iter().find(|name| !name.is_empty());
        format!("; {} {}: {}", field("kind"), name.unwrap_or_default(), field("reason"))
    };
    refused.iter().take(MOST_REFUSED).map(object).collect()
}

/// If the broker refused this operator's token as too old, returns the higher token that the broker knows.
fn newer_token(refusal: &AdminError) -> Option<u64> {
    let AdminError::Refused { status: 409, error, .. } = refusal else { return None };
    error.strip_prefix("token ")?.split_once(" is older than ")?.1.parse().ok()
}

impl BrokerAdmin for HttpAdmin {
    fn health<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Health> {
        self.call(endpoint, Method::GET, "/v1/health", None, QUICK).boxed()
    }

    fn bootstrap<'a>(&'a self, endpoint: &'a Endpoint, request: &'a Bootstrap) -> Call<'a, ()> {
        done(self.call(endpoint, Method::POST, "/v1/bootstrap", Some(json!(request)), COMMIT))
    }

    fn put_members<'a>(&'a self, endpoint: &'a Endpoint, members: &'a [ExpectedMember]) -> Call<'a, ()> {
        done(self.call(endpoint, Method::PUT, "/v1/members", Some(json!({ "members": members })), COMMIT))
    }

    fn remove_member<'a>(&'a self, endpoint: &'a Endpoint, member: &'a str) -> Call<'a, ()> {
        async move {
            let path = format!("/v1/members/{member}");
            done(self.call(endpoint, Method::DELETE, &path, None, COMMIT)).await
        }
        .boxed()
    }

    fn rebalance<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Rebalance> {
        self.call(endpoint, Method::GET, "/v1/rebalance", None, QUICK).boxed()
    }

    fn put_user<'a>(&'a self, endpoint: &'a Endpoint, user: &'a Credentials) -> Call<'a, ()> {
        async move {
            let path = format!("/v1/users/{}", percent_encoded(&user.name));
            done(self.call(endpoint, Method::PUT, &path, Some(json!({ "password": user.password })), COMMIT)).await
        }
        .boxed()
    }

    fn delete_user<'a>(&'a self, endpoint: &'a Endpoint, name: &'a str) -> Call<'a, ()> {
        async move {
            let path = format!("/v1/users/{}", percent_encoded(name));
            done(self.call(endpoint, Method::DELETE, &path, None, COMMIT)).await
        }
        .boxed()
    }

    fn import_definitions<'a>(&'a self, endpoint: &'a Endpoint, user: &'a Credentials, file: &'a [u8]) -> Call<'a, ()> {
        async move {
            let credentials = BASE64.encode(format!("{}:{}", user.name, user.password));
            let request = || Request::builder().method(Method::POST).uri("/api/definitions");
            let import = |request| done(self.carry_out(endpoint, request, Bytes::copy_from_slice(file), IMPORT));
            match import(request().header("authorization", format!("Basic {credentials}"))).await {
                Err(AdminError::Refused { status: 401 | 403, .. }) => import(request()).await,
                answer => answer,
            }
        }
        .boxed()
    }

    fn put_min_in_sync<'a>(&'a self, endpoint: &'a Endpoint, copies: i32) -> Call<'a, ()> {
        let body = json!({ "defaultMinInSyncReplicas": copies });
        done(self.call(endpoint, Method::PUT, "/v1/replication", Some(body), COMMIT))
    }

    fn put_factor<'a>(&'a self, endpoint: &'a Endpoint, replicas: i32) -> Call<'a, ()> {
        let body = json!({ "defaultReplicationFactor": replicas });
        done(self.call(endpoint, Method::PUT, "/v1/replication", Some(body), COMMIT))
    }

    fn groups<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Vec<Group>> {
        async move {
            #[derive(Deserialize)]
            struct Groups {
                groups: Vec<Group>,
            }
            let path = format!("/v1/groups?limit={MAX_GROUPS}");
            Ok(self.call::<Groups>(endpoint, Method::GET, &path, None, COMMIT).await?.groups)
        }
        .boxed()
    }

    fn queues<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Vec<Queue>> {
        async move {
            #[derive(Deserialize)]
            struct Queues {
                queues: Vec<Queue>,
            }
            let path = format!("/v1/queues?limit={MAX_GROUPS}");
            Ok(self.call::<Queues>(endpoint, Method::GET, &path, None, COMMIT).await?.queues)
        }
        .boxed()
    }

    fn drain_leaders<'a>(&'a self, endpoint: &'a Endpoint, deadline: Duration) -> Call<'a, u64> {
        async move {
            #[derive(Deserialize)]
            struct Drained {
                remaining: u64,
            }
            let body = json!({ "deadlineMs": deadline.as_millis() as u64 });
            let drained: Drained =
                self.call(endpoint, Method::POST, "/v1/drain-leaders", Some(body), deadline + QUICK).await?;
            Ok(drained.remaining)
        }
        .boxed()
    }

    fn recovery_freeze<'a>(&'a self, endpoint: &'a Endpoint, time: Duration) -> Call<'a, ()> {
        let body = json!({ "seconds": time.as_secs() });
        done(self.call(endpoint, Method::POST, "/v1/recovery/freeze", Some(body), COMMIT))
    }

    fn recovery_survey<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Survey> {
        self.call(endpoint, Method::GET, "/v1/recovery/survey", None, DISK_WORK).boxed()
    }

    fn recovery_plan<'a>(&'a self, endpoint: &'a Endpoint, found: &'a [Survey]) -> Call<'a, RecoveryPlan> {
        async move {
            let body = serde_json::to_vec(&BTreeMap::from([("found", found)]));
            let body =
                body.map_err(|error| AdminError::NoAnswer { member: endpoint.member.clone(), why: error.to_string() })?;
            self.send(endpoint, Method::POST, "/v1/recovery/plan", body.into(), DISK_WORK).await
        }
        .boxed()
    }

    fn recovery_part<'a>(&'a self, endpoint: &'a Endpoint, step: RecoveryStep, part: &'a RecoveryPart) -> Call<'a, ()> {
        let path = match step {
            RecoveryStep::Prepare => "/v1/recovery/prepare",
            RecoveryStep::Apply => "/v1/recovery/apply",
        };
        done(self.send(endpoint, Method::POST, path, part.body.clone(), DISK_WORK))
    }

    fn restore_progress<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, RestoreProgress> {
        self.call(endpoint, Method::GET, "/v1/restore", None, QUICK).boxed()
    }

    fn restore_apply<'a>(&'a self, endpoint: &'a Endpoint, backup: &'a str, request: &'a Bootstrap) -> Call<'a, ()> {
        async move {
            let path = format!("/v1/restore/{backup}/apply");
            done(self.call(endpoint, Method::POST, &path, Some(json!(request)), DISK_WORK)).await
        }
        .boxed()
    }

    fn restore_discard<'a>(&'a self, endpoint: &'a Endpoint, backup: &'a str) -> Call<'a, ()> {
        async move {
            let path = format!("/v1/restore/{backup}");
            done(self.call(endpoint, Method::DELETE, &path, None, COMMIT)).await
        }
        .boxed()
    }

    fn take_barrier<'a>(&'a self, endpoint: &'a Endpoint, request: &'a BarrierRequest) -> Call<'a, Barrier> {
        // Wait for the answer as long as the hold lasts. The brokers need long for the manifest, because it has the
        // checksum of every file.
        let limit = Duration::from_secs(request.hold_seconds);
        self.call(endpoint, Method::POST, "/v1/backup/barriers", Some(json!(request)), limit).boxed()
    }

    fn renew_hold<'a>(&'a self, endpoint: &'a Endpoint, barrier: &'a str, time: Duration) -> Call<'a, ()> {
        async move {
            let path = format!("/v1/backup/barriers/{barrier}");
            done(self.call(endpoint, Method::PUT, &path, Some(json!({ "holdSeconds": time.as_secs() })), QUICK)).await
        }
        .boxed()
    }

    fn holds<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Vec<String>> {
        async move {
            let found: Holds = self.call(endpoint, Method::GET, "/v1/backup/barriers", None, QUICK).await?;
            Ok(found.holds.into_iter().map(|hold| hold.id).collect())
        }
        .boxed()
    }

    fn release_hold<'a>(&'a self, endpoint: &'a Endpoint, barrier: &'a str) -> Call<'a, ()> {
        async move {
            let path = format!("/v1/backup/barriers/{barrier}");
            done(self.call(endpoint, Method::DELETE, &path, None, QUICK)).await
        }
        .boxed()
    }
}

/// Time limit for calls that read or rewrite a whole disk. Brokers have the same limit.
const DISK_WORK: Duration = Duration::from_secs(3600);

/// Ignores the body of a successful answer.
fn done<'a>(call: impl Future<Output = Result<Value, AdminError>> + Send + 'a) -> Call<'a, ()> {
    call.map(|answer| answer.map(|_| ())).boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn keepalive_detects_a_dead_broker_within_30_seconds() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a listener");
        let socket = TcpStream::connect(listener.local_addr().expect("an address")).await.expect("a connection");
        keep_alive(&socket).expect("an option that every kernel has");
        let socket = SockRef::from(&socket);
        assert!(socket.keepalive().expect("an option"));
        let (idle, interval) = (socket.tcp_keepalive_time(), socket.tcp_keepalive_interval());
        let retries = socket.tcp_keepalive_retries().expect("an option");
        let noticed = idle.expect("an option") + interval.expect("an option") * retries;
        assert_eq!(noticed, Duration::from_secs(30));
    }

    #[test]
    fn the_newer_token_is_parsed_from_a_brokers_refusal() {
        let said = |status, error: &str| AdminError::Refused {
            member: "demo-0-0".into(),
            status,
            error: error.into(),
            hint: String::new(),
        };
        assert_eq!(newer_token(&said(409, "token 5 is older than 1800000000")), Some(1_800_000_000));
        assert_eq!(newer_token(&said(409, "this member is not frozen")), None);
        assert_eq!(newer_token(&said(503, "token 5 is older than 7")), None);
    }
}
