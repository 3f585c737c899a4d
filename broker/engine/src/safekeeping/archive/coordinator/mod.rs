//! The leader of the metadata coordinates the archive: it orders what the cuts lack, writes the pages, and tells all
//! members. It remembers only tokens and the state of a succession in the metadata; the rest is in the store.
//!
//! | file | holds |
//! |---|---|
//! | `feed` | one term of a coordinator: its rounds of orders and pages |
//! | `cuts`, `orders` | the cuts that wait for a page; who ships what |
//! | `pages`, `writer` | the requests to the store; the token that pages carry |
//! | `succession` | what a hand-over, a claim or another writer means for the next step |
//! | `backups`, `requests` | backups that are made or released; the admin requests |
//! | `status`, `trouble` | the status and its log events |
//! | `bulletins`, `listener` | what the coordinator tells the members; what each makes of it |

mod backups;
mod bulletins;
mod cuts;
mod feed;
mod listener;
mod orders;
mod pages;
pub(crate) mod requests;
mod status;
mod succession;
mod trouble;
mod writer;

use holdfast_queue::ids::{GroupId, MemberId};
use holdfast_queue::meta::{ArchiveCommand, HandOverStage, MetaCommand};
use holdfast_queue::time::{Duration, Instant};
use holdfast_queue::{Machine, MachineVersion};

use super::points::Points;
use super::shipping::Shipping;
use crate::cluster::service::archive_record;
use crate::cluster::{Cluster, service};
use crate::cx::Cx;
use crate::cx::metrics::Metrics;
use crate::figures::{ArchivePoint, ArchiveStatus};
use crate::protocol::archive::{Bulletin, Receipt};
use crate::seam::archive_pages::PageNews;
use crate::waiting::Waiter;
use feed::{Feed, Tenure};
use listener::Listener;

/// A hand-over is given up if its page is not stored within this time.
const HANDS_OVER_WITHIN: Duration = Duration::from_secs(60);
const RECORD_AGAIN: Duration = Duration::from_secs(2);

/// What the coordinator works with.
pub(super) struct Parts<'a> {
    pub(super) points: &'a mut Points,
    pub(super) shipping: &'a mut Shipping,
    pub(super) cluster: &'a mut Cluster,
    pub(super) cx: &'a mut Cx,
}

impl Parts<'_> {
    fn name_of(&self, member: MemberId) -> String {
        self.cluster.roster().name_or_number(member)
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
    feed: Option<Box<Feed>>,
    listener: Listener,
    /// A closing, and when its hand-over is given up.
    give_up_at: Option<(u64, Instant)>,
}

impl Coordinator {
    pub(super) fn tick(&mut self, parts: &mut Parts<'_>) {
        self.listener.tick(parts.cluster, parts.cx);
        self.begin_or_end_feed(parts);
        match self.feed.as_mut() {
            Some(feed) => feed.tick(parts),
            None => drop(parts.shipping.take_reports()),
        }
        self.limit_hand_over(parts.cluster, parts.cx);
    }

    fn begin_or_end_feed(&mut self, parts: &mut Parts<'_>) {
        let Some(settings) = &parts.cx.config.archive else { return };
        // Only the archive that a standby follows can take a hand-over back, or get the tail.
        let may_write = parts.cluster.metadata().is_some_and(|meta| {
            meta.version() >= MachineVersion::ARCHIVE
                && meta.archive().closed_by().is_none_or(|url| url == settings.url)
        });
        let term = parts.cluster.leaders.own_term(GroupId::META).filter(|_| may_write);
        let tenure = term.map(|term| Tenure { term, boot: parts.cluster.local.boot() });
        if self.feed.as_ref().map(|feed| feed.tenure) == tenure {
            return;
        }
        let next = tenure.map(|it| Box::new(Feed::new(it, settings.clone(), self.listener.hand_on(), parts.cx.now)));
        parts.points.want(false);
        if let Some(mut ended) = std::mem::replace(&mut self.feed, next) {
            ended.backups.give_up(parts.cluster, parts.cx);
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
        if !cluster.leaders.leads(GroupId::META) || !cluster.lease_fresh(cx) {
            return;
        }
        self.give_up_at.take_if(|(of, _)| *of != closing);
        let passed = Duration::from_millis(cluster.time.best_time_ms(cx).saturating_sub(hand_over.since_ms));
        let (_, at) = self.give_up_at.get_or_insert((closing, cx.now + HANDS_OVER_WITHIN.saturating_sub(passed)));
        if cx.now < *at {
            return;
        }
        *at = cx.now + RECORD_AGAIN;
        let cause = match self.feed.as_ref() {
            None => format!("member {} does not have the archive in its configuration", cx.config.name),
            Some(feed) => match (feed.trouble(cluster, cx), feed.bulletins.undrained(closing, cluster)) {
                (Some(trouble), _) => trouble.text,
                (None, busy) if busy.is_empty() => "the archive has not caught up".to_owned(),
                (None, busy) => format!("some queues have not taken what the clients of {} sent", busy.join(", ")),
            },
        };
        let why = format!("no exact point was stored within {} s; {cause}", HANDS_OVER_WITHIN.as_secs());
        let command = ArchiveCommand::Advance { closing, from, to, why };
        cluster.ask_metadata(MetaCommand::Archive { command }, Waiter::Nobody);
    }

    pub(super) fn take_cuts(&mut self, parts: &mut Parts<'_>) {
        if let Some(feed) = self.feed.as_mut() {
            feed.take_cuts(parts);
        }
    }

    pub(super) fn news(&mut self, news: PageNews, parts: &mut Parts<'_>) {
        if let Some(feed) = self.feed.as_mut() {
            feed.news(news, parts);
        }
    }

    pub(super) fn bulletin(&mut self, from: MemberId, bulletin: Bulletin, parts: &mut Parts<'_>) {
        self.listener.bulletin(from, bulletin, parts);
    }

    pub(crate) fn receipt(&mut self, from: MemberId, receipt: Receipt) {
        if let Some(feed) = self.feed.as_mut().filter(|feed| feed.tenure.term == receipt.term) {
            feed.bulletins.receipt(from, receipt);
        }
    }

    pub(crate) fn token_committed(&mut self, token: u64, cluster: &Cluster) {
        if let Some(feed) = self.feed.as_mut() {
            feed.writer.committed(token, cluster);
        }
    }

    pub(crate) fn count(&self, metrics: &mut Metrics, cluster: &Cluster, cx: &Cx) {
        let status = self.listener.told();
        let age = |last: ArchivePoint| cluster.time.best_time_ms(cx).saturating_sub(last.time_ms);
        metrics.archive_point_age_ms =
            status.last_point.filter(|_| status.continuous && service::closing(cluster.metadata()).is_none()).map(age);
        metrics.archive_queues_behind = status.queues_behind.count;
    }

    /// Without this member's backlog.
    pub(super) fn status(&self, cluster: &Cluster, cx: &Cx) -> Option<ArchiveStatus> {
        Some(ArchiveStatus { coordinator: self.feed.is_some(), ..self.listener.status(cluster, cx)? })
    }
}
