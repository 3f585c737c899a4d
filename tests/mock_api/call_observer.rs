//! Reports each call of an operator to the API server and to the brokers.

use std::{sync::Arc, time::Duration};

use futures::FutureExt;
use holdfast::broker_admin::{
    ApplySourceRequest, ArchiveBackup, ArchiveBackupRequest, Barrier, BarrierRequest, Bootstrap, BrokerAdmin, Call,
    Credentials, Endpoint, ExpectedMember, Health, ManagementRequest, Queue, RaftGroupInfo, RawInventory, Rebalance,
    RecoveryPart, RecoveryPlan, RecoveryStep, RestoreProgress, SourceOrder,
};

use crate::FakeBrokers;

/// The two moments of a call at which a kill of the operator has different effects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// The request has not reached the server yet.
    Sent,
    /// The server has carried the request out, and the operator does not know it yet.
    CarriedOut,
}

/// Is told of each call of one operator, such as `PATCH /path` or `put_user demo-0-0`.
pub type CallObserver = Arc<dyn Fn(&str, Moment) + Send + Sync>;

/// Brokers that report each call to a witness.
pub struct ObservedBrokers {
    pub brokers: Arc<FakeBrokers>,
    pub observer: CallObserver,
    /// How long a call to a silent broker takes.
    pub timeout: Option<Duration>,
}

macro_rules! witnessed {
    ($($call:ident($($argument:ident: $type:ty),*) -> $answer:ty;)*) => {
        impl BrokerAdmin for ObservedBrokers {
            $(fn $call<'a>(&'a self, endpoint: &'a Endpoint, $($argument: $type),*) -> Call<'a, $answer> {
                async move {
                    let call = format!("{} {}", stringify!($call), endpoint.member);
                    (self.observer)(&call, Moment::Sent);
                    let answer = BrokerAdmin::$call(&*self.brokers, endpoint, $($argument),*).await;
                    if let (Err(holdfast::broker_admin::AdminError::NoAnswer { .. }), Some(timeout)) = (&answer, self.timeout) {
                        tokio::time::sleep(timeout).await;
                    }
                    (self.observer)(&call, Moment::CarriedOut);
                    answer
                }
                .boxed()
            })*
        }
    };
}

witnessed! {
    health() -> Health;
    bootstrap(request: &'a Bootstrap) -> ();
    put_members(members: &'a [ExpectedMember]) -> ();
    remove_member(member: &'a str) -> ();
    rebalance() -> Rebalance;
    put_user(user: &'a Credentials) -> ();
    delete_user(name: &'a str) -> ();
    import_definitions(user: &'a Credentials, file: &'a [u8]) -> ();
    put_min_in_sync(copies: i32) -> ();
    put_factor(replicas: i32) -> ();
    groups() -> Vec<RaftGroupInfo>;
    queues() -> Vec<Queue>;
    drain_leaders(deadline: Duration) -> u64;
    recovery_freeze(time: Duration, loss: holdfast::broker_admin::QuorumLoss) -> ();
    recovery_inventory() -> RawInventory;
    recovery_plan(found: &'a [RawInventory]) -> RecoveryPlan;
    recovery_part(step: RecoveryStep, part: &'a RecoveryPart) -> ();
    restore_progress() -> RestoreProgress;
    restore_apply(backup: &'a str, request: &'a Bootstrap) -> ();
    restore_discard(backup: &'a str) -> ();
    take_barrier(request: &'a BarrierRequest) -> Barrier;
    renew_hold(barrier: &'a str, time: Duration) -> ();
    holds() -> Vec<String>;
    release_hold(barrier: &'a str) -> ();
    archive_backup(name: &'a str, request: &'a ArchiveBackupRequest) -> ArchiveBackup;
    release_archive_backup(name: &'a str) -> ();
    hand_over(id: Option<&'a str>) -> ();
    read_source(order: &'a SourceOrder) -> ();
    apply_source(request: &'a ApplySourceRequest) -> ();
    discard_source() -> ();
    resume_links() -> ();
    release_machine_version() -> ();
    manage(request: ManagementRequest<'a>) -> bytes::Bytes;
}
