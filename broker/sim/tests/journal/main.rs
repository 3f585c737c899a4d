//! The production journal over the simulated disk.

mod asides;
mod bad_blocks;
mod bad_inodes;
mod cold_segments;
mod crashes;
mod damage;
mod full_disk;
mod gathering;
mod model;
mod pressure;
mod relocation;
mod resumed_scrub;
mod reuse;
mod sealed;
mod unreadable;
