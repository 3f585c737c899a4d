//! Kafka's client quotas as the limits of users.

use holdfast_access::{Gate, Identity, KafkaLogin};
use holdfast_kafka::Code;
use holdfast_kafka::messages::*;
use holdfast_kafka::supported_apis::{Header, Request, Response};
use holdfast_kafka::topics::{Catalog, TopicDefaults, View};
use holdfast_machines::meta::{KafkaAccessCommand, Limits, MetaCommand, MetaMachine, NewUser};
use holdfast_machines::{Machine, MachineVersion};

use crate::wire::{received, sent};

const CONSUMER: &str = "consumer_byte_rate";
const PRODUCER: &str = "producer_byte_rate";
const ANN: &[(&str, Option<&str>)] = &[("user", Some("ann"))];

/// With the users `ann`, `managed` and the administrator `root`.
fn cluster() -> MetaMachine {
    let mut meta = crate::topics::cluster();
    meta.apply_unlogged(MetaCommand::RaiseVersion { version: MachineVersion::NEWEST }).unwrap();
    for (name, tags) in [("root", vec!["administrator".into()]), ("managed", Vec::new())] {
        let user = NewUser { name: name.into(), tags, ..Default::default() };
        meta.apply_unlogged(MetaCommand::PutUser { user }).unwrap();
    }
    let command = KafkaAccessCommand::MarkUser { user: "managed".into(), is_managed: true };
    meta.apply_unlogged(MetaCommand::KafkaAccess { command }).unwrap();
    meta
}

fn response(meta: &mut MetaMachine, user: &str, request: &Request) -> Response {
    let (header, request) = sent(request, request.header(0).version);
    let identity = Identity::stored(user, &meta.user(user).unwrap().tags);
    let view = View {
        meta,
        vhost: "v",
        catalog: &Catalog::default(),
        checked: &Default::default(),
        gate: Gate::new(meta, &identity, "v").over_kafka(KafkaLogin::Authenticated),
        defaults: &TopicDefaults::default(),
    };
    let plan = view.plan_access(&request, false).unwrap();
    if let Some(command) = plan.command {
        meta.apply_unlogged(MetaCommand::KafkaAccess { command }).unwrap();
    }
    received(&plan.response, &header)
}

/// A quota without a value is removed.
fn alteration(entity: &[(&str, Option<&str>)], edits: &[(&str, Option<f64>)]) -> AlterQuotasRequest {
    let entity =
        entity.iter().map(|(kind, name)| EntityPart { entity_type: (*kind).into(), name: name.map(Into::into) });
    let edits =
        edits.iter().map(|(key, it)| QuotaEdit { key: (*key).into(), value: it.unwrap_or(0.0), removes: it.is_none() });
    let entries = vec![QuotaAlteration { entity: entity.collect(), edits: edits.collect() }];
    AlterQuotasRequest { entries, validate_only: false }
}

fn alter(meta: &mut MetaMachine, user: &str, request: AlterQuotasRequest) -> Code {
    let Response::AlterClientQuotas(it) = response(meta, user, &Request::AlterClientQuotas(request)) else { panic!() };
    it.results[0].code
}

fn describe(meta: &mut MetaMachine, user: &str, filter: Option<(&str, i8, Option<&str>)>) -> Vec<String> {
    let filter = filter.map(|(kind, match_type, name)| QuotaFilter {
        entity_type: kind.into(),
        match_type,
        name: name.map(Into::into),
    });
    let request =
        Request::DescribeClientQuotas(DescribeQuotasRequest { filters: Vec::from_iter(filter), is_strict: false });
    let Response::DescribeClientQuotas(it) = response(meta, user, &request) else { panic!() };
    assert_eq!(it.code, Code::NONE);
    let lines = it.quotas.iter().flat_map(|of| {
        of.values.iter().map(|it| format!("{} {}={}", of.entity[0].name.as_deref().unwrap(), it.key, it.value))
    });
    lines.collect()
}

#[test]
fn byte_rates_are_limits_of_the_user_and_leave_its_others_alone() {
    let meta = &mut cluster();
    let limits = Limits { connections: Some(3), ..Limits::default() };
    meta.apply_unlogged(MetaCommand::SetUserLimits { user: "ann".into(), limits }).unwrap();
    let as_strimzi = |consumer, producer| {
        let others = [("request_percentage", None), ("controller_mutation_rate", None)];
        alteration(ANN, &[[(CONSUMER, consumer), (PRODUCER, producer)], others].concat())
    };
    assert_eq!(alter(meta, "root", as_strimzi(Some(2e6), Some(1e3))), Code::NONE);
    assert_eq!(alter(meta, "root", alteration(&[("user", Some("root"))], &[(CONSUMER, Some(7.0))])), Code::NONE);
    let meta = &mut MetaMachine::restore(&meta.snapshot()).unwrap();
    let quotas = meta.user_limits("ann").quotas;
    assert_eq!((quotas.read_bytes_per_second, quotas.bytes_per_second), (Some(2_000_000), Some(1_000)));

    let all = ["ann consumer_byte_rate=2000000", "ann producer_byte_rate=1000", "root consumer_byte_rate=7"];
    for (user, filter, expected) in [
        ("root", None, &all[..]),
        ("root", Some(("user", 2, None)), &all),
        ("root", Some(("user", 0, Some("root"))), &all[2..]),
        ("root", Some(("user", 1, None)), &[]),
        ("root", Some(("client-id", 2, None)), &[]),
        ("ann", None, &all[..2]),
    ] {
        assert_eq!(describe(meta, user, filter), expected, "{user} {filter:?}");
    }
    assert_eq!(alter(meta, "root", as_strimzi(None, None)), Code::NONE);
    assert_eq!(meta.user_limits("ann"), limits);
}

#[test]
fn quotas_that_would_not_hold_are_rejected_whole() {
    let (meta, set) = (&mut cluster(), (CONSUMER, Some(5.0)));
    for (user, request, code) in [
        ("ann", alteration(ANN, &[set]), Code::CLUSTER_AUTHORIZATION_FAILED),
        ("root", alteration(ANN, &[set, ("request_percentage", Some(50.0))]), Code::INVALID_REQUEST),
        ("root", alteration(ANN, &[set, ("unknown", None)]), Code::INVALID_REQUEST),
        ("root", alteration(ANN, &[set, set]), Code::INVALID_REQUEST),
        ("root", alteration(ANN, &[set, (PRODUCER, Some(0.0))]), Code::INVALID_REQUEST),
        ("root", alteration(ANN, &[(PRODUCER, Some(1.5))]), Code::INVALID_REQUEST),
        ("root", alteration(ANN, &[(PRODUCER, Some(f64::INFINITY))]), Code::INVALID_REQUEST),
        ("root", alteration(&[("user", None)], &[set]), Code::INVALID_REQUEST),
        ("root", alteration(&[("client-id", Some("ann"))], &[set]), Code::INVALID_REQUEST),
        ("root", alteration(&[ANN[0], ("client-id", Some("c"))], &[set]), Code::INVALID_REQUEST),
        ("root", alteration(&[("user", Some("managed"))], &[set]), Code::POLICY_VIOLATION),
        ("root", alteration(&[("user", Some("missing"))], &[set]), Code::POLICY_VIOLATION),
        ("root", alteration(&[("user", Some("missing"))], &[(CONSUMER, None)]), Code::NONE),
        ("root", alteration(&[("user", None)], &[(CONSUMER, None)]), Code::NONE),
        ("root", AlterQuotasRequest { validate_only: true, ..alteration(ANN, &[set]) }, Code::NONE),
    ] {
        assert_eq!(alter(meta, user, request.clone()), code, "{request:?}");
        assert_eq!(meta.users_with_limits().count(), 0);
    }
}

#[test]
fn changing_quotas_is_advertised_after_the_upgrade() {
    for (version, is_offered) in [(MachineVersion(13), false), (MachineVersion::CLIENT_QUOTAS, true)] {
        let Response::ApiVersions(offered) = Header::default().api_versions(version) else { panic!() };
        assert_eq!(offered.apis.iter().any(|it| it.key == 49), is_offered);
    }
}
