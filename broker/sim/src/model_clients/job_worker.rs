//! A simulated client that consumes a job, publishes its results without confirms, and acknowledges the job.
//!
//! Even if quotas throttle the client and its connections break, each job must have all its results in the end, or
//! still be in its queue.

use std::collections::BTreeSet;

use holdfast_amqp_codec::{FieldTable, Method, ShortStr};

use super::amqp_api::{Amqp, PublishTarget, Stop};
use super::lasted;
use crate::Violation;
use crate::ledger::MessageId;
use crate::run_plan::SECOND_US;

/// No quota may be set before this many publishes of each worker are confirmed.
pub const JOBS: u64 = 150;
/// The jobs of an ended connection are back in their queue after this time.
const REQUEUED_WITHIN_US: u64 = 15 * SECOND_US;

/// One delivery of a job.
struct Attempt {
    job: MessageId,
    results: Vec<MessageId>,
}

struct Worker {
    amqp: Amqp,
    jobs: String,
    results: String,
    attempts: Vec<Attempt>,
}

fn to(queue: &str) -> PublishTarget<'_> {
    PublishTarget { exchange: "", key: queue, mandatory: false, stays: false }
}

pub(super) async fn live(amqp: Amqp) -> Result<(), Violation> {
    amqp.amqp_connection().expects_quotas = true;
    let [jobs, results] = ["jobs", "results"].map(|name| format!("{name}-{}", amqp.id()));
    let mut worker = Worker { amqp, jobs, results, attempts: Vec::new() };
    while !lasted(worker.prepare().await)? {}
    loop {
        worker.amqp.amqp_connection().gave_up = true;
        worker.amqp.connected().await;
        if worker.amqp.is_draining() {
            if lasted(worker.audit().await)? {
                return Ok(());
            }
        } else if let Err(Stop::Broken(what)) = worker.work().await
            && !what.contains("its quota")
        {
            return Err(Violation(what));
        }
    }
}

impl Worker {
    async fn prepare(&self) -> Result<(), Stop> {
        self.amqp.connected().await;
        let channel = self.amqp.open_with_confirms(1).await?;
        for queue in [&self.jobs, &self.results] {
            channel.declare(queue, false, FieldTable::default()).await?;
        }
        for _ in 0..JOBS {
            channel.publish(to(&self.jobs));
        }
        channel.outcomes().await.map(drop)
    }

    /// The life of one connection.
    async fn work(&mut self) -> Result<(), Stop> {
        let amqp = &self.amqp;
        let commits = amqp.chance(20);
        let consuming = if commits { amqp.open_with_transactions(1).await? } else { amqp.open(1).await? };
        let publishing = if amqp.chance(50) { amqp.open(2).await? } else { consuming.clone() };
        consuming.sync(amqp.pick(&[1, 1, 3, 10]), false).await?;
        consuming.consume(&self.jobs, false).await?;
        for _ in 0..amqp.range(1, 8) {
            let Some(job) = consuming.next_within(SECOND_US).await? else { break };
            amqp.pause(amqp.range(0, SECOND_US / 5)).await?;
            let results = (0..amqp.range(1, 4)).map(|_| publishing.publish(to(&self.results))).collect();
            self.attempts.push(Attempt { job: job.id, results });
            consuming.ack(job.tag);
            if commits {
                consuming.commit().await?;
            }
        }
        match amqp.range(0, 4) {
            0 => consuming.close().await,
            1 => publishing.close().await,
            2 => {
                let reply_text = ShortStr::EMPTY;
                amqp.amqp_connection()
                    .send(0, &Method::ConnectionClose { reply_code: 200, reply_text, class_id: 0, method_id: 0 });
                amqp.pause(SECOND_US).await
            }
            _ => Ok(()),
        }
    }

    async fn audit(&self) -> Result<(), Stop> {
        let (channel, mut found) = (self.amqp.open(1).await?, BTreeSet::new());
        for queue in [&self.jobs, &self.results] {
            channel.consume(queue, false).await?;
        }
        while let Some(job) = self.missing(&found) {
            let lost = || Stop::Broken(format!("the job {job:?} is gone, and its results are not stored"));
            found.insert(channel.next_within(REQUEUED_WITHIN_US).await?.ok_or_else(lost)?.id);
        }
        channel.close().await
    }

    fn missing(&self, found: &BTreeSet<MessageId>) -> Option<MessageId> {
        let whole = self.attempts.iter().filter(|it| it.results.iter().all(|id| found.contains(id)));
        let done: BTreeSet<MessageId> = whole.map(|it| it.job).collect();
        self.attempts.iter().map(|it| it.job).find(|job| !done.contains(job) && !found.contains(job))
    }
}
