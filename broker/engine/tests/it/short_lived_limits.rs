//! Each connection has an allowance for consumers, and for queues, exchanges and bindings that end by themselves.

use crate::test_cluster::{Client, Cluster, bind, consume, declare, exchange, short};
use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_engine::{Budgets, Input, Memory};
use holdfast_machines::time::Duration;

const ALLOWANCE_BYTES: usize = 128 << 10;

fn ready() -> Cluster {
    Cluster::ready_with(1, Budgets { short_lived_bytes: ALLOWANCE_BYTES, ..Budgets::default() })
}

fn is_taken(cluster: &mut Cluster, client: &mut Client, method: Method) -> bool {
    let Method::ChannelClose { reply_code, reply_text, .. } = client.call(cluster, 1, method) else { return true };
    assert!(reply_code == 406 && reply_text.as_str().contains("of a connection may take"), "{reply_text}");
    client.send(cluster, 1, Method::ChannelCloseOk {});
    client.open_channel(cluster, 1);
    false
}

/// How many of these calls succeed before the first is refused; at most 300.
fn taken(cluster: &mut Cluster, client: &mut Client, method: impl Fn(usize) -> Method) -> usize {
    (0..300).take_while(|number| is_taken(cluster, client, method(*number))).count()
}

fn long_topic(queue: &str, number: usize) -> Method {
    bind(queue, "amq.topic", &format!("{number}{}", ".a".repeat(120)))
}

fn with_header(queue: &str, number: usize, bytes: usize) -> Method {
    let arguments = FieldTable::from_entries([("h", FieldValue::text(&"x".repeat(bytes)))]).expect("a table");
    let (queue, exchange, routing_key) = (short(queue), short("amq.headers"), short(&number.to_string()));
    Method::QueueBind { queue, exchange, routing_key, no_wait: false, arguments }
}

fn delete(queue: &str) -> Method {
    Method::QueueDelete { queue: short(queue), if_unused: false, if_empty: false, no_wait: false }
}

#[test]
fn each_kind_of_short_lived_object_is_limited() {
    let kinds: [(&dyn Fn(usize) -> Method, usize); 7] = [
        (&|_| declare("", false, true), 63),
        (&|number| declare(&format!("t{number}"), false, false), 63),
        (&|number| exchange(&format!("e{number}"), "fanout", false, false), 63),
        (&|number| consume("own", &format!("c{number}"), false), 63),
        (&|number| bind("own", "amq.direct", &format!("{number:04}")), 238),
        (&|number| long_topic("own", number), 90),
        (&|number| with_header("own", number, 20_000), 3),
    ];
    for (at, (method, expected)) in kinds.into_iter().enumerate() {
        let mut cluster = ready();
        let mut client = cluster.client(0);
        assert!(is_taken(&mut cluster, &mut client, declare("own", false, true)));
        assert_eq!(taken(&mut cluster, &mut client, method), expected, "kind {at}");
    }
}

#[test]
fn only_new_short_lived_objects_of_the_same_connection_count() {
    let mut cluster = ready();
    let mut client = cluster.client(0);
    let own = |number| declare(&format!("t{number}"), false, false);
    assert_eq!(taken(&mut cluster, &mut client, own), 64);
    for allowed in [own(0), declare("lasting", true, false), long_topic("lasting", 0)] {
        assert!(is_taken(&mut cluster, &mut client, allowed));
    }
    let mut other = cluster.client(0);
    assert!(is_taken(&mut cluster, &mut other, own(100)) && is_taken(&mut cluster, &mut other, delete("t0")));
    assert!(is_taken(&mut cluster, &mut client, own(64)), "another connection has made room");
}

#[test]
fn objects_that_have_ended_count_no_more() {
    let mut cluster = ready();
    let mut client = cluster.client(0);
    for number in 0..100 {
        let queue = format!("t{number}");
        let cancel = Method::BasicCancel { consumer_tag: short("c"), no_wait: false };
        for call in
            [declare(&queue, false, true), long_topic(&queue, 0), consume(&queue, "c", false), cancel, delete(&queue)]
        {
            assert!(is_taken(&mut cluster, &mut client, call), "{number}");
        }
    }
}

#[test]
fn requests_of_many_channels_at_once_do_not_pass_the_limit() {
    let mut cluster = ready();
    let mut client = cluster.client(0);
    (2..=100).for_each(|channel| client.open_channel(&mut cluster, channel));
    (1..=100).for_each(|channel| client.send(&mut cluster, channel, declare("", false, true)));
    cluster.run(Duration::from_millis(500));
    let answers = client.methods(&mut cluster);
    assert_eq!(answers.iter().filter(|answer| matches!(answer, Method::QueueDeclareOk { .. })).count(), 64);
}

#[test]
fn a_new_consumer_has_room_while_memory_is_low_and_another_is_refused() {
    let mut cluster = Cluster::ready(1);
    let memory = Memory { used_bytes: 90 << 20, high_watermark_bytes: 60 << 20, limit_bytes: 100 << 20 };
    cluster.input(0, Input::Memory(memory));
    let mut greedy = cluster.client(0);
    assert!(is_taken(&mut cluster, &mut greedy, declare("greedy", false, true)));
    let bound = taken(&mut cluster, &mut greedy, |number| with_header("greedy", number, 25_000));
    assert!((70..100).contains(&bound), "{bound}");
    let mut client = cluster.client(0);
    for call in [declare("own", false, true), bind("own", "amq.topic", "orders.#"), consume("own", "c", false)] {
        assert!(is_taken(&mut cluster, &mut client, call));
    }
}
