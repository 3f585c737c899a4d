//! Tells whether this member is slow or merely busy, by comparing its health sample with those of its peers. Each
//! sample covers one second.

use holdfast_machines::planted_bug;

use crate::cx::TICK;
use crate::peer_protocol::health_samples::{Cause, HealthSample, SlowFinding};

/// A slow member's measurement is at least this many times that of most peers.
const TIMES_WORSE: u64 = 5;
/// With a single peer, every quorum needs the slow member anyway.
const MIN_PEERS: usize = 2;
/// What a member without a CPU limit is expected to get while it has work: half of what its core thread could use.
const EXPECTED_MILLICORES: u64 = 500;
/// Disks that differ by this much have the same load. It is what the journal's background work may take.
const BACKGROUND_BYTES_PER_SECOND: u64 = 8 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Normal,
    Slow(SlowFinding),
    /// Nothing was written, so nobody has waited for the disk.
    Idle,
    /// A measurement is missing, or too few peers can be compared.
    Unknown,
}

pub(super) fn compare(cause: Cause, own: &HealthSample, peers: &[HealthSample]) -> Verdict {
    let Some(own_us) = latency_us(cause, own) else {
        return if cause == Cause::Disk { Verdict::Idle } else { Verdict::Unknown };
    };
    let certain_us = own_us.saturating_sub(blur_us(cause, own));
    if certain_us < harmless_us(cause) {
        return Verdict::Normal;
    }
    let comparable = || peers.iter().filter(|peer| cause != Cause::Disk || has_as_much_disk_load(peer, own));
    let mut stats: Vec<u64> = comparable().filter_map(|peer| latency_us(cause, peer)).collect();
    if stats.len() < MIN_PEERS {
        return Verdict::Unknown;
    }
    let would_do_better = |peer: &&HealthSample| {
        planted_bug!(SlowWithoutComparison => return true);
        let is_faster = latency_us(cause, peer).is_some_and(|us| us <= certain_us / TIMES_WORSE);
        is_faster
            && match cause {
                Cause::Cpu => !is_busy(own, peer),
                Cause::Disk => true,
                // A peer that lacks CPU responds late, but does not notice that in its own round trips.
                Cause::Network => peer.late_us <= certain_us / TIMES_WORSE,
            }
    };
    if comparable().filter(would_do_better).count() <= stats.len() / 2 {
        return Verdict::Normal;
    }
    stats.sort_unstable();
    Verdict::Slow(SlowFinding { cause, own_us, peers_us: stats[stats.len() / 2] })
}

fn latency_us(cause: Cause, sample: &HealthSample) -> Option<u64> {
    match cause {
        Cause::Cpu => Some(sample.late_us),
        Cause::Disk => (sample.writes > 0).then_some(sample.write_us),
        Cause::Network => sample.round_trip_us,
    }
}

/// Smaller measurements are usual on shared machines and between zones, whatever those of the peers are.
fn harmless_us(cause: Cause) -> u64 {
    match cause {
        Cause::Disk => 5_000,
        Cause::Cpu | Cause::Network => 20_000,
    }
}

/// How much of a measurement may be a wait for this member's CPU. A tick is late by half a round on average, and a
/// round trip can include four rounds.
fn blur_us(cause: Cause, own: &HealthSample) -> u64 {
    match cause {
        Cause::Cpu => 0,
        Cause::Disk => own.late_us.saturating_mul(2),
        Cause::Network => own.late_us.saturating_mul(8),
    }
}

/// A disk with much less to do may be just as slow.
fn has_as_much_disk_load(peer: &HealthSample, own: &HealthSample) -> bool {
    let bytes = own.disk_bytes_per_second.saturating_sub(BACKGROUND_BYTES_PER_SECOND);
    peer.writes >= own.writes / 2 && peer.disk_bytes_per_second >= bytes / 2
}

/// Whether work explains the late ticks: while they waited, this member used about as much CPU as the peer could.
fn is_busy(own: &HealthSample, peer: &HealthSample) -> bool {
    planted_bug!(BusyTakenForSlow => return false);
    let expected = peer.cpu_limit_millicores.map_or(u64::MAX, |limit| limit / 4 * 3).min(EXPECTED_MILLICORES);
    let between_ticks_us = own.late_us.saturating_add(TICK.as_micros() as u64);
    own.cpu_millicores >= expected.saturating_mul(own.late_us) / between_ticks_us
}

#[cfg(test)]
mod tests {
    use super::*;

    const WELL: HealthSample = HealthSample {
        late_us: 200,
        cpu_millicores: 50,
        cpu_limit_millicores: None,
        writes: 500,
        write_us: 400,
        disk_bytes_per_second: 2 << 20,
        round_trip_us: Some(500),
    };

    #[test]
    fn a_member_is_slow_only_if_most_peers_would_do_clearly_better() {
        let disk = HealthSample { writes: 20, write_us: 50_000, ..WELL };
        let starved = HealthSample { late_us: 150_000, cpu_millicores: 100, round_trip_us: Some(180_000), ..disk };
        let far = HealthSample { round_trip_us: Some(100_000), ..WELL };
        let limited = HealthSample { cpu_limit_millicores: Some(100), ..WELL };
        let absurd =
            HealthSample { late_us: u64::MAX, write_us: u64::MAX, cpu_limit_millicores: Some(u64::MAX), ..WELL };
        for (case, own, peers, expected) in [
            ("all well", WELL, vec![WELL; 2], None),
            ("a slow disk", disk, vec![WELL; 2], Some(Cause::Disk)),
            ("ten times as slow, but quick", HealthSample { write_us: 4_000, ..WELL }, vec![WELL; 2], None),
            ("four times as slow", disk, vec![HealthSample { write_us: 12_500, ..WELL }; 2], None),
            ("two of three", disk, vec![disk, WELL], None),
            ("two of five", disk, vec![disk, WELL, WELL, WELL], Some(Cause::Disk)),
            ("one peer", disk, vec![WELL], None),
            ("peers write rarely", disk, vec![HealthSample { writes: 2, ..WELL }; 2], None),
            (
                "it alone reads a backlog",
                HealthSample { disk_bytes_per_second: 120 << 20, ..disk },
                vec![WELL; 2],
                None,
            ),
            ("starved", starved, vec![WELL; 2], Some(Cause::Cpu)),
            ("busy", HealthSample { cpu_millicores: 900, ..starved }, vec![WELL; 2], None),
            ("at a limit that all have", starved, vec![limited; 2], None),
            ("all starved", starved, vec![starved; 2], None),
            ("far", far, vec![WELL; 2], Some(Cause::Network)),
            ("all far", far, vec![far; 2], None),
            ("peers respond late", far, vec![HealthSample { late_us: 150_000, ..WELL }; 2], None),
            ("absurd peers", starved, vec![absurd; 2], None),
        ] {
            let is_slow = |cause: &Cause| matches!(compare(*cause, &own, &peers), Verdict::Slow(_));
            let causes: Vec<Cause> = Cause::ALL.into_iter().filter(is_slow).collect();
            assert_eq!(causes, expected.as_slice(), "{case}");
        }
    }
}
