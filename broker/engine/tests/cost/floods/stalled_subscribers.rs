//! A non-durable subscriber that takes nothing is disconnected once it blocks publishers. A slow one stays.

use holdfast_amqp_codec::Method;
use holdfast_openwire::codec::{Destination, DestinationKind};

use super::member::{BusyMember, Permissions};
use super::{Login, amqp, amqp1, openwire, stomp};
use crate::test_cluster::{Client, bind, consume, declare};

const BODY_BYTES: usize = 60_000;
/// More than fit into the member's transient queues.
const TOO_MANY: usize = 400;
const ERROR: &str = "has taken nothing for 30 s";

struct Subscriber {
    login: Login,
    subscription: Vec<u8>,
}

fn over_amqp(prefetch_count: u16, no_ack: bool) -> Subscriber {
    let qos = Method::BasicQos { prefetch_size: 0, prefetch_count, global: false };
    let methods = [qos, declare("own", false, true), bind("own", "amq.topic", "t"), consume("own", "c", no_ack)];
    Subscriber { login: amqp::login(), subscription: amqp::frames(methods) }
}

struct Topic {
    member: BusyMember,
    subscriber: Client,
    publisher: Client,
}

impl Topic {
    fn of(Subscriber { login, subscription }: Subscriber) -> Self {
        let mut member = BusyMember::empty();
        member.add_user(Permissions::All);
        let (subscriber, publisher) = (member.log_in(&login, &[subscription]), member.cluster.client(0));
        Self { member, subscriber, publisher }
    }

    fn publish(&mut self, count: usize) {
        for _ in 0..count {
            self.publisher.publish_to(&mut self.member.cluster, "amq.topic", "t", false, &"x".repeat(BODY_BYTES));
            self.member.cluster.settle();
        }
        self.member.cluster.run_s(1);
    }

    fn is_blocked(&self) -> bool {
        !self.member.reads_from(&self.publisher)
    }

    fn has_subscriber(&self) -> bool {
        self.member.cluster.member(0).is_logged_in(self.subscriber.conn)
    }
}

#[test]
fn a_subscriber_that_takes_nothing_is_disconnected_with_an_error_in_every_protocol() {
    let over_openwire = |prefetch| Subscriber {
        login: openwire::login(),
        subscription: openwire::consume(1, Destination::new(DestinationKind::Topic, "t"), prefetch),
    };
    let subscribers = [
        over_openwire(10),
        over_openwire(32_766),
        Subscriber { login: amqp1::login(), subscription: [amqp1::receiver("/topic/t"), amqp1::credit(10)].concat() },
        Subscriber {
            login: stomp::login(),
            subscription: stomp::frame("SUBSCRIBE", "destination:/topic/t\nid:1\nack:client"),
        },
        over_amqp(10, false),
    ];
    for (number, subscriber) in subscribers.into_iter().enumerate() {
        let mut topic = Topic::of(subscriber);
        topic.publish(TOO_MANY);
        topic.member.cluster.run_s(27);
        assert!(topic.is_blocked() && topic.has_subscriber(), "subscriber {number}");
        topic.member.cluster.run_s(6);
        assert!(!topic.is_blocked() && !topic.has_subscriber(), "subscriber {number}");
        let output = topic.member.cluster.take_bytes(&topic.subscriber);
        assert!(String::from_utf8_lossy(&output[output.len() - 500..]).contains(ERROR), "subscriber {number}");
    }
}

#[test]
fn a_subscriber_that_takes_nothing_stays_until_it_blocks_others() {
    let mut topic = Topic::of(over_amqp(10, false));
    topic.publish(TOO_MANY / 2);
    topic.member.cluster.run_s(40);
    assert!(topic.has_subscriber());
    topic.publish(TOO_MANY / 2);
    topic.member.cluster.run_s(2);
    assert!(!topic.has_subscriber() && !topic.is_blocked());
}

#[test]
fn a_subscriber_stays_if_other_queues_block_the_publishers() {
    let mut topic = Topic::of(over_amqp(10, false));
    topic.publish(10);
    let cluster = &mut topic.member.cluster;
    topic.publisher.call(cluster, 1, declare("shared", false, false));
    (0..TOO_MANY).for_each(|_| topic.publisher.publish(cluster, "shared", &"x".repeat(BODY_BYTES)));
    cluster.run_s(1);
    topic.publisher.publish(cluster, "shared", "m");
    cluster.run_s(40);
    assert!(topic.is_blocked() && topic.has_subscriber());
}

#[test]
fn a_slow_subscriber_stays() {
    for no_ack in [false, true] {
        let mut topic = Topic::of(over_amqp(if no_ack { 0 } else { 1_000 }, no_ack));
        let conn = topic.subscriber.conn;
        topic.member.cluster.stalled.extend(no_ack.then_some(conn));
        topic.publish(2 * TOO_MANY);
        for number in 1..=3 {
            match no_ack {
                true => topic
                    .member
                    .cluster
                    .input(0, holdfast_engine::Input::ClientWritten { conn, total: number * 10_000 }),
                false => topic.subscriber.ack(&mut topic.member.cluster, number, false),
            }
            topic.member.cluster.run_s(25);
            assert!(topic.is_blocked() && topic.has_subscriber());
        }
        topic.member.cluster.run_s(8);
        assert_eq!(topic.member.cluster.logged(ERROR), 1, "until it stops");
    }
}
