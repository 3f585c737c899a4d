//! Displays the progress of moving messages from RabbitMQ: redrawn in place on a terminal, or as an occasional line in
//! a log.

use std::collections::VecDeque;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

use super::formatting::grouped;
use crate::printing::{self, say};

const LINE_EVERY: Duration = Duration::from_secs(10);
/// The rate is the average of this time.
const RATE_OF: Duration = Duration::from_secs(10);
const BAR: u64 = 20;
/// More lines might not fit the terminal, and could not be redrawn then.
const MAX_LINES: usize = 10;

pub fn print_line(text: &str) {
    say!("{text}");
}

pub struct Totals {
    pub moved: u64,
    pub left: u64,
    pub queues: usize,
    pub empty: usize,
}

pub struct Progress {
    is_terminal: bool,
    /// How many lines are redrawn.
    drawn: usize,
    logged_at: Instant,
    /// How many messages had been moved at recent times.
    samples: VecDeque<(Instant, u64)>,
}

impl Progress {
    pub fn new() -> Self {
        let is_terminal = std::io::stdout().is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb");
        Self { is_terminal, drawn: 0, logged_at: Instant::now(), samples: VecDeque::new() }
    }

    /// Prints a line that stays.
    pub fn print_permanent(&mut self, text: &str) {
        self.clear();
        print_line(text);
    }

    pub fn clear(&mut self) {
        if self.drawn > 0 {
            printing::print(format!("\r\x1b[{}A\x1b[J", std::mem::take(&mut self.drawn)));
        }
    }

    /// `running` has a line for each shovel.
    pub fn show(&mut self, totals: &Totals, running: Vec<String>) {
        let now = Instant::now();
        self.samples.retain(|(at, _)| now - *at <= RATE_OF);
        let rate = self.samples.front().map(|(at, moved)| (totals.moved - moved) as f64 / (now - *at).as_secs_f64());
        self.samples.push_back((now, totals.moved));
        let summary = summary(totals, rate.unwrap_or_default() as u64);
        if self.is_terminal {
            let full = (totals.moved * BAR).checked_div(totals.moved + totals.left).unwrap_or(BAR) as usize;
            let mut lines = vec![format!("[{}{}] {summary}", "#".repeat(full), "-".repeat(BAR as usize - full))];
            lines.extend(running.iter().take(MAX_LINES).map(|line| format!("  {line}")));
            self.clear();
            // Long lines are cut, not wrapped, so that their number is known.
            printing::print(format!("\x1b[?7l{}\n\x1b[?7h", lines.join("\n")));
            self.drawn = lines.len();
        } else if now - self.logged_at >= LINE_EVERY {
            self.logged_at = now;
            print_line(&summary);
        }
    }
}

fn summary(totals: &Totals, rate: u64) -> String {
    let Totals { moved, left, queues, empty } = totals;
    let speed = match left.checked_div(rate).filter(|_| *left > 0) {
        None => String::new(),
        Some(seconds) => format!(", {}/s, {}:{:02} to go", grouped(rate), seconds / 60, seconds % 60),
    };
    format!("{} moved, {} left, {empty} of {queues} queues empty{speed}", grouped(*moved), grouped(*left))
}
