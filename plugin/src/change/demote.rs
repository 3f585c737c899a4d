//! `kubectl holdfast demote`: turns a former primary cluster into a standby of the new primary.
//!
//! It sets `spec.demote`, and points `spec.standby` at the new primary's archive.

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use holdfast::api::v1alpha1::{ConditionType, DecisionOutcome, MessageQueueCluster, Promote, Reason, StandbySpec};
use kube::ResourceExt;
use serde_json::{Value, json};

use super::{
    ChangeOptions,
    apply_or_print_manifest::Writer,
    find_switchover_peer::Peer,
    promote::{cluster_stage, ensure_accepts_changes},
    wait::Stage,
};
use crate::{
    kube_client::{Connection, object_name},
    output::{Exit, Output, confirm, note, warn},
};

#[derive(Args)]
pub struct Arguments {
    /// The former primary, whose peer is its successor. Default: the only MessageQueueCluster in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    #[command(flatten)]
    peer: Peer,
    /// Also drop messages that the former primary has not archived. They cannot be restored
    #[arg(long)]
    accept_loss: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    manner: ChangeOptions,
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    let writer = Writer { connection, output, options: arguments.manner };
    let cluster = connection.cluster(arguments.cluster.as_deref()).await?;
    let (_, successor) = arguments.peer.find(connection, &cluster).await?;
    let (name, record) = (cluster.name_any(), fencing_record(&successor)?);
    let written = if is_demoted(&record, &cluster) {
        note(&format!("'{name}' is already demoted."));
        Some(cluster).filter(|_| !writer.is_dry())
    } else {
        let fields = fields(&cluster, &successor, arguments.accept_loss)?;
        writer.warn_of_git_ops(&cluster, &["spec", "standby"]);
        if arguments.accept_loss {
            warn("messages that the former primary has not archived will be lost permanently");
        }
        if !arguments.yes && !writer.is_dry() {
            let place = format!("namespace '{}' of {}", connection.namespace, connection.server);
            let question = format!("Drop all data of '{name}' in the {place}, and follow '{}'?", successor.name_any());
            confirm(&question, "--yes").await?;
        }
        writer.set(&cluster, fields).await?
    };
    writer.wait_and_report(written, |cluster| stage(&record, cluster)).await
}

fn is_demoted(record: &str, cluster: &MessageQueueCluster) -> bool {
    cluster.earlier_archives().iter().any(|earlier| earlier.fencing_record == record)
}

fn fencing_record(successor: &MessageQueueCluster) -> Result<String> {
    let (name, status) = (successor.name_any(), successor.status_or_default());
    const ADVICE: &str = "name the former primary, with its successor as the peer";
    ensure!(!status.is(ConditionType::Superseded), "the peer '{name}' is superseded: {ADVICE}");
    let standby = status.standby.unwrap_or_default();
    ensure!(!standby.unfenced, "'{name}' has not written its fencing record yet: wait until it is no longer Unfenced");
    standby.fencing_record.with_context(|| format!("the peer '{name}' has no status.standby.fencingRecord: {ADVICE}"))
}

pub(super) fn fields(
    cluster: &MessageQueueCluster,
    successor: &MessageQueueCluster,
    accept_loss: bool,
) -> Result<Value> {
    let (name, peer, record) = (cluster.name_any(), successor.name_any(), fencing_record(successor)?);
    ensure_accepts_changes(cluster)?;
    let own = cluster.own_archive().with_context(|| format!("'{name}' has no spec.archive, so it has no successor"))?;
    let is_own = |it: &StandbySpec| it.store.url.trim_end_matches('/') == own.store.url.trim_end_matches('/');
    ensure!(successor.spec.standby.as_ref().is_none_or(is_own), "'{peer}' was not the standby of '{name}'");
    let archive =
        successor.own_archive().with_context(|| format!("'{peer}' has no spec.archive to follow: add one"))?;
    // Secrets and endpoints may have other names in this region, so the settings for an earlier term stay.
    let before = cluster.spec.standby.as_ref();
    let is_known = |it: &&StandbySpec| first_term(&it.store.url) == first_term(&archive.store.url);
    let copied =
        StandbySpec { store: archive.store.clone(), encryption: archive.encryption.clone(), ..Default::default() };
    let mut standby = before.filter(is_known).cloned().unwrap_or(copied);
    (standby.store.url, standby.promote, standby.allow_partial) = (archive.store.url, Promote::Never, false);
    standby.offset_gap = None;
    standby.encryption.iter_mut().for_each(|it| it.active_key = None);
    let mut fields = json!({ "demote": { "fencingRecord": record }, "standby": standby });
    if accept_loss {
        fields["demote"]["acceptLossAfter"] = record.into();
    }
    let spec = &cluster.spec;
    remove_others(&mut fields, &json!({ "demote": spec.demote, "standby": before, "bootstrap": spec.bootstrap }));
    fields["archive"] = json!({ "handOver": false });
    Ok(fields)
}

fn first_term(url: &str) -> &str {
    let url = url.trim_end_matches('/');
    url.rsplit_once("/term-").filter(|(_, term)| term.parse::<u32>().is_ok()).map_or(url, |(first, _)| first)
}

/// Makes a merge patch remove the fields that only `before` has.
fn remove_others(patch: &mut Value, before: &Value) {
    if let (Value::Object(patch), Value::Object(before)) = (patch, before) {
        for (key, value) in before.iter().filter(|(_, value)| !value.is_null()) {
            remove_others(patch.entry(key).or_insert(Value::Null), value);
        }
    }
}

pub(super) fn stage(record: &str, cluster: &MessageQueueCluster) -> Stage {
    let status = cluster.status_or_default();
    if cluster.spec.demote.as_ref().is_none_or(|demote| demote.fencing_record != record) {
        return Stage::Stuck(Exit::Bad, "Somebody has changed spec.demote; if Git did, change it there.".into());
    }
    // The conditions of a cluster without quorum are about that.
    let held = |reason: Reason| {
        let mut held = status.decisions.iter().filter(|it| it.outcome == DecisionOutcome::Held);
        held.find(|it| it.reason == reason.to_string()).map(|it| format!("{reason}: {}", it.message))
    };
    let follows = status.is(ConditionType::Following) && status.is(ConditionType::Ready);
    match (cluster_stage(cluster, &[]), held(Reason::DemotionRefused), held(Reason::Demoting)) {
        (Stage::Unseen, ..) => Stage::Unseen,
        (_, Some(refusal), _) => Stage::Stuck(Exit::Unfinished, refusal),
        (.., Some(progress)) => Stage::Going(progress),
        _ if follows && is_demoted(record, cluster) => {
            Stage::Ended(Exit::Done, format!("'{}' is a standby, and follows its successor.", cluster.name_any()))
        }
        (other, ..) => other,
    }
}
