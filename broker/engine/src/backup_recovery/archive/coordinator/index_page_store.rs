//! Reads and writes the index pages of the backup archive in object storage, one request at a time, and tracks the
//! archive's latest state (its *head*).

use std::sync::Arc;

use holdfast_archive::{Commit, Head, NextPage, OwnershipTransition, Page, Pruning};
use holdfast_machines::time::{Duration, Instant};

use super::health_problem::ArchiveProblem;
use crate::cx::Cx;
use crate::io::Output;
use crate::io::archive_index_jobs::{PageJob, PageJobResult, PageOutcome, PageTask};
use crate::io::archive_jobs::ArchiveJob;
use crate::stats::ArchiveState;

/// A store that has not answered for this long counts as unreachable. The request still runs.
const HANGS_AFTER: Duration = Duration::from_secs(15);
const PRUNE_AGAIN: Duration = Duration::from_secs(60);
/// A retention policy may refuse very many objects for weeks. The pause is then this many times as long as the attempt.
const PAUSE_PER_ATTEMPT: u64 = 20;

/// What a page does to the coordinator's own state once it is stored.
#[derive(Clone, Debug, Default)]
pub(super) struct PageEffects {
    /// This many of the first shipments.
    pub(super) shipments: usize,
    /// The numbers of the cuts that it is done with. The last of them are its points.
    pub(super) cuts: Vec<u64>,
    /// The closing whose hand-over it takes back.
    pub(super) takes_back: Option<u64>,
}

/// A page that may be stored or not. It is repeated unchanged until that is known.
struct UnconfirmedPage {
    page: Arc<Page>,
    head: Arc<Head>,
    effects: PageEffects,
}

pub(super) enum Progress {
    /// The head has pages that this coordinator did not write.
    Read,
    Stored(Arc<Page>, PageEffects),
}

struct Job {
    id: u64,
    since: Instant,
    is_pruning: bool,
}

#[derive(Default)]
pub(super) struct PageStore {
    head: Option<Arc<Head>>,
    /// False if the store may have pages after `head`, as far as this coordinator knows.
    is_current: bool,
    /// When the store last showed that `head` is its newest.
    seen: Instant,
    is_probed: bool,
    job: Option<Job>,
    unconfirmed: Option<UnconfirmedPage>,
    problem: Option<ArchiveProblem>,
    retry_at: Instant,
    /// When to delete what is given up. `None` if there is nothing.
    prune_at: Option<Instant>,
    /// The rest of a pruning. The next one waits for it, since it may delete pages that this one must read.
    pruning: Option<Box<Pruning>>,
    pruning_since: Instant,
    has_stored: bool,
    prune_problem: Option<ArchiveProblem>,
}

impl PageStore {
    pub(super) fn head(&self) -> Option<&Arc<Head>> {
        self.head.as_ref()
    }

    /// The last failure, unless a request has succeeded since.
    pub(super) fn problem(&self, now: Instant) -> Option<ArchiveProblem> {
        let hangs = self.job.as_ref().is_some_and(|job| now.since(job.since) >= HANGS_AFTER);
        let text = || format!("the store has not answered for more than {} s", HANGS_AFTER.as_secs());
        self.problem.clone().or_else(|| hangs.then(|| ArchiveProblem::new(ArchiveState::StoreUnreachable, text())))
    }

    pub(super) fn prune_problem(&self) -> Option<ArchiveProblem> {
        self.prune_problem.clone()
    }

    pub(super) fn is_probed(&self) -> bool {
        self.is_probed
    }

    /// Whether the page that may be stored keeps a backup of this name.
    pub(super) fn may_keep(&self, name: &str) -> bool {
        self.unconfirmed.as_ref().is_some_and(|unconfirmed| unconfirmed.head.backup(name).is_some())
    }

    /// Repeats what has failed, and loads the head. Returns it once a new request can be made.
    pub(super) fn settle(&mut self, is_offered: bool, cx: &mut Cx) -> Option<Arc<Head>> {
        if self.job.is_some() || cx.now < self.retry_at {
            return None;
        }
        // The page that takes its place finds out whether it was stored.
        self.unconfirmed
            .take_if(|unconfirmed| unconfirmed.page.transition == OwnershipTransition::HandOver && !is_offered);
        match (&self.unconfirmed, &self.head) {
            (Some(_), Some(head)) if !self.is_current => self.begin(PageTask::Follow(head.clone()), cx),
            (Some(unconfirmed), _) => self.begin(PageTask::Commit(unconfirmed.page.clone()), cx),
            (None, _) if !self.is_current => self.begin(PageTask::Load, cx),
            (None, head) => return head.clone(),
        }
        None
    }

    fn begin(&mut self, task: PageTask, cx: &mut Cx) {
        let id = cx.rng.next_u64();
        self.job = Some(Job { id, since: cx.now, is_pruning: matches!(task, PageTask::Prune(_)) });
        cx.outputs.push_back(Output::Archive(ArchiveJob::Page(PageJob { id, task })));
    }

    pub(super) fn probe(&mut self, cx: &mut Cx) {
        self.begin(PageTask::Probe, cx);
    }

    pub(super) fn commit(&mut self, next: NextPage, effects: PageEffects, cx: &mut Cx) {
        let page = Arc::new(next.page);
        self.unconfirmed = Some(UnconfirmedPage { page: page.clone(), head: Arc::new(next.head), effects });
        self.begin(PageTask::Commit(page), cx);
    }

    /// Looks for newer pages, if the store has shown none for this long.
    pub(super) fn watch(&mut self, every: Duration, cx: &mut Cx) {
        if let Some(head) = self.head.clone().filter(|_| self.job.is_none() && cx.now.since(self.seen) >= every) {
            self.begin(PageTask::Follow(head), cx);
        }
    }

    /// As [`PageStore::watch`], and also notices an archive that was emptied.
    pub(super) fn load_again(&mut self, every: Duration, cx: &mut Cx) {
        if self.job.is_none() && cx.now.since(self.seen) >= every {
            self.begin(PageTask::Load, cx);
        }
    }

    pub(super) fn prune(&mut self, cx: &mut Cx) {
        if let Some(rest) = self.pruning.take_if(|_| self.job.is_none()) {
            return self.begin(PageTask::Prune(rest), cx);
        }
        let is_due = self.job.is_none() && self.prune_at.is_some_and(|at| cx.now >= at);
        if let Some(head) = self.head.clone().filter(|_| is_due) {
            (self.prune_at, self.pruning_since) = (None, cx.now);
            self.begin(PageTask::Prune(Box::new(Pruning::of(&head))), cx);
        }
    }

    /// Notes that a page could not be made or stored.
    pub(super) fn failed(&mut self, problem: ArchiveProblem, now: Instant) {
        self.retry_at = now + problem.retry_after();
        // A store that refuses the page is read in turns, since it may still show a successor's claim.
        let is_refused: bool = matches!(problem.state, ArchiveState::StoreRefuses | ArchiveState::WrongKey);
        self.is_current = self.unconfirmed.is_some() && (!self.is_current || !is_refused);
        self.problem = Some(problem);
    }

    pub(super) fn handle_result(&mut self, result: PageJobResult, now: Instant) -> Option<Progress> {
        let job = self.job.take_if(|job| job.id == result.id)?;
        let outcome = match result.outcome {
            Ok(outcome) => outcome,
            Err(error) if job.is_pruning => {
                let ArchiveProblem { state, text } = ArchiveProblem::from(&error);
                let text = format!("cannot delete objects that are past retention: {text}");
                let attempt =
                    if state == ArchiveState::StoreRefuses { now.since(self.pruning_since).as_secs() } else { 0 };
                let pause = PRUNE_AGAIN.max(Duration::from_secs(attempt * PAUSE_PER_ATTEMPT));
                (self.prune_problem, self.prune_at) = (Some(ArchiveProblem { state, text }), Some(now + pause));
                return None;
            }
            Err(error) => {
                self.failed(ArchiveProblem::from(&error), now);
                return None;
            }
        };
        match outcome {
            PageOutcome::Pruned(None) => self.prune_problem = None,
            PageOutcome::Pruned(rest) => self.pruning = rest,
            PageOutcome::Probed => (self.is_probed, self.problem) = (true, None),
            PageOutcome::Read(head) => return self.read(head, now),
            PageOutcome::Committed(Commit::Lost) => {
                (self.unconfirmed, self.is_current, self.problem) = (None, false, None)
            }
            PageOutcome::Uprooted => (self.unconfirmed, self.is_current, self.is_probed) = (None, false, false),
            PageOutcome::Committed(Commit::Stored) => return self.stored(now),
        }
        None
    }

    fn stored(&mut self, now: Instant) -> Option<Progress> {
        let UnconfirmedPage { page, head, effects } = self.unconfirmed.take()?;
        if !std::mem::replace(&mut self.has_stored, true) || page.keep_from > 0 || !page.released.is_empty() {
            self.prune_at = Some(now);
        }
        (self.head, self.is_current, self.seen, self.problem) = (Some(head), true, now, None);
        Some(Progress::Stored(page, effects))
    }

    fn read(&mut self, head: Arc<Head>, now: Instant) -> Option<Progress> {
        if self.unconfirmed.as_ref().is_some_and(|unconfirmed| unconfirmed.head == head) {
            return self.stored(now);
        }
        let is_new = self.head.as_ref().is_none_or(|known| known.page != head.page || known.author != head.author);
        self.unconfirmed.take_if(|_| is_new);
        // A store that can be read may still refuse the probe or the page.
        let awaits_write = !is_new && (!self.is_probed || self.unconfirmed.is_some());
        self.problem.take_if(|problem| match problem.state {
            ArchiveState::StoreRefuses => !awaits_write,
            ArchiveState::WrongKey => self.unconfirmed.is_none(),
            _ => true,
        });
        (self.head, self.is_current, self.seen) = (Some(head), true, now);
        if is_new {
            (self.prune_at, self.pruning, self.prune_problem, self.has_stored) = (None, None, None, false);
        }
        is_new.then_some(Progress::Read)
    }
}
