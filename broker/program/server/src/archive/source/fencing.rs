//! After a forced failover the founder serves, but the former primary stops only once the store has the claim.

use std::path::Path;
use std::time::Duration;

use holdfast_admin::SourceTrouble;
use holdfast_archive::{Commit, Error, Head};

use super::Shared;
use super::opener::Opener;
use super::promotion::salt;
use super::worker::{PATIENCE, Trouble};
use crate::backup::source_files::Record;

const TRY_EVERY: Duration = Duration::from_secs(2);

/// Returns once the archive has a claim.
pub(super) fn keep_claiming(mut record: Record, journal: &Path, mut opener: Opener, shared: &Shared) {
    let mut head = Head::default();
    loop {
        let trouble = match claim(&record, &mut opener, &mut head) {
            Ok(()) => {
                record.progress.unfenced = false;
                // Without the file, the next start finds the claim in the store.
                record.store(journal).unwrap_or_else(|failure| tracing::warn!("{failure}"));
                tracing::info!("the store has the claim of the forced failover: the former primary is fenced");
                return shared.shown().progress = record.progress;
            }
            Err(trouble) => trouble,
        };
        trouble.show(&mut shared.shown().progress);
        if trouble.kind == SourceTrouble::ClaimedByAnother {
            return;
        }
        std::thread::sleep(TRY_EVERY);
    }
}

fn claim(record: &Record, opener: &mut Opener, head: &mut Head) -> Result<(), Trouble> {
    let (archive, own) = (opener.open(PATIENCE)?, record.forced_claim());
    loop {
        archive.follow(head)?;
        if head.page == 0 {
            return Err(Error::NotThere("the archive is empty".into()).into());
        }
        let source = record.progress.source_cluster_id.as_deref().unwrap_or_default();
        head.check_author(source, |_| true).inspect_err(|_| *head = Head::default())?;
        match head.standing.claim().cloned() {
            Some(found) if (&found.successor, found.point) == (&own.successor, own.point) => return Ok(()),
            Some(found) => {
                let text = format!("'{}' has claimed the archive too, and may serve: stop one of the two", found.name);
                return Err(Trouble::new(SourceTrouble::ClaimedByAnother, text));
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
    use holdfast_archive::{Archive, Author, Cut, Draft, Keys, Kind, LogPosition, Packer, Salt};
    use holdfast_queue::ids::GroupId;
    use holdfast_store::Settings;

    use super::*;
    use crate::config::archive::SourceConfig;

    /// Writes an archive of the cluster `old` with two points.
    fn write(archive: &Archive) {
        let place = LogPosition { index: 1, ..LogPosition::default() };
        let mut packer = Packer::new(archive.keys(), 1, Salt([0; 32]));
        packer.begin(GroupId::META, place.incarnation, Kind::State, 0);
        packer.machine(1, 1, b"metadata").unwrap();
        let cut = Cut { time_ms: 7, places: [(GroupId::META, place)].into(), ..Cut::default() };
        let author = Author { cluster_id: "old".into(), ..Author::default() };
        let (shipments, cuts) = (&[packer.finish().unwrap().1], &[cut.clone(), cut]);
        let next = Head::default().next(Draft { author, shipments, cuts, ..Draft::default() }).unwrap();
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
        let attempt = |record| claim(&record, &mut opener(), &mut Head::default()).map_err(|trouble| trouble.kind);
        assert_eq!(attempt(forced("new", "old")), Err(SourceTrouble::StoreRefuses));
        std::fs::create_dir(&store.url).unwrap();
        assert_eq!(attempt(forced("new", "old")), Err(SourceTrouble::NotThere));
        let archive = Archive::new(store.open().unwrap(), Keys::default());
        write(&archive);
        assert_eq!(attempt(forced("new", "another")), Err(SourceTrouble::ArchiveDamaged));

        keep_claiming(forced("new", "old"), dir.path(), opener(), &shared);
        assert_eq!(archive.head().unwrap().standing.claim(), Some(&forced("new", "old").forced_claim()));
        assert!(!Record::load(dir.path()).unwrap().unwrap().progress.unfenced);
        assert_eq!(attempt(forced("new", "old")), Ok(()), "it knows its claim again");
        assert_eq!(attempt(forced("third", "old")), Err(SourceTrouble::ClaimedByAnother));
    }
}
