//! Builds the example shell commands that `holdfast-broker dev` prints so that users can try out their local
//! development cluster.
//!
//! Each is on an indented line of its own, for pasting into another terminal.

use std::path::Path;

use holdfast_server::network::listen::local_address;

use super::cluster_layout::{Layout, MemberPlan};

/// Publish, purge, restore; and how a standby begins.
pub fn of_archive(layout: &Layout, url: &str) -> String {
    let (program, cluster) = (program(), access(layout, &layout.members));
    let archive = words([url].into_iter().chain(layout.archives.options.iter().map(String::as_str)));
    let curl = format!(
        "curl -gs -w '\\n' -u guest:guest {}",
        quoted(&format!("http://{}/api", local_address(layout.members[0].management)))
    );
    let message = r#"{"routing_key":"orders","payload":"hello","payload_encoding":"string","properties":{}}"#;
    format!(
        r#"
Try the archive in another terminal. Publish a message, and note a time at which it is there:
    {curl}/queues/%2F/orders -X PUT -d '{{"durable":true}}'
    {curl}/exchanges/%2F/amq.default/publish -d '{message}'
    sleep 3; before=$(date -u +%FT%TZ)
Purge the queue by mistake:
    {curl}/queues/%2F/orders/contents -X DELETE
Restore it as it was before, move its messages into the original, and look at them:
    {program} archive list {archive}
    {program} restore queue --queue orders --new-name orders-back --time "$before" --archive {archive} {cluster}
    {curl}/holdfast/queues/%2F/orders-back/move -d '{{"to_queue":"orders"}}'
    {curl}/queues/%2F/orders-back -X DELETE
    {curl}/holdfast/queues/%2F/orders/messages
For a switchover, start a standby with `dev --port 0 --standby-of`, and before you promote it, hand over:
    {program} archive hand-over {cluster}"#
    )
}

/// How to watch and promote the standby.
pub fn of_standby(layout: &Layout) -> String {
    let (program, standby) = (program(), access(layout, &layout.members[..1]));
    let members = layout.members.iter().map(|it| format!("--member={}={},{}", it.name, it.peer, it.zone));
    let new = words(["--cluster-id".to_owned(), layout.cluster_id.clone()].into_iter().chain(members));
    format!(
        "
See how far it is:
    {program} standby status {standby}
Promote it after `archive hand-over` at the primary. If the primary is lost, add --failover:
    {program} standby promote {new} {standby}"
    )
}

/// The options with which a command reaches these members.
fn access(layout: &Layout, members: &[MemberPlan]) -> String {
    let to = members.iter().map(|member| format!("--to=https://{}", local_address(member.admin)));
    let file = |(option, path): (&str, &Path)| format!("{option}={}", path.display());
    let tls = &layout.admin;
    words(to.chain([("--ca", &*tls.ca), ("--cert", &*tls.cert), ("--key", &*tls.key)].map(file)))
}

/// This program, as a shell in another directory finds it.
fn program() -> String {
    let called = std::env::args_os().next().map(|name| name.to_string_lossy().into_owned());
    let path = || std::env::current_exe().ok().map(|path| path.display().to_string());
    quoted(&called.filter(|name| !name.contains('/')).or_else(path).unwrap_or("holdfast-broker".into()))
}

fn words(words: impl Iterator<Item = impl AsRef<str>>) -> String {
    words.map(|word| quoted(word.as_ref())).collect::<Vec<_>>().join(" ")
}

/// Makes a text one word for a shell.
fn quoted(text: &str) -> String {
    match text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-./:=_,".contains(letter)) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}
