//! The archive: a cluster's committed entries and consistent points in an object store (docs/archive-format.md).
//!
//! This crate has no clock, socket, file or randomness of its own. It reaches objects through a [`Store`].
//!
//! | who | does what |
//! |---|---|
//! | a member | packs entries and states with a [`Packer`], stores each part with [`Archive::put`], and reports the [`Shipment`] |
//! | the coordinator | loads the [`Head`] once, asks it what is lacking, makes each page with [`Head::next`], and stores it with [`Archive::commit`] |
//! | a restore | chooses a point with [`Archive::plan`], and reads up to it with a [`Reader`] |
//! | a standby | does the same again and again, with [`Archive::follow`]; it ends with [`Archive::claim`] |
//!
//! Only the methods of [`Archive`], and those that are given one, call the store, and so may block.

mod archive;
mod catalogue;
mod digest;
mod draft;
mod encoding;
mod error;
mod fetcher;
mod head;
mod key_check;
mod keys;
mod memory;
pub mod names;
mod packer;
mod page;
mod plan;
mod point;
mod profile;
mod reader;
mod retention;
mod salvage;
mod seal;
mod shared;
mod shipment;
mod store;
mod succession;
mod track;
mod unpacker;
mod verify;

pub use archive::{Archive, Commit};
pub use catalogue::Catalogue;
pub use digest::Digest;
pub use draft::{Draft, Lack, Next};
pub use error::Error;
pub use head::Head;
pub use keys::Keys;
pub use memory::{Fault, MemoryStore};
pub use packer::{PART_BYTES, Packer};
pub use page::{Author, Backup, Base, Page};
pub use plan::{Plan, Target};
pub use point::{Cut, Gap, LogPosition, Mark, Point, TOLERANCE_MS, differences, time_text};
pub use reader::{Bookmark, Item, Piece, Reader};
pub use retention::Pruning;
pub use salvage::Salvaged;
pub use seal::{FORMAT, Salt, Sealed};
pub use shared::{Earlier, Inventory, SharedPart, SharedState, Sweep};
pub use shipment::{Kind, Part, Range, Shipment};
pub use store::{Creation, Store, StoreError};
pub use succession::{Claim, Promotion, Standing, Turn};
pub use verify::Verified;
