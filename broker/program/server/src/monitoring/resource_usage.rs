//! Reports this process's CPU and disk usage to the engine, which uses it to distinguish a slow member from a busy one.

use std::fs::read_to_string;
use std::path::Path;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use holdfast_engine::{Input, ResourceUsage};
use rustix::time::{ClockId, clock_gettime};

use crate::monitoring::memory_usage_and_limit::CONTROL_GROUPS;
use crate::monitoring::metrics::NodeMetrics;
use crate::threads::event_loop_inbox::{Arrival, Inbox};

const EVERY: Duration = Duration::from_secs(1);
/// The CPU limit can change while the process runs. The peers learn of that before they could call themselves slow.
const REPORTS_FOR_A_LIMIT: usize = 3;

/// Since the start of the process.
struct Totals {
    at: Instant,
    cpu: Duration,
    writes: u64,
    write_us: u64,
    disk_bytes: u64,
}

impl Totals {
    fn now(metrics: &NodeMetrics) -> Self {
        Self {
            at: Instant::now(),
            cpu: clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default(),
            writes: metrics.journal_writes.get(),
            write_us: metrics.journal_write_us.get(),
            disk_bytes: metrics.disk.written_bytes.get() + holdfast_os::disk_read_bytes().unwrap_or(0),
        }
    }

    fn since(&self, before: &Self) -> ResourceUsage {
        let (seconds, writes) = ((self.at - before.at).as_secs_f64(), self.writes - before.writes);
        ResourceUsage {
            cpu_millicores: (self.cpu.saturating_sub(before.cpu).as_millis() as f64 / seconds) as u64,
            writes,
            write_us: (self.write_us - before.write_us) / writes.max(1),
            disk_bytes_per_second: (self.disk_bytes.saturating_sub(before.disk_bytes) as f64 / seconds) as u64,
            ..ResourceUsage::default()
        }
    }
}

/// Reports until the engine ends.
pub(crate) async fn watch(metrics: Arc<NodeMetrics>, inbox: Inbox) {
    let mut before = Totals::now(&metrics);
    loop {
        let groups = read_to_string("/proc/self/cgroup").unwrap_or_default();
        let cpu_limit_millicores = cpu_limit_millicores(Path::new(CONTROL_GROUPS), &groups);
        for _ in 0..REPORTS_FOR_A_LIMIT {
            tokio::time::sleep(EVERY).await;
            let totals = Totals::now(&metrics);
            let journal = *metrics.journal_usage.lock().unwrap_or_else(PoisonError::into_inner);
            let (reclaimable_bytes, live_bytes) = journal.map_or((0, 0), |it| (it.reclaimable_bytes, it.live_bytes));
            let usage = ResourceUsage { cpu_limit_millicores, reclaimable_bytes, live_bytes, ..totals.since(&before) };
            before = totals;
            if inbox.control.send(Arrival::Input(Input::Usage(usage)), 0).await.is_err() {
                return;
            }
        }
    }
}

/// The lowest limit of the groups in `/proc/self/cgroup` and their parents, as mounted at `root`.
fn cpu_limit_millicores(root: &Path, groups: &str) -> Option<u64> {
    let millicores = |quota: &str, period: &str| {
        quota.trim().parse::<u64>().ok()?.saturating_mul(1000).checked_div(period.trim().parse().ok()?)
    };
    let of_version_1 = |group: &Path| {
        let read = |file| read_to_string(root.join("cpu").join(group).join(file)).ok();
        millicores(&read("cpu.cfs_quota_us")?, &read("cpu.cfs_period_us")?)
    };
    let of_version_2 = |group: &Path| {
        let both = read_to_string(root.join(group).join("cpu.max")).ok()?;
        both.split_once(' ').and_then(|(quota, period)| millicores(quota, period))
    };
    let of_line = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let with_parents = Path::new(path.trim_start_matches('/')).ancestors();
        match controllers {
            "" => with_parents.filter_map(of_version_2).min(),
            _ if controllers.split(',').any(|it| it == "cpu") => with_parents.filter_map(of_version_1).min(),
            _ => None,
        }
    };
    groups.lines().filter_map(of_line).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_cpu_limit_is_found_in_cgroup_v1_and_v2() {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("pod/cpu.max", "50000 100000\n"),
            ("pod/broker/cpu.max", "max 100000\n"),
            ("cpu/cpu.cfs_quota_us", "-1\n"),
            ("cpu/cpu.cfs_period_us", "100000\n"),
            ("cpu/pod/cpu.cfs_quota_us", "20000\n"),
            ("cpu/pod/cpu.cfs_period_us", "200000\n"),
        ] {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        let groups = ["0::/pod/broker", "5:cpu,cpuacct:/pod/broker\n0::/", "5:cpu:/\n4:cpuset:/pod", ""];
        assert_eq!(groups.map(|groups| cpu_limit_millicores(root.path(), groups)), [Some(500), Some(100), None, None]);
    }
}
