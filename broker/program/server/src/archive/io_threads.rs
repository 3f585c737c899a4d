//! The background threads that do the blocking I/O for the cluster's backup archive.
//!
//! Each lane (class of the engine's archive jobs) has one thread. The process exits without waiting for them, so a
//! hanging store cannot delay a shutdown.

use std::collections::BTreeMap;
use std::sync::mpsc::{Sender, channel};

use holdfast_archive::Salt;
use holdfast_engine::{ArchiveJob, ArchiveLane, Input};
use holdfast_journal::EntryReader;

use crate::archive::lazy_open::Opener;
use crate::clock_and_randomness::random_u128;
use crate::config::archive::ArchiveConfig;
use crate::threads::event_loop_inbox::{Arrival, Lane};

/// Sends jobs to the threads. Without an archive there are neither.
#[derive(Default)]
pub struct ArchiveThreads(BTreeMap<ArchiveLane, Sender<ArchiveJob>>);

impl ArchiveThreads {
    /// Starts the threads. They send their news to `control`.
    pub(crate) fn start<R: EntryReader>(
        config: Option<&ArchiveConfig>,
        reader: &R,
        control: &Lane,
    ) -> std::io::Result<Self> {
        let mut lanes = BTreeMap::new();
        let Some(config) = config else { return Ok(Self(lanes)) };
        for lane in ArchiveLane::ALL {
            let (todo, jobs) = channel::<ArchiveJob>();
            let opener = if lane == ArchiveLane::Pages { Opener::new } else { Opener::for_parts };
            let (mut opener, reader, control) = (opener(config.clone()), reader.clone(), control.clone());
            std::thread::Builder::new().name("archive".into()).spawn(move || {
                for job in jobs {
                    let archive = if job.seals() { opener.open_to_seal() } else { opener.open_checked() };
                    let result = job.perform(archive.as_ref().map_err(Clone::clone), &reader, &mut salt);
                    if control.send_blocking(Arrival::Input(Input::Archive(result))).is_err() {
                        return;
                    }
                }
            })?;
            lanes.insert(lane, todo);
        }
        Ok(Self(lanes))
    }

    pub fn perform(&self, job: ArchiveJob) {
        if let Some(lane) = self.0.get(&job.lane()) {
            // Sending fails only if the core has ended, since the threads end with the core.
            let _ = lane.send(job);
        }
    }
}

/// # Panics
/// If the system gives no random bytes. Once it has given some, as at a member's start, it always does.
pub fn salt() -> Salt {
    let half = || random_u128().expect("the system gives random bytes").to_le_bytes();
    let mut salt = [0; 32];
    salt.copy_from_slice([half(), half()].as_flattened());
    Salt(salt)
}
