//! The production journal over the simulated disk.

mod background_checkpoints;
mod bad_blocks;
mod bad_inodes;
mod cold_segments;
mod crashes;
mod damage;
mod damage_while_running;
mod disk_pressure;
mod full_disk;
mod long_lived_messages;
mod model;
mod read_errors;
mod relocation;
mod resumed_scrub;
mod sealed_segments;
mod segment_reuse;
