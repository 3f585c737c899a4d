//! Moves the messages out of the old cluster's queues with shovels, during a migration from RabbitMQ.
//!
//! It drains a few queues at a time, until nothing is left that can be moved.

use std::time::{Duration, Instant};

use futures::future::join_all;
use holdfast_server::fatal_error::{ExitKind, Failure};
use tokio::sync::watch;

use super::drain_attempt::{DrainAttempt, DrainOptions, Link, Verdict};
use super::formatting::{counted, grouped};
use super::inventory::add_statistics;
use super::management_client::Cluster;
use super::message_counts::{Counts, Row};
use super::message_loss_checks::{Postponement, needs_slow_stats, reason_to_postpone};
use super::progress::{Progress, Totals};
use super::queue_info::{COUNTED, Queue, by_name};
use super::shovels::{EXCHANGES, LEFT_RUNNING, SHOVELS, Shovels, scoped_name_of};
use super::source_cluster_analysis::{Blocker, Source};

const STEP: Duration = Duration::from_millis(250);
/// All queues are counted at most this often, and for at most a fifth of the time.
const COUNT_EVERY: Duration = Duration::from_secs(1);
/// RabbitMQ's count of a quorum queue is up to five seconds old. A shovel that is deleted stops within that time, too.
const SETTLE: Duration = Duration::from_secs(6);
/// Dead letters may arrive in a queue after its turn. One that needs more turns than these has publishers.
const MAX_ATTEMPTS: u32 = 3;
/// When this many shovels of a virtual host have been down for the same cause, its other queues are not tried.
const ALIKE: usize = 3;

struct Move {
    source: Source,
    /// What the queue had until its first turn.
    before: u64,
    moved: u64,
    /// Whether its shovel has run for a time that this run did not see.
    has_moved_more: bool,
    attempt: Option<DrainAttempt>,
    attempts: u32,
    /// No turn begins before this.
    rests_until: Instant,
    /// Since when a guard holds it back.
    held_since: Option<Instant>,
    /// Why it does not move.
    cause: Option<String>,
    is_given_up: bool,
}

impl Move {
    fn new(source: Source, now: Instant) -> Self {
        let before = source.queue.messages();
        Self {
            source,
            before,
            moved: 0,
            has_moved_more: false,
            attempt: None,
            attempts: 0,
            rests_until: now,
            held_since: None,
            cause: None,
            is_given_up: false,
        }
    }

    fn is_drained(&self) -> bool {
        self.source.blocker.is_none()
    }

    fn needs_attempt(&self, options: DrainOptions) -> bool {
        let may = self.is_drained() && !self.is_given_up && (options.follows || self.attempts < MAX_ATTEMPTS);
        may && self.attempt.is_none() && self.source.queue.ready() > 0
    }

    fn set_cause(&mut self, cause: Option<String>, progress: &mut Progress) {
        // The counts in the cause of a full queue change all the time.
        let is_new = self.cause.is_none() || self.cause != cause && self.held_since.is_none();
        if let Some(cause) = cause.as_ref().filter(|_| is_new) {
            progress.print_permanent(&format!("{}: {cause}", self.source.name));
        }
        self.cause = cause;
    }

    /// With `--follow` the queue is tried again later.
    fn give_up(&mut self, cause: String, options: DrainOptions, progress: &mut Progress) {
        self.set_cause(Some(cause), progress);
        self.rests_until = Instant::now() + options.timeout;
        self.is_given_up = !options.follows;
    }
}

pub struct Drain<'a> {
    old: &'a Cluster,
    shovels: Shovels<'a>,
    pace: DrainOptions,
    moves: Vec<Move>,
    progress: Progress,
    /// When the last count of all queues began, and when the next is due.
    counted_at: Instant,
    count_at: Instant,
    /// When a shovel was last seen.
    busy_at: Instant,
    /// From then on, RabbitMQ's slow stats include all that was published before this run.
    stats_at: Instant,
}

impl<'a> Drain<'a> {
    pub fn new(old: &'a Cluster, shovels: Shovels<'a>, sources: Vec<Source>, options: DrainOptions) -> Self {
        let now = Instant::now();
        let moves = sources.into_iter().map(|source| Move::new(source, now)).collect();
        Self {
            old,
            shovels,
            pace: options,
            moves,
            progress: Progress::new(),
            counted_at: now,
            count_at: now,
            busy_at: now,
            stats_at: now + SETTLE,
        }
    }

    /// Drains until all is done or `stop` is true, and removes its shovels.
    pub async fn run(mut self, stop: watch::Receiver<bool>) -> Result<Counts, Failure> {
        let drained = self.drain(&stop).await;
        let was_stopped = *stop.borrow();
        if was_stopped {
            self.progress.print_permanent("Stopping the shovels");
        }
        self.progress.clear();
        let cleaned = self.clean_up().await;
        let cleaned =
            cleaned.map_err(|failure| Failure { problem: format!("{}. {LEFT_RUNNING}", failure.problem), ..failure });
        match (drained, cleaned) {
            (_, Err(failure)) | (Err(failure), _) => Err(failure),
            _ => self.counts(was_stopped).await,
        }
    }

    async fn drain(&mut self, stop: &watch::Receiver<bool>) -> Result<(), Failure> {
        self.count_all(false).await?;
        self.take_over().await?;
        if self.pace.follows {
            self.progress.print_permanent("Draining until Ctrl-C");
        }
        let mut failing_since = None;
        while !*stop.borrow() && !self.is_done() {
            match self.step().await {
                Ok(()) => failing_since = None,
                // A member may restart meanwhile.
                Err(failure) if failure.kind != ExitKind::Config => {
                    if failing_since.is_none() {
                        self.progress.print_permanent(&format!("{}; trying again", failure.problem));
                    }
                    if failing_since.get_or_insert_with(Instant::now).elapsed() >= self.pace.timeout {
                        return Err(failure);
                    }
                }
                Err(failure) => return Err(failure),
            }
            self.show();
            tokio::time::sleep(STEP).await;
        }
        Ok(())
    }

    /// Goes on with the shovels of a run that was killed.
    async fn take_over(&mut self) -> Result<(), Failure> {
        let mut left = self.shovels.links().await?;
        for it in self.moves.iter_mut().filter(|it| it.source.blocker.is_none()) {
            let place = scoped_name_of(&it.source.name);
            // The address or the password may have changed.
            if left.contains_key(&place) && self.shovels.start(&it.source).await?.is_none() {
                it.attempt =
                    left.remove(&place).map(|link| DrainAttempt::new(it.source.queue.messages(), link, Instant::now()));
                (it.attempts, it.has_moved_more) = (1, true);
                self.progress.print_permanent(&format!("{}: taking over the shovel of an earlier run", it.source.name));
            }
        }
        for place in left.keys() {
            self.shovels.remove(SHOVELS, place).await?;
        }
        Ok(())
    }

    fn running(&self) -> usize {
        self.moves.iter().filter(|it| it.attempt.is_some()).count()
    }

    fn is_done(&self) -> bool {
        let is_settled = self.counted_at >= self.busy_at + SETTLE;
        !self.pace.follows
            && is_settled
            && self.running() == 0
            && !self.moves.iter().any(|it| it.needs_attempt(self.pace))
    }

    async fn step(&mut self) -> Result<(), Failure> {
        if self.running() > 0 {
            self.watch_attempts().await?;
            self.busy_at = Instant::now();
        }
        if Instant::now() >= self.count_at {
            self.count_all(false).await?;
        }
        // Those that have waited longest come first.
        let options = self.pace;
        let is_due = |it: &Move| it.needs_attempt(options) && it.rests_until <= self.counted_at;
        let mut due: Vec<usize> = (0..self.moves.len()).filter(|at| is_due(&self.moves[*at])).collect();
        due.sort_by_key(|at| self.moves[*at].rests_until);
        for at in due.into_iter().take(options.at_once.saturating_sub(self.running())) {
            self.begin_attempt(at).await?;
        }
        Ok(())
    }

    async fn count_all(&mut self, with_streams: bool) -> Result<(), Failure> {
        let began = Instant::now();
        let mut queues = by_name(&self.old.get_all(&format!("queues?{COUNTED}")).await?);
        if with_streams && queues.values().any(|queue| queue.kind() == "stream") {
            add_statistics(self.old, &mut queues).await?;
        }
        for it in &mut self.moves {
            it.source.queue = queues.remove(&it.source.name).unwrap_or_else(Queue::deleted);
            if it.attempts == 0 {
                it.before = it.source.queue.messages();
            }
        }
        for (name, queue) in queues.into_iter().filter(|(name, _)| self.shovels.vhosts.contains(&name.vhost)) {
            // Clients' own queues come and go.
            if Blocker::of(&queue).is_none() && queue.messages() > 0 {
                let mut it = Move::new(Source { name, queue, blocker: Some(Blocker::New), has_own_keys: false }, began);
                it.set_cause(Some(Blocker::New.explanation().to_owned()), &mut self.progress);
                self.moves.push(it);
            }
        }
        (self.counted_at, self.count_at) = (began, began + COUNT_EVERY.max(began.elapsed() * 5));
        Ok(())
    }

    async fn begin_attempt(&mut self, at: usize) -> Result<(), Failure> {
        let (options, it) = (self.pace, &mut self.moves[at]);
        let Some(new) = self.shovels.cluster.find(&it.source.name.path()).await?.map(Queue) else {
            it.give_up("Holdfast has no such queue".to_owned(), options, &mut self.progress);
            return Ok(());
        };
        let old = it.source.queue.clone();
        if needs_slow_stats(&old, &new) && self.counted_at < self.stats_at {
            it.rests_until = self.stats_at;
            return Ok(());
        }
        let statistics = match new.limit("max-length-bytes") {
            Some(_) => Queue(self.old.find(&it.source.name.path()).await?.unwrap_or_default()),
            None => old.clone(),
        };
        let now = Instant::now();
        if let Some(hold) = reason_to_postpone(&old, &statistics, &new, options.accepts_loss) {
            let is_hopeless = matches!(hold, Postponement::NeedsConsumer(_)) && new.count("consumers") == Some(0)
                || it.held_since.is_some_and(|since| now - since >= options.timeout);
            let (Postponement::NeedsConsumer(cause) | Postponement::Unknown(cause)) = hold;
            it.set_cause(Some(cause), &mut self.progress);
            it.held_since.get_or_insert(now);
            (it.rests_until, it.is_given_up) = (now + COUNT_EVERY, is_hopeless && !options.follows);
            return Ok(());
        }
        (it.held_since, it.cause) = (None, None);
        match self.shovels.start(&it.source).await? {
            Some(reason) => it.give_up(format!("Holdfast refuses its shovel: {reason}"), options, &mut self.progress),
            None => {
                (it.attempt, it.attempts) =
                    (Some(DrainAttempt::new(old.ready(), Link::default(), now)), it.attempts + 1)
            }
        }
        self.busy_at = now;
        Ok(())
    }

    async fn watch_attempts(&mut self) -> Result<(), Failure> {
        let running: Vec<usize> = (0..self.moves.len()).filter(|at| self.moves[*at].attempt.is_some()).collect();
        // The queues are asked first: what has left them by then is pending or forwarded in the links' answer.
        let paths: Vec<String> =
            running.iter().map(|at| format!("{}?{COUNTED}", self.moves[*at].source.name.path())).collect();
        let queues = join_all(paths.iter().map(|path| self.old.find(path))).await;
        let mut links = self.shovels.links().await?;
        links.values().try_for_each(|link| self.shovels.check_peer(link))?;
        let (options, now) = (self.pace, Instant::now());
        let mut waiting = self.moves.iter().filter(|it| it.needs_attempt(options) && it.rests_until <= now).count();
        waiting = waiting.saturating_sub(options.at_once.saturating_sub(running.len()));
        for (at, queue) in running.into_iter().zip(queues) {
            let it = &mut self.moves[at];
            if let Ok(Some(queue)) = queue {
                it.source.queue = Queue(queue);
            }
            let Some(attempt) = &mut it.attempt else { continue };
            it.moved += attempt.observe(links.remove(&scoped_name_of(&it.source.name)).unwrap_or_default(), now);
            let verdict = attempt.verdict(it.source.queue.count("messages_ready"), options.timeout, now);
            let (cause, holds_messages) = (attempt.link.cause(), attempt.link.pending > 0);
            it.set_cause(cause, &mut self.progress);
            let ends = match &verdict {
                Verdict::Moves => false,
                _ if !options.follows => true,
                // Each time that messages are given back counts against their delivery limit.
                Verdict::Stuck(_) => !holds_messages,
                Verdict::Empty | Verdict::Overtaken => waiting > 0,
            };
            if ends {
                waiting = waiting.saturating_sub(1);
                self.end_attempt(at, verdict).await?;
            }
        }
        Ok(())
    }

    async fn end_attempt(&mut self, at: usize, verdict: Verdict) -> Result<(), Failure> {
        let (options, it) = (self.pace, &mut self.moves[at]);
        self.shovels.remove(SHOVELS, &scoped_name_of(&it.source.name)).await?;
        let Some(attempt) = it.attempt.take() else { return Ok(()) };
        it.has_moved_more |= verdict == Verdict::Overtaken;
        let Verdict::Stuck(cause) = verdict else {
            // With `--follow`, turns end all the time. A stale count can give an empty queue another turn.
            if !options.follows && attempt.moved > 0 {
                self.progress.print_permanent(&format!(
                    "{}: {} moved",
                    it.source.name,
                    counted(attempt.moved, "message")
                ));
            }
            let lag = if it.source.queue.kind() == "classic" { Duration::ZERO } else { SETTLE };
            (it.cause, it.rests_until) = (None, Instant::now() + lag);
            return Ok(());
        };
        it.give_up(cause.clone(), options, &mut self.progress);
        let vhost = it.source.name.vhost.clone();
        let alike = self.moves.iter().filter(|it| it.is_given_up && it.cause.as_ref() == Some(&cause)).count();
        if attempt.link.state == "down" && alike >= ALIKE {
            for other in self.moves.iter_mut().filter(|it| it.needs_attempt(options) && it.source.name.vhost == vhost) {
                (other.cause, other.is_given_up) = (Some(cause.clone()), true);
            }
        }
        Ok(())
    }

    fn show(&mut self) {
        let drained = || self.moves.iter().filter(|it| it.is_drained());
        let totals = Totals {
            moved: drained().map(|it| it.moved).sum(),
            left: drained().map(|it| it.source.queue.messages()).sum(),
            queues: drained().count(),
            empty: drained().filter(|it| it.source.queue.count("messages") == Some(0)).count(),
        };
        let line = |it: &Move| {
            let (attempt, name) = (it.attempt.as_ref()?, &it.source.name);
            let cause = it.cause.as_ref().map(|cause| format!(", {cause}")).unwrap_or_default();
            Some(format!(
                "{name}: {} moved, {} left{cause}",
                grouped(attempt.moved),
                grouped(it.source.queue.messages())
            ))
        };
        self.progress.show(&totals, self.moves.iter().filter_map(line).collect());
    }

    /// Removes the shovels, and their exchanges once they have stopped.
    async fn clean_up(&mut self) -> Result<(), Failure> {
        for place in self.shovels.present(SHOVELS).await? {
            self.shovels.remove(SHOVELS, &place).await?;
            self.busy_at = Instant::now();
        }
        tokio::time::sleep_until((self.busy_at + SETTLE).into()).await;
        for place in self.shovels.present(EXCHANGES).await? {
            self.shovels.remove(EXCHANGES, &place).await?;
        }
        Ok(())
    }

    async fn counts(mut self, was_stopped: bool) -> Result<Counts, Failure> {
        self.count_all(true).await?;
        let new = by_name(&self.shovels.cluster.get_all("queues?columns=vhost,name,messages").await?);
        let row = |it: Move| {
            let is_cut = it.attempt.is_some_and(|attempt| attempt.moved < attempt.expected || attempt.link.pending > 0);
            let has_moved_more = it.has_moved_more || is_cut;
            let Source { name, queue, blocker, .. } = it.source;
            let cause = match (blocker, it.cause) {
                (Some(blocker), _) => blocker.explanation().to_owned(),
                (None, Some(cause)) => cause,
                _ if queue.count("messages").is_none() => {
                    "RabbitMQ does not count it; check that it is running".to_owned()
                }
                _ if queue.ready() == 0 => {
                    "consumers of RabbitMQ have not acknowledged them, or they are dead letters that wait".to_owned()
                }
                _ if was_stopped => "the command was stopped".to_owned(),
                _ => "publishers still write to it; switch them, or use --follow".to_owned(),
            };
            let (left, there) = (queue.count("messages"), new.get(&name).and_then(|new| new.count("messages")));
            let is_wanted = blocker.is_none_or(Blocker::can_be_removed);
            Row { name, before: it.before, moved: it.moved, has_moved_more, left, there, cause, is_wanted }
        };
        Ok(Counts(self.moves.into_iter().map(row).collect()))
    }
}
