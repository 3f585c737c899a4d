//! The command-line options for continuous backup in `holdfast-broker dev`, the local development cluster.
//!
//! They say where the cluster writes its own backup archive, and which archive it follows as a standby.

use clap::Args;
use holdfast_server::config::archive::{ArchiveConfig, SourceConfig};
use holdfast_server::fatal_error::{ExitKind, Failure};

use crate::archive::options::{StoreArgs, unusable};

/// Shorter than the default, so that nobody who tries the archive out has to wait for it.
const INTERVAL_SECONDS: u64 = 1;

#[derive(Clone, Debug, Args)]
pub struct ArchiveArgs {
    /// Write an archive to this directory, or to a bucket's URL, and print commands to try it out. It stays at the
    /// end. A new cluster needs a new archive.
    #[arg(long, value_name = "DIR")]
    archive: Option<String>,
    /// Be a standby that follows the archive in this directory, or at a bucket's URL, until it is promoted.
    #[arg(long, value_name = "DIR")]
    standby_of: Option<String>,
    #[command(flatten)]
    store: StoreArgs,
    /// The key that encrypts the archive, if --keys-path has several.
    #[arg(long, value_name = "NAME", requires = "keys_path", requires = "archive")]
    active_key: Option<String>,
    /// Seconds between two writes to the archive. Outside `dev`, the default is 5.
    #[arg(long, value_name = "N", requires = "archive", default_value_t = INTERVAL_SECONDS, value_parser = clap::value_parser!(u64).range(1..=30))]
    interval_seconds: u64,
}

#[derive(Debug)]
pub struct Archives {
    pub own: Option<ArchiveConfig>,
    /// Only the first member reads it.
    pub source: Option<SourceConfig>,
    /// The options with which another command reaches the stores.
    pub options: Vec<String>,
}

impl ArchiveArgs {
    /// Checks the options and the keys, and creates the directory of the archive. It blocks.
    pub fn prepare(&self) -> Result<Archives, Failure> {
        let source = self.standby_of.as_deref().map(|url| self.store.settings(url)).transpose()?;
        let own = self.archive.as_deref().map(|url| self.store.settings(url)).transpose()?;
        let (options, encryption) = (self.store.to_arguments(), self.store.encryption(self.active_key.clone()));
        let refused = |problem: String, remedy: &str| Err(Failure::new(ExitKind::Config, problem, remedy));
        if let Some(option) = options.first().filter(|_| own.is_none() && source.is_none()) {
            return refused(format!("{option} is an option of an archive"), "add --archive or --standby-of");
        }
        if own.is_some() && own == source {
            return refused("--archive and --standby-of are the same".into(), "give the standby an archive of its own");
        }
        for store in own.iter().chain(&source) {
            store.open().map_err(unusable)?;
        }
        let keys = encryption.as_ref().map(|it| it.read()).transpose().map_err(unusable)?;
        if let Some(Err(error)) = keys.filter(|_| own.is_some()).map(|keys| keys.check_active()) {
            return refused(error.to_string(), "name the key that encrypts new objects with --active-key");
        }
        if let Some(dir) = own.as_ref().and_then(|store| store.directory())
            && let Err(error) = std::fs::create_dir_all(&dir)
        {
            return refused(format!("cannot create {}: {error}", dir.display()), "give another --archive");
        }
        Ok(Archives {
            own: own.map(|store| ArchiveConfig {
                encryption: encryption.clone(),
                interval_seconds: self.interval_seconds,
                ..ArchiveConfig::new(store)
            }),
            source: source.map(|store| SourceConfig { store, encryption: self.store.encryption(None), standby: true }),
            options,
        })
    }
}
