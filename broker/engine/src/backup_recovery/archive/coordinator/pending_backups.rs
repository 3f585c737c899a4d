//! Tracks pending requests to create or release a backup in object storage (the backup archive).
//!
//! A request is pending until the archive has recorded it. A released backup is no longer retained.
//!
//! Pending requests are not replicated: callers repeat them.

use std::collections::BTreeMap;

use holdfast_archive::{Backup, Head, Page, PageDraft, PointRef};
use holdfast_machines::time::{Duration, Instant};

use super::main_loop::ListedPoints;
use super::status::{named_queues, point_of};
use crate::api::{AdminError, AdminErrorKind, AdminReply, refused};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::{AdminRequestId, Severity};
use crate::stats::{ArchiveBackup, NamedQueues};

/// Each member has the names of all backups in memory, and shows them in its health.
const MAX_BACKUPS: usize = 2_000;
const MAX_NAME_BYTES: usize = 253;
const RELEASED_WITHIN: Duration = Duration::from_secs(8);

struct PendingBackup {
    allow_partial: bool,
    /// Its base is one that this page or a later one completes.
    from_page: u64,
    /// The number of the first cut that was begun after the request.
    from_cut: u64,
}

#[derive(Default)]
pub(super) struct PendingBackups {
    pending: BTreeMap<String, PendingBackup>,
    /// Each with the requests that wait for it, and their deadlines.
    releases: BTreeMap<String, Vec<(AdminRequestId, Instant)>>,
    /// Of the backups that this coordinator has made: the number of queues, and those behind.
    details: BTreeMap<String, (u64, NamedQueues)>,
}

impl PendingBackup {
    fn has_base(&self, head: &Head) -> bool {
        head.bases.last().is_some_and(|base| base.complete.page >= self.from_page)
    }

    fn point(&self, head: &Head, listed: &ListedPoints) -> Option<PointRef> {
        let first = head.bases.last().filter(|_| self.has_base(head))?.complete.point;
        let fits =
            |listed: Option<(PointRef, u64)>| listed.filter(|(mark, cut)| mark.point >= first && *cut >= self.from_cut);
        fits(listed.exact).or(fits(listed.newest).filter(|_| self.allow_partial)).map(|(mark, _)| mark)
    }
}

pub(super) fn check_name(name: &str) -> Result<(), AdminError> {
    if name.is_empty() || name.len() > MAX_NAME_BYTES || name.chars().any(char::is_control) {
        let error = format!("the name of a backup has 1 to {MAX_NAME_BYTES} bytes, and no control characters");
        return Err(refused(AdminErrorKind::BadRequest, error, ""));
    }
    Ok(())
}

impl PendingBackups {
    pub(super) fn is_making(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(super) fn wants_base(&self, head: &Head) -> bool {
        !head.is_making_base() && self.pending.values().any(|pending_backup| !pending_backup.has_base(head))
    }

    /// Whether a page is needed only to keep or release a backup.
    pub(super) fn wants_page(&self, head: &Head, listed: &ListedPoints) -> bool {
        !self.releases.is_empty()
            || self.pending.values().any(|pending_backup| pending_backup.point(head, listed).is_some())
    }

    pub(super) fn draft(&self, head: &Head, listed: &ListedPoints) -> PageDraft<'static> {
        let keep = self
            .pending
            .iter()
            .filter_map(|(name, pending_backup)| Some((name.clone(), pending_backup.point(head, listed)?)));
        PageDraft { keep: keep.collect(), release: self.releases.keys().cloned().collect(), ..PageDraft::default() }
    }

    pub(super) fn report(&self, backup: &Backup) -> ArchiveBackup {
        let details = self.details.get(&backup.name);
        ArchiveBackup {
            name: backup.name.clone(),
            point: Some(point_of(backup.point)),
            bytes: backup.base.bytes,
            queues: details.map(|(queues, _)| *queues),
            queues_behind: details.map(|(_, behind)| behind.clone()).unwrap_or_default(),
            waits_for: None,
        }
    }

    /// Begins a backup, or says how far it is.
    pub(super) fn request_backup(
        &mut self,
        name: String,
        allow_partial: bool,
        head: &Head,
        next_cut: u64,
        cluster: &Cluster,
    ) -> Result<ArchiveBackup, AdminError> {
        if self.releases.contains_key(&name) {
            let error = format!("the backup '{name}' is being released");
            return Err(refused(AdminErrorKind::Unavailable, error, "repeat the request"));
        }
        if let Some(backup) = head.backup(&name) {
            return Ok(self.report(backup));
        }
        if !self.pending.contains_key(&name) && head.backups.len() + self.pending.len() >= MAX_BACKUPS {
            let error = format!("the archive keeps {MAX_BACKUPS} backups already");
            return Err(refused(AdminErrorKind::Conflict, error, "release some"));
        }
        let new = PendingBackup { allow_partial, from_page: head.next_page(), from_cut: next_cut };
        let pending_backup = self.pending.entry(name.clone()).or_insert(new);
        pending_backup.allow_partial = allow_partial;
        let owed = named_queues(head.missing_base_states().map(|lack| lack.group), cluster);
        let queues_behind = named_queues(head.behind.iter().copied(), cluster);
        let waits_for = match pending_backup.has_base(head) {
            false if owed.count > 0 => format!("the states of {owed}"),
            _ if queues_behind.count > 0 && !allow_partial => {
                format!("an exact point; these queues are behind: {queues_behind}")
            }
            false => "a base".to_owned(),
            true => "the next point".to_owned(),
        };
        Ok(ArchiveBackup { name, queues_behind, waits_for: Some(waits_for), ..ArchiveBackup::default() })
    }

    /// Gives up a backup that is not kept yet.
    pub(super) fn cancel(&mut self, name: &str) {
        self.pending.remove(name);
    }

    pub(super) fn release(&mut self, name: String, request: AdminRequestId, now: Instant) {
        self.releases.entry(name).or_default().push((request, now + RELEASED_WITHIN));
    }

    /// Called when a page is stored. `before` is the head before it.
    pub(super) fn stored(&mut self, page: &Page, before: &Head, cluster: &mut Cluster, cx: &mut Cx) {
        for name in &page.released {
            self.details.remove(name);
            for (request, _) in self.releases.remove(name).unwrap_or_default() {
                cluster.admin_requests.reply(request, Ok(AdminReply::Done), cx);
            }
            cx.event(Severity::Info, format!("archive: the backup '{name}' is released"));
        }
        for Backup { name, point, .. } in &page.kept {
            let behind = before.behind.iter().copied().filter(|_| before.exact != Some(*point));
            let queues = before.places.len().saturating_sub(1) as u64;
            self.details.insert(name.clone(), (queues, named_queues(behind, cluster)));
            cx.event(Severity::Info, format!("archive: the backup '{name}' is kept, at point {}", point.point));
        }
    }

    /// Forgets the wishes that `head` fulfils, whoever wrote it.
    pub(super) fn compare(&mut self, head: &Head) {
        self.pending.retain(|name, _| head.backup(name).is_none());
    }

    /// Answers the requests that have waited until `now`. Their releases stay.
    pub(super) fn answer_late(&mut self, now: Instant, cluster: &mut Cluster, cx: &mut Cx) {
        for (name, requests) in &mut self.releases {
            for (request, _) in requests.extract_if(.., |(_, until)| now >= *until) {
                let error = format!("the store has not recorded the release of the backup '{name}' yet");
                cluster.admin_requests.reply(
                    request,
                    Err(refused(AdminErrorKind::Unavailable, error, "repeat the request")),
                    cx,
                );
            }
        }
    }

    /// Called when this cluster cannot write ordinary pages.
    pub(super) fn give_up(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        self.answer_late(Instant(u64::MAX), cluster, cx);
        self.pending.clear();
        self.releases.clear();
    }
}
