//! Walks through an archive, and gives each entry to the followers of its group.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use holdfast_archive::{Archive, Head, Item, LogPosition, LogVisitor, Page, Piece, Plan, Stretch};
use holdfast_machines::ApplyMeta;
use holdfast_machines::ids::RaftGroupId;

use super::holes::Hole;
use super::log_follower::{Context, Follower, Handover};
use super::query::Matcher;
use super::spool::{Scratch, Spool};
use super::state_payloads::StatePayloads;
use super::{HistoryError, Progress};
use crate::restore::Applied;

/// The second walk through one archive.
pub(super) struct Followers<'a, S> {
    pub(super) all: Vec<Follower>,
    /// The places in `all` of those that are not done.
    pub(super) by_group: BTreeMap<RaftGroupId, Vec<usize>>,
    pub(super) matcher: &'a Matcher,
    pub(super) spool: &'a mut Spool<S>,
    pub(super) payloads: &'a mut StatePayloads<S>,
    pub(super) head: &'a Head,
    /// The point from which a successor has continued.
    pub(super) claim: Option<Plan>,
    pub(super) holes: Vec<Hole>,
    /// For the newest messages of all queues together.
    pub(super) memory_left: isize,
    pub(super) progress: Progress,
    pub(super) report: &'a mut dyn FnMut(Progress),
}

impl<S: Scratch> Followers<'_, S> {
    pub(super) fn run(&mut self, archive: &Archive, stretch: Stretch, has_successor: bool) -> Result<(), HistoryError> {
        for (place, follower) in self.all.iter().enumerate() {
            self.by_group.entry(follower.lifetime.group).or_default().push(place);
        }
        archive.walk(stretch, self)?;
        let (head, until_ms) = (self.head, self.matcher.query.until_ms);
        let newest_ms = head.newest.map_or(0, |point| point.time_ms);
        // A former primary has no more entries, once its tail is archived.
        let end_ms = if has_successor || head.ownership.claim().is_some() { newest_ms } else { until_ms };
        for group in Vec::from_iter(self.by_group.keys().copied()) {
            self.each_of(group, |follower, cx| follower.end_with_archive(end_ms, cx))?;
        }
        Ok(())
    }

    fn each_of(
        &mut self,
        group: RaftGroupId,
        mut work: impl FnMut(&mut Follower, &mut Context<'_, S>) -> Result<(), HistoryError>,
    ) -> Result<(), HistoryError> {
        let Self { all, by_group, matcher, spool, payloads, holes, memory_left, head, .. } = self;
        let Some(places) = by_group.get_mut(&group) else { return Ok(()) };
        let mut cx = Context { matcher, spool, payloads, memory_left, head, holes };
        places.iter().try_for_each(|place| work(&mut all[*place], &mut cx))?;
        places.retain(|place| !all[*place].is_done());
        if places.is_empty() {
            by_group.remove(&group);
        }
        Ok(())
    }
}

impl<S: Scratch> LogVisitor for Followers<'_, S> {
    type Error = HistoryError;

    fn wants(&self, group: RaftGroupId) -> bool {
        self.by_group.contains_key(&group)
    }

    fn take(&mut self, Item { group, incarnation, piece }: Item) -> Result<(), HistoryError> {
        let (Piece::Payload { index, payload: bytes }
        | Piece::Entry { index, payload: bytes, .. }
        | Piece::Machine { index, snapshot: bytes, .. }) = &piece;
        self.progress.done += bytes.len() as u64;
        (self.report)(self.progress);
        let inherited = self.claim.as_ref().and_then(|claim| claim.places.get(&group).copied());
        let is_later = |it: &LogPosition| match it.incarnation == incarnation {
            true => it.index < *index,
            false => it.incarnation.counter < incarnation.counter,
        };
        if let Some(place) = inherited.filter(is_later).filter(|_| !matches!(piece, Piece::Payload { .. })) {
            self.each_of(group, |follower, cx| follower.hand_over(place.index, cx))?;
        }
        match piece {
            Piece::Payload { index, payload } => self.payloads.add(index, &payload)?,
            Piece::Entry { index, term, payload } => {
                self.each_of(group, |follower, cx| follower.take_entry(ApplyMeta { index, term }, &payload, cx))?;
            }
            Piece::Machine { index, term, snapshot } => {
                self.each_of(group, |follower, cx| {
                    follower.take_state(
                        incarnation,
                        Applied::restore(group.0, ApplyMeta { index, term }, &snapshot)?,
                        cx,
                    )
                })?;
                self.payloads.clear();
            }
        }
        Ok(())
    }

    fn pass(&mut self, page: &Page) -> Result<ControlFlow<()>, HistoryError> {
        for group in Vec::from_iter(self.by_group.keys().copied()) {
            let handover =
                |it: &Plan| Some(Handover { time_ms: it.point.time_ms, index: it.places.get(&group)?.index });
            let handover = self.claim.as_ref().and_then(handover);
            self.each_of(group, |follower, cx| follower.pass(page, handover, cx))?;
        }
        Ok(if self.by_group.is_empty() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    }
}
