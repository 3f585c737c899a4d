//! Rate-limited logging for shovels and federation links, so that repeated or widespread failures do not flood the log.
//!
//! Each line names its link. The status of a link always has its last error.

use std::collections::VecDeque;

use holdfast_machines::time::{Duration, Instant};
use holdfast_shovel::link_config::{LinkKind, LinkName};

use crate::cx::Cx;
use crate::io::Severity;

const PERIOD: Duration = Duration::from_secs(60);
/// The most lines in a period, of one link and of all.
const LINES_OF_ONE: usize = 8;
const LINES_OF_ALL: u32 = 200;

/// The lines of one run in the last period.
#[derive(Default)]
pub(super) struct LinkLog(VecDeque<(Instant, String)>);

impl LinkLog {
    pub(super) fn admits(&mut self, text: &str, now: Instant) -> bool {
        self.0.retain(|(at, _)| now.since(*at) < PERIOD);
        let admits = self.0.len() < LINES_OF_ONE && self.0.back().is_none_or(|(_, last)| last != text);
        self.0.extend(admits.then(|| (now, text.to_owned())));
        admits
    }
}

/// The lines of all links in the present period.
#[derive(Default)]
pub(super) struct LogBudget {
    until: Instant,
    lines: u32,
}

impl LogBudget {
    pub(super) fn write(&mut self, link: &LinkName, severity: Severity, text: &str, cx: &mut Cx) {
        if cx.now >= self.until {
            *self = Self { until: cx.now + PERIOD, lines: 0 };
        }
        self.lines = self.lines.saturating_add(1);
        if self.lines <= LINES_OF_ALL {
            cx.event(severity, on_one_line(&format!("{}: {text}", label(link))));
        } else if self.lines == LINES_OF_ALL + 1 {
            let text = "further lines about shovels and federation links are left out for up to a minute; the status of \
                        each link has its last error";
            cx.event(Severity::Warning, text.into());
        }
    }
}

fn label(LinkName { vhost, name, kind }: &LinkName) -> String {
    match kind {
        LinkKind::Shovel => format!("shovel '{name}' in vhost '{vhost}'"),
        LinkKind::Exchange { local, .. } => {
            format!("federation of exchange '{local}' in vhost '{vhost}' from '{name}'")
        }
        LinkKind::Queue { local, .. } => format!("federation of queue '{local}' in vhost '{vhost}' from '{name}'"),
    }
}

/// Users choose the names, and other brokers the texts of their errors.
fn on_one_line(text: &str) -> String {
    text.chars().map(|sign| if sign.is_control() { ' ' } else { sign }).collect()
}
