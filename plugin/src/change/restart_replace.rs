//! `kubectl holdfast restart` and `replace`: ask the operator to restart or replace members, and follow the progress.
//!
//! The request is an annotation, and its progress is in `status.requests`.

use anyhow::{Result, ensure};
use clap::Args;
use holdfast::api::v1alpha1::{ConditionType, MessageQueueCluster, RequestKind};
use jiff::Timestamp;
use kube::ResourceExt;

use super::{
    ChangeOptions, apply_or_print_manifest::Writer, condition_text, promote::ensure_accepts_changes, wait::Stage,
};
use crate::{
    kube_client::{Connection, object_name},
    output::{Exit, Output},
};

#[derive(Args)]
pub struct RestartArguments {
    /// The cluster. Default: the only MessageQueueCluster in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// Restart only the member with this pod
    #[arg(long, value_name = "POD", value_parser = object_name)]
    member: Option<String>,
    #[command(flatten)]
    manner: ChangeOptions,
}

#[derive(Args)]
pub struct ReplaceArguments {
    /// The cluster. Default: the only MessageQueueCluster in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// The pod of the member to replace. If its node is at fault, cordon that first
    #[arg(long, value_name = "POD", value_parser = object_name)]
    member: String,
    #[command(flatten)]
    manner: ChangeOptions,
}

pub async fn restart(connection: &Connection, output: Output, arguments: RestartArguments) -> Result<Exit> {
    let writer = Writer { connection, output, options: arguments.manner };
    Request::restart(&arguments, Timestamp::now()).make(writer, arguments.cluster.as_deref()).await
}

pub async fn replace(connection: &Connection, output: Output, arguments: ReplaceArguments) -> Result<Exit> {
    let writer = Writer { connection, output, options: arguments.manner };
    Request::replace(&arguments, Timestamp::now()).make(writer, arguments.cluster.as_deref()).await
}

pub(super) struct Request {
    pub kind: RequestKind,
    member: Option<String>,
    /// It only makes the value differ from earlier ones.
    made: Timestamp,
}

impl Request {
    pub fn restart(arguments: &RestartArguments, made: Timestamp) -> Self {
        let kind = if arguments.member.is_some() { RequestKind::RestartMember } else { RequestKind::Restart };
        Self { kind, member: arguments.member.clone(), made }
    }

    pub fn replace(arguments: &ReplaceArguments, made: Timestamp) -> Self {
        Self { kind: RequestKind::ReplaceMember, member: Some(arguments.member.clone()), made }
    }

    pub fn value(&self) -> String {
        match &self.member {
            Some(member) => format!("{member}@{:.3}", self.made),
            None => format!("{:.3}", self.made),
        }
    }

    async fn make(&self, writer: Writer<'_>, cluster: Option<&str>) -> Result<Exit> {
        let cluster = writer.connection.cluster(cluster).await?;
        self.check(&cluster)?;
        let key = writer.options.annotation_key(&cluster, self.kind.annotation());
        let written = writer.annotate(&cluster, &key, &self.value()).await?;
        writer.wait_and_report(written, |cluster| self.stage(cluster, &key)).await
    }

    /// The operator judges the quorum, since it knows the brokers' present state.
    pub fn check(&self, cluster: &MessageQueueCluster) -> Result<()> {
        ensure_accepts_changes(cluster)?;
        let name = cluster.name_any();
        let members = Vec::from_iter(cluster.status_or_default().members.into_iter().map(|member| member.name));
        ensure!(!members.is_empty(), "'{name}' has no members yet: see `kubectl holdfast status {name}`");
        if let Some(member) = &self.member {
            ensure!(members.contains(member), "'{name}' has no member '{member}': name one of {}", members.join(", "));
        }
        Ok(())
    }

    pub fn stage(&self, cluster: &MessageQueueCluster, key: &str) -> Stage {
        let (status, value) = (cluster.status_or_default(), self.value());
        let Some(request) = status.request(self.kind, &self.kind.recorded(key, &value)) else {
            return match cluster.annotations().get(key) == Some(&value) {
                true if status.is(ConditionType::CRDsOutdated) => {
                    Stage::Stuck(Exit::Unfinished, condition_text(&status.conditions, ConditionType::CRDsOutdated))
                }
                true => Stage::Unseen,
                false => Stage::Stuck(Exit::Bad, format!("The request is withdrawn: somebody has changed {key}.")),
            };
        };
        let subject = self.member.clone().unwrap_or_else(|| format!("'{}'", cluster.name_any()));
        let done = if self.kind == RequestKind::ReplaceMember { "replaced" } else { "restarted" };
        // `Ready` may be false for another reason, such as a disk alarm or a change that waits for its window.
        let is_whole = status.ready_members == Some(format!("{0}/{0}", status.member_count));
        let is_settled = is_whole && status.leaving.is_none() && !status.is(ConditionType::Reconciling);
        if let Some(refusal) = &request.refusal {
            Stage::Ended(Exit::Bad, format!("{subject} is not {done}: {refusal}"))
        } else if request.pending.is_empty() && is_settled {
            Stage::Ended(Exit::Done, format!("{subject} is {done}, and all members are ready."))
        } else if status.is(ConditionType::Paused) {
            Stage::Stuck(Exit::Unfinished, condition_text(&status.conditions, ConditionType::Paused))
        } else if status.is(ConditionType::Stalled) && !status.is(ConditionType::Progressing) {
            Stage::Stuck(Exit::Unfinished, condition_text(&status.conditions, ConditionType::Stalled))
        } else {
            Stage::Going(condition_text(&status.conditions, ConditionType::Ready))
        }
    }
}
