//! Where an archive is kept: [`holdfast_archive::Store`] on S3 or in a directory (docs/archive-format.md, "Stores").
//!
//! [`Settings::open`] gives a store. Its calls block, so they must not be made in an asynchronous task.

mod credentials;
mod directory;
mod s3;
mod secret;
mod settings;
mod transport;

pub use secret::read_keys;
pub use settings::{Credentials, Encryption, Settings, SettingsError};
