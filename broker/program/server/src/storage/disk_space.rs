//! Measures the size of the data directory and the free disk space, for metrics and the admin API.
//!
//! Finding these stats takes as long as the disk needs to answer, and a broken disk may never answer. So only one
//! thread waits for the disk, and everybody else gets the last known stats.

use std::collections::HashSet;
use std::path::Path;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::timeout;

/// How long stats are valid. Finding them reads the whole directory tree.
const USED_FOR: Duration = Duration::from_secs(5);
/// How long a caller waits for new stats.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Bytes used by a directory, and free on its file system; zero if unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Disk {
    pub used_bytes: u64,
    pub free_bytes: u64,
}

/// The last known stats. Clones share them.
#[derive(Clone)]
pub struct DiskStats {
    ask: SyncSender<()>,
    known: watch::Receiver<Measurement>,
}

/// When the measurement began, and its result.
type Measurement = Option<(Instant, Disk)>;

impl DiskStats {
    /// Starts the thread, which calls `measure` on request.
    pub fn start(mut measure: impl FnMut() -> Disk + Send + 'static) -> std::io::Result<Self> {
        // The channel holds one request. A request that arrives during a measurement leads to another measurement,
        // because the stats of the present one may be too old for it.
        let (ask, asked) = sync_channel(1);
        let (found, known) = watch::channel(None);
        std::thread::Builder::new().name("disk-figures".into()).spawn(move || {
            while asked.recv().is_ok() {
                let began = Instant::now();
                found.send_replace(Some((began, measure())));
            }
        })?;
        Ok(Self { ask, known })
    }

    /// New stats, or the last known ones if the disk does not answer.
    pub async fn get(&self) -> Disk {
        let is_new = |known: &Measurement| known.is_some_and(|(at, _)| at.elapsed() < USED_FOR);
        let mut known = self.known.clone();
        if !is_new(&known.borrow()) {
            let _ = self.ask.try_send(());
            let _ = timeout(TIMEOUT, known.wait_for(is_new)).await;
        }
        known.borrow().map(|(_, disk)| disk).unwrap_or_default()
    }
}

pub fn measure(dir: &Path) -> Disk {
    Disk { used_bytes: used_bytes(dir, &mut HashSet::new()), free_bytes: free_bytes(dir) }
}

pub(crate) fn free_bytes(dir: &Path) -> u64 {
    rustix::fs::statvfs(dir).map_or(0, |stat| stat.f_bavail * stat.f_frsize)
}

/// Held files have several names, but are counted once.
fn used_bytes(dir: &Path, seen: &mut HashSet<(u64, u64)>) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    let mut used = 0;
    for entry in entries.filter_map(Result::ok) {
        used += match entry.metadata() {
            Ok(meta) if meta.is_dir() => used_bytes(&entry.path(), seen),
            Ok(meta) if meta.nlink() > 1 && !seen.insert((meta.dev(), meta.ino())) => 0,
            Ok(meta) => meta.blocks() * 512,
            Err(_) => 0,
        };
    }
    used
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;

    #[tokio::test]
    async fn disk_stats_are_the_last_known_ones_while_the_disk_hangs() {
        let (answer, answers) = channel();
        let stats = DiskStats::start(move || answers.recv().unwrap_or_default()).unwrap();
        assert_eq!(stats.get().await, Disk::default(), "there are none yet");
        let disk = Disk { used_bytes: 3, free_bytes: 5 };
        answer.send(disk).unwrap();
        assert_eq!(stats.get().await, disk);
        assert_eq!(stats.get().await, disk, "without asking again");
    }

    #[test]
    fn hard_links_are_counted_once_in_the_used_space() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("one"), vec![1; 100_000]).unwrap();
        let before = measure(dir.path());
        std::fs::create_dir(dir.path().join("hold")).unwrap();
        std::fs::hard_link(dir.path().join("one"), dir.path().join("hold/one")).unwrap();
        let after = measure(dir.path());
        assert!(before.used_bytes >= 100_000 && before.free_bytes > 0);
        assert_eq!(after.used_bytes, before.used_bytes);
    }
}
