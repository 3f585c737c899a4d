//! What the leaders of queues do: they turn commands into entries, send the effects to the gateways, and publish dead
//! letters. This member also leads its own transient queues, which do without Raft.
//!
//! | file | holds |
//! |---|---|
//! | `groups`, `collected` | the groups led here; turns batches of commands into entries |
//! | `waits`, `scatter` | entries that wait for more commands |
//! | `queues` | keeps a group's queues and version in line with the metadata |
//! | `ended_boots` | tells the groups, in turns, that a boot has ended |
//! | `gateways` | tells gateways who leads, and what they have missed |
//! | `effects`, `contents` | send the effects of entries to the gateways, with their messages |
//! | `references` | leaves out the messages that a gateway has in its own replica |
//! | `copies` | `min-in-sync-replicas`: confirms that wait for more disks than a majority |
//! | `dead_letters` | publishes dead letters to their dead-letter exchanges |
//! | `deadlines` | entries that let messages and queues expire while nothing else happens |
//! | `streams` | the rules of streams; packs their chunks |
//! | `follower_packs` | followers build the same packs, so that these need not be sent |
//! | `repacking` | moves the last live messages out of old entries |
//! | `cleaning` | compacts Kafka topics |
//! | `stamps` | the time that entries get |
//! | `arrivals`, `history` | when the oldest messages of queues arrived; an hour of figures |
//! | `heads` | the timestamps of the first messages of queues |
//! | `reads`, `peeks` | read messages from the disk; show waiting messages to people |
//! | `retained` | pages of MQTT's retained messages |
//! | `stream_ends` | tells the gateways of readers where a stream ends |
//! | `pushed` | limits how many bytes of messages a round sends |
//! | `transient`, `transient_exchanges` | queues without Raft; exchanges that end when all members are down |

pub(crate) mod arrivals;
pub(crate) mod cleaning;
mod collected;
pub(crate) mod contents;
pub(crate) mod copies;
pub(crate) mod dead_letters;
mod deadlines;
mod effects;
mod ended_boots;
mod follower_packs;
mod gateways;
mod groups;
pub(crate) mod heads;
mod history;
pub(crate) mod peeks;
mod pushed;
mod queues;
pub(crate) mod reads;
mod references;
mod repacking;
mod retained;
mod scatter;
mod stamps;
mod stream_ends;
mod streams;
pub(crate) mod transient;
mod transient_exchanges;
mod waits;

use std::collections::BTreeSet;

use holdfast_queue::ids::GroupId;

use arrivals::Arrivals;
use copies::Copies;
use dead_letters::DeadLetters;
use deadlines::Deadlines;
use groups::Leaderships;
use heads::Heads;
use history::History;
use pushed::Pushed;
use reads::Reads;
use stamps::Drifts;
use streams::Packing;
use transient::TransientHost;
use waits::Waits;

#[derive(Default)]
pub(crate) struct Leaders {
    leaderships: Leaderships,
    waits: Waits,
    unproven: Vec<gateways::UnprovenAttach>,
    ended_boots: ended_boots::EndedBoots,
    copies: Copies,
    pub(crate) dead_letters: DeadLetters,
    deadlines: Deadlines,
    drifts: Drifts,
    reads: Reads,
    arrivals: Arrivals,
    heads: Heads,
    history: History,
    pushed: Pushed,
    pub(crate) misses: references::Misses,
    packing: Packing,
    repacking: repacking::Repacking,
    follower_packs: follower_packs::FollowerPacks,
    pub(crate) cleaning: cleaning::Cleaning,
    pub(crate) stream_ends: stream_ends::StreamEnds,
    /// Groups led here whose version may have to be raised to that of the metadata.
    behind: BTreeSet<GroupId>,

    transient: TransientHost,
}
