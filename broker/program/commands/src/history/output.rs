//! Where a history goes: to the terminal, or to the one client of a Kubernetes Job, whose log must get no message.
//!
//! That client sends its token as a line. It gets `ready`, then lines that begin with `out` or `err`, and `exit CODE`.

use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Read, Stdout, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use holdfast_server::backup::open_backup_files::sha256_hex;
use holdfast_server::fatal_error::{ExitKind, Failure};

use crate::printing::note;

/// For a client to come, and for it to read on: a pager may wait for its user.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(600);
/// For its token.
const LINE_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const MAX_TOKEN_BYTES: u64 = 1024;
const CLOSED: &str = "the reader of the history has closed it";

pub enum Output {
    Terminal(BufWriter<Stdout>),
    Client(BufWriter<TcpStream>),
}

fn has_token(client: &TcpStream, token_sha256: &str) -> io::Result<bool> {
    client.set_nonblocking(false)?;
    client.set_read_timeout(Some(LINE_TIMEOUT))?;
    client.set_write_timeout(Some(CLIENT_TIMEOUT))?;
    let mut line = Vec::new();
    BufReader::new(client.take(MAX_TOKEN_BYTES)).read_until(b'\n', &mut line)?;
    Ok(line.strip_suffix(b"\n").is_some_and(|token| sha256_hex(token).eq_ignore_ascii_case(token_sha256)))
}

fn unwritable(error: &io::Error) -> Failure {
    match error.kind() {
        ErrorKind::BrokenPipe | ErrorKind::ConnectionReset => Failure::new(ExitKind::Temporary, CLOSED, "ask again"),
        _ => Failure::new(ExitKind::Io, format!("the history cannot be written: {error}"), "ask again"),
    }
}

impl Output {
    /// Waits for the client that knows the token.
    pub fn of_client(port: u16, token_sha256: &str) -> Result<Self, Failure> {
        let listener =
            TcpListener::bind((Ipv4Addr::LOCALHOST, port)).and_then(|it| it.set_nonblocking(true).map(|()| it));
        let listener = listener.map_err(|error| {
            Failure::new(ExitKind::Unavailable, format!("cannot listen on port {port}: {error}"), "choose another port")
        })?;
        note!("waiting for a client");
        let until = Instant::now() + CLIENT_TIMEOUT;
        while Instant::now() < until {
            match listener.accept() {
                Ok((mut client, _)) if has_token(&client, token_sha256).unwrap_or(false) => {
                    client.write_all(b"ready\n").map_err(|error| unwritable(&error))?;
                    return Ok(Self::Client(BufWriter::new(client)));
                }
                Ok(_) => {}
                Err(_) => std::thread::sleep(POLL_INTERVAL),
            }
        }
        Err(Failure::new(ExitKind::Temporary, "no client has asked for the history", "use `kubectl holdfast history`"))
    }

    /// The line has no line break.
    pub fn print(&mut self, line: &str) -> Result<(), Failure> {
        match self {
            Self::Terminal(out) => writeln!(out, "{line}"),
            Self::Client(out) => writeln!(out, "out {line}"),
        }
        .map_err(|error| unwritable(&error))
    }

    pub fn note(&mut self, text: &str) {
        let _ = match self {
            Self::Terminal(_) => writeln!(io::stderr(), "{text}"),
            Self::Client(out) => {
                text.lines().try_for_each(|line| writeln!(out, "err {line}")).and_then(|()| out.flush())
            }
        };
    }

    /// Returns `None` if the terminal's reader has ended first, as `head` does.
    pub fn finish<T>(mut self, outcome: Result<T, Failure>) -> Result<Option<T>, Failure> {
        if let (Self::Client(_), Err(failure)) = (&self, &outcome) {
            self.note(&failure.to_string());
        }
        match self {
            Self::Terminal(mut out) => match out.flush().map_err(|error| unwritable(&error)).and(outcome) {
                Err(failure) if failure.problem == CLOSED => Ok(None),
                outcome => outcome.map(Some),
            },
            Self::Client(mut out) => {
                let code = outcome.as_ref().map_or_else(|failure| failure.kind.code(), |_| 0);
                let sent = writeln!(out, "exit {code}").and_then(|()| out.flush());
                // The forwarded port ends with the pod, and would drop what the client has not read.
                let mut client = out.get_ref();
                let _ = client.set_read_timeout(Some(CLIENT_TIMEOUT)).and_then(|()| client.read(&mut [0]));
                outcome.and_then(|value| sent.map(|()| Some(value)).map_err(|error| unwritable(&error)))
            }
        }
    }
}
