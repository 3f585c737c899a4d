//! Decides whether this member is persistently slower than the other members, and when it has recovered.
//!
//! The decision rests on a history of speed comparisons, one for each second.

use std::collections::BTreeMap;

use holdfast_machines::planted_bug;
use holdfast_machines::time::{Duration, Instant};

use super::peer_comparison::Verdict;
use crate::peer_protocol::health_samples::{Cause, SlowFinding, SpeedStatus};

/// Slowness is steady with `STEADY` slow verdicts among the last `REMEMBERED`.
const REMEMBERED: usize = 5;
const STEADY: usize = 4;
/// A slow member counts as recovering after this time with normal measurements.
const RECOVERING_AFTER: Duration = Duration::from_secs(5);
/// It has recovered after this time, which doubles with each relapse.
const RECOVERED_AFTER: Duration = Duration::from_secs(30);
const MAX_DOUBLINGS: u32 = 5;
/// Slowness within this time after a recovery is a relapse.
const RELAPSE_WITHIN: Duration = Duration::from_mins(30);
const RETURNING_FOR: Duration = Duration::from_secs(60);
/// Slowness that ends this soon after it was found may have left with the leaderships.
const LEAVES_WITHIN: Duration = Duration::from_secs(3);
/// It is then steady on the next leader within this time.
const ARRIVES_WITHIN: Duration = Duration::from_secs(12);
/// Slowness that is blamed on the load moves no leader until it has been absent for this long.
const LOAD_GONE_AFTER: Duration = Duration::from_secs(60);
/// The blame may have been a coincidence, so it ends after this time in any case.
const LOAD_BLAMED_FOR: Duration = Duration::from_mins(30);

/// The recent verdicts about one cause.
#[derive(Default)]
struct Symptom {
    /// The newest comes first.
    was_slow: [bool; REMEMBERED],
    last_seen: Instant,
    /// When it last made this member give up its leaderships.
    found: Option<Instant>,
    /// When it turned out to follow the leaderships from member to member.
    blamed_on_load: Option<Instant>,
}

impl Symptom {
    fn record(&mut self, verdict: Verdict, now: Instant) {
        let is_gone = now.since(self.last_seen) >= LOAD_GONE_AFTER;
        self.blamed_on_load.take_if(|since| is_gone || now.since(*since) >= LOAD_BLAMED_FOR);
        if verdict == Verdict::Idle && now.since(self.last_seen) >= RECOVERED_AFTER {
            self.was_slow = Default::default();
        }
        let is_slow = match verdict {
            Verdict::Slow(_) => true,
            Verdict::Normal => false,
            Verdict::Idle | Verdict::Unknown => return,
        };
        self.was_slow.rotate_right(1);
        self.was_slow[0] = is_slow;
        if is_slow {
            self.last_seen = now;
        }
    }

    fn slow_count(&self) -> usize {
        self.was_slow.iter().filter(|was_slow| **was_slow).count()
    }

    fn has_just_left(&self, now: Instant) -> bool {
        let left_at_once = |found| self.last_seen <= found + LEAVES_WITHIN && now.since(found) < ARRIVES_WITHIN;
        !self.was_slow[0] && (self.blamed_on_load.is_some() || self.found.is_some_and(left_at_once))
    }
}

#[derive(Default)]
pub(super) struct Diagnosis {
    symptoms: BTreeMap<Cause, Symptom>,
    speed_status: SpeedStatus,
    normal_since: Instant,
    recovered: Option<Instant>,
    relapses: u32,
}

impl Diagnosis {
    pub(super) fn speed_status(&self) -> SpeedStatus {
        self.speed_status
    }

    /// See [`crate::peer_protocol::health_samples::HealthSampleReport::relieved_of`].
    pub(super) fn relieved_of(&self, now: Instant) -> Vec<Cause> {
        planted_bug!(LoadNeverBlamed => return Vec::new());
        self.symptoms.iter().filter(|(_, symptom)| symptom.has_just_left(now)).map(|(cause, _)| *cause).collect()
    }

    /// Takes the verdicts of one second.
    pub(super) fn update(&mut self, verdict_on: impl Fn(Cause) -> Verdict, peers_relieved_of: &[Cause], now: Instant) {
        for cause in Cause::ALL {
            let (verdict, symptom) = (verdict_on(cause), self.symptoms.entry(cause).or_default());
            symptom.record(verdict, now);
            if symptom.blamed_on_load.is_some() {
                continue;
            }
            let is_known_cause = self.speed_status.finding().is_some_and(|finding| finding.cause == cause);
            let is_slow_already = matches!(self.speed_status, SpeedStatus::Slow { .. });
            match verdict {
                Verdict::Slow(finding) if symptom.slow_count() >= STEADY && !is_slow_already => {
                    if peers_relieved_of.contains(&cause) {
                        symptom.blamed_on_load = Some(now);
                    } else {
                        symptom.found = Some(now);
                        self.become_slow(finding, now);
                    }
                }
                // A single slow second happens to any member, and does not put the recovery off.
                Verdict::Slow(_) if is_known_cause && symptom.slow_count() > 1 => self.normal_since = now,
                Verdict::Unknown if is_known_cause && symptom.was_slow[0] => self.normal_since = now,
                _ => {}
            }
        }
        self.recover(now);
    }

    fn become_slow(&mut self, finding: SlowFinding, now: Instant) {
        if self.speed_status.finding().is_none() {
            let is_relapse = self.recovered.is_some_and(|at| now.since(at) < RELAPSE_WITHIN);
            self.relapses = if is_relapse { (self.relapses + 1).min(MAX_DOUBLINGS) } else { 0 };
        }
        // The first measurements stay, so that the status changes only with the cause.
        let finding = self.speed_status.finding().filter(|first| first.cause == finding.cause).unwrap_or(finding);
        (self.speed_status, self.normal_since) = (SpeedStatus::Slow { finding }, now);
    }

    fn recover(&mut self, now: Instant) {
        let normal_for = now.since(self.normal_since);
        match self.speed_status {
            SpeedStatus::Slow { finding } if normal_for >= RECOVERING_AFTER => {
                self.speed_status = SpeedStatus::Recovering { finding }
            }
            SpeedStatus::Recovering { .. } if normal_for >= RECOVERED_AFTER * 2u32.pow(self.relapses) => {
                (self.speed_status, self.recovered) = (SpeedStatus::Returning, Some(now));
            }
            SpeedStatus::Returning if self.recovered.is_some_and(|at| now.since(at) >= RETURNING_FOR) => {
                self.speed_status = SpeedStatus::Fit;
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which the member becomes slow and recovers. Each letter is a verdict about the disk: slow, normal,
    /// idle or unknown. `S` is slow while a peer is relieved.
    fn changes(script: &[(&str, usize)]) -> Vec<u64> {
        let mut diagnosis = Diagnosis::default();
        let letters: String = script.iter().map(|(letters, times)| letters.repeat(*times)).collect();
        let change = |(second, letter)| {
            let verdict = match letter {
                's' | 'S' => Verdict::Slow(SlowFinding { cause: Cause::Disk, own_us: second, peers_us: 0 }),
                'n' => Verdict::Normal,
                'i' => Verdict::Idle,
                _ => Verdict::Unknown,
            };
            let before = diagnosis.speed_status().finding();
            diagnosis.update(
                |cause| if cause == Cause::Disk { verdict } else { Verdict::Normal },
                (letter == 'S').then_some(Cause::Disk).as_slice(),
                Instant(second * 1_000_000),
            );
            (diagnosis.speed_status().finding() != before).then_some(second)
        };
        (1..).zip(letters.chars()).filter_map(change).collect()
    }

    #[test]
    fn only_steady_slowness_counts() {
        assert!(changes(&[("sssnn", 20)]).is_empty());
        assert!(changes(&[("s", 3), ("i", 60), ("s", 3)]).is_empty());
        assert_eq!(changes(&[("ssnss", 1)]), [5]);
        assert_eq!(changes(&[("sii", 20)]), [10]);
    }

    #[test]
    fn recovery_takes_longer_after_each_relapse() {
        assert_eq!(changes(&[("s", 10), ("n", 40), ("s", 10), ("n", 70)]), [4, 40, 54, 120]);
        assert_eq!(changes(&[("s", 10), ("n", 1990), ("s", 10), ("n", 70)]), [4, 40, 2004, 2040]);
        assert_eq!(changes(&[("s", 10), ("nnnnnnsnnn", 9)]), [4, 40]);
        assert_eq!(changes(&[("s", 10), ("i", 90)]), [4, 40]);
        assert_eq!(changes(&[("sssssnnnnnnnnnn", 9)]), [4]);
        assert_eq!(changes(&[("s", 10), ("u", 900)]), [4]);
    }

    #[test]
    fn slowness_that_has_come_from_a_peer_is_blamed_on_the_load_for_a_while() {
        assert_eq!(changes(&[("S", 5), ("s", 2000)]), [1804]);
        assert_eq!(changes(&[("S", 5), ("n", 65), ("s", 5)]), [74]);
    }
}
