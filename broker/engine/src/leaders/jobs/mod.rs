//! Runs the jobs of the queues that this member leads, and searches these queues for people.
//!
//! A job's state is in its queue's machine ([`holdfast_machines::queue::Job`]). All that is kept here can be dropped at
//! any time, since a new leader begins without it too.
//!
//! | file | holds |
//! |---|---|
//! | `turn` | what a job does next |
//! | `take_matches` | searches for a job, and tells the machine which messages to take |
//! | `rounds` | sends taken messages to their targets |
//! | `round_size` | how many of them travel together |
//! | `targets` | where a message goes, and what it looks like there |
//! | `permissions` | what a job's user must be allowed |
//! | `find` | lists and counts matches, and changes nothing |
//! | `search` | reads and filters messages for both |

mod find;
pub(crate) mod permissions;
mod round_size;
mod rounds;
mod search;
mod take_matches;
pub(crate) mod targets;
mod turn;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

use holdfast_machines::ids::{MemberId, MessageRef, RaftGroupId};
use holdfast_machines::queue::QueueReply;

use crate::cluster::Cluster;
use crate::cluster::queue_command_trait::Gateway;
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::leaders::assignments::SearchedQueue;
use crate::leaders::disk_reads::DeferredRequest;
use crate::stats::JobWait;
use find::Find;
use turn::LedJob;

/// Something that reads a queue, and takes turns with the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Task {
    Job,
    /// The request of a member, by its number there.
    Find {
        from: MemberId,
        number: u64,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct QueueTask {
    pub(crate) of: SearchedQueue,
    pub(crate) task: Task,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Schedule {
    /// It is in [`Jobs::due`].
    Due,
    Reading,
}

#[derive(Default)]
pub(crate) struct Jobs {
    led: BTreeMap<SearchedQueue, LedJob>,
    finds: BTreeMap<QueueTask, Find>,
    scheduled: BTreeMap<QueueTask, Schedule>,
    /// In the order of their turns.
    due: VecDeque<QueueTask>,
    /// These have their turn whatever the budget says, since what was read for them lasts only for this round.
    were_read: Vec<QueueTask>,
    /// The contents that all jobs keep in memory or have under way.
    held_bytes: usize,
    /// The job that waits for each request to a target.
    requests: BTreeMap<u64, SearchedQueue>,
    last_request: u64,
}

impl Jobs {
    fn wake(&mut self, task: QueueTask) {
        if let Entry::Vacant(entry) = self.scheduled.entry(task) {
            entry.insert(Schedule::Due);
            self.due.push_back(task);
        }
    }

    pub(super) fn wake_job(&mut self, of: SearchedQueue) {
        self.wake(QueueTask { of, task: Task::Job });
    }

    pub(super) fn was_read(&mut self, task: QueueTask) {
        if self.scheduled.get(&task) == Some(&Schedule::Reading) {
            self.were_read.push(task);
        }
    }

    pub(super) fn has_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// Rates, waits and lost proposals all depend on the time.
    pub(crate) fn tick(&mut self) {
        Vec::from_iter(self.led.keys().copied()).into_iter().for_each(|of| self.wake_job(of));
        Vec::from_iter(self.finds.keys().copied()).into_iter().for_each(|task| self.wake(task));
    }

    pub(super) fn forget(&mut self, group: RaftGroupId) {
        self.held_bytes -=
            self.led.extract_if(.., |of, _| of.group == group).map(|(_, it)| it.held_bytes()).sum::<usize>();
        self.finds.retain(|task, _| task.of.group != group);
        self.scheduled.retain(|task, _| task.of.group != group);
        self.due.retain(|task| task.of.group != group);
        self.were_read.retain(|task| task.of.group != group);
        self.requests.retain(|_, of| of.group != group);
    }

    /// Called when the cluster has declared this boot ended: its requests get no answers.
    pub(crate) fn begin_again(&mut self) {
        self.led.values_mut().for_each(|job| *job = LedJob::default());
        (self.held_bytes, self.requests) = Default::default();
    }

    /// Called with a target's reply, and with `None` once that request is durable there.
    pub(crate) fn target_answered(&mut self, request: u64, reply: Option<&QueueReply>) {
        let Some(&of) = self.requests.get(&request) else { return };
        if self.led.get_mut(&of).is_none_or(|job| job.round.answered(request, reply)) {
            self.requests.remove(&request);
            self.wake_job(of);
        }
    }

    pub(crate) fn wait_of(&self, of: SearchedQueue) -> Option<JobWait> {
        self.led.get(&of)?.wait
    }
}

impl Leaders {
    /// Takes up the jobs of a group that this member has begun to serve.
    pub(super) fn take_over_jobs(&mut self, group: RaftGroupId, cluster: &Cluster) {
        let Some(machine) = self.queue_machine(group, cluster) else { return };
        for queue in Vec::from_iter(machine.queues().map(|(id, _)| id).filter(|id| machine.job(*id).is_some())) {
            self.jobs.wake_job(SearchedQueue { group, queue });
        }
    }
}

/// The leaders of this member, with the gateway through which they reach targets.
pub(crate) struct JobRunner<'a> {
    pub(crate) leaders: &'a mut Leaders,
    pub(crate) gateway: &'a mut dyn Gateway,
    pub(crate) cluster: &'a mut Cluster,
    pub(crate) cx: &'a mut Cx,
}

impl JobRunner<'_> {
    /// Gives the next task its turn, if the budget of searches allows. Returns true if there was one.
    pub(crate) fn run(&mut self) -> bool {
        let Leaders { jobs, searches, .. } = &mut *self.leaders;
        let may_begin = jobs.has_due() && searches.budget.has_steps(self.cx.now);
        let Some(task) = jobs.were_read.pop().or_else(|| jobs.due.pop_front_if(|_| may_begin)) else { return false };
        jobs.scheduled.remove(&task);
        // Many tasks that all wait must not fill a round either.
        searches.budget.spend(search::IDLE_TURN_STEPS);
        match task.task {
            Task::Job => self.run_job(task.of),
            Task::Find { .. } => self.run_find(task),
        }
        true
    }

    /// The task's next turn comes when these messages were read.
    fn read_for(&mut self, task: QueueTask, messages: Vec<MessageRef>) {
        let jobs = &mut self.leaders.jobs;
        if jobs.scheduled.insert(task, Schedule::Reading) == Some(Schedule::Due) {
            jobs.due.retain(|other| *other != task);
        }
        self.leaders.read_for(DeferredRequest::Job(task), messages.into_iter(), self.cluster, self.cx);
    }
}
