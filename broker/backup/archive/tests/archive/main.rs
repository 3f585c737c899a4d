//! The archive as its users see it, on a store in memory.

mod damage;
mod encryption_keys;
mod histories;
mod model;
mod restore_targets;
mod sample;
mod shared_parts;
mod takeover;
mod unchanged_parts;
