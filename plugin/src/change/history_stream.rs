//! The client of `holdfast-broker history --serve-port`.
//!
//! The protocol has lines of UTF-8. The client sends its token. The server responds with `ready`, then with `out TEXT`
//! and `err TEXT` for the lines of its standard output and standard error, and last with `exit CODE`.

use std::io::{ErrorKind, Write};

use anyhow::{Context as _, Result, bail, ensure};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};

use crate::output::{Exit, Output, printable};

pub struct HistoryStream<S>(BufReader<S>);

impl<S: AsyncRead + AsyncWrite + Unpin> HistoryStream<S> {
    /// Returns when the server has accepted the token.
    pub async fn open(mut socket: S, token: &str) -> Result<Self> {
        socket.write_all(format!("{token}\n").as_bytes()).await?;
        let mut stream = Self(BufReader::new(socket));
        let first = stream.line().await.context("it has closed the connection")?;
        ensure!(first == "ready", "it does not respond as the Job of a history does");
        Ok(stream)
    }

    /// Passes the lines on. Returns the exit code, or None if the connection ends before it.
    pub async fn relay(mut self, output: Output, mut out: impl Write, mut err: impl FnMut(&str)) -> Result<Option<u8>> {
        while let Some(line) = self.line().await {
            let (kind, text) = line.split_once(' ').unwrap_or((&line, ""));
            let mut written = match kind {
                "out" if output == Output::Text => writeln!(out, "{}", printable(text)),
                "out" => writeln!(out, "{text}"),
                "err" => out.flush().map(|()| err(text)),
                "exit" => out.flush(),
                _ => bail!("the Job of the history has sent a line of an unknown kind: upgrade this plugin"),
            };
            // The next line may take long.
            if !self.0.buffer().contains(&b'\n') {
                written = written.and_then(|()| out.flush());
            }
            match written {
                // The reader has all that it wants, as `head` does.
                Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(Some(Exit::Done as u8)),
                other => other.context("cannot write to standard output")?,
            }
            if kind == "exit" {
                return text.parse().map(Some).with_context(|| format!("'{text}' is no exit code"));
            }
        }
        Ok(None)
    }

    /// None if the connection has ended, also within a line.
    async fn line(&mut self) -> Option<String> {
        let mut line = String::new();
        self.0.read_line(&mut line).await.ok()?;
        (line.pop()? == '\n').then_some(line)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, duplex};

    use super::*;

    /// Relays what a server sends before it closes. Returns the exit code, and the lines of standard error.
    async fn relayed(sent: &str, output: Output, out: impl Write) -> Result<(Option<u8>, Vec<String>)> {
        let (client, mut server) = duplex(1024);
        server.write_all(sent.as_bytes()).await?;
        server.shutdown().await?;
        let mut errors = Vec::new();
        let stream = HistoryStream::open(client, "sesame").await?;
        let code = stream.relay(output, out, |line| errors.push(line.to_owned())).await?;
        let mut received = String::new();
        server.read_to_string(&mut received).await?;
        assert_eq!(received, "sesame\n");
        Ok((code, errors))
    }

    #[tokio::test]
    async fn lines_and_the_exit_code_are_relayed_and_text_cannot_steer_a_terminal() {
        let sent = "ready\nout  a\u{9b}b\nerr 50 %\nout \nout exit 0\nexit 65\n";
        for (output, expected) in [(Output::Text, " a\\u{9b}b\n\nexit 0\n"), (Output::Json, " a\u{9b}b\n\nexit 0\n")] {
            let mut out = Vec::new();
            assert_eq!(relayed(sent, output, &mut out).await.expect("lines"), (Some(65), vec!["50 %".into()]));
            assert_eq!(String::from_utf8_lossy(&out), expected);
        }
    }

    #[tokio::test]
    async fn a_connection_that_ends_early_is_no_success() {
        for sent in ["ready\nout a\n", "ready\nout a\nout b", "ready\nout a\nexit 0"] {
            let mut out = Vec::new();
            assert_eq!(relayed(sent, Output::Text, &mut out).await.expect("lines").0, None, "{sent}");
            assert_eq!(out, b"a\n");
        }
        for sent in ["", "HTTP/1.1 400\n", "ready\nother\n", "ready\nexit 300\n"] {
            assert!(relayed(sent, Output::Text, Vec::new()).await.is_err(), "{sent}");
        }
    }

    #[tokio::test]
    async fn a_reader_that_has_left_ends_the_history_quietly() {
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        assert_eq!(relayed("ready\nout a\n", Output::Text, writer).await.expect("no error").0, Some(0));
    }
}
