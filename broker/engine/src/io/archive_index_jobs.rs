//! Background jobs that load, commit and prune the index of the backup archive in object storage.
//!
//! The index is a series of *pages*. The member that coordinates the archive issues these jobs.

use std::sync::Arc;

use holdfast_archive::{Archive, Commit, Error, Head, Page, Pruning, Salt};

#[derive(Debug)]
pub struct PageJob {
    pub(crate) id: u64,
    pub(crate) task: PageTask,
}

#[derive(Debug)]
pub(crate) enum PageTask {
    Load,
    /// Reads the pages after this head.
    Follow(Arc<Head>),
    Probe,
    Commit(Arc<Page>),
    Prune(Box<Pruning>),
}

#[derive(Debug)]
pub struct PageJobResult {
    pub(crate) id: u64,
    pub(crate) outcome: Result<PageOutcome, Error>,
}

#[derive(Debug)]
pub(crate) enum PageOutcome {
    Read(Arc<Head>),
    Probed,
    Committed(Commit),
    /// The page was not written, since the store no longer has the one before it.
    Uprooted,
    /// What is left to do.
    Pruned(Option<Box<Pruning>>),
}

impl PageJob {
    pub(super) fn perform(self, archive: Result<&Archive, Error>, salts: &mut dyn FnMut() -> Salt) -> PageJobResult {
        let outcome = archive.and_then(|archive| match self.task {
            PageTask::Load => archive.head().map(|head| PageOutcome::Read(Arc::new(head))),
            PageTask::Follow(mut head) => archive.follow(Arc::make_mut(&mut head)).map(|_| PageOutcome::Read(head)),
            PageTask::Probe => archive.probe().map(|()| PageOutcome::Probed),
            PageTask::Commit(page) if page.number > 1 && !archive.has_page(page.number - 1)? => {
                Ok(PageOutcome::Uprooted)
            }
            PageTask::Commit(page) => archive.commit(&page, salts()).map(PageOutcome::Committed),
            PageTask::Prune(pruning) => pruning.step(archive).map(|rest| PageOutcome::Pruned(rest.map(Box::new))),
        });
        PageJobResult { id: self.id, outcome }
    }
}
