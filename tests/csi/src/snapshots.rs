//! Creates, lists and deletes CSI snapshots, which are atomic or torn, with faults on request.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::task::JoinHandle;

use crate::btrfs_pool::{PooledSnapshot, PooledVolume, id_of, now_ns};
use crate::controller::{Controller, page, require, to_the_end};
use crate::grpc::{Code, Refusal, RpcResult};
use crate::protocol::{
    self, CreateSnapshotRequest, DeleteRequest, Empty, ListSnapshotsRequest, ListSnapshotsResponse, SnapshotEntry,
    Timestamp,
};
use crate::snapshot_faults::{Fault, Mode, SnapshotParameters, damage};
use crate::torn_copy::TornCopy;

/// How often a hanging call checks whether it may continue.
const HANG_LOOK: Duration = Duration::from_millis(100);

/// A torn copy that runs in the background.
pub(crate) struct CopyInFlight {
    cancelled: Arc<AtomicBool>,
    task: JoinHandle<()>,
}

impl Controller {
    /// Takes a snapshot. If a snapshot with this name exists already, returns that snapshot. A torn snapshot is copied
    /// after the answer, and `ready_to_use` tells when the copy is complete.
    ///
    /// # Errors
    /// If the request is incomplete or cannot be met, or the fault [`Fault::Fail`] was requested.
    pub async fn create_snapshot(self: Arc<Self>, request: CreateSnapshotRequest) -> RpcResult<SnapshotEntry> {
        require(!request.name.is_empty(), "name must be given")?;
        require(!request.source_volume_id.is_empty(), "source_volume_id must be given")?;
        if let Some(there) = self.snapshot_of_that_name(&request)? {
            return Ok(there);
        }
        let parameters = loop {
            let parameters = self.control.over(&request.parameters, &request.source_volume_id);
            let parameters = parameters.map_err(|error| Refusal::new(Code::InvalidArgument, format!("{error:#}")))?;
            match parameters.fault {
                // Nothing is spawned yet. If the caller gives up, no snapshot is taken later.
                Fault::Hang => tokio::time::sleep(HANG_LOOK).await,
                Fault::Fail => return Err(Refusal::new(Code::Internal, "CreateSnapshot fails, as requested")),
                _ => break parameters,
            }
        };
        to_the_end(async move { self.cut(request, parameters).await }).await
    }

    fn snapshot_of_that_name(&self, request: &CreateSnapshotRequest) -> RpcResult<Option<SnapshotEntry>> {
        let id = id_of::<PooledSnapshot>(&request.name);
        match self.pool.find::<PooledSnapshot>(&id)? {
            Some(there) if there.source_volume != request.source_volume_id => {
                let message =
                    format!("a snapshot of {} with the name {} exists already", there.source_volume, there.name);
                Err(Refusal::new(Code::AlreadyExists, message))
            }
            there => Ok(there.map(|snapshot| entry(&id, &snapshot))),
        }
    }

    async fn cut(
        self: &Arc<Self>,
        request: CreateSnapshotRequest,
        parameters: SnapshotParameters,
    ) -> RpcResult<SnapshotEntry> {
        let _alone = self.changes.lock().await;
        if let Some(there) = self.snapshot_of_that_name(&request)? {
            return Ok(there);
        }
        let id = id_of::<PooledSnapshot>(&request.name);
        let CreateSnapshotRequest { source_volume_id, name, .. } = request;
        let volume = self.pool.find::<PooledVolume>(&source_volume_id)?;
        let volume =
            volume.ok_or_else(|| Refusal::new(Code::NotFound, format!("there is no volume {source_volume_id}")))?;
        let mut snapshot = PooledSnapshot {
            name,
            source_volume: source_volume_id,
            size_bytes: volume.capacity_bytes,
            created_ns: now_ns(),
            complete: false,
            parameters,
        };
        match snapshot.parameters.mode {
            Mode::Atomic => {
                let sealed = !snapshot.parameters.fault.is_damage();
                self.pool.copy_at_once::<PooledVolume, PooledSnapshot>(&snapshot.source_volume, &id, sealed).await?;
                match sealed {
                    true => self.complete(&id, &mut snapshot)?,
                    false => self.finish(&id, &mut snapshot).await?,
                }
            }
            Mode::Torn => {
                self.pool.make_empty::<PooledSnapshot>(&id).await?;
                self.pool.keep(&id, &snapshot)?;
                self.start_copy(&id, snapshot.clone());
            }
        }
        tracing::info!(id, ?snapshot, "took a snapshot");
        Ok(entry(&id, &snapshot))
    }

    /// Completes a snapshot once all files are copied.
    async fn finish(&self, id: &str, snapshot: &mut PooledSnapshot) -> Result<()> {
        if let Some(file) = damage(&self.pool.files::<PooledSnapshot>(id), &snapshot.parameters)? {
            tracing::warn!(id, fault = ?snapshot.parameters.fault, file = %file.display(), "damaged a file, as requested");
        }
        self.pool.seal::<PooledSnapshot>(id).await?;
        self.complete(id, snapshot)
    }

    fn complete(&self, id: &str, snapshot: &mut PooledSnapshot) -> Result<()> {
        snapshot.complete = true;
        self.pool.keep(id, snapshot)
    }

    fn start_copy(self: &Arc<Self>, id: &str, snapshot: PooledSnapshot) {
        let cancelled = Arc::new(AtomicBool::new(false));
        let work = self.clone().copy(id.to_owned(), snapshot, cancelled.clone());
        let owned = id.to_owned();
        let task = tokio::spawn(async move {
            // A failed copy is only logged. Its snapshot stays "not ready", and callers that wait for it have a time
            // limit.
            if let Err(error) = work.await {
                tracing::warn!(id = owned, "a torn copy failed: {error:#}");
            }
        });
        let mut copies = self.copies.lock().unwrap_or_else(PoisonError::into_inner);
        copies.retain(|_, copy| !copy.task.is_finished());
        copies.insert(id.to_owned(), CopyInFlight { cancelled, task });
    }

    async fn copy(self: Arc<Self>, id: String, mut snapshot: PooledSnapshot, cancelled: Arc<AtomicBool>) -> Result<()> {
        let (from, to) =
            (self.pool.files::<PooledVolume>(&snapshot.source_volume), self.pool.files::<PooledSnapshot>(&id));
        let rate = snapshot.parameters.rate_mib_per_s;
        let copy = move || TornCopy::new(rate, &cancelled).copy_tree(&from, &to);
        let copied_bytes = tokio::task::spawn_blocking(copy).await.context("the copying thread")??;
        self.finish(&id, &mut snapshot).await?;
        tracing::info!(id, copied_bytes, "a torn copy is complete");
        Ok(())
    }

    /// Restarts copies that were interrupted when an earlier process ended.
    ///
    /// # Errors
    /// If the pool cannot be read, or the remains of a copy cannot be deleted.
    pub async fn resume_copies(self: &Arc<Self>) -> Result<()> {
        let _alone = self.changes.lock().await;
        for (id, snapshot) in self.pool.all::<PooledSnapshot>()? {
            if !snapshot.complete {
                self.pool.make_empty::<PooledSnapshot>(&id).await?;
                self.start_copy(&id, snapshot);
            }
        }
        Ok(())
    }

    /// Deletes a snapshot, even while it is being copied. Succeeds if it does not exist.
    ///
    /// # Errors
    /// If something is left.
    pub async fn delete_snapshot(self: Arc<Self>, request: DeleteRequest) -> RpcResult<Empty> {
        require(!request.id.is_empty(), "snapshot_id must be given")?;
        to_the_end(async move {
            let _alone = self.changes.lock().await;
            let copy = self.copies.lock().unwrap_or_else(PoisonError::into_inner).remove(&request.id);
            if let Some(copy) = copy {
                copy.cancelled.store(true, Ordering::Relaxed);
                copy.task.await.context("the torn copy")?;
            }
            if self.pool.find::<PooledSnapshot>(&request.id)?.is_some() {
                self.pool.remove::<PooledSnapshot>(&request.id).await?;
                tracing::info!(id = request.id, "deleted a snapshot");
            }
            Ok(Empty {})
        })
        .await
    }

    pub(crate) async fn list_snapshots(
        self: Arc<Self>,
        request: ListSnapshotsRequest,
    ) -> RpcResult<ListSnapshotsResponse> {
        let wanted = |id: &str, snapshot: &PooledSnapshot| {
            (request.snapshot_id.is_empty() || request.snapshot_id == id)
                && (request.source_volume_id.is_empty() || request.source_volume_id == snapshot.source_volume)
        };
        let mut snapshots = self.pool.all::<PooledSnapshot>()?;
        snapshots.retain(|(id, snapshot)| wanted(id, snapshot));
        let (snapshots, next_token) = page(snapshots, request.max_entries, &request.starting_token)?;
        let entries = snapshots.iter().map(|(id, snapshot)| entry(id, snapshot)).collect();
        Ok(ListSnapshotsResponse { entries, next_token })
    }
}

fn entry(id: &str, snapshot: &PooledSnapshot) -> SnapshotEntry {
    let nanos = i32::try_from(snapshot.created_ns.rem_euclid(1_000_000_000)).unwrap_or_default();
    SnapshotEntry {
        snapshot: Some(protocol::Snapshot {
            size_bytes: snapshot.size_bytes,
            snapshot_id: id.to_owned(),
            source_volume_id: snapshot.source_volume.clone(),
            creation_time: Some(Timestamp { seconds: snapshot.created_ns.div_euclid(1_000_000_000), nanos }),
            ready_to_use: snapshot.ready_to_use(),
        }),
    }
}
