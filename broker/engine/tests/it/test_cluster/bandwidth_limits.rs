//! Simulates network lines of limited bandwidth. All peer connections of a member share its line.

use std::collections::{BTreeMap, VecDeque};

use holdfast_engine::{Input, LinkId};

/// A link may send this many bytes before the next link has its turn.
const SLICE_BYTES: usize = 1_000;

/// A link: its sender, the receiver, and the receiver's id of the link.
type Way = (usize, (usize, LinkId));

/// A frame that is being sent. `left` bytes of it are not sent yet.
struct Leaving {
    left: usize,
    frame: Input,
}

/// The outgoing line of each member.
#[derive(Default)]
pub struct Lines {
    /// The speed of a member's line. Members without an entry send without delay.
    pub bytes_per_ms: BTreeMap<usize, usize>,
    /// The delay of all that a member sends or receives, in milliseconds. To end it, set it to 0.
    pub delay_ms: BTreeMap<usize, usize>,
    /// Delayed frames in order, each with its remaining time and its receiver.
    delayed: VecDeque<(usize, usize, Input)>,
    waiting: BTreeMap<Way, VecDeque<Leaving>>,
    /// The bytes that slow lines have carried so far.
    pub carried: usize,
}

impl Lines {
    /// Sends a frame from one member to another. Returns the frame if it arrives at once.
    pub fn send(&mut self, (from, to): (usize, usize), len: usize, frame: Input) -> Option<(usize, Input)> {
        let Input::LinkFrame { link, .. } = &frame else { unreachable!("links carry frames") };
        if let Some(delay_ms) = self.delay_ms.get(&from).max(self.delay_ms.get(&to)) {
            self.delayed.push_back((*delay_ms, to, frame));
            return None;
        }
        if !self.bytes_per_ms.contains_key(&from) {
            return Some((to, frame));
        }
        self.waiting.entry((from, (to, *link))).or_default().push_back(Leaving { left: len, frame });
        None
    }

    /// Lets time pass, and returns the frames that arrive, each with its receiver.
    pub fn carry(&mut self, time_ms: usize) -> Vec<(usize, Input)> {
        let mut arrived = Vec::new();
        self.delayed.iter_mut().for_each(|(left_ms, ..)| *left_ms = left_ms.saturating_sub(time_ms));
        while let Some((_, to, frame)) = self.delayed.pop_front_if(|(left_ms, ..)| *left_ms == 0) {
            arrived.push((to, frame));
        }
        for (member, bytes_per_ms) in &self.bytes_per_ms {
            let mut left = bytes_per_ms * time_ms;
            while left > 0 {
                let before = left;
                for ((_, (to, _)), frames) in self.waiting.iter_mut().filter(|((from, _), _)| from == member) {
                    let Some(first) = frames.front_mut() else { continue };
                    let sent = first.left.min(SLICE_BYTES).min(left);
                    first.left -= sent;
                    left -= sent;
                    self.carried += sent;
                    if first.left == 0 {
                        arrived.extend(frames.pop_front().map(|leaving| (*to, leaving.frame)));
                    }
                }
                if left == before {
                    break;
                }
            }
        }
        arrived
    }
}
