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
