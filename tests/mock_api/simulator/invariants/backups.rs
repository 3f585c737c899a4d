//! Invariants 4, 5, 6 and 8 for backups, verifications and restores.

use serde_json::Value;

use super::{Checked, condition, conditions::serves, is_reported_ready, is_set, require};
use crate::{
    PODS, SETS, VOLUMES,
    fake_admission::text,
    simulator::model::{
        Model,
        backups::{BACKUPS, CONTENTS, Fate, JOBS, RESTORES, Record, SCHEDULE, SNAPSHOTS, VERIFIERS},
    },
};

/// Checks what the backups' controllers have just recorded and deleted.
pub fn after_backup_passes(model: &mut Model) {
    let checked = check_verdicts(model).and_then(|()| check_pruning(model));
    model.verdicts.record(checked);
    for record in model.backups.history.iter_mut().filter(|it| it.fate == Fate::Exists) {
        if model.api.get(&format!("{BACKUPS}{}", record.name)).is_none() {
            record.fate = Fate::Pruned;
        }
    }
}

pub fn at_rest(model: &Model) -> Checked {
    if !model.backups.is_used {
        return Ok(());
    }
    check_priority(model)?;
    check_conditions(model)?;
    check_leftovers(model)?;
    // backup.md: backups and restores wait for a cluster that is paused, hibernated or without quorum.
    let can_work = !model.has_faults() && is_reported_ready(model) && serves(model) && !is_set(model, "paused");
    let open = open_work(model).filter(|_| can_work);
    require(open.is_none(), 6, "a backup, verification or restore never ends", || open.unwrap_or_default())
}

/// A backup, verification or restore that has not ended.
pub fn open_work(model: &Model) -> Option<String> {
    let is_open = |it: &Value| {
        let (phase, verdict) = (text(&it["status"]["phase"]), text(&it["status"]["verification"]["result"]));
        let is_unverified = it["spec"]["verification"].is_object() && ["", "Running"].contains(&verdict);
        phase != "Failed" && (phase != "Completed" || is_unverified)
    };
    [BACKUPS, RESTORES]
        .into_iter()
        .flat_map(|prefix| model.all(prefix))
        .find(is_open)
        .map(|it| it["status"].to_string())
}

fn existing(model: &Model) -> impl DoubleEndedIterator<Item = &Record> {
    model.backups.history.iter().filter(|it| it.fate == Fate::Exists)
}

fn check_verdicts(model: &Model) -> Checked {
    for backup in existing(model) {
        let is_damaged = backup.snapshots().any(|name| model.backups.stored.get(name).is_some_and(|it| it.is_damaged));
        let says = || backup.status.to_string();
        require(backup.verdict() != "Verified" || !is_damaged, 5, "a damaged backup is verified", says)?;
        require(backup.verdict() != "Damaged" || backup.is_harmed, 5, "an intact backup is called damaged", says)?;
    }
    for restore in model.all(RESTORES).iter().filter(|it| it["status"]["phase"] == "Completed") {
        let has_data = model.backups.received.contains(text(&restore["metadata"]["uid"]));
        require(has_data, 5, "a restore is completed without data", || restore["status"].to_string())?;
    }
    Ok(())
}

/// backup.md, under Retention.
fn check_pruning(model: &Model) -> Checked {
    let is_pruned = |it: &&Record| model.api.get(&format!("{BACKUPS}{}", it.name)).is_none();
    let good = || {
        let is_good = |it: &&Record| it.is_completed() && it.verdict() != "Damaged" && model.has_all_groups(it);
        existing(model).rev().filter(|it| it.is_scheduled).filter(is_good)
    };
    let count = model.field(SCHEDULE, "/spec/retention/count").as_u64().map_or(usize::MAX, |count| count as usize);
    let is_needed = |backup: &&Record| {
        let is_open = |it: &Value| !["Completed", "Failed"].contains(&text(&it["status"]["phase"]));
        model.all(RESTORES).iter().any(|it| is_open(it) && it["spec"]["from"]["backup"]["name"] == backup.name)
    };
    let promised = good()
        .take(count)
        .chain(good().find(|it| it.verdict() == "Verified"))
        .chain(existing(model).filter(|it| !it.is_scheduled))
        .chain(existing(model).filter(is_needed));
    let lost = promised.into_iter().find(is_pruned);
    require(lost.is_none(), 8, "retention deletes what it should keep", || format!("{lost:?}"))
}

/// Kubernetes' words if it keeps an object of this kind, or one of its pods, waiting for capacity.
fn shortage(model: &Model, prefixes: &[String]) -> Option<String> {
    let words = |object: &Value| {
        let event =
            model.field(&format!("/api/v1/namespaces/shop/events/{}", text(&object["metadata"]["uid"])), "/message");
        let scheduled = &condition(&object["status"], "PodScheduled")["message"];
        let mut all = [text(&event), text(scheduled)].into_iter();
        all.find(|it| it.contains("exceeded quota") || it.contains("Insufficient")).map(str::to_owned)
    };
    prefixes.iter().flat_map(|prefix| model.all(prefix)).find_map(|object| words(&object))
}

fn check_priority(model: &Model) -> Checked {
    let of = |name: &str| {
        [format!("{SETS}{name}"), format!("{PODS}{name}"), format!("{JOBS}{name}"), format!("{PODS}job-{name}")]
    };
    let verifiers = model.all(VERIFIERS);
    let holds_capacity = !model.api.below(&format!("{VOLUMES}data-verify-")).is_empty();
    let repair = shortage(model, &[of("demo-"), of("again-")].concat()).filter(|_| holds_capacity);
    require(repair.is_none(), 4, "a repair waits for a verification's capacity", || repair.unwrap_or_default())?;
    for verifier in &verifiers {
        let Some(words) = shortage(model, &of(text(&verifier["metadata"]["name"]))) else { continue };
        require(verifiers.len() == 1, 4, "verifications take each other's capacity", || words.clone())?;
        let backup = text(&verifier["spec"]["bootstrap"]["recovery"]["backup"]["name"]);
        let said = model.field(&format!("{BACKUPS}{backup}"), "/status/verification/message");
        let is_named = !words.contains("exceeded quota") || text(&said).contains("exceeded quota");
        require(is_named, 5, "a verification does not name the quota", || format!("{said}, instead of {words}"))?;
    }
    Ok(())
}

fn check_conditions(model: &Model) -> Checked {
    for backup in existing(model).filter(|it| condition(&it.status, "Ready")["status"] == "True") {
        require(model.has_all_groups(backup), 5, "a backup without its data is Ready", || backup.status.to_string())?;
    }
    let Some(schedule) = model.api.get(SCHEDULE) else { return Ok(()) };
    let newest_first = || model.backups.history.iter().rev().filter(|it| it.is_scheduled);
    let statuses = [schedule["status"].clone(), model.status()];
    let denies = |type_| statuses.iter().all(|status| condition(status, type_)["status"] == "False");
    let says = |type_| statuses.iter().map(|status| condition(status, type_).to_string()).collect::<String>();
    if let Some(last) = newest_first().find(|it| it.is_completed() || it.status["phase"] == "Failed") {
        let is_lost = last.fate == Fate::Exists && !model.has_all_groups(last);
        if !last.is_completed() || last.verdict() == "Damaged" || is_lost {
            require(denies("BackupHealthy"), 5, "BackupHealthy hides a bad backup", || says("BackupHealthy"))?;
        } else if last.fate == Fate::Exists {
            let is_true = condition(&statuses[0], "BackupHealthy")["status"] == "True";
            require(is_true, 5, "BackupHealthy denies a good backup", || says("BackupHealthy"))?;
        }
    }
    let judged = newest_first().filter(|it| it.is_completed()).find(|it| !["", "Running"].contains(&it.verdict()));
    let is_bad = judged.is_some_and(|it| it.verdict() != "Verified") && schedule["spec"]["verification"].is_object();
    require(!is_bad || denies("BackupVerified"), 5, "BackupVerified hides a bad verdict", || says("BackupVerified"))
}

fn check_leftovers(model: &Model) -> Checked {
    let schedule = model.api.get(SCHEDULE).unwrap_or_default();
    let mut retained = 0;
    for (name, stored) in &model.backups.stored {
        // The operator labels a content once all snapshots are cut.
        if model.api.get(&format!("{SNAPSHOTS}{name}")).is_some() || stored.is_deleted_early {
            continue;
        }
        let labels = model.field(&format!("{CONTENTS}{}", stored.content), "/metadata/labels");
        require(labels["holdfast.dev/backup"] == stored.backup, 8, "retained data has no label", || name.clone())?;
        retained += usize::from(stored.backup.starts_with("nightly"));
        let is_due = schedule["spec"]["deleteRetainedSnapshots"] == true && stored.backup.starts_with("nightly");
        require(!is_due || stored.is_deleted_by_person, 8, "pruning frees no storage", || name.clone())?;
    }
    let said = text(&condition(&schedule["status"], "Ready")["message"]);
    let counted = said.split_once("retains ").and_then(|(_, rest)| rest.split(' ').next()?.parse().ok()).unwrap_or(0);
    require(retained <= counted, 8, "retained data is not counted", || format!("{retained}: {said}"))?;

    let limit = |pointer, default| schedule.pointer(pointer).and_then(Value::as_u64).unwrap_or(default) as usize;
    // Besides: the last verified one, one whose verification is owed, one being verified or made, and those of restores.
    let most =
        limit("/spec/retention/count", 1000) + limit("/spec/failedHistoryLimit", 3) + 3 + model.all(RESTORES).len();
    require(existing(model).filter(|it| it.is_scheduled).count() <= most, 8, "backups pile up", || said.into())?;
    let claims = model.api.below(&format!("{VOLUMES}data-verify-"));
    require(claims.len() <= model.all(VERIFIERS).len(), 8, "a verification leaves its claim", || claims.join(", "))
}
