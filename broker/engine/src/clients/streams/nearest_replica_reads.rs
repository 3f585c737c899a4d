//! Fetches a stream's messages from the nearest replica.
//!
//! It prefers this member's replica, then one in the same zone, then the leader's, then any other. Readers that want
//! the same messages share one fetch.

use std::collections::BTreeSet;

use holdfast_machines::ids::MemberId;
use holdfast_machines::time::{Duration, Instant};

use super::StreamReaderId;
use super::cursors::StreamSource;
use super::local_replica_reads::{can_serve, own_stream};
use super::read_cache::read_bytes;
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::peer_protocol::stream_reads::{RangeRequest, RangeStart, ReaderMessage, RecordRange, StreamId};

/// The most fetches that wait for one member's disk or link. Each may bring more than a MiB.
const FETCHES_AT_ONCE: usize = 8;
/// A follower learns of a commit a little later than the leader's readers. It is given this time to catch up.
const CATCH_UP_WITHIN: Duration = Duration::from_millis(50);
/// After this time, another replica is asked. A late answer still counts.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// How long a member is not asked after it has said that it cannot give the messages.
const AVOIDED_FOR: Duration = Duration::from_millis(200);

pub(super) struct Fetch {
    of: MemberId,
    since: Instant,
    pub waiting: BTreeSet<StreamReaderId>,
}

/// The other members with a replica that can be reached, the best first.
fn peers_with(stream: StreamId, cluster: &Cluster) -> Vec<MemberId> {
    let Some((meta, info)) = cluster.metadata().and_then(|meta| Some((meta, meta.group(stream.group)?))) else {
        return Vec::new();
    };
    let leader = cluster.leaders.leader_of(stream.group);
    let zone_of = |member| meta.member(member).map(|info| &info.zone).filter(|zone| !zone.is_empty());
    let is_near = |member| zone_of(member).is_some() && zone_of(member) == zone_of(cluster.me());
    let mut members: Vec<MemberId> = info.voters.iter().map(|replica| replica.member).chain(leader).collect();
    members.retain(|member| *member != cluster.me() && cluster.network.peers.is_reachable(*member));
    members.sort_by_key(|member| (!is_near(*member), Some(*member) != leader));
    members
}

impl StreamSource {
    /// Gets the messages from `place` on into the cache, and wakes `who` then, or when it should try again.
    pub(super) fn fetch(&mut self, who: StreamReaderId, place: RangeStart, cluster: &mut Cluster, cx: &mut Cx) {
        if let Some(fetch) = self.fetches.get_mut(&place) {
            fetch.waiting.insert(who);
            return;
        }
        let Some(feed) = self.watched.get_mut(&place.stream) else { return };
        let (me, now) = (cluster.me(), cx.now);
        let replica = own_stream(place.stream, cluster);
        let is_here = replica.is_some_and(|stream| can_serve(stream, &place));
        if is_here {
            feed.behind_since = None;
        } else if replica.is_some() && now.since(*feed.behind_since.get_or_insert(now)) < CATCH_UP_WITHIN {
            feed.waiting.insert(who);
            return self.ready_readers.stall(who);
        }
        feed.avoided.retain(|_, until| now < *until);
        let is_usable = |member: &MemberId| !feed.avoided.contains_key(member);
        let own = Some(me).filter(|me| is_here && is_usable(me));
        let Some(of) = own.or_else(|| peers_with(place.stream, cluster).into_iter().find(is_usable)) else {
            return self.ready_readers.stall(who);
        };
        let wanted = RangeRequest {
            place: place.clone(),
            end: feed.end.at(place.isolation),
            max_bytes: read_bytes(self.busy_readers, cx),
        };
        // Readers at the end must not wait for those that wait for the disk.
        if of == me && self.read_at_once(&wanted, cluster, cx) {
            return self.ready_readers.wake(who);
        }
        if self.fetches.values().filter(|fetch| fetch.of == of).count() >= FETCHES_AT_ONCE {
            return self.next_to_fetch.push(who);
        }
        self.fetches.insert(place, Fetch { of, since: now, waiting: BTreeSet::from([who]) });
        cluster.network.send_or_take(of, PeerMessage::Stream(ReaderMessage::Read(wanted)), cx);
    }

    /// Fetches what follows the cached messages at `place`, while their reader is busy with them.
    pub(super) fn read_ahead(&mut self, who: StreamReaderId, place: &RangeStart, cluster: &mut Cluster, cx: &mut Cx) {
        let end = self.watched.get(&place.stream).map_or(0, |feed| feed.end.at(place.isolation));
        // Readers that already wait must find a free fetch.
        if self.fetches.len() < FETCHES_AT_ONCE / 2
            && let Some(next) = self.cache.lacking_ahead(place, self.busy_readers, cx).filter(|next| next.from < end)
        {
            self.fetch(who, next, cluster, cx);
        }
    }

    pub(super) fn fetched(&mut self, range: RecordRange, cx: &Cx) {
        self.end_fetch(&range.place);
        if self.watched.contains_key(&range.place.stream) && range.place.from < range.to {
            self.cache.insert(range, cx);
        }
    }

    pub(super) fn not_fetched(&mut self, place: &RangeStart, of: MemberId, now: Instant) {
        if self.fetches.get(place).is_some_and(|fetch| fetch.of == of) {
            self.give_up(place, of, now + AVOIDED_FOR);
        }
    }

    fn give_up(&mut self, place: &RangeStart, of: MemberId, avoided_until: Instant) {
        if let Some(feed) = self.watched.get_mut(&place.stream) {
            feed.avoided.insert(of, avoided_until);
        }
        self.end_fetch(place);
    }

    fn end_fetch(&mut self, place: &RangeStart) {
        if let Some(fetch) = self.fetches.remove(place) {
            self.ready_readers.wake_all(std::mem::take(&mut self.next_to_fetch));
            self.ready_readers.wake_all(fetch.waiting);
        }
    }

    pub(super) fn tick_fetches(&mut self, cluster: &Cluster, now: Instant) {
        let is_away = |member| member != cluster.me() && !cluster.network.peers.is_reachable(member);
        let failed = self.fetches.iter().filter(|(_, it)| is_away(it.of) || now.since(it.since) >= ANSWER_WITHIN);
        for (place, of) in failed.map(|(place, fetch)| (place.clone(), fetch.of)).collect::<Vec<_>>() {
            self.give_up(&place, of, now + ANSWER_WITHIN);
        }
    }
}
