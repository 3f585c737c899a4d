//! Coordinates a cluster-wide backup from the member that received the backup request.
//!
//! The members agree on consistent Raft log positions, pin the files that contain those positions, and store the
//! backup's manifest.
//!
//! Attempts at the barrier are repeated until one gives such positions (a *cut*). Pinning the files is called *sealing*
//! the cut. Every disk stores the manifest.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::time::{Duration, Instant};
use holdfast_manifests::manifest::{Cut, Manifest, MemberPart, MissingRaftGroup};

use super::attempt::{Attempt, Step, View};
use super::pin_journal_files::HoldRequest;
use super::{Backup, BarrierReport};
use crate::api::backup_barrier::BarrierRequest;
use crate::api::{AdminError, AdminErrorKind, AdminReply, refused};
use crate::cluster::Cluster;
use crate::cluster::membership::member_list::MemberView;
use crate::cluster::network::Network;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::pending_admin_requests::need_metadata;
use crate::cx::Cx;
use crate::io::{AdminRequestId, Output, Severity};
use crate::peer_protocol::backup_barrier::{BarrierMessage, LedRaftGroupPlace, RaftGroupCut};

/// After this many attempts, the caller gets an error. An attempt fails if a group has no leader with a majority in
/// time, or if its leader keeps changing.
const ATTEMPTS: u32 = 3;
/// The longest time for which a request can ask members to hold files. The hold can be renewed.
const LONGEST_HOLD: Duration = Duration::from_secs(24 * 3600);
/// The most groups that an error names.
const NAMED: usize = 5;
/// The longest name of a backup. A directory has the same name.
const NAME_BYTES: usize = 64;
/// This many members must hold a group completely, unless it has only one replica.
const COPIES: usize = 2;
/// A message is repeated at this interval to members that have not answered it.
const BROADCAST_EVERY: Duration = Duration::from_secs(1);
/// All members must store the manifest, a small file, within this time.
const STORED_WITHIN: Duration = Duration::from_secs(30);

/// A barrier that this member coordinates.
pub(crate) struct Coordination {
    request: AdminRequestId,
    id: String,
    hold: Duration,
    allow_partial: bool,
    attempts: u32,
    phase: Phase,
}

enum Phase {
    Cutting(Attempt),
    Sealing(Seals),
    Storing(Seals, Box<BarrierReport>, Bytes),
}

/// The phase from the cut until all members have stored the manifest.
struct Seals {
    barrier: u64,
    places: Vec<RaftGroupCut>,
    missing: BTreeSet<RaftGroupId>,
    pause: Duration,
    taken_at_ms: u64,
    since: Instant,
    told_at: Instant,
    /// Members that have not answered yet.
    waiting: BTreeSet<MemberId>,
    parts: BTreeMap<MemberId, MemberPart>,
    /// Members that hold no files for the backup, by name, with the reasons.
    failed: BTreeMap<String, String>,
}

impl Coordination {
    fn barrier(&self) -> u64 {
        match &self.phase {
            Phase::Cutting(attempt) => attempt.barrier,
            Phase::Sealing(seals) | Phase::Storing(seals, ..) => seals.barrier,
        }
    }

    fn end(&self, places: Vec<RaftGroupCut>) -> BarrierMessage {
        let (hold, hold_ms) = (self.id.clone(), self.hold.as_millis() as u64);
        BarrierMessage::End { barrier: self.barrier(), hold, hold_ms, cut: places }
    }
}

/// Tells whether a name is safe to use for a directory.
#[must_use]
pub fn is_hold_name(name: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    name.len() <= NAME_BYTES
        && name.bytes().all(fits)
        && name.bytes().next().is_some_and(|first| first.is_ascii_alphanumeric())
}

/// Describes the groups by their queues. At most [`NAMED`] groups are named.
fn groups_in_words(groups: &[RaftGroupId], member_view: MemberView<'_>) -> String {
    let word = |group: &RaftGroupId| match member_view.queue_names(*group).as_slice() {
        [] if *group == RaftGroupId::META => "group 0 (the metadata)".to_owned(),
        [] => format!("group {group}"),
        names => format!("group {group} ({})", names.join(", ")),
    };
    let named: Vec<String> = groups.iter().take(NAMED).map(word).collect();
    match groups.len().saturating_sub(NAMED) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

/// Sends a message to every member, including this one.
fn broadcast(message: &BarrierMessage, metadata: Option<&MetaMachine>, network: &mut Network, cx: &mut Cx) {
    let members: BTreeSet<MemberId> =
        metadata.map(|meta| meta.members().map(|(member, _)| member).collect()).unwrap_or_default();
    send_to(members, message, network, cx);
}

fn send_to(members: BTreeSet<MemberId>, message: &BarrierMessage, network: &mut Network, cx: &mut Cx) {
    for member in members {
        network.send_or_take(member, PeerMessage::Barrier(message.clone()), cx);
    }
}

/// The fields of a [`BarrierMessage::Answer`].
struct BarrierResponse {
    barrier: u64,
    round: u32,
    busy: bool,
    led: Vec<LedRaftGroupPlace>,
    groups: Vec<RaftGroupId>,
}

impl Backup {
    /// The request is answered when the barrier has ended.
    pub(crate) fn begin_barrier(
        &mut self,
        request: AdminRequestId,
        wanted: BarrierRequest,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), AdminError> {
        let BarrierRequest { id, hold_seconds, allow_partial } = wanted;
        if !is_hold_name(&id) {
            let hint = "use at most 64 letters, digits, hyphens, underscores and dots";
            return Err(refused(AdminErrorKind::BadRequest, format!("'{id}' cannot name a backup"), hint));
        }
        let hold = Duration::from_secs(hold_seconds.min(LONGEST_HOLD.as_secs() + 1));
        if hold.is_zero() || hold > LONGEST_HOLD {
            let error = format!("a hold of {hold_seconds} seconds is not possible");
            return Err(refused(AdminErrorKind::BadRequest, error, "ask for 1 to 86400; it can be renewed"));
        }
        need_metadata(cluster.metadata())?;
        if !cluster.lease_fresh(cx) {
            let error = "this member's metadata may be stale";
            return Err(refused(AdminErrorKind::Unavailable, error, "retry shortly, or ask another member"));
        }
        if let Some(other) = &self.coordination {
            let error = format!("the barrier '{}' is under way", other.id);
            return Err(refused(AdminErrorKind::Conflict, error, "wait until it is done"));
        }
        let phase = Phase::Cutting(Attempt::new(cx.rng.next_u64(), allow_partial, cx.now));
        self.coordination = Some(Coordination { request, id, hold, allow_partial, attempts: 1, phase });
        self.drive_barrier(cluster, cx);
        Ok(())
    }

    pub(crate) fn barrier_message(
        &mut self,
        from: MemberId,
        message: BarrierMessage,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        match message {
            BarrierMessage::Ask { barrier, round, closes } => {
                self.barrier_asked(from, barrier, round, closes, cluster, cx)
            }
            BarrierMessage::Answer { barrier, round, busy, led, groups } => {
                self.barrier_answered(from, BarrierResponse { barrier, round, busy, led, groups }, cluster, cx);
            }
            BarrierMessage::Terms { barrier, round, replicas } => {
                if let Some(Coordination { phase: Phase::Cutting(attempt), .. }) = &mut self.coordination
                    && attempt.barrier == barrier
                {
                    attempt.terms_reported(from, round, replicas);
                }
            }
            BarrierMessage::End { barrier, cut, .. } if cut.is_empty() => self.barrier_ended(barrier, cluster, cx),
            BarrierMessage::End { barrier, hold, hold_ms, cut } => {
                let hold = HoldRequest { name: hold, duration: Duration::from_millis(hold_ms) };
                self.seal(from, barrier, hold, cut, cluster, cx)
            }
            BarrierMessage::Sealed { barrier, part } => self.sealed(from, barrier, part, cluster, cx),
            BarrierMessage::Manifest { barrier, hold, manifest } => {
                self.store_manifest(from, barrier, hold, manifest, cluster, cx)
            }
            BarrierMessage::Stored { barrier, outcome } => self.manifest_stored(from, barrier, outcome, cluster, cx),
            BarrierMessage::Release { barrier, hold } => self.release_hold(barrier, hold, cx),
        }
    }

    fn barrier_answered(&mut self, from: MemberId, response: BarrierResponse, cluster: &mut Cluster, cx: &mut Cx) {
        let BarrierResponse { barrier, round, busy, led, groups } = response;
        let Some(Coordination { phase: Phase::Cutting(attempt), .. }) = self.coordination.as_mut() else {
            return;
        };
        if attempt.barrier != barrier {
            return;
        }
        if busy {
            let error =
                format!("member '{}' takes part in another barrier", cluster.member_view().name_or_number(from));
            let hint = "wait until it is done; a barrier without a coordinator ends within 10 seconds";
            return self.fail_barrier(refused(AdminErrorKind::Conflict, error, hint), cluster, cx);
        }
        attempt.answered(from, round, led, groups);
        self.drive_barrier(cluster, cx);
    }

    /// Continues the barrier that this member coordinates.
    pub(crate) fn drive_barrier(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        match self.coordination.as_ref().map(|own| &own.phase) {
            None => {}
            Some(Phase::Cutting(_)) => self.drive_attempt(cluster, cx),
            Some(Phase::Sealing(_) | Phase::Storing(..)) => self.drive_seals(cluster, cx),
        }
    }

    fn drive_attempt(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(meta) = cluster.metadata() else {
            let error = "this member has lost its metadata";
            return self.fail_barrier(refused(AdminErrorKind::Unavailable, error, "ask another member"), cluster, cx);
        };
        let groups: BTreeSet<RaftGroupId> =
            meta.groups().map(|(group, _)| group).filter(|group| *group != RaftGroupId::META).collect();
        let live = cluster.member_view().live_members();
        let (now, applied, taken_at_ms) = (cx.now, cluster.freshness.applied(), cx.wall_ms);
        let Some(own) = self.coordination.as_mut() else { return };
        let Phase::Cutting(attempt) = &mut own.phase else { return };
        match attempt.next(now, &View { groups: &groups, applied, live: &live }) {
            Step::Wait => {}
            Step::Ask { round, closes } => {
                let barrier = attempt.barrier;
                broadcast(
                    &BarrierMessage::Ask { barrier, round, closes },
                    cluster.replicas.metadata(),
                    &mut cluster.network,
                    cx,
                );
            }
            Step::Cut { places, pause } => {
                let (barrier, missing) = (attempt.barrier, std::mem::take(&mut attempt.missing));
                own.phase = Phase::Sealing(Seals {
                    barrier,
                    places: places.clone(),
                    missing,
                    pause,
                    taken_at_ms,
                    since: now,
                    told_at: now,
                    waiting: live,
                    parts: BTreeMap::new(),
                    failed: BTreeMap::new(),
                });
                let end = own.end(places);
                broadcast(&end, cluster.replicas.metadata(), &mut cluster.network, cx);
            }
            Step::GiveUp { why, groups } => self.give_attempt_up(&why, &groups, cluster, cx),
        }
    }

    fn give_attempt_up(&mut self, why: &str, groups: &[RaftGroupId], cluster: &mut Cluster, cx: &mut Cx) {
        let groups = groups_in_words(groups, cluster.member_view());
        let now = cx.now;
        let Some(own) = self.coordination.as_ref() else { return };
        let (tried, allow_partial, end) = (own.attempts, own.allow_partial, own.end(Vec::new()));
        let text = format!("the barrier '{}' could not be recorded in {groups}: {why}", own.id);
        cx.event(Severity::Warning, text.clone());
        if tried >= ATTEMPTS {
            let hint = "see GET /v1/groups: if these groups have a quorum, retry when the members are less busy; \
                        if not, allowPartial leaves them out of the backup";
            return self.fail_barrier(refused(AdminErrorKind::Unavailable, text, hint), cluster, cx);
        }
        broadcast(&end, cluster.replicas.metadata(), &mut cluster.network, cx);
        let barrier = cx.rng.next_u64();
        if let Some(own) = self.coordination.as_mut() {
            own.attempts += 1;
            own.phase = Phase::Cutting(Attempt::new(barrier, allow_partial, now));
        }
    }

    /// Called when a member has sealed the cut, or reports why it cannot.
    fn sealed(
        &mut self,
        from: MemberId,
        barrier: u64,
        part: Result<Bytes, String>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let name = cluster.member_view().name_or_number(from);
        let (seals, is_open) = match self.coordination.as_mut().map(|own| &mut own.phase) {
            Some(Phase::Sealing(seals)) => (Some(seals), true),
            Some(Phase::Storing(seals, ..)) => (Some(seals), false),
            _ => (None, false),
        };
        let seals = seals.filter(|seals| seals.barrier == barrier);
        let counts = seals.as_ref().is_some_and(|seals| seals.parts.contains_key(&from));
        let Some(seals) = seals.filter(|seals| is_open && seals.waiting.contains(&from)) else {
            if !counts && part.is_ok() {
                // The member answered too late, so the backup does not include it. The message needs no name of the
                // hold, because the member knows it.
                let release = BarrierMessage::Release { barrier, hold: String::new() };
                cluster.network.send_or_take(from, PeerMessage::Barrier(release), cx);
            }
            return;
        };
        seals.waiting.remove(&from);
        let read = |part: Bytes| serde_json::from_slice(&part).map_err(|error| format!("invalid response: {error}"));
        match part.and_then(read) {
            Ok(part) => drop(seals.parts.insert(from, part)),
            Err(why) => {
                seals.failed.insert(name.clone(), why.clone());
                cx.event(Severity::Warning, format!("member '{name}' has no files for the backup: {why}"));
            }
        }
        self.drive_seals(cluster, cx);
    }

    fn manifest_stored(
        &mut self,
        from: MemberId,
        barrier: u64,
        outcome: Result<(), String>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let name = cluster.member_view().name_or_number(from);
        let Some(Coordination { phase: Phase::Storing(seals, ..), .. }) = self.coordination.as_mut() else {
            return;
        };
        if seals.barrier != barrier {
            return;
        }
        match outcome {
            Ok(()) => drop(seals.waiting.remove(&from)),
            Err(why) => {
                let error = format!("member '{name}' cannot store the manifest: {why}");
                return self.fail_barrier(
                    refused(AdminErrorKind::Unavailable, error, "check its disk, then try again"),
                    cluster,
                    cx,
                );
            }
        }
        self.drive_seals(cluster, cx);
    }

    /// Continues once all live members have answered the cut, and later once all that hold files have stored the
    /// manifest. Until then, repeats the message.
    fn drive_seals(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let (now, live) = (cx.now, cluster.member_view().live_members());
        let Some(own) = self.coordination.as_mut() else { return };
        let hold = own.hold;
        match &mut own.phase {
            Phase::Cutting(_) => {}
            Phase::Sealing(seals) => {
                seals.waiting.retain(|member| live.contains(member));
                if seals.waiting.is_empty() {
                    return self.make_manifest(cluster, cx);
                }
                if now.since(seals.since) >= hold {
                    let error = "the hold ended before all members had read their pinned files";
                    return self.fail_barrier(
                        refused(AdminErrorKind::Unavailable, error, "ask for a longer hold"),
                        cluster,
                        cx,
                    );
                }
                if now.since(seals.told_at) >= BROADCAST_EVERY {
                    seals.told_at = now;
                    let (waiting, places) = (seals.waiting.clone(), seals.places.clone());
                    let end = own.end(places);
                    send_to(waiting, &end, &mut cluster.network, cx);
                }
            }
            Phase::Storing(seals, report, manifest) => {
                if seals.waiting.is_empty() {
                    let report = std::mem::take(report);
                    if let Some(own) = self.coordination.take() {
                        cx.outputs.push_back(Output::AdminReply {
                            request: own.request,
                            reply: Ok(AdminReply::Barrier(report)),
                        });
                    }
                    return;
                }
                if now.since(seals.since) >= STORED_WITHIN {
                    let error = "not every member stored the manifest in time";
                    return self.fail_barrier(refused(AdminErrorKind::Unavailable, error, "try again"), cluster, cx);
                }
                if now.since(seals.told_at) >= BROADCAST_EVERY {
                    seals.told_at = now;
                    let (barrier, waiting, manifest) = (seals.barrier, seals.waiting.clone(), manifest.clone());
                    let hold = own.id.clone();
                    send_to(waiting, &BarrierMessage::Manifest { barrier, hold, manifest }, &mut cluster.network, cx);
                }
            }
        }
    }

    fn make_manifest(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let now = cx.now;
        let Some(mut own) = self.coordination.take() else { return };
        let Phase::Sealing(mut seals) = own.phase else { return };
        let copies_of = |place: &RaftGroupCut| {
            let voters =
                cluster.metadata().and_then(|meta| meta.group(place.group)).map_or(1, |info| info.voters.len());
            (place.group, voters.min(COPIES))
        };
        let copies = seals.places.iter().map(copies_of).collect();
        let missing = seals.missing.iter();
        let missing = missing
            .map(|group| MissingRaftGroup { group: group.0, queues: cluster.member_view().queue_names(*group) })
            .collect();
        let membership = cluster.local.identity().membership.as_ref();
        let cut = Cut {
            id: &own.id,
            cluster_id: membership.map_or("", |own| &own.cluster_id),
            cluster_epoch: membership.map_or(1, |own| own.cluster_epoch),
            taken_at_ms: seals.taken_at_ms,
            pause_ms: seals.pause.as_millis() as u64,
            places: &seals.places,
            missing,
            copies: &copies,
        };
        let made = Manifest::of(&cut, seals.parts.values().cloned().collect());
        let barrier = seals.barrier;
        let manifest = match made {
            Ok(manifest) => manifest,
            Err((group, why)) => {
                let failed: String =
                    seals.failed.iter().map(|(name, why)| format!("; {name} holds nothing: {why}")).collect();
                let text = format!(
                    "the backup '{}' lacks {}: {why}{failed}",
                    own.id,
                    groups_in_words(&[group], cluster.member_view())
                );
                own.phase = Phase::Sealing(seals);
                self.coordination = Some(own);
                return self.fail_barrier(
                    refused(AdminErrorKind::Unavailable, text, "try again once its members are up"),
                    cluster,
                    cx,
                );
            }
        };
        let (file, sha256) = manifest.to_file();
        let report = BarrierReport { places: std::mem::take(&mut seals.places), manifest_sha256: sha256, manifest };
        seals.waiting = seals.parts.keys().copied().collect();
        (seals.since, seals.told_at) = (now, now);
        let (holders, hold) = (seals.waiting.clone(), own.id.clone());
        own.phase = Phase::Storing(seals, Box::new(report), file.clone());
        self.coordination = Some(own);
        send_to(holders, &BarrierMessage::Manifest { barrier, hold, manifest: file }, &mut cluster.network, cx);
    }

    /// Ends the barrier with an error. The members open their effect barriers and release their files.
    fn fail_barrier(&mut self, error: AdminError, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(own) = self.coordination.take() else { return };
        broadcast(&own.end(Vec::new()), cluster.replicas.metadata(), &mut cluster.network, cx);
        if !matches!(own.phase, Phase::Cutting(_)) {
            broadcast(
                &BarrierMessage::Release { barrier: own.barrier(), hold: own.id.clone() },
                cluster.replicas.metadata(),
                &mut cluster.network,
                cx,
            );
        }
        cx.outputs.push_back(Output::AdminReply { request: own.request, reply: Err(error) });
    }
}
