//! Checks and prepares the data directory of a single-node broker.
//!
//! The directory also has a file that marks it as single-node, and a folder with the configuration and certificates for
//! `rabbitmqctl`.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use holdfast_server::config::{Config, TlsFiles};
use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_server::security::local_ca::LocalCa;
use holdfast_server::storage::data_dir::{self, DEV_CLUSTER_ID};
use rustix::fs::{Access, access};

/// An empty file that tells a single member's directory from others.
const MARK: &str = "SINGLE";
/// The mark's name until the first user and virtual host exist. No client is served before that.
const BOOTSTRAP_MARK: &str = "SINGLE.new";
/// The configuration and the certificates, with which `rabbitmqctl` reaches the member. Each start writes them again.
/// They are in the volume because nothing else may be writable.
const RUN: &str = "run";
const CERTIFICATE: &str = "member";
/// What shows the data of a cluster: in a member's directory, in the volume of an operator's pod, and in that of `dev`.
const OF_A_CLUSTER: [&str; 3] = ["journal", "data/journal", DEV_CLUSTER_ID];

#[derive(Clone)]
pub(super) struct Volume(PathBuf);

impl Volume {
    /// Creates the directory if it is missing, and refuses one that a single member cannot use. Changes nothing in it.
    pub(super) fn check(path: &Path) -> Result<Self, Failure> {
        let volume = Self(std::path::absolute(path).unwrap_or_else(|_| path.into()));
        volume.refuse_cluster()?;
        let writable = data_dir::create(path).and_then(|()| Ok(access(path, Access::WRITE_OK)?));
        writable.map_err(|error| volume.unwritable(&error))?;
        Ok(volume)
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    pub(super) fn tls_files(&self) -> TlsFiles {
        LocalCa::files(&self.0.join(RUN), CERTIFICATE)
    }

    /// Marks a new directory, and writes configuration and certificates. The caller holds the directory's lock.
    pub(super) fn prepare(&self, config: &Config) -> Result<(), Failure> {
        // Another process may have used the directory while this one waited for the lock.
        self.refuse_cluster()?;
        let run = self.0.join(RUN);
        let prepare_dirs = || {
            if !is_marked(&self.0) {
                File::create(self.0.join(BOOTSTRAP_MARK))?;
                self.sync()?;
            }
            if run.exists() {
                fs::remove_dir_all(&run)?;
            }
            // Another user of the group may have to remove it. The keys in it are for this user alone.
            DirBuilder::new().mode(0o770).create(&run)
        };
        prepare_dirs().map_err(|error| self.unwritable(&error))?;
        LocalCa::load_or_create(&run)?.issue(CERTIFICATE, &["localhost"])?;
        // A tool that starts now finds the whole file or none.
        let fresh = run.join("config.new");
        let written = fs::write(&fresh, config.to_yaml()).and_then(|()| fs::rename(&fresh, config_file(&self.0)));
        written.map_err(|error| self.unwritable(&error))
    }

    /// Notes durably that the first user and virtual host exist.
    pub(super) fn mark_bootstrapped(&self) -> io::Result<()> {
        if is_bootstrapping(&self.0) {
            fs::rename(self.0.join(BOOTSTRAP_MARK), self.0.join(MARK))?;
        }
        self.sync()
    }

    fn sync(&self) -> io::Result<()> {
        File::open(&self.0)?.sync_all()
    }

    /// Whether a first start has finished.
    pub(super) fn is_bootstrapped(&self) -> bool {
        self.0.join(MARK).exists()
    }

    fn refuse_cluster(&self) -> Result<(), Failure> {
        if is_marked(&self.0) || !OF_A_CLUSTER.iter().any(|name| self.0.join(name).exists()) {
            return Ok(());
        }
        Err(Failure::new(
            ExitKind::Data,
            format!("{} holds data of a cluster, not of a single member", self.0.display()),
            "give this member an empty volume; a cluster's member starts with `run --config`; nothing was changed",
        ))
    }

    pub(super) fn unwritable(&self, error: &io::Error) -> Failure {
        let user = rustix::process::geteuid().as_raw();
        Failure::new(
            ExitKind::Io,
            format!("user {user} cannot write the data directory {}: {error}", self.0.display()),
            format!(
                "use a named volume with free space; give a folder of the host to this user (`chown {user} FOLDER`), \
                 start as its owner (`docker run --user`), or use the image tag that ends in -compose; \
                 outside a container, give --data-dir"
            ),
        )
    }
}

/// Whether this is the directory of a single member.
pub(super) fn is_marked(data_dir: &Path) -> bool {
    is_bootstrapping(data_dir) || data_dir.join(MARK).exists()
}

pub(super) fn config_file(data_dir: &Path) -> PathBuf {
    data_dir.join(RUN).join("config.yaml")
}

/// Whether this is the directory of a single member whose first start has not finished.
pub(super) fn is_bootstrapping(data_dir: &Path) -> bool {
    data_dir.join(BOOTSTRAP_MARK).exists()
}
