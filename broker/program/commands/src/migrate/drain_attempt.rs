//! Tracks one attempt to drain a queue with a shovel, and decides when the attempt is over.

use std::time::{Duration, Instant};

use serde_json::Value as Json;

use super::formatting::{one_line, text};

/// How long a turn goes on after it has moved what the queue had at first.
const OVERTIME: Duration = Duration::from_secs(10);
/// How long a turn waits for expected messages that have left the queue and not reached the shovel.
const IN_TRANSIT: Duration = Duration::from_secs(3);

#[derive(Clone, Copy)]
pub struct DrainOptions {
    pub at_once: usize,
    pub timeout: Duration,
    pub follows: bool,
    pub accepts_loss: bool,
}

/// A shovel as `GET /api/links` describes it.
#[derive(Clone, Debug, Default)]
pub struct Link {
    pub state: String,
    pub forwarded: u64,
    pub pending: u64,
    pub backlog: Option<u64>,
    pub is_from_holdfast: bool,
    /// The last error, with the advice.
    pub problem: String,
}

impl Link {
    pub fn of(link: &Json) -> Self {
        let said: Vec<&str> =
            ["error", "advice"].into_iter().map(|key| text(link, key)).filter(|it| !it.is_empty()).collect();
        Self {
            state: one_line(text(link, "state")),
            forwarded: link["forwarded"].as_u64().unwrap_or_default(),
            pending: link["pending"].as_u64().unwrap_or_default(),
            backlog: link["backlog"].as_u64(),
            is_from_holdfast: link["repeats_nothing"] == true,
            problem: one_line(&said.join(". ")),
        }
    }

    /// Why it moves nothing, if it knows.
    pub fn cause(&self) -> Option<String> {
        match (self.state.as_str(), self.problem.as_str()) {
            ("running" | "starting" | "", _) => None,
            ("paused", _) => {
                Some("its shovel is paused; run `rabbitmqctl resume_links -p VHOST NAME` for it".to_owned())
            }
            (state, "") => Some(format!("its shovel is {state}")),
            (state, problem) => Some(format!("its shovel is {state}: {problem}")),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    Moves,
    Empty,
    /// Publishers keep the queue from becoming empty.
    Overtaken,
    Stuck(String),
}

pub struct DrainAttempt {
    /// What the queue had when the turn began.
    pub expected: u64,
    pub moved: u64,
    /// As it was last seen.
    pub link: Link,
    progressed: Instant,
    /// When it had moved what was expected.
    fulfilled: Option<Instant>,
    /// Since when the queue is empty and nothing has moved.
    emptied: Option<Instant>,
}

impl DrainAttempt {
    /// `link` is the shovel that an earlier run has left, or else the default.
    pub fn new(expected: u64, link: Link, now: Instant) -> Self {
        Self { expected, moved: 0, link, progressed: now, fulfilled: None, emptied: None }
    }

    /// Returns how many messages were moved since the last call.
    pub fn observe(&mut self, link: Link, now: Instant) -> u64 {
        // The count begins again on another member. It is also 0 while the shovel's member does not answer.
        let is_silent = link.state == "starting" && link.forwarded == 0;
        let forwarded = if is_silent { self.link.forwarded } else { link.forwarded };
        let moved = forwarded.checked_sub(self.link.forwarded).unwrap_or(forwarded);
        self.link = Link { forwarded, ..link };
        self.moved += moved;
        if moved > 0 {
            (self.progressed, self.emptied) = (now, None);
        }
        if self.moved >= self.expected {
            self.fulfilled.get_or_insert(now);
        }
        moved
    }

    /// `ready` is what the old cluster counts. It and the backlog may be old: a turn that ends too early for that is
    /// followed by another.
    pub fn verdict(&mut self, ready: Option<u64>, timeout: Duration, now: Instant) -> Verdict {
        let link = &self.link;
        if link.pending == 0 && (ready == Some(0) || link.state == "running" && link.backlog == Some(0)) {
            self.progressed = now;
            let has_arrived = self.moved >= self.expected || now - *self.emptied.get_or_insert(now) >= IN_TRANSIT;
            return if has_arrived { Verdict::Empty } else { Verdict::Moves };
        }
        self.emptied = None;
        if now - self.progressed >= timeout {
            let unknown = match link.state.as_str() {
                "running" if link.pending > 0 => "Holdfast does not confirm its messages",
                "running" => "RabbitMQ gives the shovel nothing: another consumer may be the single active one",
                _ => "its shovel does not start",
            };
            return Verdict::Stuck(link.cause().unwrap_or_else(|| unknown.to_owned()));
        }
        let is_over_time = self.fulfilled.is_some_and(|since| now - since >= OVERTIME);
        if is_over_time && link.state == "running" { Verdict::Overtaken } else { Verdict::Moves }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(60);

    fn link(state: &str, forwarded: u64, pending: u64, backlog: Option<u64>) -> Link {
        Link { state: state.into(), forwarded, pending, backlog, problem: "refused".into(), ..Link::default() }
    }

    #[test]
    fn a_turn_is_over_when_its_queue_is_empty_overtaken_or_stuck() {
        let stuck = |cause: &str| Verdict::Stuck(cause.into());
        // The shovel was like this after a second, and still is so many seconds later.
        let cases = [
            (link("running", 50, 0, Some(50)), Some(50), 59, Verdict::Moves),
            (link("running", 90, 10, Some(0)), Some(0), 0, Verdict::Moves),
            (link("running", 100, 0, None), Some(0), 0, Verdict::Empty),
            (link("running", 70, 0, Some(0)), Some(100), 600, Verdict::Empty),
            (link("down", 0, 0, Some(0)), None, 0, Verdict::Moves),
            (link("running", 150, 5, Some(9)), Some(9), 9, Verdict::Moves),
            (link("running", 150, 5, Some(9)), Some(9), 10, Verdict::Overtaken),
            (link("blocked", 150, 5, Some(9)), Some(9), 10, Verdict::Moves),
            (link("blocked", 50, 50, Some(0)), Some(0), 60, stuck("its shovel is blocked: refused")),
            (link("starting", 0, 0, None), Some(100), 60, stuck("its shovel does not start")),
        ];
        for (link, ready, later, expected) in cases {
            let start = Instant::now();
            let (mut attempt, seen) = (DrainAttempt::new(100, Link::default(), start), start + Duration::from_secs(1));
            attempt.observe(link.clone(), seen);
            attempt.verdict(ready, TIMEOUT, seen);
            assert_eq!(attempt.verdict(ready, TIMEOUT, seen + Duration::from_secs(later)), expected, "{link:?}");
        }
    }

    #[test]
    fn moved_messages_are_counted_across_runs_and_members() {
        let now = Instant::now();
        let mut attempt = DrainAttempt::new(100, link("running", 500, 0, None), now);
        let seen = [("running", 510), ("starting", 0), ("running", 520), ("starting", 0), ("running", 7)];
        assert_eq!(
            seen.map(|(state, forwarded)| attempt.observe(link(state, forwarded, 0, None), now)),
            [10, 0, 10, 0, 7]
        );
    }

    #[test]
    fn messages_on_their_way_to_the_shovel_are_waited_for_and_counted() {
        let now = Instant::now();
        let mut attempt = DrainAttempt::new(100, Link::default(), now);
        for (forwarded, expected) in [(0, Verdict::Moves), (100, Verdict::Empty)] {
            attempt.observe(link("running", forwarded, 0, None), now);
            assert_eq!(attempt.verdict(Some(0), TIMEOUT, now), expected);
        }
    }
}
