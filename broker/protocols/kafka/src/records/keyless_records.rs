//! Notes which records of a batch have no key, so that a compacted topic can name them when it rejects the batch.

use std::ops::Range;

use crate::messages::RecordError;

/// How many records one response names at most, and how many runs of them are noted for one request.
pub const MAX_NAMED_RECORDS: usize = 10_000;

/// Runs of positions in the batch. Usually all records have a key, or none.
#[derive(Clone, Debug, Default)]
pub struct KeylessRecords(Vec<Range<u32>>);

impl KeylessRecords {
    /// Without `spare_runs`, only the first run of a batch is noted.
    pub(super) fn add(&mut self, position: u32, spare_runs: &mut usize) {
        match self.0.last_mut() {
            Some(last) if last.end == position => last.end += 1,
            Some(_) if *spare_runs == 0 => {}
            _ => {
                *spare_runs = spare_runs.saturating_sub(1);
                self.0.push(position..position + 1);
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn into_errors(self) -> impl Iterator<Item = RecordError> {
        self.0
            .into_iter()
            .flatten()
            .map(|position| RecordError { position: position as i32, text: Some("the record has no key".to_owned()) })
    }
}
