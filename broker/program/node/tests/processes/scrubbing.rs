//! Data that is damaged on the disk of a running member.

use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::cluster_fixture::eventually;
use crate::member_fixture::{Members, QUEUE, numbers};

const FOOTER: &[u8] = b"HFFOOTER";

/// Finds `text` in a complete segment. Returns the segment's file and the position in it.
fn find_sealed(journal: &Path, text: &[u8]) -> Option<(PathBuf, u64)> {
    let find = |bytes: &[u8], needle: &[u8]| bytes.windows(needle.len()).position(|window| window == needle);
    for entry in std::fs::read_dir(journal).unwrap() {
        let path = entry.unwrap().path();
        // The segment may have been deleted meanwhile.
        let bytes = std::fs::read(&path).unwrap_or_default();
        if let Some(at) = find(&bytes, text)
            && find(&bytes, FOOTER).is_some()
        {
            return Some((path, at as u64));
        }
    }
    None
}

/// One value of `/metrics`.
pub async fn metric(address: SocketAddr, name: &str) -> Option<u64> {
    let mut stream = TcpStream::connect(address).await.ok()?;
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").await.ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.ok()?;
    answer.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scrub_finds_damage_on_a_running_member_and_peers_repair_it() {
    const COUNT: u32 = 60;
    let mut members = Members::bootstrap(3).await;
    members.declare(0, QUEUE, 3).await;
    members.kill(1);
    members.shrink_segments(1);
    members.configure(1, "scrubIntervalSeconds: 86400", "scrubIntervalSeconds: 1");
    members.start(1);
    // The test finds this message on the disk by its digits, which no other message of this test contains.
    let rotten = 4_000_000_001;
    members.publish(0, QUEUE, rotten..rotten + 1).await;
    // A segment has space for twenty messages.
    members.publish_wide(0, QUEUE, 0..COUNT, 50_000).await;
    members.wait_for_copies().await;
    let journal = members.members[1].dir.join("journal");
    let find = || async { find_sealed(&journal, rotten.to_string().as_bytes()) };
    let (segment, at) = eventually("its segment to be full and closed", find).await;
    let file = std::fs::File::options().write(true).open(segment).unwrap();
    file.write_all_at(b"5", at).unwrap();
    let http = members.members[1].http;
    let mended = || async { metric(http, "holdfast_journal_mended_total ").await.filter(|mended| *mended > 0) };
    assert_eq!(eventually("the scrub to find it, and peers to give it back", mended).await, 1);
    let live_bytes = metric(http, "holdfast_journal_live_bytes ").await.unwrap();
    assert!((1_000_000..4_000_000).contains(&live_bytes), "{live_bytes}");
    assert!(metric(http, "holdfast_journal_reclaimable_bytes ").await > Some(0));
    assert!(metric(http, "holdfast_journal_relocated_bytes_total ").await.is_some());
    let expected: Vec<u32> = [rotten].into_iter().chain(numbers(0..COUNT)).collect();
    assert_eq!(members.drain(1, QUEUE).await, expected, "every message is there, in order");
}
