//! Judges the history of one queue, for tests in other languages. It reads these lines from standard input, prints the
//! verdict, and fails unless that is clean. A message is `PRODUCER.NUMBER`; any other text counts as a damaged body.
//!
//! ```text
//! sent|confirmed|settling|durable MESSAGE
//! delivered|redelivered MESSAGE CONSUMER
//! ```

use std::{error::Error, io::Write, process::ExitCode};

use holdfast_ledger::{Ledger, MessageId, encode_body};

fn message(text: &str) -> Option<MessageId> {
    let (producer, number) = text.split_once('.')?;
    Some(MessageId { producer: producer.parse().ok()?, number: number.parse().ok()? })
}

fn record(ledger: &mut Ledger, line: &str) -> Option<()> {
    let mut words = line.split(' ');
    let (step, id) = (words.next()?, message(words.next()?));
    match step {
        "sent" => ledger.sent(id?),
        "confirmed" => ledger.confirmed(id?),
        "settling" => ledger.settling(id?),
        "durable" => ledger.acks_durable(&[id?]),
        "delivered" | "redelivered" => {
            let body = id.map(|id| encode_body(id, 0)).unwrap_or_default();
            ledger.delivered(words.next()?.parse().ok()?, &body, step == "redelivered");
        }
        _ => return None,
    }
    Some(())
}

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let mut ledger = Ledger::default();
    for line in std::io::stdin().lines() {
        let line = line?;
        record(&mut ledger, &line).ok_or_else(|| format!("`{line}` is no step of a history"))?;
    }
    let verdict = ledger.verdict();
    writeln!(std::io::stdout(), "{verdict:?}")?;
    for id in ledger.some_lost() {
        writeln!(std::io::stdout(), "lost {}.{}", id.producer, id.number)?;
    }
    Ok(if verdict.is_clean() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
