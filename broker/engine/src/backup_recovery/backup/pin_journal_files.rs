//! Pins this member's journal files so that a backup can copy them.
//!
//! This follows the agreement on the backup's log positions (its *cut*), and is called sealing the cut. The pinned
//! files are a *hold*.
//!
//! The member first waits until its replicas have applied their entries up to the cut. These entries are then in the
//! journal. Checkpoints and compaction continue only after the files are held.
//!
//! Reading the files takes long, so another coordinator's barrier may begin meanwhile. Each cut is sealed separately,
//! and the groups' history stays on disk until no barrier needs it. If a coordinator fails before its backup is
//! finished, its hold is released. The same backup can then be requested again.

use bytes::Bytes;
use holdfast_machines::ids::{BootId, MemberId};
use holdfast_machines::time::{Duration, Instant};
use holdfast_replica::group_key;

use super::{Backup, HoldCommand, HoldResult};
use crate::cluster::Cluster;
use crate::cluster::backup_effect_barrier::{Engagement, places_now};
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::network::peers::Peers;
use crate::cluster::replicas::Replicas;
use crate::cx::Cx;
use crate::io::{Output, Severity};
use crate::peer_protocol::backup_barrier::{BarrierMessage, RaftGroupCut};

/// The member waits at most this long until its replicas have applied their entries up to the cut. Then it makes the
/// hold anyway, and replicas that are still behind may be incomplete in the backup. The time is shorter than
/// [`HISTORY_FOR`].
const APPLIED_WITHIN: Duration = Duration::from_secs(10);
/// If the coordinator is silent for this long before its backup is finished, it has failed, and this member releases
/// its hold.
const SILENT_FOR: Duration = Duration::from_secs(10);
/// Until the manifest arrives, the member repeats the description of its hold at this interval. If the backup is over,
/// the answer tells the member to release its files. The interval is long, because the description may have some
/// megabytes.
const SAY_EVERY: Duration = Duration::from_secs(30);

/// The groups' history stays on disk for at most this long while the files are not held yet.
const HISTORY_FOR: Duration = Duration::from_secs(30);
/// The most replicas in one [`BarrierMessage::Terms`].
const TERMS_AT_ONCE: usize = 2_000;

/// The hold that a coordinator asks this member to make.
pub(super) struct HoldRequest {
    pub name: String,
    pub duration: Duration,
}

/// A cut that this member is sealing or has sealed.
pub(crate) struct Sealing {
    barrier: u64,
    coordinator: MemberId,
    /// The coordinator's boot, or `None` if this member is the coordinator.
    run: Option<BootId>,
    hold: String,
    hold_for: Duration,
    places: Vec<RaftGroupCut>,
    until: Instant,
    ordered: bool,
    /// Whether the files are held, or cannot be held.
    settled: bool,
    part: Option<Result<Bytes, String>>,
    /// When the description of the hold was last sent to the coordinator.
    said_at: Instant,
    /// Whether nothing is left to do: the manifest is stored, or nothing is held.
    done: bool,
}

impl Sealing {
    /// Tells whether the groups' history must stay on disk, because the files are not held yet.
    pub(super) fn needs_history(&self) -> bool {
        !self.settled && !self.done
    }
}

/// Tells whether the coordinator has restarted, has left, or was silent for too long.
fn has_ended(sealing: &Sealing, me: MemberId, peers: &Peers, cx: &Cx) -> bool {
    let is_gone = |peer: &crate::cluster::network::peers::Peer| {
        Some(peer.boot) != sealing.run || cx.now.since(peer.last_heard()) >= SILENT_FOR
    };
    !sealing.done && sealing.coordinator != me && peers.get(sealing.coordinator).is_none_or(is_gone)
}

fn is_behind(place: &RaftGroupCut, replicas: &Replicas) -> bool {
    replicas.hosts().is_some_and(|host| {
        host.key(place.group) == Some(group_key(place.group, place.incarnation))
            && host.machine(place.group).is_some()
            && (host.applied(place.group) < place.index || host.awaits_snapshot(place.group))
    })
}

impl Backup {
    /// Answers a coordinator that asks about the groups led here.
    pub(super) fn barrier_asked(
        &self,
        from: MemberId,
        barrier: u64,
        round: u32,
        closes: bool,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let now = cx.now;
        let answer = match cluster.effect_barrier.engage(from, barrier, now) {
            Engagement::Over => return,
            Engagement::Busy => {
                BarrierMessage::Answer { barrier, round, busy: true, led: Vec::new(), groups: Vec::new() }
            }
            Engagement::Taken => {
                if let Some(host) = cluster.replicas.hosts_mut() {
                    host.keep_history(now + HISTORY_FOR, now);
                }
                if closes && !cluster.effect_barrier.close(now) {
                    return self.barrier_ended(barrier, cluster, cx);
                }
                let terms = cluster.effect_barrier.replica_terms(&cluster.replicas);
                let (led, groups) = if closes {
                    cluster.effect_barrier.recorded_places(&cluster.replicas, &cluster.leaders, &terms, cx)
                } else {
                    (places_now(&cluster.replicas, &cluster.leaders, &terms, cx), Vec::new())
                };
                for replicas in terms.chunks(TERMS_AT_ONCE).map(<[_]>::to_vec) {
                    let part = BarrierMessage::Terms { barrier, round, replicas };
                    cluster.network.send_or_take(from, PeerMessage::Barrier(part), cx);
                }
                BarrierMessage::Answer { barrier, round, busy: false, led, groups }
            }
        };
        cluster.network.send_or_take(from, PeerMessage::Barrier(answer), cx);
    }

    /// Called when an attempt of a barrier has failed to make a cut. Opens the effect barrier, so that this member
    /// sends the effects that the effect barrier held back.
    pub(super) fn barrier_ended(&self, barrier: u64, cluster: &mut Cluster, cx: &Cx) {
        if cluster.effect_barrier.end(barrier) {
            self.forget_history(cluster, cx);
        }
    }

    /// Lets checkpoints and compaction continue, unless another barrier still needs the groups' history. Without it, a
    /// file might contain only a state from after the cut.
    pub(super) fn forget_history(&self, cluster: &mut Cluster, cx: &Cx) {
        let now = cx.now;
        if cluster.effect_barrier.is_engaged(now) || self.sealings.iter().any(Sealing::needs_history) {
            return;
        }
        if let Some(host) = cluster.replicas.hosts_mut() {
            host.keep_history(now, now);
        }
    }

    fn sealing(&mut self, barrier: u64) -> Option<&mut Sealing> {
        self.sealings.iter_mut().find(|sealing| sealing.barrier == barrier)
    }

    /// Begins to seal a cut. The coordinator repeats its message until this member has answered.
    pub(super) fn seal(
        &mut self,
        from: MemberId,
        barrier: u64,
        hold: HoldRequest,
        places: Vec<RaftGroupCut>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        cluster.effect_barrier.end(barrier);
        if let Some(sealing) = self.sealing(barrier) {
            if let Some(part) = sealing.part.clone() {
                cluster.network.send_or_take(from, PeerMessage::Barrier(BarrierMessage::Sealed { barrier, part }), cx);
            }
            return;
        }
        // A coordinator has one barrier at a time, so its earlier barrier is over. Another coordinator may also have
        // failed during a backup of the same name, which was then requested again from this coordinator. If the other
        // coordinator is suspected, give up its hold now.
        let silent: Vec<MemberId> =
            cluster.network.peers.iter().filter(|(_, peer)| peer.suspected).map(|(id, _)| id).collect();
        self.let_go(|it| it.coordinator == from || (it.hold == hold.name && silent.contains(&it.coordinator)), cx);
        self.sealings.push(Sealing {
            barrier,
            coordinator: from,
            run: cluster.network.peers.get(from).map(|peer| peer.boot),
            hold: hold.name,
            hold_for: hold.duration,
            places,
            until: cx.now + APPLIED_WITHIN,
            ordered: false,
            settled: false,
            part: None,
            said_at: cx.now,
            done: false,
        });
        self.drive_sealing(cluster, cx);
    }

    /// Forgets the sealings selected by `is_over`. Releases the files of incomplete backups.
    fn let_go(&mut self, is_over: impl Fn(&Sealing) -> bool, cx: &mut Cx) {
        let (over, rest) = std::mem::take(&mut self.sealings).into_iter().partition(is_over);
        self.sealings = rest;
        let unfinished = Vec::into_iter(over).filter(|sealing: &Sealing| sealing.ordered && !sealing.done);
        for Sealing { barrier, hold, .. } in unfinished {
            cx.event(Severity::Warning, format!("the backup '{hold}' was not finished: releasing its files"));
            cx.outputs.push_back(Output::Hold(HoldCommand::Release { barrier, hold }));
        }
    }

    /// Gives up sealings whose coordinators have failed. Orders the files to be held once all replicas here have
    /// applied their entries up to the cut.
    pub(crate) fn drive_sealing(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        if self.sealings.is_empty() {
            return;
        }
        let ended: Vec<u64> = self
            .sealings
            .iter()
            .filter(|it| has_ended(it, cluster.me(), &cluster.network.peers, cx))
            .map(|it| it.barrier)
            .collect();
        if !ended.is_empty() {
            self.let_go(|sealing| ended.contains(&sealing.barrier), cx);
        }
        let mut sealings = std::mem::take(&mut self.sealings);
        for sealing in sealings.iter_mut().filter(|sealing| !sealing.ordered) {
            if cx.now < sealing.until && sealing.places.iter().any(|place| is_behind(place, &cluster.replicas)) {
                continue;
            }
            sealing.ordered = true;
            let expires_at_ms = cx.wall_ms + sealing.hold_for.as_millis() as u64;
            let (barrier, hold, places) = (sealing.barrier, sealing.hold.clone(), std::mem::take(&mut sealing.places));
            let member = cx.config.name.clone();
            cx.outputs.push_back(Output::Hold(HoldCommand::Make { barrier, hold, member, expires_at_ms, places }));
        }
        let now = cx.now;
        let mut unheard = Vec::new();
        for sealing in sealings.iter_mut().filter(|it| !it.done && now.since(it.said_at) >= SAY_EVERY) {
            if let Some(part) = sealing.part.clone() {
                sealing.said_at = now;
                unheard.push((sealing.coordinator, BarrierMessage::Sealed { barrier: sealing.barrier, part }));
            }
        }
        self.sealings = sealings;
        for (coordinator, message) in unheard {
            cluster.network.send_or_take(coordinator, PeerMessage::Barrier(message), cx);
        }
    }

    pub(super) fn release_hold(&mut self, barrier: u64, named: String, cx: &mut Cx) {
        let hold = match self.sealing(barrier) {
            None => named,
            Some(sealing) => {
                (sealing.part, sealing.done) = (None, true);
                sealing.hold.clone()
            }
        };
        if !hold.is_empty() {
            cx.outputs.push_back(Output::Hold(HoldCommand::Release { barrier, hold }));
        }
    }

    /// Stores the manifest, which completes this member's part of the backup. Refuses if the member has released the
    /// files already, for example because it restarted before it had the manifest.
    pub(super) fn store_manifest(
        &mut self,
        from: MemberId,
        barrier: u64,
        hold: String,
        manifest: Bytes,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if self.sealing(barrier).is_some() {
            return cx.outputs.push_back(Output::Hold(HoldCommand::Store { barrier, hold, manifest }));
        }
        let outcome = Err("it holds nothing for this backup any more".to_owned());
        cluster.network.send_or_take(from, PeerMessage::Barrier(BarrierMessage::Stored { barrier, outcome }), cx);
    }

    pub(crate) fn handle_hold_result(&mut self, result: HoldResult, cluster: &mut Cluster, cx: &mut Cx) {
        let now = cx.now;
        match result {
            HoldResult::Held { barrier } => {
                if let Some(sealing) = self.sealing(barrier) {
                    sealing.settled = true;
                    self.forget_history(cluster, cx);
                }
            }
            HoldResult::Described { barrier, part } => {
                let Some(sealing) = self.sealing(barrier) else { return };
                (sealing.part, sealing.said_at, sealing.done) = (Some(part.clone()), now, part.is_err());
                sealing.settled = true;
                let (to, hold) = (sealing.coordinator, sealing.hold.clone());
                if let Err(why) = &part {
                    self.forget_history(cluster, cx);
                    cx.event(Severity::Warning, format!("the backup '{hold}' has no files of this member: {why}"));
                }
                cluster.network.send_or_take(to, PeerMessage::Barrier(BarrierMessage::Sealed { barrier, part }), cx);
            }
            HoldResult::Stored { barrier, outcome } => {
                let Some(sealing) = self.sealing(barrier) else { return };
                if outcome.is_ok() {
                    // The coordinator has the description, so free its memory.
                    (sealing.part, sealing.done) = (None, true);
                }
                let to = sealing.coordinator;
                cluster.network.send_or_take(to, PeerMessage::Barrier(BarrierMessage::Stored { barrier, outcome }), cx);
            }
        }
    }
}
