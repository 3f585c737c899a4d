//! Manages the fencing token that identifies this cluster as the writer of the backup archive.
//!
//! A token is committed to the metadata before an index page of the archive carries it.
//!
//! Each page with new entries gets a new token. So a copy of the disks that knows the newest page's token also has all
//! that the archive has, and any other copy finds the archive taken.

use holdfast_archive::{Head, Range, Shipment};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ArchiveCommand, MetaCommand};

use crate::cluster::Cluster;
use crate::command_waiters::Waiter;
use crate::cx::Cx;

#[derive(Default)]
pub(super) struct Writer {
    token: Option<u64>,
    /// The metadata have the token at this index.
    index: u64,
    /// The next token, and how many shipments there were when it was drawn.
    asked: Option<(u64, usize)>,
    /// That number, from the answer until a page has the token.
    covered: Option<usize>,
}

impl Writer {
    /// Returns the token of the next page, and how many of `shipments` it may list. `None` while a token is committed.
    pub(super) fn token(
        &mut self,
        url: &str,
        head: &Head,
        shipments: &[Shipment],
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Option<(u64, usize)> {
        if self.asked.is_some() {
            return None;
        }
        let is_known = |range: &Range| range.group == RaftGroupId::META && range.to <= self.index;
        let is_unchanged = shipments.iter().flat_map(|shipment| &shipment.ranges).all(is_known);
        if let Some((token, count)) = self.token.zip(self.covered.take().or(is_unchanged.then_some(shipments.len()))) {
            return Some((token, count.min(shipments.len())));
        }
        let token = cx.rng.next_u64();
        self.asked = Some((token, shipments.len()));
        let command = ArchiveCommand::Write { url: url.to_owned(), token, found: head.author.token };
        cluster.ask_metadata(MetaCommand::Archive { command }, Waiter::ArchiveToken(token));
        None
    }

    /// The answer shows that every member with a lease has the token, so no earlier coordinator begins another page.
    pub(super) fn committed(&mut self, token: u64, cluster: &Cluster) {
        if let Some((_, count)) = self.asked.take_if(|(asked, _)| *asked == token) {
            (self.token, self.index, self.covered) = (Some(token), cluster.freshness.applied(), Some(count));
        }
    }
}
