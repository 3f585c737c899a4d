//! Reads and writes Kubernetes resources: ownership, server-side apply, finalizers, Jobs and VolumeSnapshots.

pub(crate) mod finalizer;
pub mod jobs;
pub mod object;
pub mod outcome;
pub mod ownership;
pub mod snapshots;
