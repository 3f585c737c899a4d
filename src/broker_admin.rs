//! The operator's client for the brokers' admin API.
//!
//! The API is defined in [`holdfast_admin`]. The client is behind a trait, so that tests can fake it.
//!
//! Each call opens a connection to the pod's IP. The broker's certificate must have the pod's own name: a new pod may
//! have the IP of a deleted one.
//!
//! Each call carries the operator's token. Each new holder of the Lease has a higher token, and brokers refuse lower
//! ones.

use std::{fmt, net::SocketAddr, sync::Arc, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use futures::{FutureExt, TryFutureExt, future::BoxFuture};
pub use holdfast_admin::{
    ADMIN_PORT, Alarm, ApplySourceRequest, ApprovalNeeded, ArchiveBackup, ArchiveBackupRequest, ArchiveGap,
    ArchivePoint, ArchiveState, ArchiveStatus, Barrier, BarrierRequest, BarrierTotals, Bootstrap, Credentials,
    ExpectedMember, Failover, HandOver, HandOverStage, Health, KnownMember, MemberState, MissingRaftGroup, Move,
    MoveState, NamedQueues, OffsetGap, PlannedCluster, PlannedPosition, PlannedQueue, PlannedRaftGroup, Promotion,
    Queue, RaftGroupCounts, RaftGroupInfo, RawInventory, Rebalance, RecoveryPlan, Replica, RestoreProgress,
    RestoreState, SourceOrder, SourceProblem, SourceProgress, SourceStage, SpaceShortage, StopImpact, Superseded,
    Until, ZoneFault, begun_under,
};
use holdfast_admin::{
    AdminClient, CallError, Drain, Encoded, ExpectedMembers, Freeze, HandOverRequest, HoldRenewal, Password,
    PlanRequest, RawResponse, Replication, calls,
};
use http::{Method, Request};
use rustls::ClientConfig;
use serde_json::Value;
use thiserror::Error;

use crate::leader_election::FencingToken;

mod definitions_import_summary;
mod forced_recovery_request;

pub use forced_recovery_request::{RecoveryPart, RecoveryStep};

/// Time limit for calls that only read memory.
const QUICK: Duration = Duration::from_secs(2);
/// Time limit for calls that need a commit by a majority.
const COMMIT: Duration = Duration::from_secs(10);
/// Time limit for a request to the management API, which waits up to 20 s for a queue's leader.
const MANAGE: Duration = Duration::from_secs(25);
/// Time limit for an import of definitions, in which each object needs a commit.
const IMPORT: Duration = Duration::from_secs(120);
/// Time limit for calls that read or rewrite a whole disk. Brokers have the same limit.
const DISK_WORK: Duration = Duration::from_secs(3600);
/// The maximum size of an answer, which limits the operator's memory. The longest answer is the list of all groups,
/// with half a kilobyte for each group. If that list is too long, the operator removes no pod.
const MAX_ANSWER_BYTES: usize = 64 << 20;
/// Asks for all groups or queues, because no answer within [`MAX_ANSWER_BYTES`] has this many.
const MAX_GROUPS: usize = 1_000_000;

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

/// The `offsetGap` of a spec, whose schema has the same range.
pub fn offset_gap(size: Option<i64>) -> Option<OffsetGap> {
    u64::try_from(size?).ok()?.try_into().ok()
}

/// A number of replicas as the admin API takes it. The schema of the spec allows only small ones.
pub fn replica_count(count: i32) -> u8 {
    count.clamp(0, u8::MAX.into()) as u8
}

#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum AdminError {
    /// No connection, no valid answer in time, or the wrong certificate.
    #[error("{member} does not respond: {why}")]
    NoAnswer { member: String, why: String },
    #[error("{member} rejects the request ({status}): {error}{}", if hint.is_empty() { String::new() } else { format!("; {hint}") })]
    Refused { member: String, status: u16, error: String, hint: String },
}

/// A request to the management API, which the admin port also serves. It may hold passwords, and so has no `Debug`.
#[derive(Clone, Copy)]
pub struct ManagementRequest<'a> {
    pub method: &'a Method,
    /// With its query, and percent-encoded.
    pub path: &'a str,
    pub body: Option<&'a Value>,
    /// None stands for the operator's certificate. That is an administrator, but cannot open the AMQP session that
    /// declares or deletes a queue, an exchange or a binding.
    pub user: Option<&'a Credentials>,
}

pub type Call<'a, T> = BoxFuture<'a, Result<T, AdminError>>;

/// Why a forced recovery is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuorumLoss {
    /// Most disks are gone. A member that has quorum after all refuses to take part.
    Disks,
    /// Most replicas of a queue or of the metadata have diverged. The rest of the cluster may be serving.
    Diverged,
}

pub trait BrokerAdmin: Send + Sync {
    fn health<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Health>;
    /// Bootstraps the cluster. The operator sends this to only one member, which `plan::bootstrap_guard` chooses.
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
    fn groups<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Vec<RaftGroupInfo>>;
    /// Lists all queues with their policies.
    fn queues<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Vec<Queue>>;
    /// Makes the member hand over the leadership of its groups to other members within `deadline`. Returns how many
    /// groups it still leads.
    fn drain_leaders<'a>(&'a self, endpoint: &'a Endpoint, deadline: Duration) -> Call<'a, u64>;
    /// Freezes the member for `time`, or ends the freeze if `time` is zero. A frozen member adds nothing to its
    /// journal, so that a recovery plan stays valid.
    fn recovery_freeze<'a>(&'a self, endpoint: &'a Endpoint, time: Duration, loss: QuorumLoss) -> Call<'a, ()>;
    /// Reads what the member's disk holds, as input for a forced recovery.
    fn recovery_inventory<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, RawInventory>;
    /// Plans a forced recovery from the disk inventories in `found`. Changes nothing.
    fn recovery_plan<'a>(&'a self, endpoint: &'a Endpoint, found: &'a [RawInventory]) -> Call<'a, RecoveryPlan>;
    fn recovery_part<'a>(&'a self, endpoint: &'a Endpoint, step: RecoveryStep, part: &'a RecoveryPart) -> Call<'a, ()>;
    /// Reads how much of a backup a blank member has received.
    fn restore_progress<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, RestoreProgress>;
    /// Bootstraps the cluster with the received backup. The member's process ends and restarts as the bootstrap member.
    /// As with [`BrokerAdmin::bootstrap`], only one member may get this request.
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
    /// Begins a backup in the archive, or says how far it is. Only the leader of the metadata group can answer.
    fn archive_backup<'a>(
        &'a self,
        endpoint: &'a Endpoint,
        name: &'a str,
        request: &'a ArchiveBackupRequest,
    ) -> Call<'a, ArchiveBackup>;
    /// Lets retention remove a backup from the archive. Only the leader of the metadata group can answer.
    fn release_archive_backup<'a>(&'a self, endpoint: &'a Endpoint, name: &'a str) -> Call<'a, ()>;
    /// Begins the hand-over with this id, unless it was begun before. None takes a hand-over back.
    fn hand_over<'a>(&'a self, endpoint: &'a Endpoint, id: Option<&'a str>) -> Call<'a, ()>;
    /// Makes a blank member read the archive that is its source. Its health says how far it is.
    fn read_source<'a>(&'a self, endpoint: &'a Endpoint, order: &'a SourceOrder) -> Call<'a, ()>;
    /// Bootstraps the cluster with what the member has read. As with [`BrokerAdmin::bootstrap`], only one member may
    /// get this request.
    fn apply_source<'a>(&'a self, endpoint: &'a Endpoint, request: &'a ApplySourceRequest) -> Call<'a, ()>;
    /// Makes a blank member delete what it has read of an archive.
    fn discard_source<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, ()>;
    /// Resumes the shovels and federation links that a restore has paused, and no others.
    fn resume_links<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, ()>;
    /// Lets this member raise the machine version, after which a rollback may be impossible.
    fn release_machine_version<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, ()>;
    /// Returns the body of the answer.
    fn manage<'a>(&'a self, endpoint: &'a Endpoint, request: ManagementRequest<'a>) -> Call<'a, Bytes>;
}

fn basic_authorization(user: &Credentials) -> String {
    format!("Basic {}", BASE64.encode(format!("{}:{}", user.name, user.password)))
}

pub struct HttpAdmin {
    token: Arc<FencingToken>,
}

impl HttpAdmin {
    pub fn new(token: Arc<FencingToken>) -> Self {
        Self { token }
    }

    fn client(&self, endpoint: &Endpoint) -> AdminClient {
        AdminClient::at(endpoint.address, &endpoint.host, endpoint.tls.clone())
            .with_token(Some(self.token.get()))
            .with_max_response_bytes(MAX_ANSWER_BYTES)
    }

    fn ask<'a, C>(&'a self, endpoint: &'a Endpoint, call: C, limit: Duration) -> Call<'a, C::Reply>
    where
        C: holdfast_admin::Call + Send + 'a,
    {
        async move { self.client(endpoint).request(call, limit).await.map_err(|error| self.failed(endpoint, error)) }
            .boxed()
    }

    /// Makes a call whose reply the operator does not need.
    fn send<'a, C>(&'a self, endpoint: &'a Endpoint, call: C, limit: Duration) -> Call<'a, ()>
    where
        C: holdfast_admin::Call + Send + 'a,
    {
        self.ask(endpoint, call, limit).map_ok(drop).boxed()
    }

    /// Names the member in the error. If the member knows a newer token, the holder of the Lease is told.
    fn failed(&self, endpoint: &Endpoint, error: CallError) -> AdminError {
        if let Some(newer) = error.newer_token() {
            self.token.refused_for(newer);
        }
        let member = endpoint.member.clone();
        match error {
            CallError::Unreachable(why) => AdminError::NoAnswer { member, why },
            CallError::Refused { status, error, hint } => AdminError::Refused { member, status, error, hint },
        }
    }
}

impl BrokerAdmin for HttpAdmin {
    fn health<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Health> {
        self.ask(endpoint, calls::GetHealth {}, QUICK)
    }

    fn bootstrap<'a>(&'a self, endpoint: &'a Endpoint, request: &'a Bootstrap) -> Call<'a, ()> {
        self.send(endpoint, calls::FoundCluster { body: request.clone() }, COMMIT)
    }

    fn put_members<'a>(&'a self, endpoint: &'a Endpoint, members: &'a [ExpectedMember]) -> Call<'a, ()> {
        self.send(endpoint, calls::PutMembers { body: ExpectedMembers { members: members.to_vec() } }, COMMIT)
    }

    fn remove_member<'a>(&'a self, endpoint: &'a Endpoint, member: &'a str) -> Call<'a, ()> {
        self.send(endpoint, calls::RemoveMember { name: member.into() }, COMMIT)
    }

    fn rebalance<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Rebalance> {
        self.ask(endpoint, calls::GetRebalance {}, QUICK)
    }

    fn put_user<'a>(&'a self, endpoint: &'a Endpoint, user: &'a Credentials) -> Call<'a, ()> {
        let Credentials { name, password } = user.clone();
        self.send(endpoint, calls::PutUser { name, body: Password { password } }, COMMIT)
    }

    fn delete_user<'a>(&'a self, endpoint: &'a Endpoint, name: &'a str) -> Call<'a, ()> {
        self.send(endpoint, calls::DeleteUser { name: name.into() }, COMMIT)
    }

    fn import_definitions<'a>(&'a self, endpoint: &'a Endpoint, user: &'a Credentials, file: &'a [u8]) -> Call<'a, ()> {
        async move {
            let (client, file) = (self.client(endpoint), Bytes::copy_from_slice(file));
            let request = || Request::post("/api/definitions");
            let import = |request| client.request_raw(request, file.clone(), IMPORT);
            let answer = match import(request().header("authorization", basic_authorization(user))).await {
                Ok(RawResponse { status: 401 | 403, .. }) => import(request()).await,
                answer => answer,
            };
            answer
                .and_then(|it| definitions_import_summary::imported(&endpoint.member, it))
                .map_err(|error| self.failed(endpoint, error))
        }
        .boxed()
    }

    fn put_min_in_sync<'a>(&'a self, endpoint: &'a Endpoint, copies: i32) -> Call<'a, ()> {
        let body = Replication { default_min_in_sync_replicas: Some(replica_count(copies)), ..Replication::default() };
        self.send(endpoint, calls::PutReplication { body }, COMMIT)
    }

    fn put_factor<'a>(&'a self, endpoint: &'a Endpoint, replicas: i32) -> Call<'a, ()> {
        let body = Replication { default_replication_factor: Some(replica_count(replicas)), ..Replication::default() };
        self.send(endpoint, calls::PutReplication { body }, COMMIT)
    }

    fn groups<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Vec<RaftGroupInfo>> {
        self.ask(endpoint, calls::GetGroups { limit: MAX_GROUPS }, COMMIT).map_ok(|reply| reply.groups).boxed()
    }

    fn queues<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Vec<Queue>> {
        self.ask(endpoint, calls::GetQueues { limit: MAX_GROUPS }, COMMIT).map_ok(|reply| reply.queues).boxed()
    }

    fn drain_leaders<'a>(&'a self, endpoint: &'a Endpoint, deadline: Duration) -> Call<'a, u64> {
        let body = Drain { deadline_ms: deadline.as_millis() as u64 };
        self.ask(endpoint, calls::DrainLeaders { body }, deadline + QUICK).map_ok(|reply| reply.remaining).boxed()
    }

    fn recovery_freeze<'a>(&'a self, endpoint: &'a Endpoint, time: Duration, loss: QuorumLoss) -> Call<'a, ()> {
        let body = Freeze { seconds: time.as_secs(), even_with_majority: loss == QuorumLoss::Diverged };
        self.send(endpoint, calls::FreezeMember { body }, COMMIT)
    }

    fn recovery_inventory<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, RawInventory> {
        self.ask(endpoint, calls::TakeInventory {}, DISK_WORK)
    }

    fn recovery_plan<'a>(&'a self, endpoint: &'a Endpoint, found: &'a [RawInventory]) -> Call<'a, RecoveryPlan> {
        async move {
            let body = Encoded::json(&PlanRequest { found }).map_err(|error| self.failed(endpoint, error.into()))?;
            self.ask(endpoint, calls::PlanRecovery { body }, DISK_WORK).await
        }
        .boxed()
    }

    fn recovery_part<'a>(&'a self, endpoint: &'a Endpoint, step: RecoveryStep, part: &'a RecoveryPart) -> Call<'a, ()> {
        let body = part.body.clone();
        match step {
            RecoveryStep::Prepare => self.send(endpoint, calls::PrepareRecovery { body }, DISK_WORK),
            RecoveryStep::Apply => self.send(endpoint, calls::ApplyRecovery { body }, DISK_WORK),
        }
    }

    fn restore_progress<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, RestoreProgress> {
        self.ask(endpoint, calls::GetRestore {}, QUICK)
    }

    fn restore_apply<'a>(&'a self, endpoint: &'a Endpoint, backup: &'a str, request: &'a Bootstrap) -> Call<'a, ()> {
        self.send(endpoint, calls::ApplyRestore { backup: backup.into(), body: request.clone() }, DISK_WORK)
    }

    fn restore_discard<'a>(&'a self, endpoint: &'a Endpoint, backup: &'a str) -> Call<'a, ()> {
        self.send(endpoint, calls::DiscardRestore { backup: backup.into() }, COMMIT)
    }

    fn take_barrier<'a>(&'a self, endpoint: &'a Endpoint, request: &'a BarrierRequest) -> Call<'a, Barrier> {
        // Wait for the answer as long as the hold lasts. The brokers need long for the manifest, because it has the
        // checksum of every file.
        let limit = Duration::from_secs(request.hold_seconds);
        self.ask(endpoint, calls::TakeBarrier { body: request.clone() }, limit)
    }

    fn renew_hold<'a>(&'a self, endpoint: &'a Endpoint, barrier: &'a str, time: Duration) -> Call<'a, ()> {
        let body = HoldRenewal { hold_seconds: time.as_secs() };
        self.send(endpoint, calls::RenewHold { id: barrier.into(), body }, QUICK)
    }

    fn holds<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Vec<String>> {
        let reply = self.ask(endpoint, calls::GetHolds {}, QUICK);
        reply.map_ok(|reply| reply.holds.into_iter().map(|hold| hold.id).collect()).boxed()
    }

    fn release_hold<'a>(&'a self, endpoint: &'a Endpoint, barrier: &'a str) -> Call<'a, ()> {
        self.send(endpoint, calls::ReleaseHold { id: barrier.into() }, QUICK)
    }

    fn archive_backup<'a>(
        &'a self,
        endpoint: &'a Endpoint,
        name: &'a str,
        request: &'a ArchiveBackupRequest,
    ) -> Call<'a, ArchiveBackup> {
        self.ask(endpoint, calls::PutArchiveBackup { name: name.into(), body: request.clone() }, COMMIT)
    }

    fn release_archive_backup<'a>(&'a self, endpoint: &'a Endpoint, name: &'a str) -> Call<'a, ()> {
        self.send(endpoint, calls::ReleaseArchiveBackup { name: name.into() }, COMMIT)
    }

    fn hand_over<'a>(&'a self, endpoint: &'a Endpoint, id: Option<&'a str>) -> Call<'a, ()> {
        self.send(endpoint, calls::PutHandOver { body: HandOverRequest { id: id.map(str::to_owned) } }, COMMIT)
    }

    fn read_source<'a>(&'a self, endpoint: &'a Endpoint, order: &'a SourceOrder) -> Call<'a, ()> {
        self.send(endpoint, calls::ReadSource { body: order.clone() }, COMMIT)
    }

    fn apply_source<'a>(&'a self, endpoint: &'a Endpoint, request: &'a ApplySourceRequest) -> Call<'a, ()> {
        self.send(endpoint, calls::ApplySource { body: request.clone() }, COMMIT)
    }

    fn discard_source<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, ()> {
        self.send(endpoint, calls::DiscardSource {}, COMMIT)
    }

    fn release_machine_version<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, ()> {
        self.send(endpoint, calls::ReleaseMachineVersion {}, QUICK)
    }

    fn resume_links<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, ()> {
        self.send(endpoint, calls::ResumeLinks {}, COMMIT)
    }

    fn manage<'a>(&'a self, endpoint: &'a Endpoint, request: ManagementRequest<'a>) -> Call<'a, Bytes> {
        async move {
            let mut head = Request::builder().method(request.method).uri(request.path);
            if let Some(user) = request.user {
                head = head.header("authorization", basic_authorization(user));
            }
            let body = request.body.map(Value::to_string).unwrap_or_default();
            let answer = self.client(endpoint).request_raw(head, body.into(), MANAGE).await;
            answer.and_then(RawResponse::accepted).map_err(|error| self.failed(endpoint, error))
        }
        .boxed()
    }
}
