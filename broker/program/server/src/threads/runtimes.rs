//! Creates a separate Tokio runtime for each kind of network traffic, so that one kind cannot delay another.
//!
//! This matters most for heartbeats: if an HTTP request delayed them, the other members would soon conclude that this
//! member is down.

use std::io;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio::sync::Semaphore;

use super::STACK_BYTES;

/// Threads of the runtime for HTTP.
const THREADS: usize = 2;

/// Threads for clients, and for links: one for every two processor cores, at most four. The threads of a runtime wake
/// each other, which is wasted if no core is free.
pub(super) fn threads_for_traffic() -> usize {
    (std::thread::available_parallelism().map_or(1, usize::from) / 2).clamp(1, 4)
}

pub(crate) struct Runtimes {
    /// AMQP clients, probes and metrics, signals.
    pub sockets: Runtime,
    /// The links between members, and nothing else.
    pub links: Runtime,
    /// The management API and the admin API.
    pub http: Runtime,
    /// Verifies tokens, and talks to issuers and directories.
    pub logins: Runtime,
}

impl Runtimes {
    pub fn start() -> io::Result<Self> {
        let start = |name: &str, threads: usize| {
            Builder::new_multi_thread()
                .worker_threads(threads)
                .max_blocking_threads(4)
                .thread_stack_size(STACK_BYTES)
                .thread_name(name)
                .enable_all()
                .build()
        };
        let traffic = threads_for_traffic();
        Ok(Self {
            sockets: start("sockets", traffic)?,
            links: start("links", traffic)?,
            http: start("http", THREADS)?,
            logins: start("logins", 1)?,
        })
    }

    /// Waits at most `timeout` for the work of each runtime.
    pub fn end(self, timeout: Duration) {
        self.logins.shutdown_background();
        for runtime in [self.sockets, self.http, self.links] {
            runtime.shutdown_timeout(timeout);
        }
    }
}

/// Does work that may keep a thread busy for long, such as writing a long list. Other tasks go on meanwhile. Only one
/// such work runs at a time, so that all of it together takes at most one processor.
pub async fn long_work<T>(work: impl FnOnce() -> T) -> T {
    static PERMITS: Semaphore = Semaphore::const_new(1);
    let _permit = PERMITS.acquire().await;
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(work),
        _ => work(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn long_work_holds_up_no_other_task() {
        let runtimes = Runtimes::start().unwrap();
        let ((begun, has_begun), (ended, has_ended)) = (mpsc::channel(), mpsc::channel());
        let mut ends = Vec::new();
        for _ in 0..2 * THREADS {
            let ((end, may_end), begun) = (mpsc::channel::<()>(), begun.clone());
            ends.push(end);
            runtimes.http.spawn(long_work(move || begun.send(()).is_ok() && may_end.recv().is_ok()));
        }
        has_begun.recv().unwrap();
        runtimes.http.spawn(async move {
            tokio::time::sleep(Duration::from_millis(1)).await;
            ended.send(())
        });
        has_ended.recv_timeout(Duration::from_secs(60)).expect("timers and tasks go on");
        assert!(has_begun.try_recv().is_err(), "the others wait for their turn");
        drop(ends);
    }
}
