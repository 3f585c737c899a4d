//! Keeps the verdicts of selectors for the messages of a connection that are not routed yet.
//!
//! [`crate::clients::publishers::selectors_in_turns`] explains why.

use std::cell::RefCell;

use holdfast_machines::{Effort, Verdicts};
use holdfast_session::{ChannelId, Publish, Turn};

/// A connection works on one message of each kind at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::clients) enum PublishKind {
    Single,
    Committed,
}

/// Why a message is routed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::clients) enum Routing {
    /// To find out where it may go. Selectors for which the turn has no time count as true.
    Trial,
    Final,
}

#[derive(Debug)]
struct PartialRoute {
    kind: PublishKind,
    channel: ChannelId,
    seq: u64,
    verdicts: Verdicts,
    /// The work that the next trial may take.
    units: usize,
    is_complete: bool,
}

impl PartialRoute {
    fn is_of(&self, publish: &Publish) -> bool {
        (self.channel, self.seq) == (publish.channel, publish.seq)
    }
}

#[derive(Debug, Default)]
pub(in crate::clients) struct PartialRoutes(RefCell<Vec<PartialRoute>>);

impl PartialRoutes {
    /// Makes the next trial of this publish keep its verdicts.
    pub(in crate::clients) fn begin_attempt(&self, publish: &Publish, kind: PublishKind, units: usize) {
        let mut routes = self.0.borrow_mut();
        let earlier = routes.extract_if(.., |it| it.kind == kind).last().filter(|it| it.is_of(publish));
        let (channel, seq, verdicts) =
            (publish.channel, publish.seq, earlier.map(|it| it.verdicts).unwrap_or_default());
        routes.push(PartialRoute { kind, channel, seq, verdicts, units, is_complete: true });
    }

    /// Whether the last attempt has left no selector out.
    pub(in crate::clients) fn is_complete(&self, kind: PublishKind) -> bool {
        self.0.borrow().iter().all(|it| it.kind != kind || it.is_complete)
    }

    /// Gives `route` the verdicts so far, and charges its work to the turn.
    #[inline]
    pub(in crate::clients) fn measure<T>(
        &self,
        publish: &Publish,
        routing: Routing,
        turn: &Turn,
        route: impl FnOnce(&Effort) -> T,
    ) -> T {
        let mut routes = self.0.borrow_mut();
        let mut partial = routes.iter().position(|it| it.is_of(publish)).map(|at| routes.swap_remove(at));
        let units = match (routing, &mut partial) {
            (Routing::Final, _) => usize::MAX,
            (Routing::Trial, Some(partial)) => std::mem::take(&mut partial.units),
            (Routing::Trial, None) => turn.left(),
        };
        let verdicts = partial.as_mut().map(|it| std::mem::take(&mut it.verdicts));
        let effort = Effort::new(units.saturating_mul(Turn::BYTES_PER_UNIT), verdicts);
        let result = route(&effort);
        turn.spend_bytes(effort.spent() + publish.properties.as_bytes().len());
        if let Some(partial) = partial.filter(|_| routing == Routing::Trial) {
            let is_complete = effort.is_complete();
            routes.push(PartialRoute { is_complete, verdicts: effort.into_verdicts().unwrap_or_default(), ..partial });
        }
        result
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.borrow().iter().map(|it| it.verdicts.memory_bytes()).sum()
    }
}
