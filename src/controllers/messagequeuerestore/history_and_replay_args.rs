//! Builds the broker's command lines for `spec.history` and `spec.replay` of a `MessageQueueRestore`.
//!
//! Option and value are one argument, since a user's text may begin with a dash.

use crate::{
    api::v1alpha1::{HISTORY_PORT, History, MessageSelection, Replay},
    formats::digest::hex_digest,
};

pub fn history(history: &History) -> Vec<String> {
    let mut args = vec!["history".to_owned(), format!("--vhost={}", history.vhost)];
    args.extend(history.queue.as_ref().map(|queue| format!("--queue={queue}")));
    args.extend(selection(&history.messages));
    args.extend(history.bodies.then(|| "--bodies".to_owned()));
    args.extend(history.summary.then(|| "--summary".to_owned()));
    args.extend(history.json.then(|| "--output=json".to_owned()));
    args.extend([format!("--serve-port={HISTORY_PORT}"), format!("--token-sha256={}", history.token_sha256)]);
    args
}

/// The id follows from what is replayed, and not from the restore's UID. A restore that has failed or was deleted
/// leaves its queue, and so another one can continue it.
pub fn replay(replay: &Replay, archive_url: &str) -> Vec<String> {
    let mut args = vec![
        "restore".to_owned(),
        "replay".to_owned(),
        format!("--vhost={}", replay.vhost),
        format!("--queue={}", replay.queue),
        format!("--new-vhost={}", replay.target_vhost()),
        format!("--new-name={}", replay.new_name),
    ];
    args.extend(selection(&replay.messages));
    let digest = hex_digest(&format!("{}\0{}", archive_url.trim_end_matches('/'), args.join("\0")));
    args.push(format!("--id=replay-{digest}"));
    args
}

fn selection(messages: &MessageSelection) -> Vec<String> {
    let fates: Vec<String> = messages.fates.iter().map(ToString::to_string).collect();
    let options = [
        ("since", messages.since.clone()),
        ("until", messages.until.clone()),
        ("by", messages.by.map(|by| by.to_string())),
        ("selector", messages.selector.clone()),
        ("body-contains", messages.body_contains.clone()),
        ("fate", (!fates.is_empty()).then(|| fates.join(","))),
    ];
    options.into_iter().filter_map(|(name, value)| Some(format!("--{name}={}", value?))).collect()
}
