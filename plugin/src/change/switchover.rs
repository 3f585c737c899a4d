//! `kubectl holdfast switchover`: makes a planned switch from a primary cluster to its standby cluster.
//!
//! The promotion is requested first, so that the standby is already waiting when the primary disconnects its clients.

use anyhow::{Result, ensure};
use clap::Args;
use holdfast::api::v1alpha1::{ConditionType, MessageQueueCluster, Promote, Reason};
use kube::ResourceExt;

use super::{
    ChangeOptions, apply_or_print_manifest::Writer, condition_text, find_switchover_peer::Peer, hand_over, promote,
    wait::Stage,
};
use crate::{
    kube_client::{Connection, object_name},
    output::{Exit, Output, confirm, note, print, warn},
    promotion_check,
};

#[derive(Args)]
pub struct Arguments {
    /// The primary, whose peer is the standby. Default: the only MessageQueueCluster in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    #[command(flatten)]
    peer: Peer,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    manner: ChangeOptions,
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    let primary = connection.cluster(arguments.cluster.as_deref()).await?;
    let (peer, mut standby) = arguments.peer.find(connection, &primary).await?;
    let here = Writer { connection, output, options: arguments.manner };
    let there = Writer { connection: &peer, ..here };
    check_pair(&primary, &standby)?;
    let serves = |cluster: &MessageQueueCluster| promote::stage(Promote::Switchover, cluster);
    if !promote::is_standby(&standby) {
        note(&format!("'{}' is already promoted.", standby.name_any()));
        return there.wait_and_report(Some(standby).filter(|_| !here.is_dry()), serves).await;
    }
    let promotion = promote::fields_for(Promote::Switchover, false, None, &standby)?;
    let hand_over = hand_over::fields(true, &primary)?;
    there.warn_of_git_ops(&standby, &["spec", "standby", "promote"]);
    here.warn_of_git_ops(&primary, &["spec", "archive", "handOver"]);
    if !here.is_dry() {
        let findings = promotion_check::findings(&peer, &standby).await;
        findings.iter().filter(|it| !it.is_ok()).for_each(|it| warn(&it.message));
        if !arguments.yes {
            let (from, to) = (primary.name_any(), standby.name_any());
            let place = format!("namespace '{}' of {}", peer.namespace, peer.server);
            confirm(&format!("Close all clients of '{from}', and promote '{to}' in the {place}?"), "--yes").await?;
        }
    }
    if let Some(fields) = promotion {
        match there.set(&standby, fields).await? {
            Some(written) => standby = written,
            None if output == Output::Json => {}
            None => print("---")?,
        }
    }
    if !here.is_dry() {
        let waiting = there.follow(standby.clone(), waits).await;
        if waiting.exit != Exit::Done {
            note("The primary was not asked to hand over. Run this command again to continue.");
            return there.report(waiting);
        }
    }
    let Some(primary) = here.set(&primary, hand_over).await? else { return Ok(Exit::Done) };
    if here.options.wait {
        let handed_over = here.follow(primary, |cluster| hand_over::stage(true, cluster)).await;
        if handed_over.exit != Exit::Done {
            return here.report(handed_over);
        }
    }
    there.wait_and_report(Some(standby), serves).await
}

/// A hand-over that no standby takes up is an outage.
pub(super) fn check_pair(primary: &MessageQueueCluster, standby: &MessageQueueCluster) -> Result<()> {
    let (from, to, status) = (primary.name_any(), standby.name_any(), standby.status_or_default());
    let stores = primary.own_archive().zip(standby.spec.standby.as_ref());
    let follows = stores.is_some_and(|(a, b)| a.store.url.trim_end_matches('/') == b.store.url.trim_end_matches('/'));
    ensure!(follows, "'{to}' does not follow the archive of '{from}': name the primary, with its standby as the peer");
    let has_begun = primary.spec.archive.as_ref().is_some_and(|archive| archive.hand_over);
    if promote::is_standby(standby) && !has_begun {
        let why = |type_| format!("'{to}' is not ready to take over: {}", condition_text(&status.conditions, type_));
        ensure!(status.is(ConditionType::Following), why(ConditionType::Following));
        let own_archive = status.condition(ConditionType::ArchiveHealthy);
        ensure!(own_archive.is_none_or(|it| it.status != "False"), why(ConditionType::ArchiveHealthy));
    }
    Ok(())
}

/// Ends once the standby's operator has accepted the promotion.
pub(super) fn waits(standby: &MessageQueueCluster) -> Stage {
    let status = standby.status_or_default();
    let says = |reason: Reason| status.conditions.iter().any(|it| it.reason == reason.to_string());
    match promote::stage(Promote::Switchover, standby) {
        Stage::Going(text) if says(Reason::WaitingForHandOver) || says(Reason::Promoting) => {
            Stage::Ended(Exit::Done, text)
        }
        other => other,
    }
}
