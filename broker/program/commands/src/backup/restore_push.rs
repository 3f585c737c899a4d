//! `holdfast-broker restore push`: uploads one member's backup files to an empty member, for example from a pod that
//! mounts a volume snapshot.
//!
//! It skips files that have already arrived, or that the backups of other members have provided.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::File;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use holdfast_admin::{AdminClient, Call, CallError, Encoded, ReceivedFiles, calls};
use holdfast_engine::backup::FileEntry;
use holdfast_journal::{FileSystem, RealFileSystem, StoredFile};
use holdfast_recovery::pluralize::counted;
use holdfast_server::backup::open_backup_files::{hold_in, member_of, read_manifest, sha256_hex};
use holdfast_server::config::{TlsFiles, host_and_port, without_scheme};
use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_server::security::tls::Certificates;
use hyper::body::{Body, Frame, SizeHint};
use rustls::ClientConfig;
use tokio::time::{Instant, sleep};

use crate::printing::{note, say};

/// Files are sent in pieces of this size.
const PIECE_BYTES: usize = 256 << 10;
/// Time limit of a request without a body.
const SILENT_FOR: Duration = Duration::from_secs(60);
/// The time limit of a request grows with the size of its body, so that a network of this speed is still fast enough.
const SLOWEST_BYTES_A_SECOND: u64 = 256 << 10;
/// Number of damaged files listed in an error.
const NAMED: usize = 20;
/// Time between two attempts.
const RETRY_EVERY: Duration = Duration::from_secs(1);
/// How often the progress is printed, and the member is asked whether it needs more.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// `restore push`.
#[derive(Debug, Args)]
pub struct PushArgs {
    /// The backup's manifest.json.
    #[arg(long, value_name = "FILE")]
    manifest: PathBuf,
    /// The SHA-256 of the manifest, as returned with the barrier.
    #[arg(long, value_name = "HEX")]
    manifest_sha256: Option<String>,
    /// The name of the restore. Default: the name of the backup in the manifest.
    #[arg(long, value_name = "NAME")]
    backup: Option<String>,
    /// A copy of a member's data directory, or of its hold.
    #[arg(long, value_name = "DIR")]
    from: PathBuf,
    /// The member that the copy was taken from, if its hold.json does not name it.
    #[arg(long, value_name = "NAME")]
    member: Option<String>,
    /// The admin API of the member that bootstraps the new cluster.
    #[arg(long, value_name = "https://HOST:PORT")]
    to: String,
    #[command(flatten)]
    access: AccessArgs,
}

/// How a command accesses the admin API, and how long it tries.
#[derive(Debug, Args)]
pub struct AccessArgs {
    /// The CA that signed the members' certificates.
    #[arg(long, value_name = "FILE", required = true)]
    ca: Option<PathBuf>,
    /// A certificate for the admin API, signed by that CA.
    #[arg(long, value_name = "FILE", required = true)]
    cert: Option<PathBuf>,
    /// The certificate's private key.
    #[arg(long, value_name = "FILE", required = true)]
    key: Option<PathBuf>,
    /// The token by which members reject a Kubernetes operator that has been replaced. Leave it out if you run the
    /// command yourself.
    #[arg(long, value_name = "NUMBER")]
    pub token: Option<u64>,
    /// Give up after this many seconds without progress.
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    patience: u64,
}

impl AccessArgs {
    /// The TLS configuration with the given certificates.
    ///
    /// # Errors
    /// The certificates cannot be used.
    pub fn tls(&self) -> Result<Arc<ClientConfig>, Failure> {
        let (Some(ca), Some(cert), Some(key)) = (self.ca.clone(), self.cert.clone(), self.key.clone()) else {
            return Err(Failure::new(ExitKind::Config, "--to needs a certificate", "add --ca, --cert and --key"));
        };
        Certificates::load(&TlsFiles { ca, cert, key })?.client()
    }

    /// How long requests are repeated.
    pub fn attempts(&self) -> Retries {
        Retries { timeout: Duration::from_secs(self.patience), told: RefCell::default() }
    }
}

/// How long failed requests are repeated, and which reasons were already printed.
pub struct Retries {
    /// Time limit without progress.
    pub timeout: Duration,
    told: RefCell<BTreeSet<String>>,
}

impl Retries {
    /// Prints why a request is repeated. This is printed after the first failure, not at the end, since the user may
    /// have mistyped the address.
    pub fn failed(&self, why: &str) {
        if self.told.borrow_mut().insert(why.to_owned()) {
            note!("{why}; trying again for up to {} seconds", self.timeout.as_secs());
        }
    }
}

/// The remedy if a member does not answer.
pub const SEE_THE_ADDRESS: &str = "check that --to is the admin API of a running member (listeners.admin in its \
                                   configuration, port 5690 by default), then run it again: it resumes where it \
                                   stopped";

/// Host and port in the URL of a member's admin API.
///
/// # Errors
/// It is not `https://HOST:PORT`.
pub fn admin_address(url: &str) -> Result<(String, u16), Failure> {
    let (host, port) = host_and_port(without_scheme(url)).ok_or_else(|| {
        let problem = format!("`{url}` is not https://HOST:PORT");
        Failure::new(ExitKind::Config, problem, "give the admin API of a member with --to")
    })?;
    Ok((host.to_owned(), port))
}

/// Why a request failed.
enum PushError {
    /// The request may succeed later.
    Passing(String),
    /// The status of the answer, and the reason.
    Refused(u16, String),
}

/// Sends the copy.
///
/// # Errors
/// The copy is damaged (exit code 65), the member cannot be reached within `--patience` (69) or refuses (75), or the
/// local disk or configuration is at fault (74, 78).
pub async fn push(args: &PushArgs) -> Result<(), Failure> {
    let (manifest, bytes) = read_manifest(&args.manifest, args.manifest_sha256.as_deref())?;
    let hold = hold_in(&args.from, &manifest)?;
    let own = member_of(&manifest, args.member.as_deref(), &hold)?;
    let (host, port) = admin_address(&args.to)?;
    let backup = args.backup.clone().unwrap_or_else(|| manifest.id.clone());
    let pusher = Pusher {
        backup,
        member: own.name.clone(),
        to: format!("{host}:{port}"),
        client: AdminClient::of_host(host, port, args.access.tls()?).with_token(args.access.token),
        attempts: args.access.attempts(),
        hold,
    };
    pusher.push(&own.files, bytes).await
}

struct Pusher {
    backup: String,
    member: String,
    /// `host:port` of the member, for errors.
    to: String,
    client: AdminClient,
    attempts: Retries,
    hold: RealFileSystem,
}

fn damaged(problem: String) -> Failure {
    let remedy = "push the copies of other members: the restore continues unless it needs what only this file has";
    Failure::new(ExitKind::Data, problem, remedy)
}

impl Pusher {
    async fn push(&self, files: &[FileEntry], manifest: Vec<u8>) -> Result<(), Failure> {
        let (sha256, body) = (sha256_hex(&manifest), Encoded(manifest.into()));
        let begin = || calls::BeginRestore { backup: self.backup.clone(), sha256: sha256.clone(), body: body.clone() };
        self.with_retries(begin, body.0.len() as u64).await?;
        let total: u64 = files.iter().map(|file| file.length).sum();
        let (mut done, mut wrong) = (0, Vec::new());
        let (mut here, mut looked) = (ReceivedFiles { needed: true, later: false, files: Vec::new() }, None::<Instant>);
        for (number, file) in files.iter().enumerate() {
            if looked.is_none_or(|at| at.elapsed() >= POLL_INTERVAL) {
                here = self.wait_until_needed().await?;
                looked = Some(Instant::now());
                self.tell(&format!("{number} of {}, {done} of {total} bytes", counted(files.len(), "file")));
            }
            if !here.needed {
                self.tell("nothing more of it is needed");
                return Ok(());
            }
            if !here.files.get(number).is_some_and(|file| file.present) {
                match self.send(file).await {
                    Err(failure) if failure.kind == ExitKind::Data => wrong.push(failure.problem),
                    sent => sent?,
                }
            }
            done += file.length;
        }
        if wrong.is_empty() {
            self.tell(&format!("all is there: {}, {total} bytes", counted(files.len(), "file")));
            return Ok(());
        }
        let named = wrong.iter().take(NAMED).map(String::as_str).collect::<Vec<_>>().join("; ");
        Err(damaged(format!(
            "the copy of member {} has {}: {named}",
            self.member,
            counted(wrong.len(), "damaged file")
        )))
    }

    /// Waits while other commands send copies that together have everything that the member needs. If one of these
    /// copies turns out to be incomplete, this copy is needed after all. Returns the files of this copy, and which of
    /// them the member has already received.
    async fn wait_until_needed(&self) -> Result<ReceivedFiles, Failure> {
        let mut told = false;
        loop {
            let here = self.received().await?;
            if !here.later {
                return Ok(here);
            }
            if !std::mem::replace(&mut told, true) {
                self.tell("other copies come first; this one waits, in case one of them is damaged");
            }
            sleep(RETRY_EVERY).await;
        }
    }

    async fn received(&self) -> Result<ReceivedFiles, Failure> {
        self.with_retries(|| calls::GetRestoreFiles { backup: self.backup.clone(), member: self.member.clone() }, 0)
            .await
    }

    fn tell(&self, what: &str) {
        say!("backup {}, member {}: {what}", self.backup, self.member);
    }

    /// Sends a file until it has arrived, or is found to be damaged.
    async fn send(&self, file: &FileEntry) -> Result<(), Failure> {
        let until = Instant::now() + self.attempts.timeout;
        loop {
            let unreadable = |error: std::io::Error| damaged(format!("{}: it cannot be read: {error}", file.name));
            let stored = self.hold.open(&file.name).map_err(|error| match error.kind() {
                std::io::ErrorKind::NotFound => damaged(format!("{}: it is missing", file.name)),
                _ => unreadable(error),
            })?;
            let found = stored.len().map_err(unreadable)?;
            if found < file.length {
                let what = format!("it is truncated: {found} bytes are left of {}", file.length);
                return Err(damaged(format!("{}: {what}", file.name)));
            }
            let failed = Arc::new(Mutex::new(None));
            let body = FileBody { file: stored, at: 0, length: file.length, failed: failed.clone() };
            let (backup, member, name) = (self.backup.clone(), self.member.clone(), file.name.clone());
            let sent =
                self.client.upload(calls::PutRestoreFile { backup, member, name }, body, time_for(file.length)).await;
            let why = match sent.map_err(|error| self.classify_error(error)) {
                Ok(_) => return Ok(()),
                Err(PushError::Refused(400, why)) => return Err(damaged(why)),
                Err(PushError::Refused(status, why)) => return Err(self.refused(status, &why).await),
                Err(PushError::Passing(why)) => why,
            };
            if let Some(error) = failed.lock().unwrap_or_else(PoisonError::into_inner).take() {
                return Err(unreadable(error));
            }
            if Instant::now() >= until {
                return Err(self.timed_out(&why));
            }
            self.attempts.failed(&why);
            sleep(RETRY_EVERY).await;
            // A member that refuses a file closes the connection before it has read all of it. This request returns the
            // reason.
            self.received().await?;
        }
    }

    async fn refused(&self, status: u16, why: &str) -> Failure {
        let health = match status {
            409 => self.client.request(calls::GetHealth {}, SILENT_FOR).await.ok(),
            _ => None,
        };
        let (kind, remedy) = match status {
            400 => (ExitKind::Data, "use another copy of the manifest"),
            409 if health.is_some_and(|health| health.cluster_id.is_some()) => (
                ExitKind::Config,
                "give --to a member with an empty directory; for a running cluster, use `restore queue` or `restore \
                 vhost`",
            ),
            _ => (
                ExitKind::Temporary,
                "see GET /v1/restore of that member, and begin again if the restore is still wanted",
            ),
        };
        Failure::new(kind, format!("the member refuses: {why}"), remedy)
    }

    fn timed_out(&self, why: &str) -> Failure {
        let problem = format!("no progress for {} seconds: {why}", self.attempts.timeout.as_secs());
        Failure::new(ExitKind::Unavailable, problem, SEE_THE_ADDRESS)
    }

    /// Repeats a request until it is answered. `bytes` is the size of its body.
    async fn with_retries<C: Call>(&self, call: impl Fn() -> C, bytes: u64) -> Result<C::Reply, Failure> {
        let until = Instant::now() + self.attempts.timeout;
        loop {
            match self.client.request(call(), time_for(bytes)).await.map_err(|error| self.classify_error(error)) {
                Ok(answer) => return Ok(answer),
                Err(PushError::Refused(status, why)) => return Err(self.refused(status, &why).await),
                Err(PushError::Passing(why)) if Instant::now() >= until => return Err(self.timed_out(&why)),
                Err(PushError::Passing(why)) => {
                    self.attempts.failed(&why);
                    sleep(RETRY_EVERY).await;
                }
            }
        }
    }

    fn classify_error(&self, error: CallError) -> PushError {
        let passing = |why: String| PushError::Passing(format!("{}: {why}", self.to));
        match error {
            CallError::Unreachable(why) => passing(why),
            // A 503 means that the member's disk failed, or that the member is starting or stopping.
            CallError::Refused { status: 500.., error, hint } => passing(format!("{error} ({hint})")),
            CallError::Refused { status, error, hint } => PushError::Refused(status, format!("{error} ({hint})")),
        }
    }
}

/// The time limit for a whole request with a body of this size. If nothing arrives for a minute, the member ends the
/// transfer itself.
fn time_for(bytes: u64) -> Duration {
    SILENT_FOR + Duration::from_secs(bytes / SLOWEST_BYTES_A_SECOND)
}

/// The body of a request that sends a file: the first `length` bytes of the file. The file may be longer, because the
/// member continued to write to it after the barrier.
struct FileBody {
    file: File,
    at: u64,
    length: u64,
    /// Why the file could not be read.
    failed: Arc<Mutex<Option<std::io::Error>>>,
}

impl Body for FileBody {
    type Data = Bytes;
    type Error = std::io::Error;

    fn poll_frame(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        let this = self.get_mut();
        let wanted = (this.length - this.at).min(PIECE_BYTES as u64) as usize;
        if wanted == 0 {
            return Poll::Ready(None);
        }
        let mut piece = vec![0; wanted];
        let read = match this.file.read_at(this.at, &mut piece) {
            Ok(0) => Err(std::io::Error::from(std::io::ErrorKind::UnexpectedEof)),
            other => other,
        };
        match read {
            Ok(count) => {
                piece.truncate(count);
                this.at += count as u64;
                Poll::Ready(Some(Ok(Frame::data(piece.into()))))
            }
            Err(error) => {
                let kind = error.kind();
                *this.failed.lock().unwrap_or_else(PoisonError::into_inner) = Some(error);
                Poll::Ready(Some(Err(kind.into())))
            }
        }
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.length - self.at)
    }
}
