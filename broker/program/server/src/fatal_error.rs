//! The types for fatal errors of the process, each with an exit code, its cause, and advice for the user.

use std::fmt;

/// The exit code of the process. The numbers are those of `sysexits.h`, so that a supervisor can tell a mistake of the
/// user from a fault of the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitKind {
    /// The data on disk cannot be used (65).
    Data,
    /// A port, a peer or a service is not available (69).
    Unavailable,
    /// A bug in this program (70).
    Internal,
    /// The disk or the network failed (74).
    Io,
    /// May work later, for example when another process releases a lock (75).
    Temporary,
    /// The configuration or a certificate is wrong (78).
    Config,
}

impl ExitKind {
    pub fn code(self) -> u8 {
        match self {
            Self::Data => 65,
            Self::Unavailable => 69,
            Self::Internal => 70,
            Self::Io => 74,
            Self::Temporary => 75,
            Self::Config => 78,
        }
    }

    pub fn of_code(code: i32) -> Option<Self> {
        let kinds = [Self::Data, Self::Unavailable, Self::Internal, Self::Io, Self::Temporary, Self::Config];
        kinds.into_iter().find(|kind| i32::from(kind.code()) == code)
    }
}

/// A failure that ends the process: what is wrong, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub kind: ExitKind,
    pub problem: String,
    pub remedy: String,
}

impl Failure {
    /// `remedy` tells the reader what to do.
    pub fn new(kind: ExitKind, problem: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { kind, problem: problem.into(), remedy: remedy.into() }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n  what to do: {}", self.problem, self.remedy)
    }
}

impl std::error::Error for Failure {}
