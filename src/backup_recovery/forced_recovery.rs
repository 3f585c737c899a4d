//! Forces a cluster that has lost quorum to continue from its surviving members.
//!
//! These members are frozen and report what their disks hold. One of them makes a recovery plan. Each member then
//! prepares and applies its share of the plan.
//!
//! The brokers refuse if there is a majority after all, or if a disk differs from the plan. Nothing changes before
//! every member has prepared its part. An interrupted recovery can continue: members that have applied their part
//! report its plan and nonce.

use std::{convert::Infallible, time::Duration};

use futures::future::{join_all, try_join_all};

use crate::{
    broker_admin::{
        AdminError, Endpoint, OffsetGap, QuorumLoss, RawInventory, RecoveryPart, RecoveryPlan, RecoveryStep,
        begun_under,
    },
    reconciler::Context,
};

/// How long members stay frozen if the freeze is not renewed. This is enough time to apply a prepared plan. If the
/// operator crashes, members continue soon.
const FREEZE: Duration = Duration::from_secs(300);

/// A plan, and the disk inventories behind it.
pub struct PlannedRecovery {
    pub plan: RecoveryPlan,
    found: Vec<RawInventory>,
}

/// A plan for which every member is prepared, and the request that applies it.
pub struct PreparedRecovery {
    pub plan: RecoveryPlan,
    part: RecoveryPart,
}

/// Why a recovery has stopped before it changed anything.
#[derive(Debug, thiserror::Error)]
pub enum NotPrepared {
    #[error("no plan for a forced recovery: {0}")]
    NoPlan(AdminError),
    #[error("no disk is left")]
    NoDisk,
    #[error(
        "no recovery is needed: a majority of every queue's replicas is here, but the members do not reach each other"
    )]
    NotNeeded,
    /// A policy may not carry out this plan. `why` is from the plan.
    #[error("a forced recovery needs manual approval (create a MessageQueueRecovery, and read its status): {why}")]
    NeedsApproval { why: String },
    #[error("the disk of {member} is missing, but not known to be lost: recovery needs manual approval")]
    UnaccountedDisk { member: String },
    #[error(transparent)]
    Encoding(#[from] serde_json::Error),
    #[error("a forced recovery cannot be prepared: {0}")]
    PartRefused(AdminError),
}

/// Runs `work`, which may read and write whole disks, while the members are frozen. If `work` succeeds, they stay
/// frozen.
pub async fn while_frozen<T>(
    ctx: &Context,
    endpoints: &[&Endpoint],
    loss: QuorumLoss,
    work: impl Future<Output = Result<T, NotPrepared>>,
) -> Result<T, NotPrepared> {
    let freeze = endpoints.iter().map(|endpoint| ctx.brokers.recovery_freeze(endpoint, FREEZE, loss));
    let done = match try_join_all(freeze).await {
        Err(error) => Err(NotPrepared::NoPlan(error)),
        Ok(_) => tokio::select! {
            done = work => done,
            never = keep_frozen(ctx, endpoints, loss) => match never {},
        },
    };
    if done.is_err() {
        thaw(ctx, endpoints).await;
    }
    done
}

/// Ends the freeze. On a member that does not answer, the freeze expires.
pub async fn thaw(ctx: &Context, endpoints: &[&Endpoint]) {
    for endpoint in endpoints {
        let _ = ctx.brokers.recovery_freeze(endpoint, Duration::ZERO, QuorumLoss::Disks).await;
    }
}

async fn keep_frozen(ctx: &Context, endpoints: &[&Endpoint], loss: QuorumLoss) -> Infallible {
    loop {
        tokio::time::sleep(FREEZE / 3).await;
        let renewals =
            join_all(endpoints.iter().map(|endpoint| ctx.brokers.recovery_freeze(endpoint, FREEZE, loss))).await;
        for (endpoint, result) in endpoints.iter().zip(renewals) {
            // One failure does no harm: the next renewal still comes in time, and a member whose freeze has expired
            // refuses to prepare.
            if let Err(error) = result {
                tracing::warn!(member = endpoint.member, %error, "cannot renew the freeze");
            }
        }
    }
}

/// Reads what the members' disks hold, and has one member make a plan. Changes nothing.
pub async fn plan(ctx: &Context, endpoints: &[&Endpoint]) -> Result<PlannedRecovery, NotPrepared> {
    let inventories = endpoints.iter().map(|endpoint| ctx.brokers.recovery_inventory(endpoint));
    let found = try_join_all(inventories).await.map_err(NotPrepared::NoPlan)?;
    let first = endpoints.first().ok_or(NotPrepared::NoDisk)?;
    let plan = ctx.brokers.recovery_plan(first, &found).await.map_err(NotPrepared::NoPlan)?;
    match plan.needed {
        true => Ok(PlannedRecovery { plan, found }),
        false => Err(NotPrepared::NotNeeded),
    }
}

pub async fn prepare(
    ctx: &Context,
    endpoints: &[&Endpoint],
    planned: PlannedRecovery,
    offset_gap: Option<OffsetGap>,
) -> Result<PreparedRecovery, NotPrepared> {
    let PlannedRecovery { plan, found } = planned;
    // The nonce of an interrupted recovery, if a member has applied its part.
    let begun = found.iter().find_map(|inventory| begun_under(&plan.plan_hash, inventory));
    let nonce = begun.unwrap_or_else(|| uuid::Uuid::new_v4().as_u64_pair().0);
    let part = RecoveryPart::new(&plan.plan_hash, nonce, &found, offset_gap)?;
    drop(found);
    let parts = endpoints.iter().map(|endpoint| async {
        match ctx.brokers.recovery_part(endpoint, RecoveryStep::Prepare, &part).await {
            // Older brokers do not know this step, and prepare their part when they apply the plan.
            Ok(()) | Err(AdminError::Refused { status: 404, .. }) => Ok(()),
            Err(error) => Err(NotPrepared::PartRefused(error)),
        }
    });
    try_join_all(parts).await?;
    Ok(PreparedRecovery { plan, part })
}

/// Applies the plan on every remaining member. The member that provides the metadata comes last: no member serves
/// clients without the metadata, and all parts must be applied before clients return.
pub async fn execute(ctx: &Context, endpoints: &[&Endpoint], ready: &PreparedRecovery) -> Result<(), AdminError> {
    let source = ready.plan.metadata_source();
    let mut endpoints = endpoints.to_vec();
    endpoints.sort_by_key(|endpoint| Some(endpoint.member.as_str()) == source);
    for endpoint in endpoints {
        ctx.brokers.recovery_part(endpoint, RecoveryStep::Apply, &ready.part).await?;
    }
    Ok(())
}
