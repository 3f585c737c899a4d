//! The thread that keeps a member's journal files on disk until a backup has copied them.
//!
//! The files kept for one backup are a *hold* (see `holdfast_engine::backup`).
//!
//! Holds survive a restart. Each ends when it is released, when it expires, or when the disk is nearly full: serving
//! clients is more important than a backup, which then fails. Reading the files may take hours, so it is done elsewhere
//! ([`crate::backup::scan_files_for_manifest`]).

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use holdfast_engine::Input;
use holdfast_engine::backup::{HoldCommand, HoldResult, RaftGroupCut};
use holdfast_journal::{HeldFile, HoldingFileSystem};
use holdfast_recovery::journal_file_holds::{
    ChecksumCache, HoldRecord, MANIFEST, read_file, read_record, remove_expired, write_file, write_record,
};
use tokio::sync::oneshot;

use crate::backup::scan_files_for_manifest::{self, HoldRelease};
use crate::clock_and_randomness::wall_ms;
use crate::threads::event_loop_inbox::{Arrival, Lane};

/// How often expired holds are looked for.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Why a hold ended, or was refused, when the disk has little space.
pub const NEARLY_FULL: &str = "the disk was nearly full";

/// Held files that are still to be read.
struct PendingScan<F> {
    barrier: u64,
    note: HoldRecord,
    hold: F,
    files: Vec<HeldFile>,
    places: Vec<RaftGroupCut>,
}

/// The result of reading held files.
struct ScanOutcome {
    barrier: u64,
    hold: String,
    release: HoldRelease,
    part: Result<Bytes, String>,
}

enum Job<F> {
    /// Read held files, and send the result to this channel.
    Describe(PendingScan<F>, Sender<Job<F>>),
    Read(ScanOutcome),
    Order(HoldCommand),
    FreeSpace,
    Damaged(Vec<String>),
    Callback(Box<dyn FnOnce() + Send>),
    List(oneshot::Sender<std::io::Result<Vec<HoldRecord>>>),
    Renew {
        hold: String,
        expires_at_ms: u64,
        done: oneshot::Sender<std::io::Result<()>>,
    },
    Remove {
        hold: String,
        done: oneshot::Sender<std::io::Result<()>>,
    },
    Manifest {
        hold: String,
        done: oneshot::Sender<std::io::Result<HoldState>>,
    },
}

/// The state of a hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HoldState {
    Nothing,
    /// Files are held, but the backup's barrier is not complete.
    Unfinished,
    /// The manifest of a complete backup.
    Manifest(Vec<u8>),
}

/// Sends orders to the thread, which ends when all clones are gone.
pub struct HoldManager<F> {
    jobs: Sender<Job<F>>,
}

impl<F> Clone for HoldManager<F> {
    fn clone(&self) -> Self {
        Self { jobs: self.jobs.clone() }
    }
}

impl<F: HoldingFileSystem> HoldManager<F> {
    /// Removes holds that an earlier process left unfinished or that have expired, and starts the thread. The thread
    /// reports to `inbox`.
    pub(crate) fn start(files: F, inbox: Lane) -> std::io::Result<Self> {
        report_expired(&remove_expired(&files, wall_ms(), true));
        let (jobs, todo) = channel();
        std::thread::Builder::new().name("holds".into()).spawn(move || keep(&files, &inbox, &todo))?;
        Ok(Self { jobs })
    }

    /// Starts to read held files. Their description is reported to the member.
    pub fn describe(&self, barrier: u64, note: HoldRecord, hold: F, files: Vec<HeldFile>, places: Vec<RaftGroupCut>) {
        let _ = self.jobs.send(Job::Describe(PendingScan { barrier, note, hold, files, places }, self.jobs.clone()));
    }

    /// Carries out an order about holds. The journal, not this thread, carries out the order to make a hold.
    pub fn order(&self, order: HoldCommand) {
        let _ = self.jobs.send(Job::Order(order));
    }

    /// Ends all holds because the disk is nearly full.
    pub fn free_space(&self) {
        let _ = self.jobs.send(Job::FreeSpace);
    }

    /// Makes every later backup read these files of the journal, instead of using their earlier checksums.
    pub fn record_damage(&self, files: Vec<String>) {
        if !files.is_empty() {
            let _ = self.jobs.send(Job::Damaged(files));
        }
    }

    /// Calls `then` on the thread that manages holds, after all earlier orders.
    pub fn afterwards(&self, callback: impl FnOnce() + Send + 'static) {
        let _ = self.jobs.send(Job::Callback(Box::new(callback)));
    }

    async fn ask<T>(&self, job: impl FnOnce(oneshot::Sender<std::io::Result<T>>) -> Job<F>) -> std::io::Result<T> {
        let (done, answer) = oneshot::channel();
        let _ = self.jobs.send(job(done));
        answer.await.map_err(|_| std::io::Error::other("the backup hold thread has stopped"))?
    }

    /// # Errors
    /// A disk error.
    pub async fn list(&self) -> std::io::Result<Vec<HoldRecord>> {
        self.ask(Job::List).await
    }

    /// # Errors
    /// A disk error; `NotFound` if there is no such hold.
    pub async fn renew(&self, hold: String, expires_at_ms: u64) -> std::io::Result<()> {
        self.ask(|done| Job::Renew { hold, expires_at_ms, done }).await
    }

    /// The state of a hold.
    ///
    /// # Errors
    /// A disk error.
    pub async fn manifest(&self, hold: String) -> std::io::Result<HoldState> {
        self.ask(|done| Job::Manifest { hold, done }).await
    }

    /// Ends a hold, if it exists.
    ///
    /// # Errors
    /// A disk error.
    pub async fn remove(&self, hold: String) -> std::io::Result<()> {
        self.ask(|done| Job::Remove { hold, done }).await
    }
}

fn keep<F: HoldingFileSystem>(files: &F, inbox: &Lane, todo: &Receiver<Job<F>>) {
    let known = Arc::new(Mutex::new(ChecksumCache::load(files)));
    let mut scheduler = HoldThread { files: files.clone(), reading: BTreeMap::new(), known };
    let mut next_look = Instant::now() + POLL_INTERVAL;
    loop {
        match todo.recv_timeout(next_look.saturating_duration_since(Instant::now())) {
            Ok(job) => {
                let result = scheduler.carry_out(job);
                if result.is_some_and(|result| inbox.send_blocking(Arrival::Input(Input::Hold(result))).is_err()) {
                    return;
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        // This is checked after jobs too: if callers keep asking whether a hold has ended, the thread is never idle.
        if Instant::now() >= next_look {
            scheduler.end_expired();
            next_look = Instant::now() + POLL_INTERVAL;
        }
    }
}

fn report_expired(removed: &std::io::Result<Vec<(String, std::io::Result<()>)>>) {
    match removed {
        Ok(holds) => holds.iter().for_each(|(name, removed)| match removed {
            Ok(()) => tracing::info!(backup = name, "the hold has expired"),
            Err(error) => tracing::warn!(backup = name, %error, "the hold has expired, and cannot be removed"),
        }),
        Err(error) => tracing::warn!(%error, "the holds cannot be listed"),
    }
}

/// The state of the thread. Only this thread removes holds. So while the files of a hold are read, the hold either
/// exists, or its [`HoldRelease`] says that it has ended.
struct HoldThread<F> {
    files: F,
    /// Holds that are being read.
    reading: BTreeMap<String, HoldRelease>,
    known: Arc<Mutex<ChecksumCache>>,
}

impl<F: HoldingFileSystem> HoldThread<F> {
    fn carry_out(&mut self, job: Job<F>) -> Option<HoldResult> {
        match job {
            Job::Describe(unread, back) => return self.describe(unread, back),
            Job::Read(read) => return Some(self.described(read)),
            Job::Order(HoldCommand::Store { barrier, hold, manifest }) => {
                let outcome = self.store(barrier, &hold, &manifest);
                return Some(HoldResult::Stored { barrier, outcome });
            }
            Job::Order(HoldCommand::Release { barrier, hold }) => {
                if self.is_made_by(&hold, barrier) {
                    self.remove_or_warn(&hold, "the backup has failed");
                }
            }
            Job::Order(HoldCommand::Make { .. }) => {} // The journal makes holds.
            Job::FreeSpace => {
                for hold in self.files.holds().unwrap_or_default() {
                    tracing::error!(backup = hold, "the disk is nearly full: the hold ends, and the backup fails");
                    self.remove_or_warn(&hold, NEARLY_FULL);
                }
            }
            Job::Damaged(files) => {
                let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
                if let Err(error) = known.record_damage(&self.files, &files) {
                    tracing::warn!(?files, %error, "damage cannot be recorded for backups: verify those after a restart");
                }
            }
            Job::Callback(call) => call(),
            Job::List(done) => drop(done.send(list(&self.files))),
            Job::Renew { hold, expires_at_ms, done } => drop(done.send(renew(&self.files, &hold, expires_at_ms))),
            Job::Remove { hold, done } => drop(done.send(self.remove(&hold, "the hold was released on request"))),
            Job::Manifest { hold, done } => drop(done.send(manifest(&self.files, &hold))),
        }
        None
    }

    /// Begins to read held files. The note is written first, because a hold without a note can neither expire nor be
    /// released.
    fn describe(&mut self, unread: PendingScan<F>, back: Sender<Job<F>>) -> Option<HoldResult> {
        let PendingScan { barrier, note, hold, files, places } = unread;
        let (id, hold_release) = (note.id.clone(), HoldRelease::default());
        self.reading.insert(id.clone(), hold_release.clone());
        let noted = write_record(&hold, &note).map_err(|error| format!("the hold cannot be recorded: {error}"));
        let begun = noted.and_then(|()| {
            let (id, kept) = (id.clone(), hold_release.clone());
            let done = move |part| drop(back.send(Job::Read(ScanOutcome { barrier, hold: id, release: kept, part })));
            scan_files_for_manifest::read(
                note.member,
                hold,
                files,
                places,
                hold_release.clone(),
                self.known.clone(),
                done,
            )
            .map_err(|error| format!("there is no thread to read it: {error}"))
        });
        begun.err().map(|why| self.described(ScanOutcome { barrier, hold: id, release: hold_release, part: Err(why) }))
    }

    fn described(&mut self, ScanOutcome { barrier, hold, release: hold_release, part }: ScanOutcome) -> HoldResult {
        // The hold has ended while its files were read. The result is not used, because a new hold may already have the
        // same name.
        if let Some(why) = hold_release.reason() {
            return HoldResult::Described { barrier, part: Err(format!("{why}, so the files were released")) };
        }
        self.reading.remove(&hold);
        if part.is_err() {
            self.remove_or_warn(&hold, "it cannot be read");
        } else if let Err(error) = self.known.lock().unwrap_or_else(PoisonError::into_inner).save(&self.files) {
            tracing::warn!(%error, "the checksums of segments cannot be saved: after a restart, a backup reads all \
                                    segments");
        }
        HoldResult::Described { barrier, part }
    }

    fn store(&self, barrier: u64, hold: &str, manifest: &[u8]) -> Result<(), String> {
        if !self.is_made_by(hold, barrier) {
            return Err("the files are not held any more".to_owned());
        }
        let stored = self.files.open_hold(hold).and_then(|hold| write_file(&hold, MANIFEST, manifest));
        stored.map_err(|error| error.to_string())
    }

    fn is_made_by(&self, hold: &str, barrier: u64) -> bool {
        let note = self.files.open_hold(hold).ok().and_then(|hold| read_record(&hold));
        note.is_some_and(|note| note.is_of(barrier))
    }

    /// Removes a hold. Its reader is told first, so that no file stays open.
    fn remove(&mut self, hold: &str, why: &'static str) -> std::io::Result<()> {
        if let Some(reading) = self.reading.remove(hold) {
            reading.release(why);
        }
        self.files.remove_hold(hold)
    }

    fn remove_or_warn(&mut self, hold: &str, why: &'static str) {
        if let Err(error) = self.remove(hold, why) {
            tracing::warn!(backup = hold, %error, "the hold cannot be removed");
        }
    }

    fn end_expired(&mut self) {
        let removed = remove_expired(&self.files, wall_ms(), false);
        for (name, _) in removed.iter().flatten() {
            if let Some(reading) = self.reading.remove(name) {
                reading.release("the hold has timed out");
            }
        }
        report_expired(&removed);
    }
}

fn list<F: HoldingFileSystem>(files: &F) -> std::io::Result<Vec<HoldRecord>> {
    let note = |name: String| files.open_hold(&name).ok().and_then(|hold| read_record(&hold));
    Ok(files.holds()?.into_iter().filter_map(note).collect())
}

fn manifest<F: HoldingFileSystem>(files: &F, hold: &str) -> std::io::Result<HoldState> {
    let directory = match files.open_hold(hold) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(HoldState::Nothing),
        opened => opened?,
    };
    match read_file(&directory, MANIFEST) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(HoldState::Unfinished),
        read => read.map(HoldState::Manifest),
    }
}

fn renew<F: HoldingFileSystem>(files: &F, hold: &str, expires_at_ms: u64) -> std::io::Result<()> {
    let directory = files.open_hold(hold)?;
    let note = read_record(&directory).ok_or(std::io::ErrorKind::NotFound)?;
    write_record(&directory, &HoldRecord { expires_at_ms, ..note })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::threads::event_loop_inbox::Inbox;
    use holdfast_journal::{FileSystem, RealFileSystem};
    use tokio::time::timeout;

    fn hold(files: &RealFileSystem, name: &str, expires_at_ms: Option<u64>) {
        let hold = files.make_hold(name).unwrap();
        hold.create("segment", 10).unwrap();
        if let Some(expires_at_ms) = expires_at_ms {
            let note =
                HoldRecord { id: name.into(), member: "m".into(), barrier: format!("{:016x}", 7), expires_at_ms };
            write_record(&hold, &note).unwrap();
        }
    }

    #[test]
    fn expired_holds_are_removed_and_unfinished_ones_at_a_start() {
        let directory = tempfile::tempdir().unwrap();
        let files = RealFileSystem::new(directory.path()).unwrap();
        let removed = |now_ms, unfinished| -> Vec<String> {
            let removed = remove_expired(&files, now_ms, unfinished).unwrap();
            removed.into_iter().map(|(name, removed)| removed.map(|()| name).unwrap()).collect()
        };
        hold(&files, "long", Some(2_000));
        hold(&files, "short", Some(1_000));
        hold(&files, "unfinished", None);
        assert_eq!(removed(999, false), Vec::<String>::new());
        assert_eq!(removed(1_000, false), ["short"]);
        renew(&files, "long", 3_000).unwrap();
        assert!(renew(&files, "short", 3_000).is_err(), "it has ended");
        hold(&files, "without-manifest", Some(9_000));
        write_file(&files.open_hold("long").unwrap(), MANIFEST, b"{}").unwrap();
        // The removal of this hold was interrupted after its note was removed.
        hold(&files, "half-gone", None);
        write_file(&files.open_hold("half-gone").unwrap(), MANIFEST, b"{}").unwrap();
        assert_eq!(removed(2_500, false), Vec::<String>::new());
        // At a start, unfinished holds are removed too. Nothing would complete them after a restart, and as long as
        // they exist, the same backup cannot begin again.
        assert_eq!(removed(2_500, true), ["half-gone", "unfinished", "without-manifest"]);
        assert_eq!(list(&files).unwrap().iter().map(|note| note.expires_at_ms).collect::<Vec<_>>(), [3_000]);
    }

    #[test]
    fn a_barrier_releases_only_its_own_holds() {
        let directory = tempfile::tempdir().unwrap();
        let files = RealFileSystem::new(directory.path()).unwrap();
        hold(&files, "a", Some(u64::MAX));
        hold(&files, "b", Some(u64::MAX));
        let mut scheduler = HoldThread { files: files.clone(), reading: BTreeMap::new(), known: Arc::default() };
        scheduler.carry_out(Job::Order(HoldCommand::Release { barrier: 8, hold: "a".into() }));
        assert_eq!(files.holds().unwrap(), ["a", "b"], "another barrier's");
        scheduler.carry_out(Job::Order(HoldCommand::Release { barrier: 7, hold: "a".into() }));
        assert_eq!(files.holds().unwrap(), ["b"]);
        scheduler.carry_out(Job::FreeSpace);
        assert_eq!(files.holds().unwrap(), Vec::<String>::new());
    }

    /// Reading a large disk takes hours. The hold must not last that long, because publishers are blocked until there
    /// is space.
    #[tokio::test]
    async fn a_nearly_full_disk_ends_a_hold_while_it_is_read() {
        const TIMEOUT: Duration = Duration::from_secs(30);
        let directory = tempfile::tempdir().unwrap();
        let files = RealFileSystem::new(directory.path()).unwrap();
        let (inbox, mut lanes) = Inbox::new();
        let scheduler = HoldManager::start(files.clone(), inbox.control).unwrap();
        // Reading a file of this size takes longer than the test. The file is sparse, so it needs no space.
        let length = 1 << 40;
        let held = files.make_hold("a").unwrap();
        held.create("segment", 0).unwrap().set_len(length).unwrap();
        let note = HoldRecord { id: "a".into(), member: "m".into(), barrier: String::new(), expires_at_ms: u64::MAX };
        let file = HeldFile { name: "segment".into(), length, file_bytes: length };
        scheduler.describe(7, note, held, vec![file], Vec::new());
        let listed = timeout(TIMEOUT, scheduler.list()).await.expect("it is answered while files are read").unwrap();
        assert_eq!(listed.len(), 1);
        scheduler.free_space();
        let listed = timeout(TIMEOUT, scheduler.list()).await.expect("it is answered while files are read").unwrap();
        assert_eq!((listed.len(), files.holds().unwrap()), (0, Vec::new()));
        let result = timeout(TIMEOUT, lanes.control.recv()).await.expect("the reader ends soon").expect("news");
        let Arrival::Input(Input::Hold(result)) = result.arrival else { panic!("something else") };
        let why = "the disk was nearly full, so the files were released".to_owned();
        assert_eq!(result, HoldResult::Described { barrier: 7, part: Err(why) });
    }
}
