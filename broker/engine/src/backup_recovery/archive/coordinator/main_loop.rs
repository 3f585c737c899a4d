//! The loop in which the metadata Raft leader drives continuous backup. Each iteration asks members to upload missing
//! log entries, waits for the uploads, and commits them to the archive's index.
//!
//! The loop lasts for one Raft term. Each index page lists the uploads together with the recovery points that waited
//! for them.

use std::collections::BTreeSet;

use holdfast_archive::{Author, Head, Kind, OwnershipTransition, Page, PageDraft, PointRef};
use holdfast_machines::Machine;
use holdfast_machines::ids::{BootId, MemberId};
use holdfast_machines::meta::{ArchiveCommand, HandOverStage};
use holdfast_machines::time::{Duration, Instant};

use super::health_problem::ArchiveProblem;
use super::index_page_store::{PageEffects, PageStore, Progress};
use super::ownership_handover::{CoordinatorAction, Position, next_action};
use super::pending_backups::PendingBackups;
use super::pending_recovery_points::PendingCuts;
use super::status::{PublishedStatus, report_lost_pages};
use super::status_broadcasts::{BroadcastContents, LogRetention, StatusBroadcaster};
use super::status_listener::InheritedState;
use super::upload_assignments::ShippingOrders;
use super::writer_token::Writer;
use super::{ArchiveContext, Recorder};
use crate::cluster::stop_serving_on_takeover;
use crate::cluster::stop_serving_on_takeover::archive_record;
use crate::cx::config::ArchiveSettings;
use crate::io::archive_index_jobs::PageJobResult;
use crate::peer_protocol::archive_shipping::ShipReport;

/// A cut is listed after this time, with the groups behind whose ranges are missing.
const OVERDUE_AFTER: Duration = Duration::from_secs(30);
/// What could not be ordered is tried again after this time.
const ORDER_AGAIN: Duration = Duration::from_millis(500);
/// After the store was away, a page lists this many cuts more than usual. The archive so catches up in the order of time.
const CATCHES_UP_BY: usize = 55;
/// The store is asked at least this often who writes the archive, so a long interval does not delay the fencing.
const LOOKS_EVERY: Duration = Duration::from_secs(10);
const SECOND: Duration = Duration::from_secs(1);
const NEVER: Instant = Instant(u64::MAX);

/// The newest points that this coordinator has listed, each with the number of its cut.
#[derive(Default)]
pub(super) struct ListedPoints {
    pub(super) newest: Option<(PointRef, u64)>,
    pub(super) exact: Option<(PointRef, u64)>,
}

#[derive(Default)]
struct Round {
    since: Instant,
    /// The number of the last cut for which it orders.
    target: u64,
    /// Whether later cuts were waiting already.
    is_short: bool,
    is_open: bool,
    /// Whether the next round begins at once.
    is_hurried: bool,
}

/// The term in which this member leads group 0, and its boot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Tenure {
    pub(super) term: u64,
    pub(super) boot: BootId,
}

pub(super) struct CoordinatorLoop {
    pub(super) tenure: Tenure,
    pub(super) settings: ArchiveSettings,
    pub(super) pages: PageStore,
    pub(super) writer: Writer,
    pub(super) cuts: PendingCuts,
    pub(super) orders: ShippingOrders,
    pub(super) backups: PendingBackups,
    pub(super) broadcaster: StatusBroadcaster,
    pub(super) shown: PublishedStatus,
    /// `None` until the head is loaded.
    pub(super) action: Option<CoordinatorAction>,
    /// Why no page is written although the store may work.
    pub(super) blocker: Option<String>,
    /// Since when points are made, if they are.
    pub(super) running: Option<Instant>,
    /// Whether the archive must first get states of the groups, so that earlier cuts are of no use.
    is_starting: bool,
    listed: ListedPoints,
    round: Round,
    cut_came: Instant,
    order_entries_at: Instant,
    order_states_at: Instant,
    /// Cuts become overdue only after this time: when one was last listed with all its ranges, or could not be.
    progress: Instant,
    /// A closing, and the number of the first cut that was begun after all members were drained for it.
    drained: Option<(u64, u64)>,
    /// The closing in which a page has taken the hand-over back.
    won: Option<u64>,
    recorder: Recorder,
}

impl CoordinatorLoop {
    pub(super) fn new(tenure: Tenure, settings: ArchiveSettings, inherited: InheritedState, now: Instant) -> Self {
        let InheritedState { cuts, status, broadcast } = inherited;
        Self {
            tenure,
            is_starting: !settings.continuous,
            settings,
            pages: PageStore::default(),
            writer: Writer::default(),
            cuts,
            orders: ShippingOrders::default(),
            backups: PendingBackups::default(),
            broadcaster: StatusBroadcaster::after(broadcast),
            shown: PublishedStatus::after(status),
            action: None,
            blocker: None,
            running: None,
            listed: ListedPoints::default(),
            round: Round { since: now, is_hurried: true, ..Round::default() },
            cut_came: Instant(0),
            order_entries_at: now,
            order_states_at: now,
            progress: now,
            drained: None,
            won: None,
            recorder: Recorder::default(),
        }
    }

    pub(super) fn interval(&self) -> Duration {
        Duration::from_millis(self.settings.interval_ms)
    }

    /// The number of the first cut that is begun after this moment. One may be under way.
    pub(super) fn next_cut(&self) -> u64 {
        self.cuts.last() + 2
    }

    pub(super) fn take_cuts(&mut self, context: &mut ArchiveContext<'_>) {
        for taken in context.points.take_cuts() {
            self.cuts.push(&taken.cut, context.cx.now);
            self.orders.record_holders(taken.holders);
            self.cut_came = context.cx.now;
        }
    }

    pub(super) fn tick(&mut self, context: &mut ArchiveContext<'_>) {
        let now = context.cx.now;
        let members = self.broadcaster.writers(&self.settings.url, context.cluster);
        for report in context.shipping.take_reports() {
            self.reported(report, context);
        }
        if self.orders.expire(&members, context) {
            (self.order_entries_at, self.order_states_at) = (now, now);
        }
        self.backups.answer_late(now, context.cluster, context.cx);
        // A member that only believes to lead may lack the newest tokens, or the end of a hand-over.
        if context.cluster.lease_fresh(context.cx) {
            self.choose_action(context);
            self.perform_action(&members, context);
        }
        self.broadcast_status(context);
    }

    fn reported(&mut self, report: ShipReport, context: &mut ArchiveContext<'_>) {
        if !self.broadcaster.has_written_to(&self.settings.url, report.member) {
            return;
        }
        let mut ranges = report.shipment.iter().flat_map(|shipment| &shipment.ranges);
        if self.is_starting && ranges.any(|range| range.kind == Kind::State && range.to > 1) {
            // The group would be behind in the cuts from before its state.
            self.cuts.finish(self.cuts.last());
            context.points.hurry();
        }
        self.orders.reported(report, context);
        (self.order_entries_at, self.order_states_at) = (context.cx.now, context.cx.now);
    }

    fn author(&self, context: &ArchiveContext<'_>) -> Option<Author> {
        let meta = context.cluster.metadata()?;
        let (cluster, machine_version) = (meta.cluster()?, meta.version().0);
        Some(Author { cluster_id: cluster.cluster_id.clone(), epoch: cluster.epoch, token: 0, machine_version })
    }

    fn choose_action(&mut self, context: &mut ArchiveContext<'_>) {
        let (now, closing) = (context.cx.now, stop_serving_on_takeover::closing(context.cluster.metadata()));
        self.blocker = self.broadcaster.blocker(&self.settings.url, context.cluster);
        self.drained.take_if(|(of, _)| Some(*of) != closing);
        if let (Some(closing), None) = (closing, self.drained)
            && self.broadcaster.undrained(closing, context.cluster).is_empty()
        {
            self.drained = Some((closing, self.next_cut()));
        }
        let (Some(author), Some(record)) = (self.author(context), archive_record(context.cluster.metadata())) else {
            return;
        };
        self.action = self.pages.head().map(|head| {
            let is_last =
                |((mark, cut), (_, from)): ((PointRef, u64), (u64, u64))| head.newest == Some(mark) && cut >= from;
            let has_last_point = self.listed.exact.zip(self.drained).is_some_and(is_last);
            let has_won = closing.is_some() && self.won == closing;
            next_action(head, record, &Position { url: &self.settings.url, author: &author, has_last_point, has_won })
        });
        if !matches!(
            self.action,
            None | Some(CoordinatorAction::Record(ArchiveCommand::Supersede { .. }) | CoordinatorAction::Transition(_))
        ) {
            context.cluster.service.store_was_asked();
        }
        if closing.is_some() || matches!(self.action, Some(CoordinatorAction::Keep(_))) {
            self.backups.give_up(context.cluster, context.cx);
        }
        let runs = match &self.action {
            None | Some(CoordinatorAction::Feed(_)) => {
                self.settings.continuous || self.backups.is_making() || closing.is_some()
            }
            Some(CoordinatorAction::Transition(_) | CoordinatorAction::Record(_)) => self.running.is_some(),
            Some(CoordinatorAction::Watch | CoordinatorAction::Keep(_) | CoordinatorAction::End) => false,
        };
        if !runs {
            self.cuts.finish(self.cuts.last());
            self.is_starting |= !self.settings.continuous;
        }
        self.running = (runs && self.blocker.is_none()).then(|| self.running.unwrap_or(now));
        context.points.want(self.running.is_some());
        context.points.needs_exact = self.backups.is_making() || closing.is_some();
        if self.drained.is_some_and(|(_, from)| self.cuts.last() < from) {
            context.points.hurry();
        }
        let waits_for_states = self.is_starting && self.orders.awaits_first_states();
        if self.running.is_none() || self.action.is_none() || self.pages.problem(now).is_some() || waits_for_states {
            self.progress = now;
        }
    }

    fn perform_action(&mut self, members: &BTreeSet<MemberId>, context: &mut ArchiveContext<'_>) {
        let stage =
            archive_record(context.cluster.metadata()).and_then(|record| record.handing_over()).map(|it| it.stage);
        let head = self.pages.settle(stage == Some(HandOverStage::Offered), context.cx);
        let Some((head, course)) = head.zip(self.action.clone()) else { return };
        match course {
            CoordinatorAction::End => {}
            CoordinatorAction::Record(command) => self.recorder.ask(command, context.cluster, context.cx),
            CoordinatorAction::Keep(_) => self.pages.load_again(LOOKS_EVERY, context.cx),
            CoordinatorAction::Watch => self.pages.watch(self.interval().min(SECOND), context.cx),
            CoordinatorAction::Feed(_) if self.blocker.is_some() => self.pages.watch(self.interval(), context.cx),
            CoordinatorAction::Feed(_) | CoordinatorAction::Transition(_) if !self.pages.is_probed() => {
                self.pages.probe(context.cx)
            }
            CoordinatorAction::Transition(transition) => self.write(&head, transition, false, context),
            CoordinatorAction::Feed(transition) => {
                self.feed(&head, transition, members, context);
                self.pages.prune(context.cx);
            }
        }
        if matches!(self.action, Some(CoordinatorAction::Feed(_))) {
            self.pages.watch(LOOKS_EVERY, context.cx);
        }
    }

    fn feed(
        &mut self,
        head: &Head,
        transition: OwnershipTransition,
        members: &BTreeSet<MemberId>,
        context: &mut ArchiveContext<'_>,
    ) {
        let now = context.cx.now;
        let is_running = self.running.is_some();
        let begins_epoch = head.page == 0 || self.author(context).is_some_and(|own| own.epoch != head.author.epoch);
        self.is_starting |= begins_epoch || head.places.is_empty();
        if (is_running && begins_epoch) || self.backups.wants_base(head) || self.backups.wants_page(head, &self.listed)
        {
            return self.write(head, transition, false, context);
        }
        if !is_running {
            return self.pages.watch(self.interval(), context.cx);
        }
        if !self.round.is_open && self.is_round_due(context) {
            let target = self.horizon();
            self.round =
                Round { since: now, target, is_short: target < self.cuts.last(), is_open: true, is_hurried: false };
            (self.order_entries_at, self.order_states_at) = (now, now);
        }
        if self.round.is_open && now >= self.order_entries_at {
            let needs = self.cuts.needs(head, self.round.target);
            let is_all = self.orders.order_entries(needs, !self.settings.continuous, head, members, context);
            self.order_entries_at = if is_all { NEVER } else { now + ORDER_AGAIN };
        }
        // Without a continuous archive, the orders of entries bring the states of all groups that have changed.
        let is_base_next = self.settings.continuous || !self.is_starting;
        if head.is_making_base() && is_base_next && now >= self.order_states_at {
            let is_all = self.orders.order_states(self.cuts.newest(), head, members, context);
            self.order_states_at = if is_all { NEVER } else { now + ORDER_AGAIN };
        }
        if self.round.is_open && (!self.orders.awaits_entries() || now.since(self.round.since) >= self.interval()) {
            self.write(head, transition, true, context);
        }
    }

    /// A round begins with a fresh cut if it can, so that the newest point in the store is as young as possible.
    fn is_round_due(&self, context: &ArchiveContext<'_>) -> bool {
        let (interval, due) = (self.interval(), self.round.since + self.interval());
        let is_awaited = self.is_starting
            || self.backups.is_making()
            || stop_serving_on_takeover::closing(context.cluster.metadata()).is_some();
        let is_in_time = is_awaited || self.cut_came + interval.min(2 * SECOND) / 4 >= due;
        self.round.is_hurried
            || (self.cuts.last() > self.round.target && self.cut_came > self.round.since && is_in_time)
            || context.cx.now >= due + interval.min(SECOND)
    }

    fn horizon(&self) -> u64 {
        self.cuts.horizon(self.interval().as_secs() as usize + CATCHES_UP_BY)
    }

    /// Begins to store the next page. Only the page that ends a round has shipments and points.
    fn write(
        &mut self,
        head: &Head,
        transition: OwnershipTransition,
        ends_round: bool,
        context: &mut ArchiveContext<'_>,
    ) {
        let now = context.cx.now;
        let shipments = if ends_round { &self.orders.shipments[..] } else { &[] };
        let token = self.writer.token(&self.settings.url, head, shipments, context.cluster, context.cx);
        let (Some((token, count)), Some(author)) = (token, self.author(context)) else { return };
        let (cuts, mut numbers) = if ends_round { self.cuts.whole(self.horizon()) } else { Default::default() };
        let overdue_ms = match now.since(self.progress) >= OVERDUE_AFTER {
            true => self.cuts.time_of_those_before(now.before(OVERDUE_AFTER)),
            false => 0,
        };
        // The window ends at the last exact point, so a long gap does not push the good points out of it.
        let end_ms =
            context.cluster.time.undisputed_time_ms(context.cx).zip(head.exact).map(|(now, it)| now.min(it.time_ms));
        let is_base_due =
            ends_round && transition == OwnershipTransition::Stay && self.settings.continuous && head.is_base_due();
        let draft = PageDraft {
            author: Author { token, ..author },
            begins_base: is_base_due || self.backups.wants_base(head),
            shipments: &shipments[..count],
            cuts: &cuts,
            overdue_ms,
            keep_from_ms: end_ms.map(|end_ms| end_ms.saturating_sub(self.settings.retention_ms)),
            transition,
            ..self.backups.draft(head, &self.listed)
        };
        let next = match head.next(draft) {
            Ok(next) => next,
            Err(error) => return self.pages.failed(ArchiveProblem::from(&error), now),
        };
        numbers.truncate(next.cuts_used);
        if next.page.points.last().is_some_and(|point| point.behind.is_empty())
            || cuts[..next.cuts_used].last().is_some_and(|cut| cut.time_ms > overdue_ms)
        {
            self.progress = now;
        }
        if ends_round {
            self.round.is_open = false;
            self.round.is_hurried = self.round.is_short && next.cuts_used > 0;
        }
        let is_back = |stage| matches!(stage, HandOverStage::TakingBack | HandOverStage::GivingUp);
        let record = archive_record(context.cluster.metadata())
            .filter(|it| it.handing_over().is_some_and(|it| is_back(it.stage)));
        let effects = PageEffects { shipments: count, cuts: numbers, takes_back: record.map(|record| record.closings) };
        self.pages.commit(next, effects, context.cx);
    }

    pub(super) fn handle_result(&mut self, result: PageJobResult, context: &mut ArchiveContext<'_>) {
        let (before, was_away) = (self.pages.head().cloned(), self.pages.problem(context.cx.now).is_some());
        let progress = self.pages.handle_result(result, context.cx.now);
        let (Some(progress), Some(head)) = (progress, self.pages.head().cloned()) else { return };
        match progress {
            Progress::Read => {
                if let Some(before) = before.filter(|before| before.page > head.page) {
                    report_lost_pages(&before, &head, context.cx);
                }
                self.cuts.keep_later_than(&head);
                self.shown.read(&head);
                self.listed = ListedPoints::default();
                self.round.is_hurried = true;
            }
            Progress::Stored(page, effects) => {
                self.stored(&page, &head, effects);
                self.backups.stored(&page, before.as_deref().unwrap_or(&head), context.cluster, context.cx);
                self.round.is_hurried |= was_away;
            }
        }
        self.backups.compare(&head);
        self.order_states_at = context.cx.now;
    }

    fn stored(&mut self, page: &Page, head: &Head, effects: PageEffects) {
        self.orders.shipments.drain(..effects.shipments);
        self.won = effects.takes_back.or(self.won);
        self.broadcaster.stored(page);
        if let Some(last) = effects.cuts.last() {
            self.cuts.finish(*last);
            self.orders.forget_deleted(&self.cuts);
        }
        let Some(newest) = head.newest.filter(|_| !page.points.is_empty()) else { return };
        let with_cut = |mark: PointRef| {
            let later = (newest.point - mark.point) as usize;
            Some((mark, *effects.cuts.iter().nth_back(later).filter(|_| mark.page == page.number)?))
        };
        self.listed =
            ListedPoints { newest: with_cut(newest), exact: head.exact.and_then(with_cut).or(self.listed.exact) };
        self.is_starting = false;
    }

    fn kept(&self, context: &ArchiveContext<'_>) -> LogRetention {
        let is_own_epoch =
            |head: &Head| head.page == 0 || self.author(context).is_some_and(|it| it.epoch == head.author.epoch);
        match (&self.action, self.pages.head()) {
            (Some(CoordinatorAction::Keep(_) | CoordinatorAction::End), _) => LogRetention::Nothing,
            _ if !self.settings.continuous && self.running.is_none() => LogRetention::Nothing,
            (Some(_), Some(head)) if is_own_epoch(head) => LogRetention::After(head.page),
            _ => LogRetention::Unknown,
        }
    }

    fn broadcast_status(&mut self, context: &mut ArchiveContext<'_>) {
        // A head that has just been read may be another cluster's.
        if !context.cluster.lease_fresh(context.cx) {
            return;
        }
        let kept = self.kept(context);
        let awaits_drain =
            stop_serving_on_takeover::closing(context.cluster.metadata()).is_some() && self.drained.is_none();
        if !self.broadcaster.is_due(kept, &self.cuts, awaits_drain, context.cluster, context.cx.now) {
            return;
        }
        self.update_status(context);
        let (status, backups) = self.shown.context();
        let facts =
            BroadcastContents { kept, head: self.pages.head().map(|head| &**head), cuts: &self.cuts, status, backups };
        self.broadcaster.send(self.tenure.term, facts, context.cluster, context.cx);
    }
}
