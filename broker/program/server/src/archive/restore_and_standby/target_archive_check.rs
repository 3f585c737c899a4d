//! Checks that a new cluster has a usable, empty location for its own backup archive.
//!
//! The check runs before the cluster is created from another cluster's archive, by a restore or from a standby.
//!
//! Two clusters must never share an archive URL, so a URL that already has index pages is refused.

use std::sync::Arc;
use std::time::Duration;

use holdfast_archive::Error;
use holdfast_engine::admin::AdminError;
use tokio::sync::{Semaphore, oneshot};

use super::{Shared, conflict, spawn, unavailable};
use crate::archive::lazy_open::Opener;
use crate::config::archive::ArchiveConfig;

/// How long a request waits for the store.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a standby looks at its own archive: while all is well, and otherwise.
const CHECK_EVERY: Duration = Duration::from_secs(60);
const CHECK_AGAIN_AFTER: Duration = Duration::from_secs(2);

const NEW_URL: &str = "give this cluster a new URL for its archive; to continue from the existing archive, name it in \
                       bootstrap.recovery (or in `source`, without Kubernetes)";

pub(crate) struct OwnArchive {
    config: ArchiveConfig,
    /// A store that hangs takes one thread, however often a request is repeated.
    permit: Arc<Semaphore>,
}

impl OwnArchive {
    pub(super) fn new(config: ArchiveConfig) -> Arc<Self> {
        Arc::new(Self { config, permit: Arc::new(Semaphore::new(1)) })
    }

    fn has_pages(&self) -> String {
        format!("the archive {} has pages of an earlier cluster", self.config.store.url)
    }

    /// Refuses to found a cluster if the archive has pages, or if that is not known. A promotion does not wait for a
    /// store: the coordinator would never write among another cluster's pages anyway.
    pub async fn refuse_taken(&self, is_promotion: bool) -> Result<(), AdminError> {
        // Pages are counted without keys.
        let mut opener = Opener::new(ArchiveConfig { encryption: None, ..self.config.clone() });
        let asked = async {
            let (permit, (reply, answer)) = (self.permit.clone().acquire_owned().await.ok()?, oneshot::channel());
            let look = move || drop((reply.send(opener.open().and_then(|archive| archive.newest_page())), permit));
            spawn("own-archive", look).ok()?;
            answer.await.ok()
        };
        let why = match tokio::time::timeout(RESPONSE_TIMEOUT, asked).await.ok().flatten() {
            Some(Ok(1..)) => return Err(conflict(self.has_pages(), NEW_URL)),
            Some(Ok(0)) => return Ok(()),
            _ if is_promotion => return Ok(()),
            Some(Err(error)) => error.to_string(),
            None => format!("no answer in {} s", RESPONSE_TIMEOUT.as_secs()),
        };
        let error = format!("it is not known whether the archive {} is empty: {why}", self.config.store.url);
        Err(unavailable(error, "check that its object storage is available, and repeat the request"))
    }

    /// Tries the store and the keys while this member is a standby, so that a fault does not first show at the promotion.
    pub(super) fn watch(&self, shared: &Arc<Shared>) {
        let mut opener = Opener::new(self.config.clone());
        loop {
            let is_standby = shared.is_standby();
            let fault = if is_standby { self.fault(&mut opener) } else { None };
            let pause = if is_standby && fault.is_none() { CHECK_EVERY } else { CHECK_AGAIN_AFTER };
            shared.shown().own_archive = fault;
            std::thread::sleep(pause);
        }
    }

    fn fault(&self, opener: &mut Opener) -> Option<String> {
        let mut look = || -> Result<Option<String>, Error> {
            let archive = opener.open()?;
            archive.keys().check_active()?;
            if archive.newest_page()? > 0 {
                return Ok(Some(format!("{}: give this standby a new URL for its own archive", self.has_pages())));
            }
            archive.probe().map(|()| None)
        };
        let url = &self.config.store.url;
        look()
            .unwrap_or_else(|error| Some(format!("after a promotion, the archive {url} could not be written: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use holdfast_engine::admin::AdminErrorKind::{Conflict, Unavailable};
    use holdfast_store::Settings;

    use super::*;

    #[tokio::test]
    async fn no_cluster_is_bootstrapped_on_pages_and_only_a_promotion_without_its_store() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("used/pages")).unwrap();
        std::fs::write(dir.path().join("used").join(holdfast_archive::object_names::page(1)), "a page").unwrap();
        let cases = [
            ("new", [None, None], false),
            ("used", [Some(Conflict), Some(Conflict)], true),
            ("not/mounted", [Some(Unavailable), None], true),
        ];
        for (folder, expected, is_fault) in cases {
            let url = dir.path().join(folder).display().to_string();
            let own = OwnArchive::new(ArchiveConfig::new(Settings { url, ..Settings::default() }));
            let refused = [own.refuse_taken(false).await, own.refuse_taken(true).await];
            assert_eq!(refused.map(|outcome| outcome.err().map(|error| error.kind)), expected, "{folder}");
            assert_eq!(own.fault(&mut Opener::new(own.config.clone())).is_some(), is_fault, "{folder}");
        }
    }
}
