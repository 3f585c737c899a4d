//! Runs the startup recovery of the write-ahead log (journal) without changing any file, so that the journal can be
//! inspected.

use super::{Recovery, UnreadableFiles};
use crate::disk::filesystem::FileSystem;
use crate::disk::member_identity;
use crate::format::segment::{SealedSegment, segment_name, segment_number};
use crate::maintenance::keep_orphan_checkpoints;
use crate::reading::reader::JournalReader;
use crate::recovery::inspection::{Inspection, InspectionDepth, SegmentReport};
use crate::types::{Finding, JournalConfig, JournalError};

impl<F: FileSystem> Recovery<F> {
    pub(crate) fn dry_run(fs: &F, depth: InspectionDepth) -> Result<(Inspection, JournalReader<F>), JournalError> {
        let names = fs.list().map_err(|error| JournalError::io("list", "the data directory", error))?;
        let mut findings = Vec::new();
        let identity = member_identity::load(fs, &names, &mut findings, &mut UnreadableFiles::default())?;
        for copy in identity.iter().flat_map(|identity| member_identity::missing(&names, identity)) {
            let what = "this copy of the identity is missing; the next start creates it again";
            findings.push(Finding { file: copy.to_owned(), what: what.to_owned() });
        }
        let is_damaged = !findings.is_empty();
        let mut recovery = Self::new(fs, JournalConfig::default(), &names, identity, findings);
        (recovery.inspects, recovery.is_damaged) = (Some(depth), is_damaged);
        let mut present = names.iter().filter_map(|name| segment_number(name)).collect();
        match recovery.find_newest(&mut present)? {
            Some(newest) => drop(recovery.replay_all(newest, present)?),
            None if recovery.identity.is_some() => {
                recovery.damage("the log", "there is an identity, but no readable segment");
            }
            None => {}
        }
        recovery.account_for_tail();
        let replay = std::mem::take(&mut recovery.replay);
        let forgetful = replay.has_unattributed_loss();
        let mut groups = replay.finish(fs);
        keep_orphan_checkpoints::find_checkpoints(fs, &names, &mut groups);
        let segments = recovery.kept.values().map(|sealed| recovery.segment_report(sealed)).collect();
        let reader = JournalReader::new(std::mem::take(&mut recovery.segments));
        let found = Inspection {
            identity: recovery.identity.map(|identity| identity.bytes),
            segments,
            is_damaged: recovery.is_damaged || groups.iter().any(|group| group.corruption.is_some()),
            groups,
            forgetful,
            findings: recovery.findings,
        };
        Ok((found, reader))
    }

    fn segment_report(&self, sealed: &SealedSegment) -> SegmentReport {
        let used = self.accounting.usage(sealed.number);
        SegmentReport {
            file: segment_name(sealed.number),
            number: sealed.number,
            is_open: self.kept.last_key_value().is_some_and(|(last, _)| *last == sealed.number),
            has_footer: self.footers.contains_key(&sealed.number),
            size_bytes: u64::from(sealed.end),
            batches: (sealed.first_sequence, sealed.last_sequence),
            live_entries: used.entries,
            live_bodies: used.bodies,
            live_bytes: used.live_bytes,
        }
    }
}
