//! The archive as its users see it, on a store in memory.

mod damage;
mod histories;
mod keys;
mod model;
mod sample;
mod shared;
mod succession;
mod targets;
mod unchanged;
