//! The time limits of classic groups.

use holdfast_kafka::Code;
use holdfast_kafka::groups::{Access, Caller, Coordinator, CoordinatorContext};
use holdfast_kafka::messages::{HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, Protocol, SyncGroupRequest};
use holdfast_kafka::supported_apis::{Header, Request, Response};

/// Returns the responses that are due at this time.
fn at(coordinator: &mut Coordinator, now_ms: u64, request: Option<Request>) -> Vec<Response> {
    let around =
        CoordinatorContext { now_ms, wall_ms: now_ms, topic: &|_| None, is_deleted: &|_| false, rewind_of: &|_| None };
    coordinator.tick(&around);
    if let Some(request) = request {
        let header = Header { version: 3, ..request.header(0) };
        let access = Access::default();
        coordinator.handle(
            &Caller { ticket: now_ms, header: &header, access: &access, random: now_ms.into() },
            request,
            &around,
        );
    }
    coordinator.output.responses.drain(..).map(|answer| answer.response).collect()
}

fn join(member: &str) -> Request {
    let protocols = vec![Protocol { name: "range".into(), ..Protocol::default() }];
    Request::JoinGroup(JoinGroupRequest {
        group: "g".into(),
        session_ms: 10_000,
        rebalance_ms: 60_000,
        member: member.into(),
        protocol_type: "consumer".into(),
        protocols,
        ..Default::default()
    })
}

fn heartbeat(coordinator: &mut Coordinator, now_ms: u64, of: &JoinGroupResponse) -> Code {
    let request =
        HeartbeatRequest { group: "g".into(), generation: of.generation, member: of.member.clone(), instance: None };
    let Some(Response::Heartbeat(response)) = at(coordinator, now_ms, Some(Request::Heartbeat(request))).pop() else {
        panic!("no response")
    };
    response.code
}

#[test]
fn members_that_start_together_share_a_generation_and_a_silent_one_is_removed() {
    let coordinator = &mut Coordinator::default();
    for now_ms in [1, 2] {
        assert!(at(coordinator, now_ms, Some(join(""))).is_empty());
    }
    let joined = at(coordinator, 7_000, None);
    let [Response::JoinGroup(alive), Response::JoinGroup(silent)] = &joined[..] else { panic!("{joined:?}") };
    for it in [alive, silent] {
        let request = SyncGroupRequest {
            group: "g".into(),
            generation: it.generation,
            member: it.member.clone(),
            ..Default::default()
        };
        at(coordinator, 7_000, Some(Request::SyncGroup(request)));
    }
    assert_eq!(heartbeat(coordinator, 16_000, alive), Code::NONE);
    assert_eq!(heartbeat(coordinator, 18_000, alive), Code::REBALANCE_IN_PROGRESS);
    assert_eq!(at(coordinator, 18_001, Some(join(&alive.member))).len(), 1);
    assert_eq!(heartbeat(coordinator, 18_002, alive), Code::ILLEGAL_GENERATION);
    assert_eq!(heartbeat(coordinator, 18_003, silent), Code::UNKNOWN_MEMBER_ID);
}
