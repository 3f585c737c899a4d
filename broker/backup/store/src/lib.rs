//! The storage back ends of the backup archive: S3, Google Cloud Storage, Azure, or a directory.
//!
//! They are used through [`holdfast_archive::Store`] (docs/object-storage.md).
//!
//! [`Settings::open`] gives a store. Its calls block, so they must not be made in an asynchronous task.

mod azure;
mod bucket;
mod ca_verifier;
mod cloud_client_trait;
mod credentials;
mod directory;
mod google;
mod read_secret_files;
mod request_error;
mod s3;
mod settings;
mod transport;
pub mod utf8_utf16_decoding;

pub use bucket::ReadRetry;
pub use ca_verifier::CaVerifier;
pub use read_secret_files::read_keys;
pub use settings::{AddressingStyle, Credentials, Encryption, Settings, SettingsError};
