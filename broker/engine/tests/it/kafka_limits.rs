//! Limits on the memory and work of Kafka clients, and which clients are throttled at a limit.

use holdfast_engine::admin::{
    AdminAction, AdminReply, ManagementAction, ManagementReply, MemoryKind, PermissionRecord,
};
use holdfast_engine::{Budgets, Input, KafkaJobScheduler, Memory};
use holdfast_kafka::Code;
use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::*;
use holdfast_kafka::records::{Builder, Compression};
use holdfast_kafka::supported_apis::{Header, Request, Response};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{Limits, NewUser};
use holdfast_machines::time::Duration;

use crate::test_cluster::Cluster;
use crate::test_cluster::kafka::KafkaClient;

const RETRY: Result<i64, Code> = Err(Code::NOT_ENOUGH_REPLICAS);

fn manage(cluster: &mut Cluster, action: ManagementAction) -> AdminReply {
    cluster.admin(0, AdminAction::Manage(action)).expect("carried out")
}

/// The virtual hosts `a` and `b` each have the topic `t`. `ann` and `bob` may do everything, and `nobody` nothing.
fn tenants(members: usize, budgets: Budgets) -> Cluster {
    let mut cluster = Cluster::ready_with(members, budgets);
    for vhost in ["a", "b"] {
        manage(&mut cluster, ManagementAction::PutVhost { name: vhost.into() });
        for (user, pattern) in [("ann", ".*"), ("bob", ".*"), ("nobody", "^$")] {
            let [configure, write, read] = [pattern; 3].map(String::from);
            let record = PermissionRecord { vhost: vhost.into(), user: user.into(), configure, write, read };
            manage(
                &mut cluster,
                ManagementAction::PutUser(NewUser { name: user.into(), hash: String::new(), tags: Vec::new() }),
            );
            manage(&mut cluster, ManagementAction::SetPermissions(record));
        }
        let topics = vec![NewTopic { name: "t".into(), partitions: 2, ..Default::default() }];
        client(&mut cluster, vhost, "ann")
            .call(&mut cluster, &Request::CreateTopics(CreateTopicsRequest { topics, ..Default::default() }));
    }
    cluster.run(Duration::from_secs(2));
    cluster
}

fn client(cluster: &mut Cluster, vhost: &str, user: &str) -> KafkaClient {
    KafkaClient::connect_as(cluster, 0, vhost, user)
}

/// In the virtual host `a`, on the first member.
fn held(cluster: &mut Cluster, kind: &str, user: &str) -> u64 {
    let AdminReply::Management(reply) = manage(cluster, ManagementAction::Holdings) else { panic!("another reply") };
    let ManagementReply::Holdings(all) = *reply else { panic!("another reply") };
    let own = all.iter().filter(|(member, it)| member == "m0" && it.kind == kind && it.vhost == "a" && it.user == user);
    own.map(|(_, it)| it.bytes).sum()
}

fn free(cluster: &mut Cluster, kind: MemoryKind, user: &str) {
    manage(cluster, ManagementAction::FreeHoldings { kind, vhost: "a".into(), user: Some(user.into()) });
}

fn assert_warned(cluster: &Cluster, user: &str, words: &str) {
    let who = format!("user '{user}' in vhost 'a'");
    assert!(cluster.events.iter().any(|it| it.contains(&who) && it.contains(words)), "{:?}", cluster.events);
}

fn of_topic<P>(partitions: Vec<P>) -> Vec<OfTopic<P>> {
    vec![OfTopic { name: "t".into(), partitions }]
}

fn batch(producer: i64, sequence: i32, bytes: usize, compression: Compression) -> ToProduce {
    let mut builder = Builder::default();
    (builder.header.producer, builder.header.epoch, builder.header.sequence) = (producer, 0, sequence);
    builder.push(0, None, Some(&vec![0; bytes]), &[]);
    ToProduce { index: 0, batches: Batches(vec![Placed { offset: 0, batch: builder.finish(compression) }]) }
}

fn small(producer: i64, sequence: i32) -> ToProduce {
    batch(producer, sequence, 1, Compression::None)
}

/// It times out after a second.
fn producing(batches: Vec<ToProduce>) -> Request {
    Request::Produce(ProduceRequest { acks: -1, topics: of_topic(batches), ..Default::default() })
}

fn produce(cluster: &mut Cluster, client: &KafkaClient, batch: ToProduce) -> Result<i64, Code> {
    let Some(Response::Produce(response)) = client.call(cluster, &producing(vec![batch])) else {
        panic!("no response")
    };
    let Produced { code, offset, .. } = response.topics[0].partitions[0];
    if code == Code::NONE { Ok(offset) } else { Err(code) }
}

fn run_minutes(cluster: &mut Cluster, minutes: u64) {
    for _ in 0..minutes * 600 {
        cluster.now = cluster.now + Duration::from_millis(90);
        cluster.run(Duration::from_millis(10));
    }
}

fn use_memory(cluster: &mut Cluster, used_bytes: u64) {
    cluster.input(
        0,
        Input::Memory(Memory {
            used_bytes: used_bytes << 20,
            high_watermark_bytes: 1000 << 20,
            limit_bytes: 2000 << 20,
        }),
    );
    cluster.run(Duration::from_secs(2));
}

#[test]
fn only_the_new_producers_of_who_has_filled_the_limit_are_refused() {
    let cluster = &mut tenants(3, Budgets { producer_bytes: 10_000, ..Budgets::default() });
    let old = client(cluster, "a", "ann");
    assert_eq!(produce(cluster, &old, small(0, 0)), Ok(0));
    for host in 1..50 {
        let filler = KafkaClient::connect_from(cluster, 0, "a", "ann", &format!("10.0.0.{host}:1"));
        filler.call(cluster, &producing((0..10).map(|id| small(host * 10 + id, 0)).collect()));
        cluster.run(Duration::from_millis(200));
    }
    cluster.run(Duration::from_secs(2));
    assert!((9_000..11_000).contains(&held(cluster, "kafka-producers", "ann")));
    assert_warned(cluster, "ann", "new idempotent producers");
    let moved = KafkaClient::connect_as(cluster, 2, "a", "ann");
    assert!((5_000..5_020).any(|id| produce(cluster, &moved, small(id, 0)) == RETRY));
    assert_eq!(produce(cluster, &moved, small(0, 0)), Ok(0));
    assert!(produce(cluster, &moved, small(0, 1)).is_ok());
    assert_eq!(produce(cluster, &old, ToProduce { index: 1, ..small(0, 0) }), Ok(0));
    for (vhost, user) in [("a", "bob"), ("b", "ann")] {
        let other = client(cluster, vhost, user);
        assert!(produce(cluster, &other, small(9_000, 0)).is_ok());
    }
}

/// A new connection of `ann` with a new producer: the result of its first record, and how long it waited for its id.
fn produce_once(cluster: &mut Cluster, host: &str, client_id: &str) -> (Result<i64, Code>, Duration) {
    let client = KafkaClient::connect_from(cluster, 0, "a", "ann", &format!("{host}:{}", cluster.now.0 % 60_000));
    let (request, began) = (Request::InitProducerId(InitProducerIdRequest::default()), cluster.now);
    let header = Header { client: client_id.into(), ..request.header(1) };
    client.send_bytes(cluster, request.encode(&header));
    let Some(Response::InitProducerId(id)) = client.response_to(cluster, &header) else { panic!("no response") };
    let waited = cluster.now.since(began);
    (if id.code == Code::NONE { produce(cluster, &client, small(id.producer, 0)) } else { Err(id.code) }, waited)
}

#[test]
fn a_client_that_leaks_producers_is_slowed_and_then_refused_while_the_others_of_its_user_work() {
    const SLOW: Duration = Duration::from_millis(500);
    let numbered: fn(usize) -> String = |number| format!("producer-{number}");
    let random: fn(usize) -> String = |number| number.to_string().bytes().map(|it| char::from(it + 49)).collect();
    for (id_of, healthy_host) in [(numbered, "10.0.0.1"), (random, "10.0.0.2")] {
        let cluster = &mut tenants(3, Budgets { producer_bytes: 4_000, ..Budgets::default() });
        let results: Vec<_> = (0..150).map(|number| produce_once(cluster, "10.0.0.1", &id_of(number))).collect();
        let slowed = results.iter().position(|(_, waited)| *waited >= SLOW).expect("it is slowed");
        let refused = results.iter().position(|(result, _)| *result == RETRY).expect("it is refused");
        assert!(50 < slowed && slowed < refused, "{slowed} {refused}");
        assert!(held(cluster, "kafka-producers", "ann") < 3_200);
        assert_warned(cluster, "ann", "keeps creating them");
        assert!(crate::findings::find(cluster, "producer-leak").is_some());
        for _ in 0..5 {
            let (result, waited) = produce_once(cluster, healthy_host, "billing");
            assert!(result.is_ok() && waited < SLOW, "{result:?} after {waited:?}");
        }
    }
}

#[test]
fn a_limit_of_new_producers_holds_for_each_client_of_the_user() {
    let cluster = &mut tenants(1, Budgets::default());
    let set_limit = |cluster: &mut Cluster, per_second| {
        let limits = Limits { new_producers_per_second: Some(per_second), ..Limits::default() };
        manage(cluster, ManagementAction::SetUserLimits { user: "ann".into(), limits });
    };
    set_limit(cluster, 2);
    let began = cluster.now;
    assert!((0..30).all(|_| produce_once(cluster, "10.0.0.1", "leaky").0.is_ok()));
    assert!((9..=11).contains(&cluster.now.since(began).as_secs()));
    assert_warned(cluster, "ann", "max-new-producers-per-second");
    assert!(produce_once(cluster, "10.0.0.1", "billing").1 < Duration::from_millis(100));
    set_limit(cluster, 0);
    assert_eq!(produce_once(cluster, "10.0.0.1", "billing").0, Err(Code::COORDINATOR_LOAD_IN_PROGRESS));
}

#[test]
fn no_batch_overtakes_one_that_has_found_no_room_for_its_producer() {
    for is_under_way in [true, false] {
        let cluster = &mut tenants(1, Budgets { producer_bytes: 10_000, ..Budgets::default() });
        let (filler, ann) = (client(cluster, "a", "ann"), client(cluster, "a", "ann"));
        // The next count finds that they take less than was estimated.
        filler.call(cluster, &producing((1..400).map(|id| ToProduce { index: 1, ..small(id, 0) }).collect()));
        if is_under_way {
            cluster.stall_disk(0);
        }
        assert!(produce(cluster, &ann, small(0, 0)).is_err());
        cluster.run(Duration::from_millis(1_100));
        assert!(produce(cluster, &ann, small(0, 1)).is_err());
        if is_under_way {
            cluster.resume_disk(0);
            cluster.run(Duration::from_secs(1));
        }
        assert_eq!([0, 1].map(|sequence| produce(cluster, &ann, small(0, sequence))), [Ok(0), Ok(1)]);
    }
}

#[test]
fn an_alarm_forgets_the_largest_user_s_idle_producers_but_none_that_retries() {
    let cluster = &mut tenants(1, Budgets { producer_bytes: 100_000, ..Budgets::default() });
    let (ann, bob) = (client(cluster, "a", "ann"), client(cluster, "a", "bob"));
    ann.call(cluster, &producing((0..100).map(|id| small(id, 0)).collect()));
    assert_eq!(produce(cluster, &bob, small(100, 0)), Ok(100));
    let before = held(cluster, "kafka-producers", "ann");
    use_memory(cluster, 1_100);
    run_minutes(cluster, 15);
    assert_eq!(held(cluster, "kafka-producers", "ann"), before);
    assert_eq!(produce(cluster, &ann, small(7, 0)), RETRY);
    run_minutes(cluster, 1);
    assert!(held(cluster, "kafka-producers", "ann") < before / 10);
    use_memory(cluster, 0);
    assert_eq!(produce(cluster, &ann, small(7, 0)), Ok(7));
    assert_eq!(produce(cluster, &bob, small(100, 0)), Ok(100));
    assert_eq!(produce(cluster, &ann, small(8, 1)), Ok(101), "a forgotten producer goes on");
}

#[test]
fn producers_that_are_freed_or_a_day_old_still_get_15_minutes_of_service() {
    for is_freed in [true, false] {
        let cluster = &mut tenants(1, Budgets::default());
        for (id, user) in [(0, "ann"), (1, "bob")] {
            let client = client(cluster, "a", user);
            assert_eq!(produce(cluster, &client, small(id, 0)), Ok(id));
        }
        if is_freed {
            free(cluster, MemoryKind::KafkaProducers, "ann");
        } else {
            cluster.kill(0);
            cluster.clocks[0] += 25 * 3_600_000;
            cluster.restart(0, |_| {});
        }
        for (minutes, kept) in [(15, [true, true]), (1, [false, is_freed])] {
            run_minutes(cluster, minutes);
            assert_eq!(["ann", "bob"].map(|user| held(cluster, "kafka-producers", user) > 0), kept);
        }
    }
}

fn commit(cluster: &mut Cluster, client: &KafkaClient, group: &str, metadata_bytes: usize) -> Code {
    let topics = of_topic(vec![ToCommit { metadata: "x".repeat(metadata_bytes), ..Default::default() }]);
    let request = Request::OffsetCommit(OffsetCommitRequest { group: group.into(), topics, ..Default::default() });
    let Some(Response::OffsetCommit(response)) = client.call(cluster, &request) else { panic!("no response") };
    response.topics[0].partitions[0].code
}

/// Subscribes by a pattern.
fn join(cluster: &mut Cluster, client: &KafkaClient, group: &str) -> Code {
    let request = ConsumerGroupHeartbeatRequest {
        group: group.into(),
        rebalance_ms: 60_000,
        pattern: Some("t+".into()),
        ..Default::default()
    };
    let response = client.call(cluster, &Request::ConsumerGroupHeartbeat(request));
    let Some(Response::ConsumerGroupHeartbeat(response)) = response else { panic!("no response") };
    response.code
}

/// Returns how many groups were accepted.
fn fill_groups(cluster: &mut Cluster, client: &KafkaClient) -> usize {
    (0..400).take_while(|number| commit(cluster, client, &format!("g{number}"), 0) == Code::NONE).count()
}

#[test]
fn random_group_ids_stop_only_the_new_groups_of_their_user_until_they_are_freed() {
    let cluster = &mut tenants(3, Budgets { consumer_group_bytes: 100_000, ..Budgets::default() });
    let [ann, bob, other] =
        [("a", "ann"), ("a", "bob"), ("b", "ann")].map(|(vhost, user)| client(cluster, vhost, user));
    assert_eq!(commit(cluster, &bob, "old", 0), Code::NONE);
    assert_eq!(fill_groups(cluster, &ann), 40);
    assert_warned(cluster, "ann", "new consumer groups");
    assert_eq!(commit(cluster, &other, "g0", 0), Code::NONE);
    // New coordinators know the owners, and hear of each other.
    for to in [0, 1] {
        cluster.lead(RaftGroupId(5), to);
        cluster.lead(RaftGroupId(6), to + 1);
    }
    cluster.run(Duration::from_secs(8));
    assert_eq!(join(cluster, &ann, "new"), Code::GROUP_MAX_SIZE_REACHED);
    for (client, group) in [(&ann, "g0"), (&bob, "old"), (&bob, "new")] {
        assert_eq!([commit(cluster, client, group, 10), join(cluster, client, group)], [Code::NONE; 2]);
    }
    assert!((5..=11).contains(&fill_groups(cluster, &other)), "all virtual hosts have one limit");
    let of_bob = held(cluster, "kafka-groups", "bob");
    free(cluster, MemoryKind::KafkaGroups, "ann");
    cluster.run(Duration::from_secs(20));
    assert!((1..3_000).contains(&held(cluster, "kafka-groups", "ann")), "a group with members stays");
    assert!(held(cluster, "kafka-groups", "bob") >= of_bob.max(1));
    assert_eq!(commit(cluster, &ann, "another", 0), Code::NONE);
}

#[test]
fn members_have_a_limit_of_their_own_and_can_be_freed() {
    let cluster = &mut tenants(1, Budgets { consumer_group_bytes: 100_000, ..Budgets::default() });
    let [ann, bob] = ["ann", "bob"].map(|user| client(cluster, "a", user));
    assert!((0..30).any(|_| join(cluster, &ann, "g") == Code::GROUP_MAX_SIZE_REACHED));
    assert_warned(cluster, "ann", "new members");
    assert_eq!(join(cluster, &bob, "h"), Code::NONE);
    free(cluster, MemoryKind::KafkaMembers, "ann");
    cluster.run(Duration::from_secs(2));
    assert_eq!(["ann", "bob"].map(|user| held(cluster, "kafka-members", user) > 0), [false, true]);
}

#[test]
fn an_alarm_stops_nothing_that_frees_memory() {
    let cluster = &mut tenants(1, Budgets::default());
    let ann = client(cluster, "a", "ann");
    assert_eq!(produce(cluster, &ann, small(0, 0)), Ok(0));
    use_memory(cluster, 1_900);
    assert_eq!(produce(cluster, &ann, small(0, 1)), RETRY);
    assert_eq!(
        [commit(cluster, &ann, "g", 0), commit(cluster, &ann, "h", 0), join(cluster, &ann, "i")],
        [Code::NONE; 3]
    );
    for request in [
        fetch(),
        Request::OffsetDelete(OffsetDeleteRequest { group: "g".into(), topics: of_topic(vec![0]) }),
        Request::DeleteGroups(DeleteGroupsRequest { groups: ["h".into()].into() }),
        Request::DeleteRecords(DeleteRecordsRequest {
            topics: of_topic(vec![ToTrim { index: 0, offset: -1 }]),
            timeout_ms: 0,
        }),
        Request::DeleteTopics(DeleteTopicsRequest {
            topics: vec![OldTopic { name: Some("t".into()), id: 0 }],
            ..Default::default()
        }),
    ] {
        let shown = format!("{:?}", ann.call(cluster, &request));
        assert_eq!(shown.matches("Code(0)").count(), shown.matches("Code(").count().max(1), "{shown}");
    }
    cluster.run(Duration::from_secs(2));
    assert_eq!(held(cluster, "kafka-producers", "ann"), 0);
}

fn fetch() -> Request {
    let topics = of_topic(vec![ToFetch { max_bytes: 1 << 20, ..Default::default() }]);
    Request::Fetch(FetchRequest { max_bytes: 1 << 20, topics, ..Default::default() })
}

fn find(keys: usize) -> Request {
    Request::FindCoordinator(FindCoordinatorRequest {
        keys: (0..keys).map(|key| key.to_string()).collect(),
        ..Default::default()
    })
}

fn offsets_of_groups(count: usize) -> Request {
    let groups = (0..count).map(|number| WantedOffsets { group: number.to_string(), ..Default::default() }).collect();
    Request::OffsetFetch(OffsetFetchRequest { groups, ..Default::default() })
}

#[test]
fn unread_responses_hold_up_only_their_user_and_end_their_connections() {
    for (user, request) in [("nobody", find(1_000)), ("ann", fetch()), ("ann", offsets_of_groups(5))] {
        let cluster = &mut tenants(1, Budgets { backlog_bytes: 100_000, ..Budgets::default() });
        let [same, bob] = [user, "bob"].map(|user| client(cluster, "a", user));
        assert_eq!(produce(cluster, &bob, batch(-1, 0, 20_000, Compression::None)), Ok(0));
        (0..5).for_each(|group| assert_eq!(commit(cluster, &bob, &group.to_string(), 4_000), Code::NONE));
        let deaf: Vec<_> = (0..50).map(|_| client(cluster, "a", user)).collect();
        for client in &deaf {
            client.stop_reading(cluster);
            client.send(cluster, &request);
        }
        cluster.run(Duration::from_secs(1));
        assert!((100_000..230_000).contains(&held(cluster, "output", user)));
        let began = cluster.now;
        assert!(bob.call(cluster, &request).is_some() && same.call(cluster, &find(1)).is_some());
        assert!(cluster.now.since(began) < Duration::from_millis(500));
        assert!(same.call(cluster, &request).is_some(), "its turn comes");
        assert!(deaf[0].is_closed(cluster));
        assert_warned(cluster, user, "unread responses");
    }
}

#[test]
fn a_user_s_large_requests_and_responses_are_paced() {
    for (request, connections) in [(find(10_000), 6), (offsets_of_groups(50), 30)] {
        let cluster = &mut tenants(1, Budgets::default());
        let bob = client(cluster, "a", "bob");
        (0..50).for_each(|group| assert_eq!(commit(cluster, &bob, &group.to_string(), 4_000), Code::NONE));
        let busy: Vec<_> = (0..connections).map(|_| client(cluster, "a", "ann")).collect();
        busy.iter().for_each(|client| client.send(cluster, &request));
        assert!(bob.call(cluster, &request).is_some());
        assert!(busy.iter().filter(|client| client.has_response(cluster)).count() <= connections / 2);
        assert!(busy.iter().all(|client| client.response(cluster, &request).is_some()));
    }
}

#[test]
fn what_requests_leave_behind_closes_connections_of_the_largest_user() {
    let refused = |count| producing((0..count).map(|id| ToProduce { index: 9, ..small(id, 0) }).collect());
    for request in [refused(1), fetch()] {
        let cluster = &mut tenants(1, Budgets { assembling_bytes: 5_000, ..Budgets::default() });
        let bob = client(cluster, "a", "bob");
        bob.call(cluster, &refused(3));
        (0..50).for_each(|_| drop(client(cluster, "a", "ann").call(cluster, &request)));
        cluster.run(Duration::from_millis(100));
        assert!((1..5_000).contains(&held(cluster, "input", "ann")) && !bob.is_closed(cluster));
        assert_warned(cluster, "ann", "their requests");
    }
}

#[test]
fn batches_that_wait_for_a_slow_disk_are_bounded_over_all_connections() {
    let cluster = &mut tenants(1, Budgets { unconfirmed_bytes: 10_000, ..Budgets::default() });
    let all: Vec<_> = (0..50).map(|_| client(cluster, "a", "ann")).collect();
    all.iter().for_each(|client| drop(client.call(cluster, &find(1))));
    cluster.stall_disk(0);
    all.iter().for_each(|client| client.send(cluster, &producing(vec![batch(-1, 0, 4_000, Compression::None)])));
    cluster.run(Duration::from_millis(100));
    assert!((20_000..25_000).contains(&held(cluster, "unconfirmed", "ann")));
    cluster.resume_disk(0);
    cluster.run(Duration::from_secs(1));
    assert_eq!(held(cluster, "unconfirmed", "ann"), 0);
}

#[test]
fn only_permitted_batches_are_decompressed_and_virtual_hosts_and_users_take_turns() {
    let cluster = &mut tenants(1, Budgets::default());
    cluster.kafka_jobs = Some(Vec::new());
    let large = batch(-1, 0, 3 << 20, Compression::Snappy);
    let senders = [("a", "nobody", 3), ("a", "ann", 3), ("a", "ann", 3), ("a", "bob", 1), ("b", "bob", 1)];
    let clients = senders.map(|(vhost, user, batches)| {
        let client = client(cluster, vhost, user);
        client.send(cluster, &producing(vec![large.clone(); batches]));
        cluster.run(Duration::from_millis(100));
        client
    });
    let (mut scheduler, mut steps) = (KafkaJobScheduler::default(), Vec::new());
    cluster.kafka_jobs.take().into_iter().flatten().flat_map(|job| job.of_client()).for_each(|job| scheduler.push(job));
    while let Some(mut job) = scheduler.begin() {
        steps.push(clients.each_ref().map(|client| u8::from(client.has_response(cluster))));
        job.step();
        scheduler.end(job).into_iter().for_each(|done| cluster.input(0, Input::Kafka(done)));
        cluster.run(Duration::from_millis(100));
    }
    assert_eq!(steps[..4], [[1, 0, 0, 0, 0], [1, 0, 0, 0, 0], [1, 0, 0, 0, 1], [1, 0, 0, 1, 1]]);
    assert_eq!(steps.len(), 8);
}
