//! Command-line options that say where a backup archive is stored, and which point in time to restore from it.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use holdfast_archive::{Archive, ArchiveOwnership, Error, Head, Keys, Plan, PointRef, Salvaged, Target, time_text};
use holdfast_recovery::restore::SourceError;
use holdfast_server::backup::restore_from_archive::failure_of;
use holdfast_server::clock_and_randomness::wall_ms;
use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_store::{AddressingStyle, Credentials, Encryption, ReadRetry, Settings, SettingsError};
use jiff::Timestamp;

use crate::printing::note;

/// How long after a time the store may still lack its point, although the cluster runs.
pub const STORED_WITHIN_MS: u64 = 30_000;
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A restore or a verification makes tens of thousands of requests, and must not end for one of them.
pub const TIMEOUT: ReadRetry =
    ReadRetry { limit: Duration::from_secs(300), report: |error| note!("{error}; trying again for up to 5 minutes") };

/// How to reach a store, and to read its objects.
#[derive(Clone, Debug, Args)]
pub struct StoreArgs {
    /// The region of an S3 bucket. Required for Amazon S3.
    #[arg(long, value_name = "NAME")]
    region: Option<String>,
    /// The endpoint of object storage, instead of the cloud's public one.
    #[arg(long, value_name = "https://HOST[:PORT]")]
    endpoint: Option<String>,
    /// Whether S3 requests name the bucket in the path or in the host name. Default with --endpoint: Path.
    #[arg(long, value_name = "Path|VirtualHosted", value_parser = parse_style)]
    addressing_style: Option<AddressingStyle>,
    /// An HTTP proxy for the requests to object storage.
    #[arg(long, value_name = "http://HOST[:PORT]")]
    proxy: Option<String>,
    /// CA certificates in PEM to trust for object storage, instead of the public CAs.
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// A directory or a file with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or with AZURE_STORAGE_KEY; or the JSON key
    /// of a Google service account. Default: these variables of the environment, or GOOGLE_APPLICATION_CREDENTIALS.
    #[arg(long, value_name = "PATH")]
    credentials_path: Option<PathBuf>,
    /// Use the identity of the workload or the instance, instead of an access key.
    #[arg(long, conflicts_with = "credentials_path")]
    ambient_credentials: bool,
    /// The archive's encryption keys: a directory with a file for each, or a file with lines NAME: VALUE.
    #[arg(long, value_name = "PATH")]
    keys_path: Option<PathBuf>,
}

impl StoreArgs {
    /// The settings for `url`, with absolute paths.
    pub fn settings(&self, url: &str) -> Result<Settings, Failure> {
        let mut settings = Settings {
            url: url.to_owned(),
            region: self.region.clone(),
            endpoint: self.endpoint.clone(),
            addressing_style: self.addressing_style,
            proxy: self.proxy.clone(),
            ca_file: self.ca_file.clone().map(absolute),
            credentials: if self.ambient_credentials { Credentials::Ambient } else { Credentials::Keys },
            credentials_path: self.credentials_path.clone().map(absolute),
            timeout_seconds: None,
        };
        settings.check().map_err(unusable)?;
        if let Some(directory) = settings.directory() {
            settings.url = absolute(directory).display().to_string();
        }
        Ok(settings)
    }

    pub fn encryption(&self, active_key: Option<String>) -> Option<Encryption> {
        self.keys_path.clone().map(|path| Encryption { keys_path: absolute(path), active_key })
    }

    /// Opens an archive with a head from which `target` can be restored. It blocks.
    pub fn open(&self, url: &str, target: &Target) -> Result<(Archive, Head), Failure> {
        let (archive, found) = self.salvage(url, Some(TIMEOUT))?;
        let (last, damage) = (found.head.last(), found.damage.clone());
        let head: Head = found.head_for(target).map_err(|damage| ends_early(damage, last))?;
        if let Some(damage) = damage {
            note!("warning: {damage}; this restore needs only earlier pages");
        }
        Ok((archive, head))
    }

    /// Opens an archive that has pages, as far as they can be read. It blocks.
    pub fn salvage(&self, url: &str, timeout: Option<ReadRetry>) -> Result<(Archive, Salvaged), Failure> {
        let keys = self.encryption(None).map_or(Ok(Keys::default()), |it| it.read()).map_err(unusable)?;
        let archive = Archive::new(self.settings(url)?.open_with(timeout).map_err(unusable)?, keys);
        match archive.salvage().map_err(failure)? {
            found if found.head.page > 0 => Ok((archive, found)),
            _ => Err(Failure::new(
                ExitKind::Data,
                format!("there is no archive at {url}: it has no pages"),
                "give the URL in the configuration of the cluster that wrote it, with its prefix",
            )),
        }
    }

    /// The same options for another command.
    pub fn to_arguments(&self) -> Vec<String> {
        let path = |path: &Option<PathBuf>| path.clone().map(|path| absolute(path).display().to_string());
        let values = [
            ("--region", self.region.clone()),
            ("--endpoint", self.endpoint.clone()),
            ("--addressing-style", self.addressing_style.map(|style| format!("{style:?}"))),
            ("--proxy", self.proxy.clone()),
            ("--ca-file", path(&self.ca_file)),
            ("--credentials-path", path(&self.credentials_path)),
            ("--keys-path", path(&self.keys_path)),
        ];
        let given = values.into_iter().filter_map(|(option, value)| Some([option.to_owned(), value?])).flatten();
        given.chain(self.ambient_credentials.then(|| "--ambient-credentials".to_owned())).collect()
    }
}

fn parse_style(text: &str) -> Result<AddressingStyle, &'static str> {
    match text.to_ascii_lowercase().replace('-', "").as_str() {
        "path" => Ok(AddressingStyle::Path),
        "virtualhosted" => Ok(AddressingStyle::VirtualHosted),
        _ => Err("write Path or VirtualHosted"),
    }
}

fn absolute(path: PathBuf) -> PathBuf {
    std::path::absolute(&path).unwrap_or(path)
}

pub fn unusable(error: SettingsError) -> Failure {
    let remedy = "correct the URL or the options: --region, --endpoint, --ca-file, --credentials-path, --keys-path";
    Failure::new(ExitKind::Config, format!("the archive cannot be opened: {error}"), remedy)
}

/// The point to restore.
#[derive(Debug, Args)]
pub struct TargetArgs {
    /// Restore the archive's last point at or before this time. Include the time zone: 2026-12-24T09:41:07Z or
    /// 2026-12-24T10:41:07+01:00. Default: the latest point.
    #[arg(long, value_name = "RFC3339", value_parser = parse_time, conflicts_with_all = ["point", "backup"])]
    time: Option<u64>,
    /// Restore the archive's point with this number.
    #[arg(long, value_name = "N", conflicts_with = "backup")]
    point: Option<u64>,
    /// Restore the archive's backup with this name.
    #[arg(long, value_name = "NAME")]
    backup: Option<String>,
    /// Accept a point more than 5 s before the time, or one at which queues are behind.
    #[arg(long)]
    pub allow_partial: bool,
}

impl TargetArgs {
    pub fn target(&self) -> Target {
        let named = self.point.map(Target::Point).or_else(|| self.backup.clone().map(Target::Backup));
        self.time.map(Target::Time).or(named).unwrap_or(Target::Latest)
    }

    /// What a result calls its backup.
    pub fn backup_name(&self, plan: &Plan) -> String {
        self.backup.clone().unwrap_or_else(|| format!("point {}", plan.point.point))
    }

    /// Refuses a time in the future. For one of the last seconds, waits until the archive has it. It blocks.
    pub fn wait_for_time(&self, archive: &Archive, head: &mut Head) -> Result<(), Failure> {
        let Some(time_ms) = self.time else { return Ok(()) };
        if head.newest.is_none_or(|newest| newest.time_ms < time_ms) && time_ms > wall_ms() {
            let problem = format!("{} is in the future: it is {} now", time_text(time_ms), time_text(wall_ms()));
            return Err(Failure::new(
                ExitKind::Data,
                problem,
                "check the time's zone; without a time, the latest point is restored",
            ));
        }
        wait_for(time_ms, archive, head)
    }
}

/// For a time of the last seconds, waits until the archive has it. It blocks.
pub fn wait_for(time_ms: u64, archive: &Archive, head: &mut Head) -> Result<(), Failure> {
    let is_stored = |head: &Head| head.newest.is_some_and(|newest| newest.time_ms >= time_ms);
    let mut is_told = false;
    while !is_stored(head) && head.ownership == ArchiveOwnership::Open && wall_ms() < time_ms + STORED_WITHIN_MS {
        if !std::mem::replace(&mut is_told, true) {
            note!("waiting until the archive has {}", time_text(time_ms));
        }
        std::thread::sleep(POLL_INTERVAL);
        archive.follow(head).map_err(failure)?;
    }
    Ok(())
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidTime {
    #[error("it is before 1970")]
    Before1970,
    #[error("it has no zone: add Z for UTC, or an offset such as +01:00")]
    NoZone,
    #[error("it is not an RFC 3339 time, such as 2026-12-24T09:41:07Z")]
    Malformed,
}

/// Returns milliseconds since 1970.
pub(crate) fn parse_time(text: &str) -> Result<u64, InvalidTime> {
    let text = text.trim();
    match text.parse::<Timestamp>() {
        Ok(time) => u64::try_from(time.as_millisecond()).map_err(|_| InvalidTime::Before1970),
        Err(_) if text.contains(':') && text.parse::<jiff::civil::DateTime>().is_ok() => Err(InvalidTime::NoZone),
        Err(_) => Err(InvalidTime::Malformed),
    }
}

/// What a command ends with if it needs the pages after the point `last`, which cannot be read.
pub fn ends_early(damage: Error, last: Option<PointRef>) -> Failure {
    let is_lost: bool = matches!(damage, Error::Damaged { .. } | Error::Missing { .. });
    let mut failure: Failure = failure(damage);
    if is_lost {
        failure.remedy = "put the object back".into();
    }
    if let Some(last) = last {
        failure.remedy +=
            &format!("; or restore a time or point up to {}", super::point_text(last.point, last.time_ms));
    }
    failure
}

/// What a command ends with if the archive cannot be read.
pub fn failure(error: impl Into<SourceError>) -> Failure {
    let error = error.into();
    let mut failure = failure_of(&error);
    if let SourceError::Archive(Error::NoKey { .. } | Error::WrongKey { .. }) = error {
        failure.remedy += ": --keys-path";
    }
    failure
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_needs_a_zone() {
        for same in ["2026-12-24T09:41:07.5Z", "2026-12-24t10:41:07.500+01:00", "2026-12-24 09:41:07.5z\r"] {
            assert_eq!(parse_time(same), Ok(1_798_105_267_500), "{same}");
        }
        let refused = [
            ("2026-12-24T09:41:07", "no zone"),
            ("2026-12-24 09:41", "no zone"),
            ("2026-12-24", "RFC 3339"),
            ("09:41", "RFC 3339"),
            ("1798105267", "RFC 3339"),
            ("", "RFC 3339"),
            ("1969-12-31T23:59:59Z", "before 1970"),
        ];
        for (text, why) in refused {
            assert!(
                parse_time(text).is_err_and(|said| said.to_string().contains(why)),
                "{text}: {:?}",
                parse_time(text)
            );
        }
    }
}
