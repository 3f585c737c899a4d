//! Stores in a directory, on a scripted server on loopback, and on MinIO and Azurite.

mod contract;
mod gcs_and_azure;
mod mock;
mod s3;
mod settings;
