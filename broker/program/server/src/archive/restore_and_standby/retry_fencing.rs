//! After a forced failover, keeps trying to fence the former primary cluster by writing a record to its backup archive.
//!
//! The new primary already serves clients, but the former one stops only once the archive has this record.

use std::path::Path;
use std::time::Duration;

use holdfast_admin::SourceProblem;
use holdfast_archive::{Commit, Error, Head};

use super::Shared;
use super::restore_and_standby_thread::{Problem, TIMEOUT};
use super::standby_follow_and_promote::salt;
use super::store_timeouts::Opener;
use crate::backup::archive_restore_state::Record;

const TRY_EVERY: Duration = Duration::from_secs(2);

/// Returns once the archive has a claim.
pub(super) fn retry_fencing(mut record: Record, journal: &Path, mut opener: Opener, shared: &Shared) {
    let mut head = Head::default();
    loop {
        let problem = match claim(&record, &mut opener, &mut head) {
            Ok(()) => {
                record.progress.unfenced = false;
                // Without the file, the next start finds the claim in the store.
                record.store(journal).unwrap_or_else(|failure| tracing::warn!("{failure}"));
                tracing::info!(
                    "the bucket has the fencing record of the forced failover: the former primary is fenced"
                );
                return shared.shown().progress = record.progress;
            }
            Err(problem) => problem,
        };
        problem.show(&mut shared.shown().progress);
        if problem.kind == SourceProblem::ClaimedByAnother {
            return;
        }
        std::thread::sleep(TRY_EVERY);
    }
}

fn claim(record: &Record, opener: &mut Opener, head: &mut Head) -> Result<(), Problem> {
    let (archive, own) = (opener.open(TIMEOUT)?, record.forced_claim());
    loop {
        archive.follow(head)?;
        if head.page == 0 {
            return Err(Error::NotThere("the archive is empty".into()).into());
        }
        let source = record.progress.source_cluster_id.as_deref().unwrap_or_default();
        head.check_author(source, |_| true).inspect_err(|_| *head = Head::default())?;
        match head.ownership.claim().cloned() {
            Some(found) if (&found.successor, found.point) == (&own.successor, own.point) => return Ok(()),
            Some(found) => {
                let text = format!("'{}' has claimed the archive too, and may serve: stop one of the two", found.name);
                return Err(Problem::new(SourceProblem::ClaimedByAnother, text));
            }
            None if archive.claim(head, own.clone(), salt()?)? == Commit::Stored => return Ok(()),
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use holdfast_admin::{ArchivePoint, Promotion, SourceProgress};
    use holdfast_archive::{Archive, Author, Cut, Keys, Kind, LogPosition, Packer, PageDraft, Salt};
    use holdfast_machines::ids::RaftGroupId;
    use holdfast_store::Settings;

    use super::*;
    use crate::config::archive::SourceConfig;

    /// Writes an archive of the cluster `old` with two points.
    fn write(archive: &Archive) {
        let place = LogPosition { index: 1, ..LogPosition::default() };
        let mut packer = Packer::new(archive.keys(), 1, Salt([0; 32]));
        packer.begin(RaftGroupId::META, place.incarnation, Kind::State, 0);
        packer.machine(1, 1, b"metadata").unwrap();
        let cut = Cut { time_ms: 7, places: [(RaftGroupId::META, place)].into(), ..Cut::default() };
        let author = Author { cluster_id: "old".into(), ..Author::default() };
        let (shipments, cuts) = (&[packer.finish().unwrap().1], &[cut.clone(), cut]);
        let next = Head::default().next(PageDraft { author, shipments, cuts, ..PageDraft::default() }).unwrap();
        assert_eq!(archive.commit(&next.page, Salt([0; 32])), Ok(Commit::Stored));
    }

    fn forced(cluster_id: &str, source: &str) -> Record {
        let progress = SourceProgress {
            cluster_id: Some(cluster_id.into()),
            source_cluster_id: Some(source.into()),
            point: Some(ArchivePoint { point: 1, time_ms: 7 }),
            promotion: Some(Promotion::ForcedFailover),
            unfenced: true,
            ..SourceProgress::default()
        };
        serde_json::from_value(serde_json::json!({ "progress": progress, "page": 1, "name": cluster_id })).unwrap()
    }

    #[test]
    fn a_forced_failover_claims_its_own_source_once_that_is_back() {
        let (dir, shared) = (tempfile::tempdir().unwrap(), Arc::new(Shared::default()));
        let store = Settings { url: dir.path().join("store").display().to_string(), ..Settings::default() };
        let config = SourceConfig { store: store.clone(), encryption: None, standby: false };
        let opener = || Opener::new(Some(config.clone()), shared.clone());
        let attempt = |record| claim(&record, &mut opener(), &mut Head::default()).map_err(|problem| problem.kind);
        assert_eq!(attempt(forced("new", "old")), Err(SourceProblem::StoreRefuses));
        std::fs::create_dir(&store.url).unwrap();
        assert_eq!(attempt(forced("new", "old")), Err(SourceProblem::NotThere));
        let archive = Archive::new(store.open().unwrap(), Keys::default());
        write(&archive);
        assert_eq!(attempt(forced("new", "another")), Err(SourceProblem::ArchiveDamaged));

        retry_fencing(forced("new", "old"), dir.path(), opener(), &shared);
        assert_eq!(archive.head().unwrap().ownership.claim(), Some(&forced("new", "old").forced_claim()));
        assert!(!Record::load(dir.path()).unwrap().unwrap().progress.unfenced);
        assert_eq!(attempt(forced("new", "old")), Ok(()), "it knows its claim again");
        assert_eq!(attempt(forced("third", "old")), Err(SourceProblem::ClaimedByAnother));
    }
}
