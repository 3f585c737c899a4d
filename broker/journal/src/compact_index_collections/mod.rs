//! Sets and maps of Raft log indexes. They are compact, because the write-ahead log (the journal) may have many
//! millions of records.
//!
//! | file | holds |
//! |---|---|
//! | `raft_index_set` | a compact set |
//! | `range_set` | a set that is fast for runs of neighbours |
//! | `compact_block_map` | a map that is fast for runs of neighbours |
//! | `consecutive_entries` | consecutive entries, handled together |
//! | `live_set` | the live records of a group, with their sizes |
//! | `payloads_after_compaction` | the bodies that remain after a compaction |
//! | `large_map_alias` | a map whose steps are counted in tests |

pub(crate) mod compact_block_map;
pub(crate) mod consecutive_entries;
pub(crate) mod large_map_alias;
pub(crate) mod live_set;
pub(crate) mod payloads_after_compaction;
pub(crate) mod raft_index_set;
pub(crate) mod range_set;
