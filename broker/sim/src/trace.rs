//! A readable log of what happened in one simulation, for debugging a failure by replaying its random seed.

use std::collections::VecDeque;

const KEPT: usize = 400;

#[derive(Clone, Debug, Default)]
pub struct Trace {
    lines: VecDeque<String>,
    /// Print every line immediately.
    pub live: bool,
    /// Begins each line, in a run with two clusters.
    pub cluster: Option<&'static str>,
}

impl Trace {
    pub fn record(&mut self, now_us: u64, line: String) {
        let cluster = self.cluster.map(|name| format!("{name}  ")).unwrap_or_default();
        let line = format!("{:>10.3} s  {cluster}{line}", now_us as f64 / 1e6);
        if self.live {
            println!("{line}");
        }
        if self.lines.len() == KEPT {
            self.lines.pop_front();
        }
        self.lines.push_back(line);
    }

    /// The lines, oldest first.
    pub fn lines(&self) -> impl Iterator<Item = &str> {
        self.lines.iter().map(String::as_str)
    }
}
