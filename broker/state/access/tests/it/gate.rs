//! Tests of the authorization gate.

use std::cell::RefCell;

use holdfast_access::Operation::{
    BindTo, Browse, Consume, Count, Declare, Delete, Enter, MoveInto, Publish, Purge, RouteFrom, TakeOver,
};
use holdfast_access::Resource::{Exchange, Name, Queue, RoutingKey, SomeTopic, Topic, Vhost};
use holdfast_access::{AuditLog, Denial, Gate, Identity, Operation, Resource, Scopes, Source};
use holdfast_machines::meta::MetaMachine;

const RETAINED: &str = "amq.mqtt.retained";
const BACKLOG: &str = "amq.gen-shovel-1";

fn ann(scopes: &str) -> Identity {
    Identity::external("ann", Source::Ldap, Some(Scopes::parse(scopes.split(' '), &|_| None).unwrap())).unwrap()
}

#[derive(Default)]
struct Log(RefCell<Vec<String>>);

impl AuditLog for Log {
    fn denied(&self, _: Operation, _: Resource<'_>, denial: &Denial) {
        self.0.borrow_mut().push(denial.to_string());
    }
}

#[test]
fn an_operation_needs_each_of_its_permissions_and_a_denial_is_recorded() {
    // The scopes that are enough, and the denial without the last of them.
    let cases = [
        (Enter, Vhost, "read:v/q", "access to vhost 'v' refused for user 'ann'"),
        (Declare, Queue("q"), "configure:v/q", "configure access to queue 'q' in vhost 'v' refused for user 'ann'"),
        (Delete, Exchange("x"), "configure:v/x", "configure access to exchange 'x'"),
        (Consume, Queue("q"), "read:v/q", "read access to queue 'q'"),
        (Purge, Queue("q"), "read:v/q", "read access to queue 'q'"),
        (Operation::Pause, Queue("q"), "configure:v/q", "configure access to queue 'q'"),
        (BindTo, Queue("q"), "write:v/q", "write access to queue 'q'"),
        (RouteFrom, Exchange("x"), "read:v/x", "read access to exchange 'x'"),
        (Publish, RoutingKey { exchange: "x", key: b"k" }, "write:v/x", "write access to exchange 'x'"),
        (Publish, Topic(b"k"), "write:v/amq.topic", "write access to topic 'k' in exchange 'amq.topic'"),
        (Publish, SomeTopic, "write:v/amq.topic", "write access to exchange 'amq.topic'"),
        (Consume, Name("group"), "read:v/group", "read access to 'group'"),
        (MoveInto, Queue("q"), "write:v/q write:v/*", "write access to exchange ''"),
        (TakeOver, Queue("q"), "configure:v/q read:v/q", "needs configure and read access to queue 'q'"),
        (Browse, Queue(RETAINED), "read:v/amq.mqtt.* read:v/amq.topic/*", "read access to all topics"),
        (Consume, Queue(BACKLOG), "read:v/* tag:administrator", "only administrators may use it"),
    ];
    let meta = MetaMachine::new();
    for (operation, resource, scopes, text) in cases {
        let (enough, log) = (format!("read:other/* {scopes}"), Log::default());
        let (with, without) = (ann(&enough), ann(enough.rsplit_once(' ').unwrap().0));
        let permit = Gate::new(&meta, &with, "v").audited_by(&log).admit(operation, resource).unwrap();
        assert_eq!(permit.name_for(operation), resource.name());

        let gate = Gate::new(&meta, &without, "v").audited_by(&log);
        assert!(!gate.allows(operation, resource), "{operation:?} {resource:?}");
        let denial = gate.admit(operation, resource).unwrap_err().to_string();
        assert!(denial.contains(text), "{denial}");
        assert_eq!(log.0.into_inner(), [denial]);
    }
}

#[test]
fn internal_queues_are_closed_to_all_but_their_owner() {
    let (meta, identity) = (MetaMachine::new(), ann("configure:v/* write:v/* read:v/*"));
    let gate = Gate::new(&meta, &identity, "v");
    for queue in [RETAINED, BACKLOG, "amq.kafka.groups"] {
        assert!(gate.allows(Count, Queue(queue)));
        for operation in [Consume, Delete, BindTo] {
            assert!(!gate.allows(operation, Queue(queue)), "{operation:?} {queue}");
            assert_eq!(gate.owning(Some(BACKLOG)).allows(operation, Queue(queue)), queue == BACKLOG);
        }
    }
}
