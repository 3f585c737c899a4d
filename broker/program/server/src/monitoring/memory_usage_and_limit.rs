//! Measures how much memory the broker process uses and how much it may use.
//!
//! Also holds the value of the memory high watermark.

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use holdfast_engine::{Input, Memory};

use crate::threads::event_loop_inbox::{Arrival, Inbox};

/// How often the memory use is reported to the engine.
const EVERY: Duration = Duration::from_secs(1);
/// The same above a quarter of the watermark. Many clients together can fill the rest within a second.
const OFTEN: Duration = Duration::from_millis(100);
/// Where control groups are mounted.
pub(super) const CONTROL_GROUPS: &str = "/sys/fs/cgroup";
/// A limit of at least this means no limit (version 1 of control groups writes a huge number).
const UNLIMITED_BYTES: u64 = 1 << 60;

static RETURN_FREE_MEMORY: OnceLock<fn()> = OnceLock::new();

/// Says how the program's allocator gives back what is free. Otherwise a burst would leave an alarm behind.
pub fn return_free_memory_by(function: fn()) {
    let _ = RETURN_FREE_MEMORY.set(function);
}

fn used_bytes() -> u64 {
    holdfast_os::process_memory().private_bytes
}

/// The memory that this process may use: the lowest of the machine's memory and the limits of its control groups. None
/// if neither can be read.
pub fn limit_bytes() -> Option<u64> {
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    holdfast_os::machine_memory_bytes().into_iter().chain(group_limit_bytes(Path::new(CONTROL_GROUPS), &groups)).min()
}

/// The default watermark: 0.6 of the limit, as in RabbitMQ (`vm_memory_high_watermark.relative`). If the limit is
/// unknown, returns 0, which means that there is no watermark.
pub fn default_high_watermark_bytes(limit_bytes: Option<u64>) -> u64 {
    limit_bytes.map_or(0, |limit| limit / 10 * 6)
}

/// The lowest limit of the groups in `/proc/self/cgroup` and their parents, as mounted at `root`.
fn group_limit_bytes(root: &Path, groups: &str) -> Option<u64> {
    let limits = groups.lines().flat_map(|line| {
        let mut fields = line.splitn(3, ':').skip(1);
        let (controllers, path) = (fields.next().unwrap_or_default(), fields.next().unwrap_or_default());
        let (folder, file) = match controllers {
            "" => (root.to_path_buf(), "memory.max"),
            "memory" => (root.join("memory"), "memory.limit_in_bytes"),
            _ => return Vec::new(),
        };
        // In a cgroup namespace the mounted root is the process's own group, whatever the path says.
        Path::new(path.trim_start_matches('/')).ancestors().map(|group| folder.join(group).join(file)).collect()
    });
    let read = |file: std::path::PathBuf| std::fs::read_to_string(file).ok()?.trim().parse::<u64>().ok();
    limits.filter_map(read).filter(|limit| *limit < UNLIMITED_BYTES).min()
}

/// The configured watermark, or else the default. One that the process could never reach would protect nothing.
pub(crate) fn high_watermark_bytes(configured: Option<u64>, limit_bytes: Option<u64>) -> u64 {
    let is_reachable = |bytes: &u64| limit_bytes.is_none_or(|limit| *bytes < limit);
    configured.filter(is_reachable).unwrap_or_else(|| default_high_watermark_bytes(limit_bytes))
}

/// The memory use above which publishers wait. It can be changed while the process runs. 0 = there is no watermark.
#[derive(Clone)]
pub struct Watermark {
    inputs: Arc<Mutex<WatermarkInputs>>,
    inbox: Inbox,
}

#[derive(Clone, Copy, Default)]
struct WatermarkInputs {
    configured: Option<u64>,
    limit_bytes: Option<u64>,
    /// What an administrator has set.
    manual: Option<u64>,
}

impl WatermarkInputs {
    fn bytes(&self) -> u64 {
        self.manual.unwrap_or_else(|| high_watermark_bytes(self.configured, self.limit_bytes))
    }

    fn configure(&mut self, configured: Option<u64>, limit_bytes: Option<u64>) {
        if (configured, limit_bytes) == (self.configured, self.limit_bytes) {
            return;
        }
        let fits = |bytes: &u64| limit_bytes.is_none_or(|limit| *bytes < limit);
        let manual = self.manual.filter(|bytes| configured == self.configured && fits(bytes));
        *self = Self { configured, limit_bytes, manual };
        if configured.is_some_and(|bytes| bytes != high_watermark_bytes(configured, limit_bytes)) {
            tracing::warn!(
                configured,
                limit_bytes,
                "the memory watermark is not below the limit, so the default applies"
            );
        }
    }
}

impl Watermark {
    pub fn new(configured: Option<u64>, limit_bytes: Option<u64>, inbox: Inbox) -> Self {
        let mut inputs = WatermarkInputs::default();
        inputs.configure(configured, limit_bytes);
        Self { inputs: Arc::new(Mutex::new(inputs)), inbox }
    }

    fn inputs(&self) -> MutexGuard<'_, WatermarkInputs> {
        self.inputs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn bytes(&self) -> u64 {
        self.inputs().bytes()
    }

    /// The memory that this process may use; see [`limit_bytes`].
    pub fn limit_bytes(&self) -> Option<u64> {
        self.inputs().limit_bytes
    }

    /// Overrides the watermark until the configured one changes or the limit falls below it. The engine is told at once.
    pub async fn set(&self, bytes: u64) {
        self.inputs().manual = Some(bytes);
        self.report().await;
    }

    pub(crate) async fn configure(&self, configured: Option<u64>, limit_bytes: Option<u64>) {
        self.inputs().configure(configured, limit_bytes);
        self.report().await;
    }

    /// Reports the memory use to the engine until the engine ends.
    pub async fn watch(self) {
        let mut next_return = Instant::now();
        while self.report().await {
            let watermark = self.bytes();
            tokio::time::sleep(if watermark > 0 && used_bytes() > watermark / 4 { OFTEN } else { EVERY }).await;
            let (began, is_high) = (Instant::now(), watermark > 0 && used_bytes() > watermark / 8 * 7);
            if let Some(function) = RETURN_FREE_MEMORY.get().filter(|_| is_high && began >= next_return) {
                let _ = tokio::task::spawn_blocking(*function).await;
                // It takes a tenth of the time at most, unless it is very slow.
                next_return = began + (began.elapsed() * 10).min(EVERY * 5);
            }
        }
    }

    /// Returns false if the engine has ended.
    async fn report(&self) -> bool {
        let high_watermark_bytes = self.bytes();
        let limit_bytes = self.limit_bytes().unwrap_or_default();
        let memory = Memory { used_bytes: used_bytes(), high_watermark_bytes, limit_bytes };
        self.inbox.control.send(Arrival::Input(Input::Memory(memory)), 0).await.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(root: &Path, file: &str, text: &str) {
        let path = root.join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    #[test]
    fn the_smallest_memory_limit_of_nested_control_groups_counts() {
        let root = tempfile::tempdir().unwrap();
        write(root.path(), "a/memory.max", "2000\n");
        write(root.path(), "a/b/memory.max", "max\n");
        assert_eq!(group_limit_bytes(root.path(), "0::/a/b\n"), Some(2000));
        write(root.path(), "a/b/memory.max", "1500\n");
        assert_eq!(group_limit_bytes(root.path(), "0::/a/b\n"), Some(1500));
        assert_eq!(group_limit_bytes(root.path(), "0::/elsewhere\n"), None);
    }

    #[test]
    fn a_container_finds_its_memory_limit_in_cgroup_v1_and_v2() {
        let root = tempfile::tempdir().unwrap();
        write(root.path(), "memory.max", "700\n");
        assert_eq!(group_limit_bytes(root.path(), "0::/kubepods/pod7/c\n"), Some(700));
        let root = tempfile::tempdir().unwrap();
        write(root.path(), "memory/memory.limit_in_bytes", "9223372036854771712\n");
        let groups = "5:cpu,cpuacct:/docker/x\n4:memory:/docker/x\n";
        assert_eq!(group_limit_bytes(root.path(), groups), None, "that number stands for no limit");
        write(root.path(), "memory/memory.limit_in_bytes", "800\n");
        assert_eq!(group_limit_bytes(root.path(), groups), Some(800));
    }

    #[test]
    fn the_watermark_stays_below_a_limit_that_changes() {
        for (configured, manual, limit, expected) in [
            (None, None, 250, 150),
            (None, None, 8000, 4800),
            (Some(3000), None, 8000, 3000),
            (Some(3000), None, 250, 150),
            (Some(1000), None, 1000, 600),
            (None, Some(1), 250, 1),
            (None, Some(3000), 250, 150),
        ] {
            let mut inputs = WatermarkInputs { configured, manual, limit_bytes: Some(4000) };
            inputs.configure(configured, Some(limit));
            assert_eq!(inputs.bytes(), expected, "{configured:?} {manual:?} {limit}");
            inputs.configure(Some(200), Some(limit));
            assert_eq!(inputs.bytes(), 200);
        }
    }

    #[test]
    fn the_default_watermark_is_a_part_of_the_memory_limit() {
        let limit = limit_bytes().unwrap();
        let watermark = default_high_watermark_bytes(Some(limit));
        assert!(watermark > limit / 2 && watermark < limit);
        assert_eq!(default_high_watermark_bytes(None), 0);
    }
}
