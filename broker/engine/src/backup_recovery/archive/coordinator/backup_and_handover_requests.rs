//! Handles the admin requests about the backup archive: create a named backup, stop retaining one, or hand the archive
//! over to another cluster.

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ArchiveCommand, MetaCommand};
use holdfast_machines::{Machine, MachineVersion};

use super::Coordinator;
use super::main_loop::CoordinatorLoop;
use super::ownership_handover::CoordinatorAction;
use super::pending_backups::check_name;
use crate::api::{AdminError, AdminErrorKind, AdminReply, refused};
use crate::cluster::pending_admin_requests::need_metadata;
use crate::cluster::stop_serving_on_takeover::archive_record;
use crate::cluster::{Cluster, stop_serving_on_takeover};
use crate::cx::Cx;
use crate::io::AdminRequestId;
use crate::stats::ArchiveBackup;

const MAX_ID_BYTES: usize = 255;

/// The answer, or `None` if it is sent later.
type ArchiveResponse = Result<Option<AdminReply>, AdminError>;

pub(crate) fn no_archive(kind: AdminErrorKind) -> AdminError {
    refused(kind, "this member has no archive in its configuration", "give all members the same 'archive'")
}

fn need_archive(cluster: &Cluster, cx: &Cx) -> Result<String, AdminError> {
    let url = cx.config.archive.as_ref().ok_or_else(|| no_archive(AdminErrorKind::Conflict))?.url.clone();
    need_metadata(cluster.metadata())?;
    if cluster.metadata().is_some_and(|meta| meta.version() < MachineVersion::ARCHIVE) {
        let error = "members of an earlier version belong to the cluster, and cannot write an archive";
        return Err(refused(AdminErrorKind::Unavailable, error, "try again once all are upgraded"));
    }
    Ok(url)
}

impl CoordinatorLoop {
    /// The error for a request that needs the head.
    fn not_yet(&self, cluster: &Cluster, cx: &Cx) -> AdminError {
        let why = self.problem(cluster, cx).map_or_else(|| "the archive is being read".into(), |it| it.text);
        refused(AdminErrorKind::Unavailable, why, "repeat the request")
    }
}

impl Coordinator {
    /// The feed, if this member coordinates an archive that takes ordinary pages.
    fn open_loop(&mut self, cluster: &Cluster, cx: &Cx) -> Result<&mut CoordinatorLoop, AdminError> {
        need_archive(cluster, cx)?;
        if let Some(why) = stop_serving_on_takeover::why_closed(cluster.metadata()) {
            return Err(refused(AdminErrorKind::Conflict, why, "its archive is read-only"));
        }
        let Some(feed) = self.main_loop.as_deref_mut().filter(|_| cluster.lease_fresh(cx)) else {
            let leader = cluster.leaders.leader_of(RaftGroupId::META);
            let name = leader
                .filter(|leader| *leader != cluster.me())
                .and_then(|leader| cluster.member_view().name_of(leader));
            let hint = name.map_or("retry shortly".to_owned(), |name| format!("ask member '{name}'"));
            let error = "this member does not lead the metadata, which coordinates the archive";
            return Err(refused(AdminErrorKind::Unavailable, error, &hint));
        };
        match &feed.action {
            Some(CoordinatorAction::Keep(problem)) => Err(refused(AdminErrorKind::Conflict, problem.text.clone(), "")),
            _ => Ok(feed),
        }
    }

    /// Begins a backup, or says how far it is.
    pub(crate) fn back_up(
        &mut self,
        name: String,
        allow_partial: bool,
        cluster: &Cluster,
        cx: &Cx,
    ) -> Result<ArchiveBackup, AdminError> {
        check_name(&name)?;
        let feed = self.open_loop(cluster, cx)?;
        let head = feed.pages.head().filter(|_| feed.action.is_some()).cloned();
        let head = head.ok_or_else(|| feed.not_yet(cluster, cx))?;
        let mut backup = feed.backups.request_backup(name, allow_partial, &head, feed.next_cut(), cluster)?;
        let hindrance = feed.blocker.clone().or(feed.pages.problem(cx.now).or(feed.orders.problem()).map(|it| it.text));
        if let Some(waits_for) = backup.waits_for.as_mut() {
            waits_for.extend(hindrance.map(|text| format!("; {text}")));
        }
        Ok(backup)
    }

    /// Gives up a backup. If the store may keep it, the answer waits for the page that releases it.
    pub(crate) fn release(
        &mut self,
        request: AdminRequestId,
        name: String,
        cluster: &Cluster,
        cx: &Cx,
    ) -> ArchiveResponse {
        let feed = self.open_loop(cluster, cx)?;
        feed.backups.cancel(&name);
        let head = feed.pages.head().filter(|_| feed.action.is_some()).ok_or_else(|| feed.not_yet(cluster, cx))?;
        if head.backup(&name).is_none() && !feed.pages.may_keep(&name) {
            return Ok(Some(AdminReply::Done));
        }
        feed.backups.release(name, request, cx.now);
        Ok(None)
    }

    /// Begins a hand-over; without an id, takes it back. Any member can do that.
    pub(crate) fn hand_over(
        request: AdminRequestId,
        id: Option<String>,
        cluster: &mut Cluster,
        cx: &Cx,
    ) -> ArchiveResponse {
        need_metadata(cluster.metadata())?;
        let last = archive_record(cluster.metadata()).and_then(|record| record.hand_over.as_ref());
        let (command, is_done) = match id {
            None => (ArchiveCommand::TakeBack, last.is_none_or(|last| last.stage.is_over())),
            Some(id) if id.is_empty() || id.len() > MAX_ID_BYTES => {
                let error = format!("the id of a hand-over has 1 to {MAX_ID_BYTES} bytes");
                return Err(refused(AdminErrorKind::BadRequest, error, ""));
            }
            Some(id) => {
                let is_done = last.is_some_and(|last| last.id == id);
                let (url, since_ms) = (need_archive(cluster, cx)?, cluster.time.best_time_ms(cx));
                (ArchiveCommand::HandOver { id, url, since_ms }, is_done)
            }
        };
        if !cluster.lease_fresh(cx) {
            let error = "this member has no quorum";
            return Err(refused(AdminErrorKind::Unavailable, error, "ask another member, or retry later"));
        }
        if is_done {
            return Ok(Some(AdminReply::Done));
        }
        cluster.ask_for_admin(request, Some(request), MetaCommand::Archive { command }, cx).map(|()| None)
    }
}
