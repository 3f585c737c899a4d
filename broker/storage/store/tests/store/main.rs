//! Stores in a directory, on a scripted server on loopback, and on MinIO and Azurite.

mod clouds;
mod contract;
mod mock;
mod s3;
mod settings;
