//! Reads and writes the state files that a member keeps when it reads a backup archive, either for a restore or as a
//! standby.
//!
//! They record what the member was told to do, and what its new cluster was bootstrapped from.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use holdfast_admin::{ArchivePoint, NamedQueues, Promotion, SourceOrder, SourceProgress, SourceStage, Until};
use holdfast_archive::{FencingRecord, PointRef};
use holdfast_engine::member_identity::MemberUuid;
use holdfast_journal::FileSystem;
use holdfast_machines::meta::{ExpectedMember, NewUser};
use holdfast_recovery::restore::{ArchiveRestore, Contents, NewCluster, queue_names};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::restore_from_files::to_failure;
use crate::fatal_error::Failure;
use crate::storage::data_dir::private_mode;

/// In the data directory of a blank member.
const ORDERS: &str = "source-orders.json";
/// In the journal that was read from an archive.
const RECORD: &str = "source.json";
/// Reports name this many queues.
const NAMED: usize = 20;

/// What a blank member was told. It goes on with that after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Orders {
    pub order: SourceOrder,
    /// The apply that was accepted, and not withdrawn.
    pub founding: Option<BootstrapOrder>,
    /// The last apply for which a claim was sent to the store. Only with it is a claim this member's own.
    pub claimed_for: Option<BootstrapOrder>,
    /// The cluster id in a claim that is not this member's.
    pub successor: Option<String>,
}

/// An apply: the new cluster, and how it is bootstrapped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BootstrapOrder {
    pub cluster_id: String,
    /// Name, address and zone of each member, the bootstrap member first.
    members: Vec<(String, String, String)>,
    defaults: Option<(u32, u32)>,
    /// Its name, and the hash of its password.
    user: Option<(String, String)>,
    admin_token: u64,
    /// `None` for a restore.
    pub promotion: Option<Promotion>,
    /// For the claim.
    pub name: String,
    pub allow_partial: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    offset_gap: Option<u64>,
}

/// What a cluster was bootstrapped with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Record {
    pub progress: SourceProgress,
    /// With `progress`, the claim that a forced failover owes.
    page: u64,
    name: String,
}

impl Orders {
    pub fn new(until: Until, allow_partial: bool) -> Self {
        let order = SourceOrder { until, allow_partial, cancel_promotion: false };
        Self { order, founding: None, claimed_for: None, successor: None }
    }

    pub fn is_standby(&self) -> bool {
        self.order.until == Until::Promoted
    }

    pub fn are_any(data_dir: &Path) -> bool {
        data_dir.join(ORDERS).exists()
    }

    pub fn load(data_dir: &Path) -> Result<Option<Self>, Failure> {
        load(&data_dir.join(ORDERS))
    }

    pub fn store(&self, data_dir: &Path) -> Result<(), Failure> {
        store(data_dir, ORDERS, self)
    }

    pub(super) fn remove(data_dir: &Path) -> Result<(), Failure> {
        let path = data_dir.join(ORDERS);
        match std::fs::remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => {
                let synced = removed.and_then(|()| File::open(data_dir)?.sync_all());
                synced.map_err(|error| to_failure(&path, "cannot be removed", error))
            }
        }
    }
}

impl BootstrapOrder {
    pub fn new(new: &NewCluster, promotion: Option<Promotion>, name: &str, allow_partial: bool) -> Self {
        let bootstrap_member = (new.name.clone(), new.address.clone(), new.zone.clone());
        let all = new.expected.iter().map(|it| (it.name.clone(), it.address.clone(), it.zone.clone()));
        Self {
            cluster_id: new.cluster_id.clone(),
            members: [bootstrap_member].into_iter().chain(all).collect(),
            defaults: new.defaults,
            user: new.user.as_ref().map(|user| (user.name.clone(), user.hash.clone())),
            admin_token: new.admin_token,
            promotion,
            name: if name.is_empty() { &new.cluster_id } else { name }.to_owned(),
            allow_partial,
            offset_gap: new.offset_gap,
        }
    }

    /// Whether both are of the same request. Hashes of one password differ, so users are not compared.
    pub fn repeats(&self, other: &BootstrapOrder) -> bool {
        *other == BootstrapOrder { user: other.user.clone(), admin_token: other.admin_token, ..self.clone() }
    }

    /// `seen_token` is the highest `X-Holdfast-Token` that the blank member has seen.
    pub fn cluster(&self, uuid: MemberUuid, seen_token: u64) -> NewCluster {
        let mut members = self.members.iter().cloned();
        let (name, address, zone) = members.next().unwrap_or_default();
        NewCluster {
            cluster_id: self.cluster_id.clone(),
            name,
            zone,
            address,
            uuid,
            admin_token: self.admin_token.max(seen_token),
            expected: members.map(|(name, address, zone)| ExpectedMember { name, address, zone }).collect(),
            defaults: self.defaults,
            user: self.user.clone().map(|(name, hash)| NewUser { name, hash, tags: vec!["administrator".into()] }),
            nonce: 0,
            offset_gap: self.offset_gap,
        }
    }
}

impl Record {
    /// `progress` is that of the reader at its last point, which `page` lists.
    pub fn new(progress: SourceProgress, page: u64, bootstrap: &BootstrapOrder, unfenced: bool) -> Self {
        let progress = SourceProgress {
            stage: SourceStage::Done,
            trouble: None,
            message: None,
            promotion: bootstrap.promotion,
            cluster_id: Some(bootstrap.cluster_id.clone()),
            founded_at_ms: Some(crate::clock_and_randomness::wall_ms()),
            unfenced,
            ..progress
        };
        Self { progress, page, name: bootstrap.name.clone() }
    }

    pub fn load(journal: &Path) -> Result<Option<Self>, Failure> {
        load(&journal.join(RECORD))
    }

    pub fn store(&self, journal: &Path) -> Result<(), Failure> {
        store(journal, RECORD, self)
    }

    pub fn forced_claim(&self) -> FencingRecord {
        let ArchivePoint { point, time_ms } = self.progress.point.unwrap_or_default();
        FencingRecord {
            successor: self.progress.cluster_id.clone().unwrap_or_default(),
            name: self.name.clone(),
            promotion: holdfast_archive::Promotion::ForcedFailover,
            point: PointRef { point, time_ms, page: self.page },
        }
    }
}

/// The fields of a report that say what `restore` has.
pub(crate) fn progress_of<F: FileSystem>(restore: &ArchiveRestore<F>) -> SourceProgress {
    let Contents { queues, messages, message_bytes } = restore.contents();
    let behind = restore.metadata().map(|meta| queue_names(meta, restore.behind().iter().copied())).unwrap_or_default();
    SourceProgress {
        source_cluster_id: restore.source_cluster_id().map(str::to_owned),
        point: restore.point().map(|PointRef { point, time_ms, .. }| ArchivePoint { point, time_ms }),
        queues_behind: NamedQueues { count: behind.len() as u64, names: behind.into_iter().take(NAMED).collect() },
        bytes_read: restore.bytes_read(),
        queues,
        messages,
        message_bytes,
        ..SourceProgress::default()
    }
}

fn load<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, Failure> {
    match std::fs::read(path) {
        Ok(bytes) => {
            serde_json::from_slice(&bytes).map(Some).map_err(|error| to_failure(path, "cannot be read", error))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(to_failure(path, "cannot be read", error)),
    }
}

/// Replaces a file durably, whole or not at all.
fn store(dir: &Path, name: &str, value: &impl Serialize) -> Result<(), Failure> {
    let (path, fresh) = (dir.join(name), dir.join(format!("{name}.new")));
    let write = || -> io::Result<()> {
        let mut file =
            OpenOptions::new().write(true).create(true).truncate(true).mode(private_mode(dir)).open(&fresh)?;
        file.write_all(&serde_json::to_vec(value)?)?;
        file.sync_all()?;
        std::fs::rename(&fresh, &path)?;
        File::open(dir)?.sync_all()
    };
    write().map_err(|error| to_failure(&path, "cannot be written", error))
}
