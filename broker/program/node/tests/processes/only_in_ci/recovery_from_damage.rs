//! The last disk is damaged, or has lost a file: the recovery keeps everything that can be read.

use std::path::Path;

use serde_json::{Value, json};

use crate::cluster_fixture::{eventually, program};
use crate::member_fixture::{Members, QUEUE, group_of, numbers};

/// A message whose text is in only one record of the journal.
const ROTTEN: u32 = 4_000_000_001;
const ROTTEN_POLICY: &str = "policy-that-rots";

/// Changes a byte of every record that holds `text`.
fn spoil(journal: &Path, text: &str) {
    let mut found = 0;
    for entry in std::fs::read_dir(journal).unwrap() {
        let path = entry.unwrap().path();
        let mut bytes = std::fs::read(&path).unwrap();
        let places: Vec<usize> = (0..bytes.len().saturating_sub(text.len()))
            .filter(|at| bytes[*at..].starts_with(text.as_bytes()))
            .collect();
        places.iter().for_each(|at| bytes[*at] ^= 0x40);
        if !places.is_empty() {
            std::fs::write(&path, bytes).unwrap();
        }
        found += places.len();
    }
    assert!(found > 0, "{text} is not in the journal");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_on_the_last_disk_loses_only_the_damaged_records() {
    let mut members = Members::bootstrap(2).await;
    members.declare(0, QUEUE, 2).await;
    members.publish(0, QUEUE, 0..10).await;
    members.publish(0, QUEUE, ROTTEN..ROTTEN + 1).await;
    members.publish(0, QUEUE, 10..20).await;
    let policy = json!({ "pattern": "none", "definition": { "ha-promote-on-failure": "always" } });
    members.put(0, &format!("/v1/policies/%2F/{ROTTEN_POLICY}"), &policy).await;
    // The declaration of this queue comes after the metadata entry that is about to be damaged.
    members.declare(0, "newer", 2).await;
    members.publish(0, "newer", 0..5).await;
    members.lose(0);
    members.kill(1);
    let journal = members.members[1].dir.join("journal");
    spoil(&journal, &ROTTEN.to_string());
    spoil(&journal, ROTTEN_POLICY);
    let plan = members.plan(&[1]);
    let orders = group_of(&plan, QUEUE);
    assert_eq!(
        (&orders["outcome"], &orders["unreadableEntries"], &orders["queues"][0]["messages"]),
        (&"damaged".into(), &1.into(), &20.into())
    );
    let groups = plan["plan"]["groups"].as_array().unwrap();
    assert!(groups[0]["position"].is_object(), "the metadata go on from what is left: {plan:#}");
    let adopted: Vec<&Value> = groups.iter().filter_map(|group| group["adopted"].get(0)).collect();
    assert_eq!((adopted.len(), &adopted[0]["name"], &adopted[0]["messages"]), (1, &"newer".into(), &5.into()));
    members.apply(&[1], &plan);
    members.start(1);
    assert_eq!(members.drain(1, QUEUE).await, numbers(0..20));
    // The metadata's log now ends before its damaged entry, so the declaration of this queue is lost. A new declaration
    // of the same name takes over the messages.
    members.declare(1, "newer", 2).await;
    assert_eq!(members.drain(1, "newer").await, numbers(0..5));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_segment_on_the_last_disk_loses_only_its_messages() {
    let mut members = Members::bootstrap(1).await;
    members.declare(0, QUEUE, 1).await;
    members.kill(0);
    members.shrink_segments(0);
    members.start(0);
    members.publish_wide(0, QUEUE, 0..120, 50_000).await;
    members.kill(0);
    let journal = members.members[0].dir.join("journal");
    let names = std::fs::read_dir(&journal).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut segments: Vec<String> = names.filter(|name| name.starts_with("segment-")).collect();
    segments.sort();
    assert!(segments.len() > 5, "{segments:?}");
    std::fs::remove_file(journal.join(&segments[segments.len() / 2])).unwrap();
    let plan = members.plan(&[0]);
    let orders = group_of(&plan, QUEUE);
    assert_eq!((&plan["needed"], &orders["outcome"]), (&true.into(), &"damaged".into()));
    let lost = orders["unreadableEntries"].as_u64().unwrap() as u32;
    // The missing segment had space for about twenty messages.
    assert!((10..=21).contains(&lost), "{orders:#}");
    members.apply(&[0], &plan);
    members.start(0);
    let left = members.drain(0, QUEUE).await;
    let first_lost = (0..120).find(|number| !left.contains(number)).expect("some are lost");
    let expected: Vec<u32> = (0..first_lost).chain(first_lost + lost..120).collect();
    assert_eq!(left, expected, "all before and after the missing segment is there, in order");
    assert_eq!(orders["queues"][0]["messages"], left.len(), "as the plan has said");
    members.publish(0, QUEUE, 120..130).await;
    assert_eq!(members.drain(0, QUEUE).await, numbers(120..130));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bit_rot_in_a_replayed_entry_is_blamed_on_the_disk() {
    let mut members = Members::bootstrap(1).await;
    members.declare(0, QUEUE, 1).await;
    members.kill(0);
    members.shrink_segments(0);
    members.start(0);
    members.publish(0, QUEUE, ROTTEN..ROTTEN + 1).await;
    // These seal the segment, so that only the replay reads the entry.
    members.publish_wide(0, QUEUE, 0..50, 50_000).await;
    members.kill(0);
    spoil(&members.members[0].dir.join("journal"), &ROTTEN.to_string());
    let (mut command, log) = (program(), tempfile::NamedTempFile::new().unwrap());
    command.env("RUST_LOG", "info").stderr(log.reopen().unwrap());
    members.start_by(command, 0);
    let log = eventually("the damage to be found", || async {
        std::fs::read_to_string(log.path()).ok().filter(|log| log.contains("quarantined"))
    })
    .await;
    assert!(log.contains("cannot be read from the disk: the record in segment") && !log.contains("panic"), "{log}");
}
