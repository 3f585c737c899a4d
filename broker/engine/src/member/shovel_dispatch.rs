//! Runs this member's shovels and federation links from its event loop.
//!
//! It also gives them access to the rest of the engine.

use crate::member::Member;
use crate::stats::OwnLink;

impl Member {
    pub(super) fn reconcile_links(&mut self) {
        self.shovels.reconcile(self.stopping(), &mut self.cluster, &mut self.cx);
    }

    pub(super) fn drive_links(&mut self) -> bool {
        self.shovels.drive(self.leaders.transient_machine(), &mut self.clients, &mut self.cluster, &mut self.cx)
    }

    /// The links that this member has to run. Whoever has changed one must not see how it was before.
    pub(crate) fn own_links(&mut self) -> Vec<OwnLink> {
        self.shovels.request_reconcile();
        self.reconcile_links();
        self.shovels.own_links(&self.cx)
    }
}
