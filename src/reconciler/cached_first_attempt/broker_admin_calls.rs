//! Wraps the operator's client for the brokers' admin API. The wrapper caches health checks, and blocks write calls
//! from a reconcile that relies on cached data.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::FutureExt;
use tokio::time::Instant;

use super::Access;
use crate::{broker_admin::*, reconciler::reconcile_state::locked};

/// A health check that failed after a longer wait has timed out. That result stays valid for the same time.
const MOMENT: Duration = Duration::from_secs(1);

/// The health checks of a cached pass, and of the fresh pass that may follow. That one repeats all checks except those
/// that have just timed out: a second wait would only delay its reaction.
#[derive(Default)]
pub(super) struct HealthChecks {
    done: Mutex<Vec<HealthCheck>>,
    /// By member, the brokers whose health a pass has asked for.
    wanted: Mutex<HashMap<String, Endpoint>>,
}

struct HealthCheck {
    endpoint: Endpoint,
    ended: Instant,
    has_timed_out: bool,
    health: Result<Health, AdminError>,
}

impl HealthChecks {
    pub async fn run(&self, brokers: &dyn BrokerAdmin, endpoint: &Endpoint) -> Result<Health, AdminError> {
        let began = Instant::now();
        let health = brokers.health(endpoint).await;
        let has_timed_out = health.is_err() && began.elapsed() > MOMENT;
        let check =
            HealthCheck { endpoint: endpoint.clone(), ended: Instant::now(), has_timed_out, health: health.clone() };
        locked(&self.done).push(check);
        health
    }

    pub fn endpoints(&self) -> Vec<Endpoint> {
        locked(&self.wanted).values().cloned().collect()
    }

    fn reuse(&self, endpoint: &Endpoint, access: &Access) -> Option<Result<Health, AdminError>> {
        let mut done = locked(&self.done);
        let is_same = |it: &Endpoint| {
            it.member == endpoint.member && it.address == endpoint.address && Arc::ptr_eq(&it.tls, &endpoint.tls)
        };
        let at = done.iter().position(|check| is_same(&check.endpoint))?;
        if matches!(access, Access::Cached { .. }) {
            return Some(done[at].health.clone());
        }
        let check = done.swap_remove(at);
        (check.has_timed_out && check.ended.elapsed() < MOMENT).then_some(check.health)
    }
}

pub(super) struct GuardedBrokers {
    pub brokers: Arc<dyn BrokerAdmin>,
    pub access: Access,
    pub checks: Arc<HealthChecks>,
}

macro_rules! reads {
    ($($call:ident($($argument:ident: $type:ty),*) -> $reply:ty;)*) => {
        $(fn $call<'a>(&'a self, endpoint: &'a Endpoint, $($argument: $type),*) -> Call<'a, $reply> {
            self.brokers.$call(endpoint, $($argument),*)
        })*
    };
}

macro_rules! changes {
    ($($call:ident($($argument:ident: $type:ty),*) -> $reply:ty;)*) => {
        $(fn $call<'a>(&'a self, endpoint: &'a Endpoint, $($argument: $type),*) -> Call<'a, $reply> {
            self.access.allow_change().then(move |()| self.brokers.$call(endpoint, $($argument),*)).boxed()
        })*
    };
}

impl BrokerAdmin for GuardedBrokers {
    fn health<'a>(&'a self, endpoint: &'a Endpoint) -> Call<'a, Health> {
        async move {
            locked(&self.checks.wanted).insert(endpoint.member.clone(), endpoint.clone());
            match (self.checks.reuse(endpoint, &self.access), &self.access) {
                (Some(health), _) => health,
                (None, Access::Cached { .. }) => self.checks.run(&*self.brokers, endpoint).await,
                (None, Access::Fresh) => self.brokers.health(endpoint).await,
            }
        }
        .boxed()
    }

    reads! {
        rebalance() -> Rebalance;
        groups() -> Vec<RaftGroupInfo>;
        queues() -> Vec<Queue>;
        restore_progress() -> RestoreProgress;
        holds() -> Vec<String>;
    }

    // In doubt, a call belongs here.
    changes! {
        bootstrap(request: &'a Bootstrap) -> ();
        put_members(members: &'a [ExpectedMember]) -> ();
        remove_member(member: &'a str) -> ();
        put_user(user: &'a Credentials) -> ();
        delete_user(name: &'a str) -> ();
        import_definitions(user: &'a Credentials, file: &'a [u8]) -> ();
        put_min_in_sync(copies: i32) -> ();
        put_factor(replicas: i32) -> ();
        drain_leaders(deadline: Duration) -> u64;
        recovery_freeze(time: Duration, loss: QuorumLoss) -> ();
        recovery_inventory() -> RawInventory;
        recovery_plan(found: &'a [RawInventory]) -> RecoveryPlan;
        recovery_part(step: RecoveryStep, part: &'a RecoveryPart) -> ();
        restore_apply(backup: &'a str, request: &'a Bootstrap) -> ();
        restore_discard(backup: &'a str) -> ();
        take_barrier(request: &'a BarrierRequest) -> Barrier;
        renew_hold(barrier: &'a str, time: Duration) -> ();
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
}
