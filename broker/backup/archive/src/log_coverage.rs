//! Tracks the log indexes to which a Raft group can be restored from the backup archive.
//!
//! Each incarnation of a group (its history between forced recoveries) is tracked separately.

use crate::index_page_encoding::{codec_enum, codec_struct};
use crate::{Kind, Range};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogCoverage {
    /// The highest index at which the group can be rebuilt.
    pub tip: u64,
    /// The group cannot be rebuilt strictly between these indexes. Only holes above its place are kept.
    holes: Vec<(u64, u64)>,
    pub base_requirement: BaseRequirement,
}

/// What the base in progress still needs of a track.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum BaseRequirement {
    #[default]
    Nothing,
    /// A whole state. Entries up to `at_least` are in pages before the base, so an earlier state is of no use.
    State { at_least: u64 },
    /// A point at or after the base's state.
    Point { index: u64 },
}

impl LogCoverage {
    /// Adds a range. Returns false, and changes nothing, if it does not connect or brings nothing new.
    pub fn add(&mut self, range: &Range) -> bool {
        let is_new = self.tip == 0;
        let extends = range.after <= self.tip && self.tip < range.to;
        let extends = extends
            && match range.kind {
                Kind::Entries => !is_new,
                Kind::State => true,
                Kind::BaseState => is_new,
            };
        let pays = range.is_whole()
            && matches!(self.base_requirement, BaseRequirement::State { at_least } if range.to >= at_least);
        if extends {
            if range.kind != Kind::Entries {
                self.holes.push((self.tip, range.to));
            }
            self.tip = range.to;
        }
        if pays {
            self.base_requirement = BaseRequirement::Point { index: range.to };
        }
        extends || pays
    }

    /// The highest index up to `index` at which the group can be rebuilt; 0 if there is none.
    pub fn reachable(&self, index: u64) -> u64 {
        let hole = self.holes.iter().find(|(from, to)| *from < index && index < *to);
        hole.map_or(index.min(self.tip), |(from, _)| *from)
    }

    /// Notes the group's place in the newest point.
    pub fn placed_at(&mut self, place: u64) {
        self.holes.retain(|(_, to)| *to > place);
        if matches!(self.base_requirement, BaseRequirement::Point { index } if index <= place) {
            self.base_requirement = BaseRequirement::Nothing;
        }
    }
}

codec_struct! { LogCoverage { tip, holes, base_requirement } }
codec_enum!(BaseRequirement, "debt" { 0 => Nothing, 1 => State { at_least }, 2 => Point { index } });
