//! The part of the cluster's replicated metadata that records who may have written to the backup archive. It also
//! records whether the cluster has stopped serving clients because of a switch to a standby cluster.
//!
//! The switch is a hand-over or a takeover. The record exists from [`crate::MachineVersion::ARCHIVE`] on.

use crate::codec::{codec_enum, codec_struct};
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::replies_and_changes::{MetaReply, Refusal};

/// Tokens are kept for this many URLs, so that a cluster can return to an earlier one.
const MAX_URLS: usize = 8;
/// A page that is still on its way to the store has one of the last few tokens.
const RECENT_TOKENS: usize = 32;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchiveRecord {
    /// The one used last is last.
    writers: Vec<Writers>,
    /// The last hand-over that was asked for.
    pub hand_over: Option<HandOver>,
    pub superseded: Option<Superseded>,
    /// How often the cluster has stopped serving clients.
    pub closings: u64,
}

/// The tokens that the newest page at a URL may have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Writers {
    url: String,
    /// That of the newest page when the last token was drawn.
    found: u64,
    recent: Vec<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandOver {
    pub id: String,
    pub url: String,
    /// When it began, in milliseconds since 1970.
    pub since_ms: u64,
    pub stage: HandOverStage,
    /// Why it was given up.
    pub why: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandOverStage {
    /// No page says yet that the archive is handed over, so the cluster can serve again without asking the store.
    Closing,
    /// Such a page may exist from now on.
    Offered,
    HandedOver,
    /// The cluster serves again once it has won a page.
    TakingBack,
    TakenBack,
    /// As `TakingBack`, but nobody asked for it.
    GivingUp,
    GivenUp,
}

/// A successor has claimed the archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Superseded {
    pub url: String,
    /// The successor's name.
    pub by: String,
    pub promotion: Promotion,
    /// The number and the time of the point from which the successor went on.
    pub point: u64,
    pub time_ms: u64,
    pub tail_archived: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promotion {
    Switchover,
    Failover,
    ForcedFailover,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ArchiveCommand {
    /// Allows pages with `token`. `found` is the token of the newest page.
    Write { url: String, token: u64, found: u64 },
    /// Begins a hand-over, unless the last one has this id. One that is under way gets the id.
    HandOver { id: String, url: String, since_ms: u64 },
    /// Ends the present hand-over, if there is one.
    TakeBack,
    /// Moves the hand-over on, unless it has left the stage `from` of this closing.
    Advance { closing: u64, from: HandOverStage, to: HandOverStage, why: String },
    /// Stops serving clients for good.
    Supersede { superseded: Superseded },
}

impl HandOverStage {
    pub fn is_over(self) -> bool {
        matches!(self, Self::TakenBack | Self::GivenUp)
    }
}

impl ArchiveRecord {
    /// Whether the cluster may ever have written a page.
    pub fn has_written(&self) -> bool {
        !self.writers.is_empty()
    }

    /// Any URL counts, since an archive can be moved, and its URL be spelled in several ways.
    pub fn has_had(&self, token: u64) -> bool {
        self.writers.iter().any(|writers| writers.found == token || writers.recent.contains(&token))
    }

    /// The hand-over, unless it is over.
    pub fn handing_over(&self) -> Option<&HandOver> {
        self.hand_over.as_ref().filter(|hand_over| !hand_over.stage.is_over())
    }

    /// The URL of the archive because of which the cluster serves no clients.
    pub fn closed_by(&self) -> Option<&str> {
        self.superseded.as_ref().map(|it| &it.url).or(self.handing_over().map(|it| &it.url)).map(String::as_str)
    }

    fn write(&mut self, url: String, token: u64, found: u64) {
        let known = self.writers.iter().position(|writers| writers.url == url);
        let mut recent = known.map(|at| self.writers.remove(at).recent).unwrap_or_default();
        recent.push(token);
        recent.drain(..recent.len().saturating_sub(RECENT_TOKENS));
        self.writers.push(Writers { url, found, recent });
        self.writers.drain(..self.writers.len().saturating_sub(MAX_URLS));
    }

    fn hand_over(&mut self, id: String, url: String, since_ms: u64) -> Result<(), String> {
        use HandOverStage::{Closing, GivingUp, TakingBack};
        match (&mut self.hand_over, &self.superseded) {
            (Some(last), _) if last.id == id => {}
            (_, Some(superseded)) => return Err(format!("this cluster is superseded by '{}'", superseded.by)),
            (Some(last), None) if matches!(last.stage, TakingBack | GivingUp) => {
                return Err("the last hand-over is still being taken back".into());
            }
            (Some(last), None) if !last.stage.is_over() => last.id = id,
            _ => {
                self.hand_over = Some(HandOver { id, url, since_ms, stage: Closing, why: String::new() });
                self.closings += 1;
            }
        }
        Ok(())
    }

    fn run(&mut self, command: ArchiveCommand) -> Result<(), String> {
        let hand_over = self.hand_over.as_mut().filter(|_| self.superseded.is_none());
        match (command, hand_over) {
            (ArchiveCommand::Write { url, token, found }, _) => self.write(url, token, found),
            (ArchiveCommand::HandOver { id, url, since_ms }, _) => self.hand_over(id, url, since_ms)?,
            (ArchiveCommand::TakeBack, Some(hand_over)) => {
                hand_over.stage = match hand_over.stage {
                    HandOverStage::Closing => HandOverStage::TakenBack,
                    HandOverStage::Offered | HandOverStage::HandedOver | HandOverStage::GivingUp => {
                        HandOverStage::TakingBack
                    }
                    stage => stage,
                }
            }
            (ArchiveCommand::Advance { closing, from, to, why }, Some(hand_over)) => {
                if (closing, from) == (self.closings, hand_over.stage) {
                    (hand_over.stage, hand_over.why) = (to, why);
                }
            }
            (ArchiveCommand::TakeBack | ArchiveCommand::Advance { .. }, None) => {}
            (ArchiveCommand::Supersede { superseded }, _) => {
                self.closings += u64::from(self.closed_by().is_none());
                let tail_archived = superseded.tail_archived;
                self.superseded.get_or_insert(superseded).tail_archived |= tail_archived;
            }
        }
        Ok(())
    }
}

impl MetaMachine {
    pub fn archive(&self) -> &ArchiveRecord {
        &self.archive
    }

    pub(in crate::meta) fn run_archive(&mut self, command: ArchiveCommand) -> Outcome {
        self.archive.run(command).map(|()| MetaReply::Done).map_err(|text| Refusal { code: 406, text })
    }
}

codec_struct! {
    ArchiveRecord { writers, hand_over, superseded, closings }
    Writers { url, found, recent }
    HandOver { id, url, since_ms, stage, why }
    Superseded { url, by, promotion, point, time_ms, tail_archived }
}
codec_enum!(HandOverStage, "stage of a hand-over" {
    1 => Closing, 2 => Offered, 3 => HandedOver, 4 => TakingBack, 5 => TakenBack, 6 => GivingUp, 7 => GivenUp,
});
codec_enum!(Promotion, "promotion" { 1 => Switchover, 2 => Failover, 3 => ForcedFailover });
codec_enum!(ArchiveCommand, "command about the archive" {
    1 => Write { url, token, found },
    2 => HandOver { id, url, since_ms },
    3 => TakeBack,
    4 => Advance { closing, from, to, why },
    5 => Supersede { superseded },
});
