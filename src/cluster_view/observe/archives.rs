//! Reads what the brokers report about their backup archives, and checks the Secrets and volume claims that these
//! archives need.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::Api;

use super::{
    ObservedCluster,
    missing_references::{self, Kind},
};
use crate::{
    api::v1alpha1::{MessageQueueCluster, Reason},
    broker_admin::{ArchiveStatus, HandOverStage, SourceProgress},
    cluster_view::archive_settings::{own_archive, source_archive},
    pods::archive_mounts::{Access, MountedArchive, NeededSecret},
    reconciler::{Context, Error, ErrorContext, blocked_reason::Blocker},
};

impl ObservedCluster {
    /// The state of the cluster's own archive: as its coordinator has it, or else another member.
    pub fn archive(&self) -> Option<&ArchiveStatus> {
        let said = self.health().filter_map(|(_, health)| Some((health.quorum, health.archive.as_ref()?)));
        said.max_by_key(|(quorum, archive)| (*quorum, archive.coordinator)).map(|(_, archive)| archive)
    }

    /// Does the cluster refuse clients, because it hands over or is superseded?
    pub fn has_stepped_down(&self) -> bool {
        use HandOverStage::{Closing, HandedOver, TakingBack};
        self.archive().is_some_and(|archive| {
            let stage = archive.hand_over.as_ref().map(|last| last.stage);
            archive.superseded.is_some() || matches!(stage, Some(Closing | HandedOver | TakingBack))
        })
    }

    /// How far a member has read another cluster's archive. A bootstrap member keeps saying from which point it went
    /// on.
    pub fn source(&self) -> Option<&SourceProgress> {
        let mut said = self.health().filter_map(|(_, health)| health.source.as_ref());
        said.find(|source| source.order.is_some() || source.cluster_id.is_some())
    }
}

/// What is wrong with the objects that the spec's archives name.
#[derive(Clone, Debug, Default)]
pub struct ArchiveProblems {
    /// A member starts without these.
    pub secrets: Vec<Blocker>,
    pub claims: Vec<Blocker>,
    /// Of the archive that a demotion would follow. No pod needs that yet, so repairs go on.
    pub of_demotion: Vec<Blocker>,
}

impl ArchiveProblems {
    pub fn block_demotion(&self) -> bool {
        !self.secrets.is_empty() || !self.of_demotion.is_empty()
    }

    async fn add(
        &mut self,
        ctx: &Context,
        mqc: &MessageQueueCluster,
        field: &str,
        archive: &MountedArchive,
    ) -> Result<(), Error> {
        if !missing_references::secrets_come_with_pods(&mqc.spec) {
            for secret in archive.secrets() {
                self.secrets.extend(secret_problem(ctx, mqc, field, archive, secret).await?);
            }
        }
        self.claims.extend(claim_problem(ctx, mqc, field, archive).await?);
        Ok(())
    }
}

/// Says what is wrong with the Secrets and claims. Those of a source count only for a new cluster or a demotion.
pub(super) async fn problems(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
) -> Result<ArchiveProblems, Error> {
    let mut problems = ArchiveProblems::default();
    if mqc.spec.hibernate {
        return Ok(problems);
    }
    if let Some((field, archive)) = own_archive(mqc) {
        problems.add(ctx, mqc, field, &archive).await?;
    }
    let Some((field, source)) = source_archive(mqc, observed) else { return Ok(problems) };
    if !observed.is_bootstrapped(&mqc.status_or_default()) {
        problems.add(ctx, mqc, field, &source).await?;
    } else if mqc.pending_demotion().is_some() {
        let mut found = ArchiveProblems::default();
        found.add(ctx, mqc, field, &source).await?;
        problems.of_demotion = [found.secrets, found.claims].concat();
    }
    Ok(problems)
}

async fn secret_problem(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    of: &str,
    archive: &MountedArchive,
    NeededSecret { field, name, keys, .. }: NeededSecret<'_>,
) -> Result<Option<Blocker>, Error> {
    let namespace = mqc.namespace_or_default();
    let lack = match missing_references::read_keys(ctx, &namespace, Kind::Secret, name).await? {
        None => "does not exist".to_owned(),
        Some(present) => match keys.iter().find(|key| !present.contains(**key)) {
            // A name as long as an encoded key may be one.
            Some(key) if key.len() >= 43 => "has no key with the name in activeKey".to_owned(),
            Some(key) => format!("has no key {key}"),
            None if present.is_empty() => "is empty".to_owned(),
            None if keys.is_empty() && present.len() > 1 && archive.access == Access::Write => {
                let names = Vec::from_iter(present).join(", ");
                let message = format!("Secret {name} has several keys: set {of}.{field}.activeKey to one of {names}");
                return Ok(Some(Blocker { reason: Reason::InvalidSpec, message }));
            }
            None => return Ok(None),
        },
    };
    let message = format!(
        "Secret {name} ({of}.{field}) {lack}: create what is missing in namespace {namespace}, or correct the spec"
    );
    Ok(Some(Blocker { reason: Reason::SecretMissing, message }))
}

async fn claim_problem(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    of: &str,
    archive: &MountedArchive,
) -> Result<Option<Blocker>, Error> {
    let Some(name) = &archive.store.claim_name else { return Ok(None) };
    let namespace = mqc.namespace_or_default();
    let api = Api::<PersistentVolumeClaim>::namespaced(ctx.client.clone(), &namespace);
    let claim = match missing_references::is_name(name) {
        true => api.get_opt(name).await.doing(|| format!("cannot read PersistentVolumeClaim {name}"))?,
        false => None,
    };
    let is_shared = |claim: &PersistentVolumeClaim| {
        let mut modes = claim.spec.iter().flat_map(|spec| spec.access_modes.iter().flatten());
        modes.any(|mode| mode == "ReadWriteMany")
    };
    let problem = match claim {
        None => format!("does not exist: create it in namespace {namespace}, or correct the spec"),
        // Only the first member mounts a source.
        Some(claim) if archive.access == Access::Write && mqc.spec.members > 1 && !is_shared(&claim) => {
            "is not ReadWriteMany, but all members write to it: name a claim that is, or use S3".to_owned()
        }
        Some(_) => return Ok(None),
    };
    let message = format!("PersistentVolumeClaim {name} ({of}.store.claimName) {problem}");
    Ok(Some(Blocker { reason: Reason::InvalidSpec, message }))
}
