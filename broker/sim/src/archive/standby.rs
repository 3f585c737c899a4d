//! A simulated disaster-recovery standby, which replays the backup archive onto its own disk with the production code.
//!
//! It follows the archive through the store's faults, loses its power in the middle of its work, and claims the archive
//! when it is told to.

use holdfast_archive::{Error, FencingRecord, Promotion};
use holdfast_journal::JournalConfig;
use holdfast_recovery::restore::{ArchiveRestore, ClaimOutcome, SourceError, Standby};

use super::object_store::{Caller, SimStore};
use crate::Violation;
use crate::disk::SimDisk;
use crate::rng::Rng;

pub struct SimStandby {
    pub name: String,
    pub disk: SimDisk,
    pub running: Option<Standby<SimDisk>>,
    pub requested_promotion: Option<Promotion>,
    pub won: Option<FencingRecord>,
    pub has_lost: bool,
    /// Its disk stops in the middle of the next writes.
    is_dying: bool,
    /// It has found nothing new in its last turn. The archive may have more by the time of its claim.
    is_up_to_date: bool,
}

/// Opens a reader on what the disk has.
///
/// # Errors
/// What the disk has cannot be used.
pub fn open(disk: &SimDisk, rng: &mut Rng) -> Result<ArchiveRestore<SimDisk>, SourceError> {
    let config = JournalConfig { segment_bytes: 256 << 10, nonce: rng.draw(), ..JournalConfig::default() };
    let (journal, recovered) = disk.open_journal(config)?;
    ArchiveRestore::open(journal, recovered, rng.draw())
}

impl SimStandby {
    pub fn new(number: usize) -> Self {
        let (name, disk) = (format!("standby-{number}"), SimDisk::default());
        Self {
            name,
            disk,
            running: None,
            requested_promotion: None,
            won: None,
            has_lost: false,
            is_dying: false,
            is_up_to_date: false,
        }
    }

    pub fn lose_power_soon(&mut self, rng: &mut Rng) {
        if self.won.is_none() {
            self.disk.die_after(rng.range(0, 6));
            self.is_dying = true;
        }
    }

    /// Follows the archive by one step, or tries to claim it. Returns a line for the trace.
    ///
    /// # Errors
    /// An error that no fault explains.
    pub fn step(&mut self, store: &SimStore, now_us: u64, rng: &mut Rng) -> Result<Option<String>, Violation> {
        if self.won.is_some() || self.has_lost {
            return Ok(None);
        }
        match self.work(store, now_us, rng) {
            Ok(()) => Ok(self.won.as_ref().map(|claim| format!("{} has claimed {claim:?}", self.name))),
            Err(SourceError::Archive(Error::Store(_) | Error::NotThere(_))) => Ok(None),
            Err(SourceError::Journal(_)) if self.is_dying => {
                (self.running, self.is_dying, self.is_up_to_date) = (None, false, false);
                self.disk.power_loss(rng);
                Ok(Some(format!("{} loses its power", self.name)))
            }
            Err(SourceError::Outdated(why)) if why.contains("retention") => {
                (self.running, self.disk, self.is_dying) = (None, SimDisk::default(), false);
                Ok(Some(format!("{} begins again: {why}", self.name)))
            }
            Err(error) => Err(Violation(format!("{}: {error}", self.name))),
        }
    }

    fn work(&mut self, store: &SimStore, now_us: u64, rng: &mut Rng) -> Result<(), SourceError> {
        let archive = store.open(Caller::Standby, now_us);
        let standby = match &mut self.running {
            Some(standby) => standby,
            none => none.insert(Standby::new(open(&self.disk, rng)?)),
        };
        match self.requested_promotion.filter(|_| std::mem::take(&mut self.is_up_to_date)) {
            None => {
                self.is_up_to_date = !standby.follow(&archive, |_| Ok(()))?;
                standby.restore.run_maintenance()?;
            }
            Some(promotion) => match standby.claim(&archive, &self.name, &self.name, promotion, true, store.salt())? {
                ClaimOutcome::Claimed(claim) => self.won = Some(claim),
                ClaimOutcome::ByAnother(_) => self.has_lost = true,
                ClaimOutcome::NotYet | ClaimOutcome::WaitsForHandOver | ClaimOutcome::NeedsAllowPartial => {}
            },
        }
        Ok(())
    }

    /// Takes back a loss of power that has not come yet.
    pub fn cancel_power_loss(&mut self) {
        if std::mem::take(&mut self.is_dying) {
            self.running = None;
            self.disk.process_crash();
        }
    }
}
