//! What the commands print. A failed write never interrupts a command, as `println!` would: it may be halfway through a
//! restore.

use std::fmt::Display;
use std::io::{self, ErrorKind, Write};
use std::sync::OnceLock;

use holdfast_server::fatal_error::{ExitKind, Failure};

/// The first write to standard output that failed. Nothing is written after it, so the output has no gaps.
static FAILED_WRITE: OnceLock<io::Error> = OnceLock::new();

/// Prints a line to standard output.
macro_rules! say {
    ($($text:tt)*) => { $crate::printing::print(format_args!("{}\n", format_args!($($text)*))) };
}

/// Prints a line to standard error.
macro_rules! note {
    ($($text:tt)*) => { $crate::printing::print_to_stderr(format_args!("{}\n", format_args!($($text)*))) };
}

pub(crate) use {note, say};

/// Prints to standard output, without adding a line end.
pub fn print(text: impl Display) {
    let mut stdout = io::stdout().lock();
    if FAILED_WRITE.get().is_none()
        && let Err(error) = write!(stdout, "{text}").and_then(|()| stdout.flush())
    {
        let _ = FAILED_WRITE.set(error);
    }
}

pub(crate) fn print_to_stderr(text: impl Display) {
    let _ = write!(io::stderr(), "{text}");
}

/// Fails if output was lost. It is no error if the reader of a pipe has ended early, as `head` does.
pub fn check() -> Result<(), Failure> {
    match FAILED_WRITE.get().filter(|error| error.kind() != ErrorKind::BrokenPipe) {
        Some(error) => Err(Failure::new(
            ExitKind::Io,
            format!("the command has run, but its output is incomplete: {error}"),
            "make room for the output, or redirect it to another file",
        )),
        None => Ok(()),
    }
}
