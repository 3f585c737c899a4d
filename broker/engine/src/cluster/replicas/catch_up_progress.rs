//! Reports the progress of replicas that catch up with their leaders.

use holdfast_admin_types::CatchingUp;
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::replicas::Replicas;
use crate::cx::Cx;
use crate::io::Severity;

const LOG_EVERY: Duration = Duration::from_secs(5);

/// The progress as it was logged last. The operator writes each change into the cluster's status.
#[derive(Default)]
pub(crate) struct CatchUpReport {
    pub(crate) progress: Option<CatchingUp>,
    due: Instant,
}

impl CatchUpReport {
    pub(crate) fn tick(&mut self, replicas: &Replicas, cx: &mut Cx) {
        let is_due = cx.now >= self.due;
        let Some(hosts) = replicas.hosts().filter(|_| is_due || self.progress.is_some()) else { return };
        if is_due {
            self.due = cx.now + LOG_EVERY;
        }
        if hosts.entries_to_catch_up().next().is_none() {
            self.progress = None;
        } else if is_due {
            let replicas = hosts.entries_to_catch_up().count() as u64;
            let progress = CatchingUp { replicas, entries: hosts.entries_to_catch_up().sum() };
            cx.event(Severity::Info, progress.to_string());
            self.progress = Some(progress);
        }
    }
}
