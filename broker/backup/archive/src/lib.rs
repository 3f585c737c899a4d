//! The format, writer and reader of the backup archive, which keeps a cluster's Raft log entries and snapshots in
//! object storage for point-in-time recovery.
//!
//! The archive holds committed entries and consistent recovery points (docs/archive-format.md).
//!
//! This crate has no clock, socket, file or randomness of its own. It reaches objects through a [`Store`].
//!
//! | who | does what |
//! |---|---|
//! | a member | packs entries and states with a [`Packer`], stores each part with [`Archive::put`], and reports the [`Shipment`] |
//! | the coordinator | loads the [`Head`] once, asks it what is lacking, makes each page with [`Head::next`], and stores it with [`Archive::commit`] |
//! | a restore | chooses a point with [`Archive::plan`], and reads up to it with a [`Reader`] |
//! | a standby | does the same again and again, with [`Archive::follow`]; it ends with [`Archive::claim`] |
//! | a history | passes every entry of some groups to a [`LogVisitor`], with [`Archive::walk`] |
//!
//! Only the methods of [`Archive`], and those that are given one, call the store, and so may block.

mod compress_and_encrypt;
mod data_object_reader;
mod data_object_writer;
mod detect_encryption_key_change;
mod digest;
mod encryption_keys;
mod error;
mod find_readable_recovery_point;
mod head_state;
mod index_page;
mod index_page_encoding;
mod log_coverage;
mod log_walk;
mod memory_store;
mod next_index_page;
mod object_io;
pub mod object_names;
mod prefetch;
mod primary_settings;
mod reader;
mod recovery_point;
mod recovery_window;
mod restore_plan;
mod retention;
mod store;
mod stream_deduplication;
mod upload_descriptor;
mod verify;
mod writer_fencing;

pub use compress_and_encrypt::{FORMAT, Salt, Sealed};
pub use data_object_writer::{PART_BYTES, Packer};
pub use digest::Digest;
pub use encryption_keys::Keys;
pub use error::Error;
pub use find_readable_recovery_point::Salvaged;
pub use head_state::Head;
pub use index_page::{Author, Backup, Base, Page};
pub use log_walk::{LogVisitor, Stretch};
pub use memory_store::{Fault, MemoryStore};
pub use next_index_page::{MissingRange, NextPage, PageDraft};
pub use object_io::{Archive, Commit};
pub use reader::{Bookmark, Item, Piece, Reader};
pub use recovery_point::{Cut, Gap, LogPosition, Point, PointRef, TOLERANCE_MS, differences, time_text};
pub use recovery_window::Catalogue;
pub use restore_plan::{Plan, Target};
pub use retention::Pruning;
pub use store::{Creation, Store, StoreError};
pub use stream_deduplication::{EarlierParts, Inventory, SharedPart, SharedState, Sweep};
pub use upload_descriptor::{Kind, Part, Range, Shipment};
pub use verify::Verified;
pub use writer_fencing::{ArchiveOwnership, FencingRecord, OwnershipTransition, Promotion};
