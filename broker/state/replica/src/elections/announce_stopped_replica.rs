//! Tells the other replicas of a Raft group that this replica has stopped, although the broker process is still
//! running.
//!
//! Such a replica is said to have resigned. The notice is repeated regularly.
//!
//! If the leader of a quiesced group resigns, its followers must be told, even if a link loses the first message.
//! Otherwise they would stay quiesced for ever, since the leader's member is alive. If a follower resigns, neither the
//! present leader nor the next one counts it as in sync.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::{RaftGroupId, ReplicaId};
use holdfast_machines::time::{Duration, Instant};

use crate::group::Group;
use crate::host::Host;
use crate::host::context::{Context, Header};
use crate::host::lifecycle_states::Replica;
use crate::wire_messages::Body;

/// The interval between two messages of one replica. It is shorter than an election timeout, so that a peer that missed
/// the first message soon gets another.
const NOTIFY_EVERY: Duration = Duration::from_millis(500);

/// The interval is at least this time multiplied by the number of replicas that have resigned. After the loss of a
/// whole disk there are thousands. Their messages must not all be sent at the same time.
const SPREAD: Duration = Duration::from_millis(1);

/// The most replicas that send their messages in one tick. With [`SPREAD`], fewer become due in a tick of 50 ms.
const MAX_PER_TICK: usize = 64;

/// The messages of a replica that has resigned.
pub(crate) struct Resignation {
    headers: Vec<Header>,
    say_at: Instant,
}

impl Resignation {
    fn notify_peers<E>(&mut self, every: Duration, cx: &mut Context<E>) {
        self.say_at = cx.now + every;
        for header in &self.headers {
            cx.send(*header, Body::Resigned);
        }
    }
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Tells the peers of a running replica that it takes no part from now on, and cancels all work that is planned for
    /// the replica, such as campaigns. A replica that had resigned before continues to repeat its earlier messages.
    pub(crate) fn resign(&mut self, id: RaftGroupId) {
        let before = self.resigned.remove(&id);
        let now = match self.replicas.get(&id) {
            Some(Replica::Running(group)) => {
                let headers = group.peers().into_iter().map(|peer| group.header(peer, &self.cx)).collect();
                let mut resigned = Resignation { headers, say_at: self.cx.now };
                resigned.notify_peers(NOTIFY_EVERY, &mut self.cx);
                Some(resigned)
            }
            _ => before,
        };
        self.forget(id);
        self.resigned.extend(now.map(|resigned| (id, resigned)));
    }

    pub(crate) fn repeat_resignations(&mut self) {
        let cx = &mut self.cx;
        let every = NOTIFY_EVERY.max(SPREAD * u32::try_from(self.resigned.len()).unwrap_or(u32::MAX));
        let due = self.resigned.values_mut().filter(|resigned| resigned.say_at <= cx.now);
        for resigned in due.take(MAX_PER_TICK).collect::<Vec<_>>() {
            resigned.notify_peers(every, cx);
        }
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Called when a peer's replica takes no part until it is repaired or replaced.
    pub fn peer_resigned(&mut self, from: ReplicaId, term: u64, cx: &mut Context<M::Effect>) {
        let is_new = self.gone != Some((from.raft_id(), self.term()));
        if self.is_leader() {
            // The replica does not count as in sync until it answers this leader again. Its earlier answers do not
            // count for the lease, because after its repair it may vote for another candidate.
            self.unheard.insert(from.raft_id());
            self.heard.remove(&from.raft_id());
        } else if self.leader() == Some(from) && term >= self.term() && is_new {
            self.leader_gone(cx);
        }
    }
}
