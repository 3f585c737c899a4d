//! Shares background threads fairly among the expensive jobs that Kafka clients wait for.
//!
//! Virtual hosts are served in round robin, and so are the users of each, with one step of one job at a time.

use std::collections::VecDeque;

use super::kafka_background_jobs::{ClientJob, Holder, KafkaJobResult};

struct JobQueue {
    holder: Holder,
    jobs: VecDeque<ClientJob>,
}

#[derive(Default)]
pub struct KafkaJobScheduler {
    /// None is empty. The first has waited longest.
    queues: Vec<JobQueue>,
    /// One for each thread that runs a step.
    running: Vec<Holder>,
}

impl KafkaJobScheduler {
    pub fn push(&mut self, job: ClientJob) {
        match self.queues.iter_mut().find(|line| line.holder == job.holder) {
            Some(line) => {
                // The jobs of closed connections count against no limit.
                line.jobs.retain(ClientJob::is_awaited);
                line.jobs.push_back(job);
            }
            None => self.queues.push(JobQueue { holder: job.holder.clone(), jobs: [job].into() }),
        }
    }

    /// The job whose step is next. It must come back through [`KafkaJobScheduler::end`]. Steps differ in length, so those who
    /// occupy fewer threads go first.
    pub fn begin(&mut self) -> Option<ClientJob> {
        let threads_of = |holder: &Holder| {
            let of_vhost = self.running.iter().filter(|other| other.vhost == holder.vhost);
            (of_vhost.clone().count(), of_vhost.filter(|other| other.user == holder.user).count())
        };
        let line = self.queues.iter_mut().min_by_key(|line| threads_of(&line.holder))?;
        let job = line.jobs.pop_front()?;
        line.jobs.retain(ClientJob::is_awaited);
        self.queues.retain(|line| !line.jobs.is_empty());
        self.running.push(job.holder.clone());
        Some(job)
    }

    /// Returns the result if this was the job's last step.
    pub fn end(&mut self, job: ClientJob) -> Option<KafkaJobResult> {
        let (holder, mut done) = (job.holder.clone(), None);
        if let Some(at) = self.running.iter().position(|other| *other == holder) {
            self.running.swap_remove(at);
        }
        if job.is_done {
            done = Some(job.finish());
        } else if job.is_awaited() {
            self.push(job);
        }
        self.queues.sort_by_key(|line| (line.holder.vhost == holder.vhost, line.holder == holder));
        done
    }
}
