//! Builds the table printed at the end of a migration from RabbitMQ, which shows the message counts in the old and the
//! new cluster.

use std::collections::BTreeMap;
use std::fmt;

use super::formatting::{counted, grouped};
use super::queue_info::QueueName;

/// A longer name shifts only its own line.
const WIDEST_NAME: usize = 48;

pub struct Row {
    pub name: QueueName,
    /// In the old cluster, before and now.
    pub before: u64,
    pub left: Option<u64>,
    pub moved: u64,
    /// Whether a shovel has also moved messages that nobody counted.
    pub has_moved_more: bool,
    /// In the new cluster.
    pub there: Option<u64>,
    /// Why messages are left, if any are.
    pub cause: String,
    /// False if the report has said that its messages stay.
    pub is_wanted: bool,
}

pub struct Counts(pub Vec<Row>);

impl Counts {
    fn unfinished(&self) -> impl Iterator<Item = &Row> {
        self.0.iter().filter(|row| row.is_wanted && row.left != Some(0))
    }

    pub fn is_complete(&self) -> bool {
        self.unfinished().next().is_none()
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let numbers = |row: &Row| [Some(row.before), Some(row.moved), row.left, row.there];
        let rows = self.0.iter().filter(|row| numbers(row).iter().any(|it| it.is_some_and(|it| it > 0)));
        let mut lines: Vec<_> = rows.map(|row| (row.name.to_string(), numbers(row), row.has_moved_more)).collect();
        let sum = |at: usize| Some(self.0.iter().filter_map(|row| numbers(row)[at]).sum());
        let is_inexact = lines.iter().any(|(.., has_moved_more)| *has_moved_more);
        lines.push((format!("total of {}", counted(self.0.len() as u64, "queue")), [0, 1, 2, 3].map(sum), is_inexact));
        let width = lines.iter().map(|(name, ..)| name.chars().count()).max().unwrap_or_default().min(WIDEST_NAME);
        writeln!(f, "\n{:width$}  RabbitMQ before         moved  RabbitMQ now  Holdfast now", "queue")?;
        for (name, numbers, has_moved_more) in lines {
            let more = if has_moved_more { '+' } else { ' ' };
            let [before, moved, left, there] = numbers.map(|number| number.map_or("-".to_owned(), grouped));
            writeln!(f, "{name:width$}  {before:>15}  {moved:>12}{more} {left:>12}  {there:>12}")?;
        }
        if is_inexact {
            writeln!(f, "+ and what a shovel moved while it stopped, or before this run")?;
        }

        let mut causes: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for row in self.0.iter().filter(|row| row.left != Some(0)) {
            causes.entry(&row.cause).or_default().push(row.name.to_string());
        }
        if !causes.is_empty() {
            writeln!(f, "\nLeft in RabbitMQ")?;
        }
        for (cause, names) in &causes {
            writeln!(f, "  - {}\n      {cause}", names.join(", "))?;
        }
        match self.unfinished().count() as u64 {
            0 if causes.is_empty() => write!(f, "\nDone: RabbitMQ's queues are empty."),
            0 => write!(f, "\nDone: all that can be drained has moved."),
            queues => {
                let messages = counted(self.unfinished().filter_map(|row| row.left).sum(), "message");
                write!(f, "\nNot done: {messages} in {} to move. Run the command again.", counted(queues, "queue"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(name: &str, before: u64, left: Option<u64>, is_wanted: bool) -> Row {
        let (name, moved) = (QueueName { vhost: "/".into(), name: name.into() }, before - left.unwrap_or(before));
        Row {
            name,
            before,
            left,
            moved,
            has_moved_more: left == Some(4),
            there: is_wanted.then_some(moved),
            cause: "why".into(),
            is_wanted,
        }
    }

    #[test]
    fn only_messages_that_could_move_keep_it_from_being_done() {
        let cases = [
            (Some(0), true, true),
            (Some(1), true, false),
            (None, true, false),
            (Some(1), false, true),
            (None, false, true),
        ];
        for (left, is_wanted, expected) in cases {
            assert_eq!(Counts(vec![row("q", 5, left, is_wanted)]).is_complete(), expected, "{left:?} {is_wanted}");
        }
    }

    #[test]
    fn queues_with_messages_have_a_line() {
        let rows =
            vec![row("orders", 1200, Some(0), true), row("idle", 0, Some(0), true), row("full", 9, Some(4), true)];
        let expected = "
queue              RabbitMQ before         moved  RabbitMQ now  Holdfast now
orders                       1,200         1,200             0         1,200
full                             9             5+            4             5
total of 3 queues            1,209         1,205+            4         1,205
+ and what a shovel moved while it stopped, or before this run

Left in RabbitMQ
  - full
      why

Not done: 4 messages in 1 queue to move. Run the command again.";
        assert_eq!(Counts(rows).to_string(), expected);
    }
}
