//! Reads the password, certificate and key files named in the URI of a shovel or federation link. They are read for
//! each new connection, so a changed Kubernetes Secret needs no restart.

use std::fs::File;
use std::io::{self, Read};

use holdfast_shovel::egress_guard::Guard;
use holdfast_shovel::status::Problem;
use holdfast_shovel::uri::{Password, Uri};
use tokio::time::{Instant, timeout_at};

use crate::config::utf8_utf16_decoding;

/// The most that a Secret can hold.
const MAX_BYTES: u64 = 1 << 20;
/// A password must fit into one frame of the handshake.
const MAX_PASSWORD_BYTES: usize = 3000;

#[derive(Default)]
pub(super) struct Secrets {
    pub ca_file: Option<SecretFile>,
    pub certificate: Option<SecretFile>,
    pub key: Option<SecretFile>,
    pub password: Option<Password>,
}

pub(super) struct SecretFile {
    /// The option and its value, as in the URI.
    name: String,
    pub bytes: Vec<u8>,
}

impl SecretFile {
    /// `problem` must not quote the file.
    pub fn invalid(&self, problem: &str, advice: &str) -> Problem {
        Problem { cause: format!("{} {problem}", self.name), advice: advice.into() }
    }

    fn into_password(self) -> Result<Password, Problem> {
        // Editors and `echo` end a file with a line end.
        let end = self.bytes.iter().rposition(|byte| !b"\r\n".contains(byte)).map_or(0, |last| last + 1);
        match end {
            1..=MAX_PASSWORD_BYTES => Ok(Password(self.bytes[..end].to_vec())),
            _ => Err(self.invalid(
                &format!("is empty, or has more than {MAX_PASSWORD_BYTES} bytes"),
                "put the password, and nothing else, into that key of the Secret",
            )),
        }
    }
}

impl Secrets {
    pub async fn read(guard: &Guard, uri: &Uri, deadline: Instant) -> Result<Self, Problem> {
        let file = async |option: &str, written: &Option<String>| {
            let Some(written) = written else { return Ok::<_, Problem>(None) };
            let (name, path) = (format!("{option}={written}"), guard.path_of(written)?);
            match timeout_at(deadline, tokio::task::spawn_blocking(move || read(&path))).await {
                Ok(Ok(Ok(bytes))) => Ok(Some(SecretFile { name, bytes })),
                Ok(Ok(Err(error))) => Err(unreadable(&name, &error)),
                _ => Err(unreadable(&name, &io::ErrorKind::TimedOut.into())),
            }
        };
        let password = file("password_file", &uri.password_file).await?.map(SecretFile::into_password).transpose()?;
        let Some(tls) = &uri.tls else { return Ok(Self { password, ..Self::default() }) };
        Ok(Self {
            ca_file: file("cacertfile", &tls.cacertfile).await?,
            certificate: file("certfile", &tls.certfile).await?,
            key: file("keyfile", &tls.keyfile).await?,
            password,
        })
    }
}

fn read(path: &str) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if File::open(path)?.take(MAX_BYTES + 1).read_to_end(&mut bytes)? as u64 > MAX_BYTES {
        return Err(io::Error::other("it is larger than 1 MiB"));
    }
    // A byte-order mark would hide the first certificate, or change the password.
    Ok(utf8_utf16_decoding::decode(&bytes).map_or(bytes, String::into_bytes))
}

fn unreadable(name: &str, error: &io::Error) -> Problem {
    Problem {
        cause: format!("cannot read {name}: {error}"),
        advice: "check that the Secret exists and has that key; a change takes a minute or two to reach the pods"
            .into(),
    }
}
