//! Coordinates continuous backup, on the leader of the metadata Raft group: tells members which log entries to upload,
//! writes the backup archive's index, and broadcasts the status.
//!
//! The uploads supply what pending recovery points lack. Only writer tokens and the state of a takeover are kept in the
//! metadata; the rest is in object storage.
//!
//! | file | holds |
//! |---|---|
//! | `main_loop` | one term of a coordinator: its rounds of orders and pages |
//! | `pending_recovery_points`, `upload_assignments` | the cuts that wait for a page; who ships what |
//! | `index_page_store`, `writer_token` | the requests to the store; the token that pages carry |
//! | `ownership_handover` | what a hand-over, a claim or another writer means for the next step |
//! | `pending_backups`, `backup_and_handover_requests` | backups that are made or released; the admin requests |
//! | `status`, `health_problem` | the status and its log events |
//! | `status_broadcasts`, `status_listener` | what the coordinator tells the members; what each makes of it |

pub(crate) mod backup_and_handover_requests;
mod health_problem;
mod index_page_store;
mod main_loop;
mod ownership_handover;
mod pending_backups;
mod pending_recovery_points;
mod status;
mod status_broadcasts;
mod status_listener;
mod upload_assignments;
mod writer_token;

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::{ArchiveCommand, HandOverStage, MetaCommand};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use super::recovery_points::Points;
use super::shipping::LogShipper;
use crate::cluster::stop_serving_on_takeover::archive_record;
use crate::cluster::{Cluster, stop_serving_on_takeover};
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::cx::metrics::Metrics;
use crate::io::archive_index_jobs::PageJobResult;
use crate::peer_protocol::archive_status::{BroadcastAck, StatusBroadcast};
use crate::stats::{ArchivePoint, ArchiveStatus};
use main_loop::{CoordinatorLoop, Tenure};
use status_listener::StatusListener;

/// A hand-over is given up if its page is not stored within this time.
const HANDS_OVER_WITHIN: Duration = Duration::from_secs(60);
const RECORD_AGAIN: Duration = Duration::from_secs(2);

/// What the coordinator works with.
pub(super) struct ArchiveContext<'a> {
    pub(super) points: &'a mut Points,
    pub(super) shipping: &'a mut LogShipper,
    pub(super) cluster: &'a mut Cluster,
    pub(super) cx: &'a mut Cx,
}

impl ArchiveContext<'_> {
    fn name_of(&self, member: MemberId) -> String {
        self.cluster.member_view().name_or_number(member)
    }
}

/// Asks for a change of the cluster's record, and asks again only after a while.
#[derive(Default)]
struct Recorder(Option<(ArchiveCommand, Instant)>);

impl Recorder {
    fn ask(&mut self, command: ArchiveCommand, cluster: &mut Cluster, cx: &Cx) {
        if self.0.as_ref().is_none_or(|(last, at)| *last != command || cx.now.since(*at) >= RECORD_AGAIN) {
            self.0 = Some((command.clone(), cx.now));
            cluster.ask_metadata(MetaCommand::Archive { command }, Waiter::Nobody);
        }
    }
}

#[derive(Default)]
pub(crate) struct Coordinator {
    /// On the leader of the metadata.
    main_loop: Option<Box<CoordinatorLoop>>,
    listener: StatusListener,
    /// A closing, and when its hand-over is given up.
    give_up_at: Option<(u64, Instant)>,
}

impl Coordinator {
    pub(super) fn tick(&mut self, context: &mut ArchiveContext<'_>) {
        self.listener.tick(context.cluster, context.cx);
        self.begin_or_end_loop(context);
        match self.main_loop.as_mut() {
            Some(feed) => feed.tick(context),
            None => drop(context.shipping.take_reports()),
        }
        self.limit_hand_over(context.cluster, context.cx);
    }

    fn begin_or_end_loop(&mut self, context: &mut ArchiveContext<'_>) {
        let Some(settings) = &context.cx.config.archive else { return };
        // Only the archive that a standby follows can take a hand-over back, or get the tail.
        let may_write = context.cluster.metadata().is_some_and(|meta| {
            meta.version() >= MachineVersion::ARCHIVE
                && meta.archive().closed_by().is_none_or(|url| url == settings.url)
        });
        let term = context.cluster.leaders.own_term(RaftGroupId::META).filter(|_| may_write);
        let tenure = term.map(|term| Tenure { term, boot: context.cluster.local.boot() });
        if self.main_loop.as_ref().map(|feed| feed.tenure) == tenure {
            return;
        }
        let next = tenure.map(|it| {
            Box::new(CoordinatorLoop::new(it, settings.clone(), self.listener.state_for_coordinator(), context.cx.now))
        });
        context.points.want(false);
        if let Some(mut ended) = std::mem::replace(&mut self.main_loop, next) {
            ended.backups.give_up(context.cluster, context.cx);
        }
    }

    /// Gives up a hand-over that takes too long. A leader without an archive in its configuration does that too.
    fn limit_hand_over(&mut self, cluster: &mut Cluster, cx: &Cx) {
        let Some(record) = archive_record(cluster.metadata()).filter(|record| record.superseded.is_none()) else {
            return;
        };
        let (Some(hand_over), closing) = (record.handing_over(), record.closings) else { return };
        let (from, to) = match hand_over.stage {
            HandOverStage::Closing => (HandOverStage::Closing, HandOverStage::GivenUp),
            HandOverStage::Offered => (HandOverStage::Offered, HandOverStage::GivingUp),
            _ => return,
        };
        if !cluster.leaders.leads(RaftGroupId::META) || !cluster.lease_fresh(cx) {
            return;
        }
        self.give_up_at.take_if(|(of, _)| *of != closing);
        let passed = Duration::from_millis(cluster.time.best_time_ms(cx).saturating_sub(hand_over.since_ms));
        let (_, at) = self.give_up_at.get_or_insert((closing, cx.now + HANDS_OVER_WITHIN.saturating_sub(passed)));
        if cx.now < *at {
            return;
        }
        *at = cx.now + RECORD_AGAIN;
        let cause = match self.main_loop.as_ref() {
            None => format!("member {} does not have the archive in its configuration", cx.config.name),
            Some(feed) => match (feed.problem(cluster, cx), feed.broadcaster.undrained(closing, cluster)) {
                (Some(problem), _) => problem.text,
                (None, busy) if busy.is_empty() => "the archive has not caught up".to_owned(),
                (None, busy) => format!("some queues have not stored what the clients of {} sent", busy.join(", ")),
            },
        };
        let why = format!("no exact point was stored within {} s; {cause}", HANDS_OVER_WITHIN.as_secs());
        let command = ArchiveCommand::Advance { closing, from, to, why };
        cluster.ask_metadata(MetaCommand::Archive { command }, Waiter::Nobody);
    }

    pub(super) fn take_cuts(&mut self, context: &mut ArchiveContext<'_>) {
        if let Some(feed) = self.main_loop.as_mut() {
            feed.take_cuts(context);
        }
    }

    pub(super) fn handle_result(&mut self, result: PageJobResult, context: &mut ArchiveContext<'_>) {
        if let Some(feed) = self.main_loop.as_mut() {
            feed.handle_result(result, context);
        }
    }

    pub(super) fn handle_broadcast(
        &mut self,
        from: MemberId,
        broadcast: StatusBroadcast,
        context: &mut ArchiveContext<'_>,
    ) {
        self.listener.handle_broadcast(from, broadcast, context);
    }

    pub(crate) fn handle_ack(&mut self, from: MemberId, ack: BroadcastAck) {
        if let Some(feed) = self.main_loop.as_mut().filter(|feed| feed.tenure.term == ack.term) {
            feed.broadcaster.handle_ack(from, ack);
        }
    }

    pub(crate) fn token_committed(&mut self, token: u64, cluster: &Cluster) {
        if let Some(feed) = self.main_loop.as_mut() {
            feed.writer.committed(token, cluster);
        }
    }

    pub(crate) fn count(&self, metrics: &mut Metrics, cluster: &Cluster, cx: &Cx) {
        let status = self.listener.told();
        let age = |last: ArchivePoint| cluster.time.best_time_ms(cx).saturating_sub(last.time_ms);
        metrics.archive_point_age_ms = status
            .last_point
            .filter(|_| status.continuous && stop_serving_on_takeover::closing(cluster.metadata()).is_none())
            .map(age);
        metrics.archive_queues_behind = status.queues_behind.count;
    }

    /// Without this member's backlog.
    pub(super) fn status(&self, cluster: &Cluster, cx: &Cx) -> Option<ArchiveStatus> {
        Some(ArchiveStatus { coordinator: self.main_loop.is_some(), ..self.listener.status(cluster, cx)? })
    }

    /// As the last status broadcast had it.
    pub(super) fn last_status(&self) -> &ArchiveStatus {
        self.listener.told()
    }
}
