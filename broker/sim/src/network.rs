//! A simulated network of TCP-like connections between members, with delays and partitions.
//!
//! Each direction is a FIFO stream. A partition holds all data back, and breaks the connection if it lasts. Lost
//! segments only appear as delay.

use crate::rng::Rng;

/// The delay before a lost segment is sent again. It doubles with each further loss. (RFC 6298 requires at least 1 s,
/// Linux uses 200 ms.)
const RESEND_AFTER_US: u64 = 200_000;
/// For cuts and slowness that last until [`Conditions::heal`].
pub const UNTIL_HEALED: u64 = u64::MAX;

/// One established connection between two members.
#[derive(Clone, Debug)]
pub struct Link {
    /// The member that dialled, and the member that accepted.
    pub ends: [usize; 2],
    /// The address that was dialled, and is dialled again after a failure.
    pub address: String,
    /// When the last frame from end 0, and from end 1, arrives.
    last_arrival_us: [u64; 2],
    /// When each direction has sent its last byte.
    wire_free_us: [u64; 2],
    /// Since when nothing arrives in a direction.
    pub stalled_since_us: Option<u64>,
    /// One end has lost its power, and the other end has not noticed.
    pub is_silent: bool,
}

impl Link {
    #[must_use]
    pub fn new(dialler: usize, acceptor: usize, address: &str) -> Self {
        Self {
            ends: [dialler, acceptor],
            address: address.to_owned(),
            last_arrival_us: [0; 2],
            wire_free_us: [0; 2],
            stalled_since_us: None,
            is_silent: false,
        }
    }

    #[must_use]
    pub fn other(&self, member: usize) -> usize {
        if self.ends[0] == member { self.ends[1] } else { self.ends[0] }
    }

    /// When the last frame arrives or arrived.
    #[must_use]
    pub fn arrived_us(&self) -> u64 {
        self.last_arrival_us[0].max(self.last_arrival_us[1])
    }

    /// When a frame that `from` sends now arrives, which is always after earlier frames. `wire_us` is the time for
    /// which the frame occupies the link.
    pub fn arrival(&mut self, from: usize, now_us: u64, wire_us: u64, delay_us: u64) -> u64 {
        let direction = usize::from(self.ends[0] != from);
        let sent = now_us.max(self.wire_free_us[direction]) + wire_us;
        self.wire_free_us[direction] = sent;
        let at = (sent + delay_us).max(self.last_arrival_us[direction] + 1);
        self.last_arrival_us[direction] = at;
        at
    }
}

/// A direction in which nothing passes, continuously or periodically.
#[derive(Clone, Copy, Debug)]
struct Partition {
    from: usize,
    to: usize,
    since_us: u64,
    until_us: u64,
    /// A flapping link is down for one period and up for the next; 0 for a continuous cut.
    period_us: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Slowness {
    pub delay_us: u64,
    /// Each delay is up to this much shorter or longer.
    pub jitter_us: u64,
    pub loss_percent: u64,
    /// A tenth of the frames take up to this much longer.
    pub spikes_us: u64,
    pub until_us: u64,
}

/// All frames to and from one member are delayed.
#[derive(Clone, Copy, Debug)]
pub struct Lag {
    pub member: usize,
    /// Limits it to the link with this member.
    pub peer: Option<usize>,
    pub delay_us: u64,
    pub until_us: u64,
}

#[derive(Clone, Debug, Default)]
pub struct Conditions {
    pub lag: Option<Lag>,
    cuts: Vec<Partition>,
    slowness: Slowness,
    /// A member behind a line with little bandwidth: the member, bytes per second, and the end of this state.
    thin: Option<(usize, u64, u64)>,
}

impl Conditions {
    pub fn cut(&mut self, from: usize, to: usize, now_us: u64, until_us: u64) {
        self.cuts.push(Partition { from, to, since_us: now_us, until_us, period_us: 0 });
    }

    /// Cuts both directions in every other period, beginning now.
    pub fn flap(&mut self, one: usize, other: usize, period_us: u64, now_us: u64, until_us: u64) {
        for (from, to) in [(one, other), (other, one)] {
            self.cuts.push(Partition { from, to, since_us: now_us, until_us, period_us });
        }
    }

    pub fn slow_down(&mut self, slowness: Slowness) {
        self.slowness = slowness;
    }

    pub fn limit_bandwidth(&mut self, member: usize, bytes_per_s: u64, until_us: u64) {
        self.thin = Some((member, bytes_per_s, until_us));
    }

    pub fn heal(&mut self) {
        *self = Self::default();
    }

    #[must_use]
    pub fn passes(&self, from: usize, to: usize, now_us: u64) -> bool {
        let is_down = |cut: &Partition| {
            let in_down_phase = cut.period_us == 0 || ((now_us - cut.since_us) / cut.period_us).is_multiple_of(2);
            cut.from == from && cut.to == to && now_us < cut.until_us && in_down_phase
        };
        !self.cuts.iter().any(is_down)
    }

    pub fn delay_us(&self, now_us: u64, rng: &mut Rng) -> u64 {
        let mut delay = rng.range(50, 600);
        let Slowness { delay_us, jitter_us, loss_percent, spikes_us, until_us } = self.slowness;
        if now_us >= until_us {
            return delay;
        }
        delay += (delay_us + rng.range(0, 2 * jitter_us + 1)).saturating_sub(jitter_us);
        if spikes_us > 0 && rng.chance(10) {
            delay += rng.range(0, spikes_us);
        }
        let mut resend = RESEND_AFTER_US;
        while loss_percent > 0 && rng.chance(loss_percent) && resend < 16 * RESEND_AFTER_US {
            delay += resend;
            resend *= 2;
        }
        delay
    }

    /// The further delay of a frame between these members.
    #[must_use]
    pub fn lag_us(&self, ends: [usize; 2], now_us: u64) -> u64 {
        let is_hit = |lag: &Lag| ends.contains(&lag.member) && lag.peer.is_none_or(|peer| ends.contains(&peer));
        self.lag.filter(|lag| now_us < lag.until_us && is_hit(lag)).map_or(0, |lag| lag.delay_us)
    }

    /// How long a frame occupies the link.
    #[must_use]
    pub fn wire_us(&self, ends: [usize; 2], bytes: usize, now_us: u64) -> u64 {
        match self.thin {
            Some((member, bytes_per_s, until_us)) if now_us < until_us && ends.contains(&member) => {
                bytes as u64 * 1_000_000 / bytes_per_s.max(1)
            }
            _ => 0,
        }
    }
}
