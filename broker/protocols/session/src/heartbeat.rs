//! Decides when to send a heartbeat, and when a silent client has timed out.

/// Heartbeats in both directions (AMQP 0-9-1 §4.2.7). The broker sends a heartbeat after half an interval without other
/// output. It considers the client lost after two intervals without input.
#[derive(Debug)]
pub(crate) struct Heartbeat {
    /// 0 turns a direction off.
    send_after_us: u64,
    lost_after_us: u64,
    last_sent_us: u64,
    last_received_us: u64,
    last_reassured_us: u64,
}

impl Heartbeat {
    pub fn new(now_us: u64) -> Heartbeat {
        Heartbeat {
            send_after_us: 0,
            lost_after_us: 0,
            last_sent_us: now_us,
            last_received_us: now_us,
            last_reassured_us: now_us,
        }
    }

    pub fn tuned(&mut self, interval_s: u16, now_us: u64) {
        let interval_us = u64::from(interval_s) * 1_000_000;
        self.set(interval_us / 2, interval_us * 2);
        self.received(now_us);
    }

    pub fn set(&mut self, send_after_us: u64, lost_after_us: u64) {
        (self.send_after_us, self.lost_after_us) = (send_after_us, lost_after_us);
    }

    pub fn interval_s(&self) -> u16 {
        (self.lost_after_us / 2_000_000) as u16
    }

    pub fn sent(&mut self, now_us: u64) {
        self.last_sent_us = now_us;
    }

    pub fn received(&mut self, now_us: u64) {
        self.last_received_us = now_us;
    }

    pub fn last_received_us(&self) -> u64 {
        self.last_received_us
    }

    fn send_due(&self) -> Option<u64> {
        (self.send_after_us > 0).then(|| self.last_sent_us.saturating_add(self.send_after_us))
    }

    fn loss_due(&self) -> Option<u64> {
        (self.lost_after_us > 0).then(|| self.last_received_us.saturating_add(self.lost_after_us))
    }

    pub fn next_due(&self) -> Option<u64> {
        self.send_due().into_iter().chain(self.loss_due()).min()
    }

    pub fn must_send(&self, now_us: u64) -> bool {
        self.send_due().is_some_and(|due_us| now_us >= due_us)
    }

    /// True about twice in each of the client's intervals.
    pub fn is_keepalive_due(&mut self, now_us: u64) -> bool {
        let is_due = self.lost_after_us > 0 && now_us >= self.last_reassured_us.saturating_add(self.lost_after_us / 3);
        if is_due {
            self.last_reassured_us = now_us;
        }
        is_due
    }

    pub fn is_lost(&self, now_us: u64) -> bool {
        self.loss_due().is_some_and(|due_us| now_us >= due_us)
    }
}
