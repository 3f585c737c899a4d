//! Computes the status of the backup archive, and logs when that status changes.
//!
//! This runs on the leader of the metadata Raft group.

use holdfast_archive::{Gap, Head, PointRef, TOLERANCE_MS, time_text};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

use super::ArchiveContext;
use super::health_problem::ArchiveProblem;
use super::main_loop::CoordinatorLoop;
use super::ownership_handover::CoordinatorAction;
use crate::cluster::{Cluster, stop_serving_on_takeover};
use crate::cx::Cx;
use crate::io::Severity;
use crate::stats::{ArchiveBackup, ArchiveGap, ArchivePoint, ArchiveState, ArchiveStatus, NamedQueues};

const MAX_NAMES: usize = 20;
const MAX_GAPS: usize = 20;
/// The archive lags if its newest point is older than two intervals and this.
const LAGS_AFTER: Duration = Duration::from_secs(10);

pub(super) fn point_of(mark: PointRef) -> ArchivePoint {
    ArchivePoint { point: mark.point, time_ms: mark.time_ms }
}

pub(super) fn named_queues(groups: impl Iterator<Item = RaftGroupId>, cluster: &Cluster) -> NamedQueues {
    let mut queues = NamedQueues::default();
    for group in groups {
        queues.count += 1;
        if queues.names.len() < MAX_NAMES {
            let other = || if group == RaftGroupId::META { "(the metadata)" } else { "(a deleted queue)" }.to_owned();
            queues.names.push(cluster.member_view().queue_names(group).into_iter().next().unwrap_or_else(other));
        }
    }
    queues
}

/// Somebody has deleted the newest pages, or all. This counts as a gap, so that an alert fires.
pub(super) fn report_lost_pages(before: &Head, head: &Head, cx: &mut Cx) {
    cx.metrics.archive_gaps += 1;
    let text = format!(
        "archive: the store has lost the pages {} to {}, with their points and backups. Find out what deletes objects \
         there, and make a new backup",
        head.next_page(),
        before.page
    );
    cx.event(Severity::Warning, text);
}

/// What the last status broadcast has shown.
pub(super) struct PublishedStatus {
    /// Without its backups.
    status: ArchiveStatus,
    backups: Vec<ArchiveBackup>,
    /// The newest gap that is in the log, or that an earlier coordinator has found.
    gap: Option<Gap>,
    /// The state in the last log event.
    logged: ArchiveState,
}

impl PublishedStatus {
    /// Goes on from an earlier coordinator's status, so that the points are known even while the store is away.
    pub(super) fn after(mut status: ArchiveStatus) -> Self {
        Self { backups: std::mem::take(&mut status.backups), status, gap: None, logged: ArchiveState::Starting }
    }

    pub(super) fn context(&self) -> (&ArchiveStatus, &[ArchiveBackup]) {
        (&self.status, &self.backups)
    }

    pub(super) fn read(&mut self, head: &Head) {
        self.gap = head.catalogue().gaps.last().copied();
    }

    fn log_gaps(&mut self, gaps: &[Gap], cx: &mut Cx) {
        let known = self.gap;
        for gap in gaps.iter().filter(|gap| known.is_none_or(|known| gap.from_ms >= known.from_ms && **gap != known)) {
            let is_new = known.is_none_or(|known| gap.from_ms > known.from_ms);
            cx.metrics.archive_gaps += u64::from(is_new);
            let from = time_text(gap.from_ms);
            let text = match gap.to_ms.map(time_text) {
                None => format!("archive: a gap has begun: there is no exact point after {from}"),
                Some(to) => format!("archive: there is a gap without an exact point from {from} to {to}"),
            };
            cx.event(if is_new { Severity::Warning } else { Severity::Info }, text);
            self.gap = Some(*gap);
        }
    }

    fn log_state(&mut self, cx: &mut Cx) {
        let ArchiveStatus { state, url, message, .. } = &self.status;
        if *state == ArchiveState::Starting || std::mem::replace(&mut self.logged, *state) == *state {
            return;
        }
        match message {
            None => cx.event(Severity::Info, format!("archive: {url} is healthy")),
            Some(message) => cx.event(Severity::Warning, format!("archive: {message}")),
        }
    }
}

impl CoordinatorLoop {
    /// Why the archive is not healthy.
    pub(super) fn problem(&self, cluster: &Cluster, cx: &Cx) -> Option<ArchiveProblem> {
        if let Some(CoordinatorAction::Keep(problem)) = &self.action {
            return Some(problem.clone());
        }
        let objection = self.blocker.as_ref().map(|text| ArchiveProblem::new(ArchiveState::WaitingForMembers, text));
        if let Some(problem) = objection.or_else(|| self.pages.problem(cx.now)) {
            return Some(problem);
        }
        let is_writing = matches!(self.action, Some(CoordinatorAction::Feed(_)));
        let Some(head) = self.pages.head().filter(|_| self.pages.is_probed() || !is_writing) else {
            return Some(ArchiveProblem::new(ArchiveState::Starting, "the store has not answered yet"));
        };
        // A member that cannot ship is only named if the others do not make up for it.
        let delay = self.delay(head, cluster, cx).map(|delay| self.orders.problem().unwrap_or(delay));
        delay.or_else(|| self.pages.prune_problem())
    }

    fn delay(&self, head: &Head, cluster: &Cluster, cx: &Cx) -> Option<ArchiveProblem> {
        let running_for = cx.now.since(self.running?);
        if !self.settings.continuous && stop_serving_on_takeover::closing(cluster.metadata()).is_none() {
            return self.orders.problem();
        }
        let Some(newest) = head.newest.filter(|_| !head.places.is_empty()) else {
            return Some(ArchiveProblem::new(ArchiveState::Starting, "the first base is not complete yet"));
        };
        let exact_ms = head.exact.map_or(0, |exact| exact.time_ms);
        if !head.behind.is_empty() && newest.time_ms - exact_ms > TOLERANCE_MS {
            let names = named_queues(head.behind.iter().copied(), cluster);
            let text = format!(
                "the newest points are not exact, since these queues have no leader, depend on a slow member, or are \
                 not stored yet: {names}"
            );
            return Some(ArchiveProblem::new(ArchiveState::QueuesBehind, text));
        }
        let limit = 2 * self.interval() + LAGS_AFTER;
        let age = Duration::from_millis(cluster.time.best_time_ms(cx).saturating_sub(newest.time_ms));
        let text = || format!("the newest stored point is older than {} s", limit.as_secs());
        let state = if running_for > limit { ArchiveState::Lagging } else { ArchiveState::Starting };
        (age > limit).then(|| ArchiveProblem::new(state, text()))
    }

    pub(super) fn update_status(&mut self, context: &mut ArchiveContext<'_>) {
        let (state, message) = match self.problem(context.cluster, context.cx) {
            Some(ArchiveProblem { state, text }) => (state, Some(text)),
            None => (ArchiveState::Healthy, None),
        };
        let (url, continuous) = (self.settings.url.clone(), self.settings.continuous);
        let mut status = ArchiveStatus { url, continuous, state, message, ..std::mem::take(&mut self.shown.status) };
        if let Some(head) = self.pages.head() {
            // The points of another cluster are not shown as this one's.
            let catalogue = if state == ArchiveState::ArchiveTaken { Default::default() } else { head.catalogue() };
            // Between the backups of an archive that is not continuous, no points are expected.
            let gaps = if continuous { &catalogue.gaps[..] } else { &[] };
            let gap = |gap: &Gap| ArchiveGap { from_ms: gap.from_ms, to_ms: gap.to_ms };
            status.gaps = gaps[gaps.len().saturating_sub(MAX_GAPS)..].iter().map(gap).collect();
            status.first_point = catalogue.first.map(point_of);
            status.last_point = catalogue.last.map(point_of);
            status.last_exact_point = catalogue.last_exact.map(point_of);
            let behind = head.behind.iter().copied().filter(|_| self.running.is_some());
            status.queues_behind = named_queues(behind, context.cluster);
            self.shown.backups = catalogue.backups.iter().map(|backup| self.backups.report(backup)).collect();
            self.shown.log_gaps(gaps, context.cx);
        }
        self.shown.status = status;
        self.shown.log_state(context.cx);
    }
}
