//! The archive that the fake brokers write, and the one that a blank member reads. Both are in the members' health, where
//! a test changes them with [`FakeBrokers::change_archive`] and [`FakeBrokers::change_source`].

use super::{FakeBrokers, FakeState};
use holdfast::broker_admin::{
    ApplySourceRequest, ArchiveBackup, ArchiveStatus, HandOver, HandOverStage, Promotion, SourceOrder, SourceProblem,
    SourceProgress, SourceStage,
};

/// The status and the message of a refusal.
pub(super) type Refusal = (u16, &'static str);

impl FakeBrokers {
    /// Changes what all members that answer say about their archive. They then have one.
    pub fn change_archive(&self, change: impl Fn(&mut ArchiveStatus)) {
        for (name, health) in &mut self.lock().members {
            let archive = health.archive.get_or_insert_default();
            archive.coordinator = health.metadata_leader.as_ref() == Some(name);
            change(archive);
        }
    }

    /// Changes what the member says about the archive that it reads.
    pub fn change_source(&self, member: &str, change: impl FnOnce(&mut SourceProgress)) {
        if let Some(health) = self.lock().members.get_mut(member) {
            change(health.source.get_or_insert_default());
        }
    }
}

impl FakeState {
    fn archives(&mut self) -> impl Iterator<Item = &mut ArchiveStatus> {
        self.members.values_mut().filter_map(|health| health.archive.as_mut())
    }

    fn archive_at_leader(&self, member: &str) -> Result<ArchiveStatus, Refusal> {
        let health = self.members.get(member).filter(|health| health.metadata_leader.as_deref() == Some(member));
        let health = health.ok_or((503, "this member does not lead the metadata"))?;
        health.archive.clone().ok_or((409, "this cluster has no archive"))
    }

    /// A new backup has no point until a test gives it one.
    pub(super) fn archive_backup(&mut self, member: &str, name: &str) -> Result<ArchiveBackup, Refusal> {
        let known = self.archive_at_leader(member)?.backups.into_iter().find(|backup| backup.name == name);
        Ok(known.unwrap_or_else(|| {
            let begun = ArchiveBackup { name: name.into(), ..ArchiveBackup::default() };
            self.archives().for_each(|archive| archive.backups.push(begun.clone()));
            begun
        }))
    }

    pub(super) fn release_backup(&mut self, member: &str, name: &str) -> Result<(), Refusal> {
        self.archive_at_leader(member)?;
        self.archives().for_each(|archive| archive.backups.retain(|backup| backup.name != name));
        Ok(())
    }

    pub(super) fn hand_over(&mut self, id: Option<&str>) -> Result<(), Refusal> {
        for archive in self.archives() {
            match (id, &mut archive.hand_over) {
                _ if archive.superseded.is_some() => return Err((409, "a successor has claimed the archive")),
                (Some(id), Some(last)) if last.id == id => {}
                (Some(id), last) => *last = Some(HandOver { id: id.into(), ..HandOver::default() }),
                (None, Some(last)) => last.stage = HandOverStage::TakenBack,
                (None, None) => {}
            }
        }
        Ok(())
    }

    fn source(&mut self, member: &str) -> Result<&mut SourceProgress, Refusal> {
        let blank = self.members.get_mut(member).filter(|health| health.cluster_id.is_none());
        Ok(blank.ok_or((409, "this member belongs to a cluster"))?.source.get_or_insert_default())
    }

    pub(super) fn read_source(&mut self, member: &str, order: &SourceOrder) -> Result<(), Refusal> {
        let source = self.source(member)?;
        match &source.order {
            Some(known) if known.until != order.until => return Err((409, "this member has another order")),
            Some(_) if order.cancel_promotion && source.stage == SourceStage::Founding => {
                (source.stage, source.promotion, source.trouble) = (SourceStage::Following, None, None);
            }
            Some(_) => {}
            None => source.stage = SourceStage::Reading,
        }
        source.order = Some(SourceOrder { cancel_promotion: false, ..order.clone() });
        Ok(())
    }

    pub(super) fn discard_source(&mut self, member: &str) -> Result<(), Refusal> {
        *self.source(member)? = SourceProgress::default();
        Ok(())
    }

    pub(super) fn apply_source(&mut self, member: &str, request: &ApplySourceRequest) -> Result<(), Refusal> {
        self.offset_gap = request.bootstrap.offset_gap.map(|gap| gap.size());
        let source = self.source(member)?;
        match (source.stage, request.promotion) {
            (SourceStage::Complete, None) | (SourceStage::Following | SourceStage::Founding, Some(_)) => {}
            _ => return Err((409, "there is nothing to apply")),
        }
        source.promotion = request.promotion;
        if request.promotion == Some(Promotion::Switchover) && !source.handed_over {
            (source.stage, source.trouble) = (SourceStage::Founding, Some(SourceProblem::WaitsForHandOver));
            return Ok(());
        }
        if source.trouble == Some(SourceProblem::StoreUnreachable) && request.promotion == Some(Promotion::Failover) {
            source.stage = SourceStage::Founding;
            return Ok(());
        }
        (source.stage, source.trouble) = (SourceStage::Done, None);
        source.cluster_id = Some(request.bootstrap.cluster_id.clone());
        source.unfenced = request.promotion == Some(Promotion::ForcedFailover);
        self.found(member, &request.bootstrap);
        Ok(())
    }
}
