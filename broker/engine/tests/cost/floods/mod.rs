//! Repeats each request of each protocol as a client that never reads, against ten times the usual state. The member's
//! memory must stay bounded, its rounds short, and another user's confirms must go on.
//!
//! Each request is sent by a user without permissions, and by one who may do it. Each protocol's file compares its cases
//! with the protocol's own list of requests, so a new request fails here until it has a case. `--nocapture` prints what
//! each flood has cost.
//!
//! | file | holds |
//! |---|---|
//! | `member` | the member with its state, its rounds and the other user |
//! | `amqp`, `amqp1`, `kafka`, `mqtt`, `openwire`, `stomp` | the requests |
//! | `selectors` | messages that are expensive to route |
//! | `stalled_subscribers` | subscribers that take nothing |

mod amqp;
mod amqp1;
mod kafka;
mod member;
mod mqtt;
mod openwire;
mod selectors;
mod stalled_subscribers;
mod stomp;

use holdfast_engine::Protocol;

use member::{BusyMember, Permissions};

const READ_BYTES: usize = 128 << 10;
/// In each round, the client sends one read, unless the member has paused it.
const ROUNDS: usize = 12;

/// One request, repeated.
struct Flood {
    name: String,
    /// Sent once after the login, one after the other.
    preparation: Vec<Vec<u8>>,
    request: Box<Repetition>,
}

/// Makes the bytes of a repetition from its number, and from the responses to the login and the preparation. They may
/// also undo the request, so that it can be repeated.
type Repetition = dyn Fn(u32, &[u8]) -> Vec<u8>;

impl Flood {
    fn of(name: impl Into<String>, request: impl Fn(u32) -> Vec<u8> + 'static) -> Self {
        Self { name: name.into(), preparation: Vec::new(), request: Box::new(move |number, _| request(number)) }
    }

    fn same(name: impl Into<String>, request: Vec<u8>) -> Self {
        Self::of(name, move |_| request.clone())
    }

    fn after(self, preparation: impl IntoIterator<Item = Vec<u8>>) -> Self {
        Self { preparation: preparation.into_iter().collect(), ..self }
    }
}

/// How a protocol's clients begin.
struct Login {
    /// `None` for the port of AMQP.
    listener: Option<Protocol>,
    steps: Vec<Vec<u8>>,
}

fn search(mut member: BusyMember, login: &Login, floods: Vec<Flood>) {
    let mut faults = Vec::new();
    for flood in floods {
        for permissions in [Permissions::None, Permissions::All] {
            member.add_user(permissions);
            let mut client = member.log_in(login, &flood.preparation);
            let is_prepared = permissions == Permissions::None || member.cluster.member(0).is_logged_in(client.conn);
            assert!(is_prepared, "{}: {:?}", flood.name, member.cluster.events.last());
            member.cluster.stalled.push(client.conn);
            let responses = member.cluster.take_bytes(&client);
            let mut requests = (1..).map(|number| (flood.request)(number, &responses));
            for _ in 0..ROUNDS {
                if member.reads_from(&client) {
                    let mut read = Vec::new();
                    while read.len() < READ_BYTES {
                        read.extend(requests.next().expect("endless"));
                    }
                    client.send_bytes(&mut member.cluster, read.into());
                }
                member.round();
            }
            let (cost, unread) = (member.take_cost(), member.cluster.take_bytes(&client).len());
            let end = if member.cluster.member(0).is_logged_in(client.conn) { "open" } else { "closed" };
            let line = format!("{}, {permissions:?}: {cost}, {} KiB unread, {end}", flood.name, unread >> 10);
            println!("{line}");
            faults.extend((!cost.is_bounded()).then_some(line));
            member.remove_user(&mut client);
        }
    }
    assert_eq!(faults, [""; 0]);
}
