//! The storage back ends of an archive: [`holdfast_archive::Store`] in object storage or a directory
//! (docs/object-storage.md).
//!
//! [`Settings::open`] gives a store. Its calls block, so they must not be made in an asynchronous task.

mod azure;
mod bucket;
mod ca_verifier;
mod client;
mod credentials;
mod directory;
mod google;
mod request_error;
mod s3;
mod secret;
mod settings;
pub mod text_decoding;
mod transport;

pub use bucket::ReadRetry;
pub use ca_verifier::CaVerifier;
pub use secret::read_keys;
pub use settings::{AddressingStyle, Credentials, Encryption, Settings, SettingsError};
