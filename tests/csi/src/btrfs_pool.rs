//! The pool: a btrfs file system that holds each volume and snapshot as a subvolume, with a record beside it.
//!
//! Snapshots of a subvolume are atomic: one transaction of the file system captures all files, without a copy or a
//! pause. Sizes are recorded but not enforced. Like snapshots of a cloud region, snapshots belong to no zone, and can
//! be restored in any zone.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, bail, ensure};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::process::Command;

use crate::snapshot_faults::SnapshotParameters;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PooledVolume {
    /// As requested.
    pub name: String,
    /// Recorded, not enforced.
    pub capacity_bytes: i64,
    /// The place where the volume can be mounted; empty for anywhere.
    pub topology: BTreeMap<String, String>,
    /// The snapshot that the volume was created from.
    pub source_snapshot: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PooledSnapshot {
    /// As requested.
    pub name: String,
    pub source_volume: String,
    /// The minimum size of a volume that is created from this snapshot.
    pub size_bytes: i64,
    /// When the snapshot was taken, in nanoseconds since 1970. If it is a slow copy (`torn_copy.rs`), when the copy began.
    pub created_ns: i64,
    /// Everything is copied, and any requested damage is done.
    pub complete: bool,
    pub parameters: SnapshotParameters,
}

impl PooledSnapshot {
    /// Whether a volume can be created from the snapshot now.
    pub fn ready_to_use(&self) -> bool {
        self.complete && now_ns() - self.created_ns >= self.parameters.ready_after_ms.saturating_mul(1_000_000)
    }
}

/// A record of the pool. Each kind of record has a folder.
pub trait Record: Serialize + DeserializeOwned {
    /// The name of the folder, and the prefix of the ids.
    const KIND: &'static str;
}

impl Record for PooledVolume {
    const KIND: &'static str = "volume";
}

impl Record for PooledSnapshot {
    const KIND: &'static str = "snapshot";
}

/// Nanoseconds since 1970.
pub fn now_ns() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}

/// Returns the id for the requested `name`. The same name gives the same id, so a repeated request creates nothing new.
/// The id is safe in a path.
pub fn id_of<R: Record>(name: &str) -> String {
    let digest = Sha256::digest(name.as_bytes());
    let hex: String = digest.iter().take(12).map(|byte| format!("{byte:02x}")).collect();
    format!("{}-{hex}", R::KIND)
}

#[derive(Clone, Debug)]
pub struct Pool {
    root: PathBuf,
}

impl Pool {
    /// Opens the pool at `root`, a mounted btrfs file system.
    ///
    /// # Errors
    /// If `root` is another file system, or not writable.
    pub async fn open(root: &Path) -> Result<Self> {
        let root = root.canonicalize().with_context(|| format!("find {}", root.display()))?;
        let pool = Self { root: root.clone() };
        for folder in [pool.folder::<PooledVolume>(), pool.folder::<PooledSnapshot>()] {
            std::fs::create_dir_all(&folder).with_context(|| format!("make {}", folder.display()))?;
        }
        let mount = btrfs(&["filesystem", "df", &root.to_string_lossy()]).await;
        mount
            .with_context(|| format!("{} must be on a btrfs file system: mkfs.btrfs and mount one", root.display()))?;
        Ok(pool)
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    fn folder<R: Record>(&self) -> PathBuf {
        self.root.join(format!("{}s", R::KIND))
    }

    /// The folder with the files of a volume or snapshot.
    pub fn files<R: Record>(&self, id: &str) -> PathBuf {
        self.folder::<R>().join(id)
    }

    fn record_file<R: Record>(&self, id: &str) -> PathBuf {
        self.folder::<R>().join(format!("{id}.json"))
    }

    /// Reads the record of an id. Returns `None` if the record does not exist, or the id is not from this driver.
    ///
    /// # Errors
    /// If the record cannot be read.
    pub fn find<R: Record>(&self, id: &str) -> Result<Option<R>> {
        if !id.starts_with(R::KIND) || !id.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-') {
            return Ok(None);
        }
        let file = self.record_file::<R>(id);
        match std::fs::read(&file) {
            Ok(text) => {
                Ok(Some(serde_json::from_slice(&text).with_context(|| format!("understand {}", file.display()))?))
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error).with_context(|| format!("read {}", file.display())),
        }
    }

    /// Writes a record atomically.
    ///
    /// # Errors
    /// If the record cannot be written.
    pub fn keep<R: Record>(&self, id: &str, record: &R) -> Result<()> {
        let file = self.record_file::<R>(id);
        let new = file.with_extension("new");
        let context = || format!("write {}", file.display());
        std::fs::write(&new, serde_json::to_vec_pretty(record)?).with_context(context)?;
        std::fs::rename(&new, &file).with_context(context)
    }

    /// Returns all records of a kind, sorted by id.
    ///
    /// # Errors
    /// If a record cannot be read.
    pub fn all<R: Record>(&self) -> Result<Vec<(String, R)>> {
        let folder = self.folder::<R>();
        let mut ids = Vec::new();
        for entry in std::fs::read_dir(&folder).with_context(|| format!("list {}", folder.display()))? {
            let name = entry?.file_name();
            ids.extend(name.to_str().and_then(|name| name.strip_suffix(".json")).map(str::to_owned));
        }
        ids.sort();
        let records = ids.into_iter().map(|id| Ok(self.find(&id)?.map(|record| (id, record))));
        records.filter_map(Result::transpose).collect()
    }

    /// Creates an empty subvolume for an id. Replaces the remains of an interrupted attempt.
    ///
    /// # Errors
    /// If `btrfs` fails.
    pub async fn make_empty<R: Record>(&self, id: &str) -> Result<()> {
        self.remove_files::<R>(id).await?;
        btrfs(&["subvolume", "create", &self.files::<R>(id).to_string_lossy()]).await
    }

    /// Makes `to` an atomic copy of `from`. With `sealed`, the copy is read-only from the start. A later [`Pool::seal`]
    /// would need another commit of the file system, and all writers' syncs would wait for it.
    ///
    /// # Errors
    /// If `btrfs` fails.
    pub async fn copy_at_once<From: Record, To: Record>(&self, from: &str, to: &str, sealed: bool) -> Result<()> {
        self.remove_files::<To>(to).await?;
        let (from, to) = (self.files::<From>(from), self.files::<To>(to));
        let (from, to) = (from.to_string_lossy(), to.to_string_lossy());
        match sealed {
            true => btrfs(&["subvolume", "snapshot", "-r", &from, &to]).await,
            false => btrfs(&["subvolume", "snapshot", &from, &to]).await,
        }
    }

    /// Makes the files read-only.
    ///
    /// # Errors
    /// If `btrfs` fails.
    pub async fn seal<R: Record>(&self, id: &str) -> Result<()> {
        btrfs(&["property", "set", "-ts", &self.files::<R>(id).to_string_lossy(), "ro", "true"]).await
    }

    /// Deletes the files, then the record. Succeeds if they do not exist.
    ///
    /// # Errors
    /// If something is left.
    pub async fn remove<R: Record>(&self, id: &str) -> Result<()> {
        self.remove_files::<R>(id).await?;
        let file = self.record_file::<R>(id);
        match std::fs::remove_file(&file) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(error).with_context(|| format!("remove {}", file.display()))
            }
            _ => Ok(()),
        }
    }

    async fn remove_files<R: Record>(&self, id: &str) -> Result<()> {
        let files = self.files::<R>(id);
        ensure!(files.parent() == Some(&self.folder::<R>()), "{id} is no id of this pool");
        if files.try_exists().with_context(|| format!("look for {}", files.display()))? {
            btrfs(&["subvolume", "delete", &files.to_string_lossy()]).await?;
        }
        Ok(())
    }
}

async fn btrfs(args: &[&str]) -> Result<()> {
    run("btrfs", args).await
}

/// Runs a program. The program's error output becomes the error.
///
/// # Errors
/// If the program cannot be started, or fails.
pub async fn run(program: &str, args: &[&str]) -> Result<()> {
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::null());
    let output = command.output().await.with_context(|| format!("start {program}"))?;
    if !output.status.success() {
        bail!("{program} {}: {}", args.join(" "), String::from_utf8_lossy(&output.stderr).trim());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volume_ids_are_safe_in_a_path() {
        let id = id_of::<PooledVolume>("../../etc/passwd\n");
        assert_eq!(id.len(), "volume-".len() + 24);
        assert!(id.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-'));
        assert_eq!(id, id_of::<PooledVolume>("../../etc/passwd\n"));
        assert_ne!(id, id_of::<PooledVolume>("another"));
    }

    #[test]
    fn a_snapshot_id_finds_no_volume() {
        let root = tempfile::tempdir().unwrap();
        let pool = Pool { root: root.path().to_owned() };
        std::fs::create_dir_all(pool.folder::<PooledVolume>()).unwrap();
        let volume =
            PooledVolume { name: "a".to_owned(), capacity_bytes: 1, topology: BTreeMap::new(), source_snapshot: None };
        let id = id_of::<PooledVolume>("a");
        pool.keep(&id, &volume).unwrap();
        assert_eq!(pool.find::<PooledVolume>(&id).unwrap().unwrap().name, "a");
        assert_eq!(pool.all::<PooledVolume>().unwrap().len(), 1);
        for unknown in ["", "volume-0", "../volume", &id_of::<PooledSnapshot>("a")] {
            assert!(pool.find::<PooledVolume>(unknown).unwrap().is_none(), "{unknown} was found");
        }
    }
}
