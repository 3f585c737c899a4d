//! What the thread of a standby does: it follows the archive, and claims it when it is promoted.

use std::time::{Duration, Instant};

use holdfast_admin::{Promotion, SourceTrouble};
use holdfast_archive::{Archive, Claim, Salt, Standing, time_text};
use holdfast_recovery::restore::{Claiming, listed, queue_names};

use super::worker::{LOOK_EVERY, PATIENCE, Trouble, Worker};
use crate::backup::source_files::{Founding, Orders};
use crate::clock::{random_u128, wall_ms};

/// A forced failover reads what the store gives within this time for each call.
const FORCED_PATIENCE: Duration = Duration::from_secs(5);
/// After this time without a new page, a listing shows whether there really is none.
const LIST_AFTER: Duration = Duration::from_secs(10);
/// The age of the newest point at which the source counts as silent.
const SILENT_AFTER_MS: u64 = 60_000;

/// How far a standby has come.
enum Followed {
    /// It goes on after this pause.
    On(Duration),
    /// The archive has this member's claim, which was made for this apply.
    Claimed(Founding),
}

pub(super) fn kind_of(promotion: Promotion) -> holdfast_archive::Promotion {
    match promotion {
        Promotion::Switchover => holdfast_archive::Promotion::Switchover,
        Promotion::Failover => holdfast_archive::Promotion::Failover,
        Promotion::ForcedFailover => holdfast_archive::Promotion::ForcedFailover,
    }
}

pub(super) fn salt() -> Result<Salt, Trouble> {
    let mut salt = [0; 32];
    for half in salt.chunks_mut(16) {
        let drawn = random_u128().map_err(|error| Trouble::new(SourceTrouble::DiskTrouble, error.to_string()))?;
        half.copy_from_slice(&drawn.to_le_bytes());
    }
    Ok(Salt(salt))
}

impl Worker {
    pub(super) fn stand_by(&mut self, orders: &Orders) -> Result<Duration, Trouble> {
        let is_forced = |founding: &&Founding| founding.promotion == Some(Promotion::ForcedFailover);
        let has_point = self.standby()?.restore.point().is_some();
        let forced = orders.founding.as_ref().filter(is_forced).filter(|_| has_point && orders.successor.is_none());
        if let Some(founding) = forced.filter(|_| std::mem::take(&mut self.goes_without_store)) {
            self.refuse_partial(founding)?;
            return self.found(founding, true);
        }
        let patience = if forced.is_some() { FORCED_PATIENCE } else { PATIENCE };
        let followed = self.opener.open(patience).map_err(Trouble::from).and_then(|it| self.follow(&it, orders));
        match followed {
            Ok(Followed::On(pause)) => Ok(pause),
            Ok(Followed::Claimed(founding)) => self.found(&founding, false),
            // The store has answered, and said no.
            Err(trouble @ Trouble { kind: SourceTrouble::ClaimedByAnother | SourceTrouble::NeedsAllowPartial, .. }) => {
                Err(trouble)
            }
            Err(trouble) if forced.is_none() || trouble.is_outdated || self.going().is_over() => Err(trouble),
            Err(trouble) => {
                // The journal may have to be opened again first.
                trouble.show(&mut self.shared.shown().progress);
                forced.map(|founding| self.refuse_partial(founding)).transpose()?;
                self.goes_without_store = true;
                Ok(Duration::ZERO)
            }
        }
    }

    fn follow(&mut self, archive: &Archive, orders: &Orders) -> Result<Followed, Trouble> {
        let going = self.going();
        if self.standby()?.restore.point().is_none() {
            // A member that replaces one of the successor need not read everything before it may join.
            archive.head()?.standing.claim().map(|claim| self.note_claim(claim, orders)).transpose()?;
        }
        let has_trouble = self.shared.shown().progress.trouble.is_some_and(|it| it != SourceTrouble::SourceSilent);
        let must_be_sure = orders.founding.is_some() || has_trouble || self.sure_at.elapsed() >= LIST_AFTER;
        let has_news = match must_be_sure {
            true => self.standby()?.follow(archive, |bytes| going.on(bytes))?,
            false => self.standby()?.glance(archive, |bytes| going.on(bytes))?,
        };
        if has_news || must_be_sure {
            self.sure_at = Instant::now();
        }
        let standing = self.standby()?.standing().cloned();
        if let Some(claim) = standing.as_ref().and_then(Standing::claim) {
            return match self.note_claim(claim, orders)? {
                Some(founding) if self.standby()?.restore.point() == Some(claim.point) => {
                    Ok(Followed::Claimed(founding))
                }
                _ => Err(claimed_by(claim)),
            };
        }
        if has_news {
            return Ok(Followed::On(Duration::ZERO));
        }
        if let Some(founding) = &orders.founding {
            return self.claim(archive, orders, founding);
        }
        let time_ms = self.standby()?.restore.point().map_or(0, |point| point.time_ms);
        if standing == Some(Standing::Open) && wall_ms().saturating_sub(time_ms) > SILENT_AFTER_MS {
            let text = format!("the archive's newest point is of {}: is its cluster running?", time_text(time_ms));
            return Err(Trouble::new(SourceTrouble::SourceSilent, text));
        }
        Ok(Followed::On(LOOK_EVERY))
    }

    /// Returns the apply for which this member has made the claim, even if that was withdrawn or changed since.
    /// Remembers a claim of another.
    fn note_claim(&mut self, claim: &Claim, orders: &Orders) -> Result<Option<Founding>, Trouble> {
        let own = orders.claimed_for.clone().filter(|founding| founding.cluster_id == claim.successor);
        let Some(mut own) = own else {
            self.change(Orders { successor: Some(claim.successor.clone()), founding: None, ..orders.clone() })?;
            return Ok(None);
        };
        let all = [Promotion::Switchover, Promotion::Failover, Promotion::ForcedFailover];
        own.promotion = all.into_iter().find(|promotion| kind_of(*promotion) == claim.promotion);
        Ok(Some(own))
    }

    fn claim(&mut self, archive: &Archive, orders: &Orders, founding: &Founding) -> Result<Followed, Trouble> {
        let promotion = kind_of(founding.promotion.unwrap_or_default());
        if founding.promotion == Some(Promotion::Switchover)
            && self.standby()?.standing() != Some(&Standing::HandedOver)
        {
            let text = "waiting for the primary's hand-over to reach the archive";
            return Err(Trouble::new(SourceTrouble::WaitsForHandOver, text));
        }
        self.refuse_partial(founding)?;
        self.change(Orders { claimed_for: Some(founding.clone()), ..orders.clone() })?;
        let (successor, name) = (founding.cluster_id.as_str(), founding.name.as_str());
        Ok(match self.standby()?.claim(archive, successor, name, promotion, founding.allow_partial, salt()?)? {
            Claiming::Claimed(_) => Followed::Claimed(founding.clone()),
            // The next step sees what the store has instead.
            _ => Followed::On(Duration::ZERO),
        })
    }

    fn refuse_partial(&mut self, founding: &Founding) -> Result<(), Trouble> {
        let restore = &self.standby()?.restore;
        let behind = restore.metadata().map(|meta| queue_names(meta, restore.behind().iter().copied()));
        let Some(behind) = behind.filter(|behind| !behind.is_empty() && !founding.allow_partial) else { return Ok(()) };
        let text = format!(
            "queues are behind in the last point: {}, so Kafka transactions, if any, may be torn; set allowPartial to accept that",
            listed(&behind)
        );
        Err(Trouble::new(SourceTrouble::NeedsAllowPartial, text))
    }
}

fn claimed_by(claim: &Claim) -> Trouble {
    let text = format!(
        "'{}' has claimed the archive at point {}, so this standby is never promoted: make a standby of that cluster's archive",
        claim.name, claim.point.point
    );
    Trouble::new(SourceTrouble::ClaimedByAnother, text)
}
