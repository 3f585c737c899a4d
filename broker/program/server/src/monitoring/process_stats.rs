//! Reports this process's open files and threads to the engine, so that any member's management API can show them.

use std::fs::{read_dir, read_to_string};
use std::time::Duration;

use holdfast_engine::Input;
use holdfast_engine::admin::{ProcessStats, ThreadStats};
use rustix::process::{Resource, getrlimit};

use crate::monitoring::metrics::open_files;
use crate::threads::event_loop_inbox::{Arrival, Inbox};

/// Counting the files takes a while if there are many connections.
const EVERY: Duration = Duration::from_secs(10);

/// Reports until the engine ends.
pub(crate) async fn watch(inbox: Inbox) {
    while let Ok(stats) = tokio::task::spawn_blocking(measure).await
        && inbox.control.send(Arrival::Input(Input::Process(stats)), 0).await.is_ok()
    {
        tokio::time::sleep(EVERY).await;
    }
}

fn measure() -> ProcessStats {
    let (open_files, max_files) = open_files();
    let processors = std::thread::available_parallelism().map_or(1, usize::from) as u64;
    ProcessStats { pid: std::process::id(), open_files, max_files, processors, threads: threads() }
}

/// `None` without `/proc`.
fn threads() -> Option<ThreadStats> {
    let tasks = read_dir("/proc/self/task").ok()?.flatten();
    let states: Vec<String> = tasks.filter_map(|task| read_to_string(task.path().join("stat")).ok()).collect();
    // The state follows the thread's name, which is in parentheses.
    let is_runnable = |stat: &&String| stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with('R'));
    let of_system: Option<u64> =
        read_to_string("/proc/sys/kernel/threads-max").ok().and_then(|it| it.trim().parse().ok());
    Some(ThreadStats {
        count: states.len() as u64,
        runnable: states.iter().filter(is_runnable).count().saturating_sub(1) as u64,
        max: getrlimit(Resource::Nproc).current.into_iter().chain(of_system).min(),
    })
}
