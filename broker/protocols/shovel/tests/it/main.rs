//! The client, the runner and the routes of links.
//!
//! All tests are one program, since each further one would be linked again.

mod client;
mod failures;
mod fake_brokers;
mod federation;
mod parameters;
mod shovels;
