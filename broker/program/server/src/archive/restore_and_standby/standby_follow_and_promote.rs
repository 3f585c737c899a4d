//! Runs a standby, which continuously reads the primary cluster's backup archive. On promotion, the standby writes a
//! record to that archive to fence off the old primary.

use std::time::{Duration, Instant};

use holdfast_admin::{Promotion, SourceProblem};
use holdfast_archive::{Archive, ArchiveOwnership, FencingRecord, Salt, time_text};
use holdfast_recovery::restore::{ClaimOutcome, listed, queue_names};

use super::restore_and_standby_thread::{POLL_INTERVAL, Problem, TIMEOUT, Worker};
use crate::backup::archive_restore_state::{BootstrapOrder, Orders};
use crate::clock_and_randomness::{random_u128, wall_ms};

/// A forced failover reads what the store gives within this time for each call.
const FORCED_TIMEOUT: Duration = Duration::from_secs(5);
/// After this time without a new page, a listing shows whether there really is none.
const LIST_AFTER: Duration = Duration::from_secs(10);
/// The age of the newest point at which the source counts as silent.
const SILENT_AFTER_MS: u64 = 60_000;

/// How far a standby has come.
enum FollowProgress {
    /// It goes on after this pause.
    On(Duration),
    /// The archive has this member's claim, which was made for this apply.
    Claimed(BootstrapOrder),
}

pub(super) fn kind_of(promotion: Promotion) -> holdfast_archive::Promotion {
    match promotion {
        Promotion::Switchover => holdfast_archive::Promotion::Switchover,
        Promotion::Failover => holdfast_archive::Promotion::Failover,
        Promotion::ForcedFailover => holdfast_archive::Promotion::ForcedFailover,
    }
}

pub(super) fn salt() -> Result<Salt, Problem> {
    let mut salt = [0; 32];
    for half in salt.chunks_mut(16) {
        let drawn = random_u128().map_err(|error| Problem::new(SourceProblem::DiskTrouble, error.to_string()))?;
        half.copy_from_slice(&drawn.to_le_bytes());
    }
    Ok(Salt(salt))
}

impl Worker {
    pub(super) fn stand_by(&mut self, orders: &Orders) -> Result<Duration, Problem> {
        let is_forced = |bootstrap: &&BootstrapOrder| bootstrap.promotion == Some(Promotion::ForcedFailover);
        let has_point = self.standby()?.restore.point().is_some();
        let forced = orders.founding.as_ref().filter(is_forced).filter(|_| has_point && orders.successor.is_none());
        if let Some(bootstrap) = forced.filter(|_| std::mem::take(&mut self.goes_without_store)) {
            self.refuse_partial(bootstrap)?;
            return self.bootstrap(bootstrap, true);
        }
        let timeout = if forced.is_some() { FORCED_TIMEOUT } else { TIMEOUT };
        let followed = self.opener.open(timeout).map_err(Problem::from).and_then(|it| self.follow(&it, orders));
        match followed {
            Ok(FollowProgress::On(pause)) => Ok(pause),
            Ok(FollowProgress::Claimed(bootstrap)) => self.bootstrap(&bootstrap, false),
            // The store has answered, and said no.
            Err(problem @ Problem { kind: SourceProblem::ClaimedByAnother | SourceProblem::NeedsAllowPartial, .. }) => {
                Err(problem)
            }
            Err(problem) if forced.is_none() || problem.is_outdated || self.step_progress().is_over() => Err(problem),
            Err(problem) => {
                // The journal may have to be opened again first.
                problem.show(&mut self.shared.shown().progress);
                forced.map(|bootstrap| self.refuse_partial(bootstrap)).transpose()?;
                self.goes_without_store = true;
                Ok(Duration::ZERO)
            }
        }
    }

    fn follow(&mut self, archive: &Archive, orders: &Orders) -> Result<FollowProgress, Problem> {
        let going = self.step_progress();
        if self.standby()?.restore.point().is_none() {
            // A member that replaces one of the successor need not read everything before it may join.
            archive.head()?.ownership.claim().map(|claim| self.record_claim(claim, orders)).transpose()?;
        }
        let has_problem = self.shared.shown().progress.trouble.is_some_and(|it| it != SourceProblem::SourceSilent);
        let must_be_sure = orders.founding.is_some() || has_problem || self.sure_at.elapsed() >= LIST_AFTER;
        let has_changed = match must_be_sure {
            true => self.standby()?.follow(archive, |bytes| going.on(bytes))?,
            false => self.standby()?.follow_cheaply(archive, |bytes| going.on(bytes))?,
        };
        if has_changed || must_be_sure {
            self.sure_at = Instant::now();
        }
        let ownership = self.standby()?.ownership().cloned();
        if let Some(claim) = ownership.as_ref().and_then(ArchiveOwnership::claim) {
            return match self.record_claim(claim, orders)? {
                Some(bootstrap) if self.standby()?.restore.point() == Some(claim.point) => {
                    Ok(FollowProgress::Claimed(bootstrap))
                }
                _ => Err(claimed_by(claim)),
            };
        }
        if has_changed {
            return Ok(FollowProgress::On(Duration::ZERO));
        }
        if let Some(bootstrap) = &orders.founding {
            return self.claim(archive, orders, bootstrap);
        }
        let time_ms = self.standby()?.restore.point().map_or(0, |point| point.time_ms);
        if ownership == Some(ArchiveOwnership::Open) && wall_ms().saturating_sub(time_ms) > SILENT_AFTER_MS {
            let text = format!("the archive's newest point is of {}: is its cluster running?", time_text(time_ms));
            return Err(Problem::new(SourceProblem::SourceSilent, text));
        }
        Ok(FollowProgress::On(POLL_INTERVAL))
    }

    /// Returns the apply for which this member has made the claim, even if that was withdrawn or changed since.
    /// Remembers a claim of another.
    fn record_claim(&mut self, claim: &FencingRecord, orders: &Orders) -> Result<Option<BootstrapOrder>, Problem> {
        let own = orders.claimed_for.clone().filter(|bootstrap| bootstrap.cluster_id == claim.successor);
        let Some(mut own) = own else {
            self.change(Orders { successor: Some(claim.successor.clone()), founding: None, ..orders.clone() })?;
            return Ok(None);
        };
        let all = [Promotion::Switchover, Promotion::Failover, Promotion::ForcedFailover];
        own.promotion = all.into_iter().find(|promotion| kind_of(*promotion) == claim.promotion);
        Ok(Some(own))
    }

    fn claim(
        &mut self,
        archive: &Archive,
        orders: &Orders,
        bootstrap: &BootstrapOrder,
    ) -> Result<FollowProgress, Problem> {
        let promotion = kind_of(bootstrap.promotion.unwrap_or_default());
        if bootstrap.promotion == Some(Promotion::Switchover)
            && self.standby()?.ownership() != Some(&ArchiveOwnership::HandedOver)
        {
            let text = "waiting for the primary's hand-over to reach the archive";
            return Err(Problem::new(SourceProblem::WaitsForHandOver, text));
        }
        self.refuse_partial(bootstrap)?;
        self.change(Orders { claimed_for: Some(bootstrap.clone()), ..orders.clone() })?;
        let (successor, name) = (bootstrap.cluster_id.as_str(), bootstrap.name.as_str());
        Ok(match self.standby()?.claim(archive, successor, name, promotion, bootstrap.allow_partial, salt()?)? {
            ClaimOutcome::Claimed(_) => FollowProgress::Claimed(bootstrap.clone()),
            // The next step sees what the store has instead.
            _ => FollowProgress::On(Duration::ZERO),
        })
    }

    fn refuse_partial(&mut self, bootstrap: &BootstrapOrder) -> Result<(), Problem> {
        let restore = &self.standby()?.restore;
        let behind = restore.metadata().map(|meta| queue_names(meta, restore.behind().iter().copied()));
        let Some(behind) = behind.filter(|behind| !behind.is_empty() && !bootstrap.allow_partial) else {
            return Ok(());
        };
        let text = format!(
            "queues are behind in the last point: {}, so Kafka transactions, if any, may be torn; set allowPartial to accept that",
            listed(&behind)
        );
        Err(Problem::new(SourceProblem::NeedsAllowPartial, text))
    }
}

fn claimed_by(claim: &FencingRecord) -> Problem {
    let text = format!(
        "'{}' has claimed the archive at point {}, so this standby is never promoted: make a standby of that cluster's archive",
        claim.name, claim.point.point
    );
    Problem::new(SourceProblem::ClaimedByAnother, text)
}
