//! Keeps a standby cluster up to date by continuously replaying the primary's backup archive, and fences the primary
//! when the standby is promoted.

use holdfast_archive::{Archive, ArchiveOwnership, Commit, Error, FencingRecord, Head, Promotion, Salt, Target};
use holdfast_journal::FileSystem;

use super::{ArchiveRestore, SourceError};

/// A standby that is behind goes on in steps of about this size. Its disk needs space for one besides the queues.
const STEP_BYTES: u64 = 64 << 20;

pub struct Standby<F: FileSystem> {
    pub restore: ArchiveRestore<F>,
    /// Its last point is the one that the journal has, or is on the way to.
    head: Option<Head>,
}

/// The outcome of [`Standby::claim`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClaimOutcome {
    /// The archive has this standby's claim, now or from an earlier attempt, and the journal has its point.
    Claimed(FencingRecord),
    /// There were new pages. Try again at once.
    NotYet,
    WaitsForHandOver,
    /// Groups are [behind](ArchiveRestore::behind) in the last point.
    NeedsAllowPartial,
    ByAnother(FencingRecord),
}

impl<F: FileSystem> Standby<F> {
    pub fn new(restore: ArchiveRestore<F>) -> Self {
        Self { restore, head: None }
    }

    /// The archive's standing at the journal's point. `None` while that is not known.
    pub fn ownership(&self) -> Option<&ArchiveOwnership> {
        let is_reached = |head: &&Head| head.last().map(|it| it.point) <= self.restore.point().map(|it| it.point);
        self.head.as_ref().filter(is_reached).map(|head| &head.ownership)
    }

    /// Takes one step towards the archive's last point. Returns false if there was nothing new. `going` is that of
    /// [`ArchiveRestore::advance_with`].
    ///
    /// # Errors
    /// As [`ArchiveRestore::advance`]. [`SourceError::Outdated`] after a new epoch, or if retention has deleted what is
    /// needed next.
    pub fn follow(
        &mut self,
        archive: &Archive,
        going: impl FnMut(u64) -> Result<(), SourceError>,
    ) -> Result<bool, SourceError> {
        let has_advanced = self.follow_cheaply(archive, going)?;
        let outcome = match &self.head {
            Some(head) if !has_advanced => archive.is_newest(head).map(|is_newest| !is_newest).map_err(Into::into),
            _ => Ok(true),
        };
        self.explain(archive, outcome)
    }

    /// As [`Standby::follow`], but cheaper: it takes a page that is missing for one that is not written yet.
    ///
    /// # Errors
    /// As [`Standby::follow`].
    pub fn follow_cheaply(
        &mut self,
        archive: &Archive,
        going: impl FnMut(u64) -> Result<(), SourceError>,
    ) -> Result<bool, SourceError> {
        let outcome = self.step(archive, going);
        self.explain(archive, outcome)
    }

    /// Tells an object that retention has deleted from one that is lost.
    fn explain(&self, archive: &Archive, outcome: Result<bool, SourceError>) -> Result<bool, SourceError> {
        if let Err(SourceError::Archive(Error::Missing { .. })) = &outcome {
            let head = archive.head()?;
            // What another cluster writes at this URL is no reason to give up a copy of the first.
            let is_same = self.restore.source_cluster_id() == Some(&head.author.cluster_id);
            if is_same && head.bases.first().is_some_and(|base| self.restore.is_overtaken(base.first_page)) {
                return Err(SourceError::Outdated("retention has deleted the pages that come next".into()));
            }
        }
        outcome
    }

    fn step(
        &mut self,
        archive: &Archive,
        going: impl FnMut(u64) -> Result<(), SourceError>,
    ) -> Result<bool, SourceError> {
        let point = self.restore.point();
        let is_reached = self.ownership().is_some();
        let (head, has_advanced) = match (&mut self.head, point) {
            (head, None) => (head.insert(archive.head()?), true),
            (head @ None, Some(point)) => (head.insert(archive.head_at(point.page)?), true),
            (Some(head), Some(_)) => {
                let has_advanced = !is_reached || archive.follow_some(head, STEP_BYTES)?;
                (head, has_advanced)
            }
        };
        if let Some(Err(error)) = self.restore.source_cluster_id().map(|id| head.check_author(id, |_| true)) {
            self.head = None;
            return Err(error.into());
        }
        let last = head.last().map_or(0, |last| last.point);
        if point.is_none_or(|point| point.point < last) {
            self.restore.advance_with(archive, &archive.plan(head, &Target::Point(last), true)?, going)?;
        }
        Ok(has_advanced)
    }

    /// Tries to make the journal's point the archive's last one. `successor` is the new cluster's id. Call
    /// [`Standby::follow`] until it returns false before each attempt.
    ///
    /// # Errors
    /// The store fails. The claim may be stored; the next attempt finds out.
    pub fn claim(
        &mut self,
        archive: &Archive,
        successor: &str,
        name: &str,
        promotion: Promotion,
        allow_partial: bool,
        salt: Salt,
    ) -> Result<ClaimOutcome, SourceError> {
        let (Some(ownership), Some(point)) = (self.ownership().cloned(), self.restore.point()) else {
            return Ok(ClaimOutcome::NotYet);
        };
        let claim = FencingRecord { successor: successor.into(), name: name.into(), promotion, point };
        Ok(match (ownership, &mut self.head) {
            (ArchiveOwnership::Claimed { claim: found, .. }, _)
                if (&found.successor, found.point) == (&claim.successor, point) =>
            {
                ClaimOutcome::Claimed(found)
            }
            (ArchiveOwnership::Claimed { claim, .. }, _) => ClaimOutcome::ByAnother(claim),
            (ArchiveOwnership::Open, _) if promotion == Promotion::Switchover => ClaimOutcome::WaitsForHandOver,
            _ if !allow_partial && !self.restore.behind().is_empty() => ClaimOutcome::NeedsAllowPartial,
            (_, Some(head)) => match archive.claim(head, claim.clone(), salt)? {
                Commit::Stored => ClaimOutcome::Claimed(claim),
                Commit::Lost => ClaimOutcome::NotYet,
            },
            (_, None) => ClaimOutcome::NotYet,
        })
    }
}
