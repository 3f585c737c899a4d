//! The per-connection cache of the HTTP auth back end's decisions.

use holdfast_access::{
    AccessDecision, AccessSubject, AuthorizationRequest, AuthorizationResponse, Decision, Gate, Identity, Operation,
    Resource,
};
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::time::{Duration, Instant};

fn ann() -> Identity {
    Identity::delegated(AccessSubject { user: "ann".into(), ..AccessSubject::default() }).unwrap()
}

/// A request to consume these queues. Returns how many questions it takes, and how many queues are allowed.
fn request(user: &Identity, queues: &[String], at_s: u64, decision: Decision) -> (usize, usize) {
    let (meta, now, mut asked) = (MetaMachine::new(), Instant::default() + Duration::from_secs(at_s), 0);
    let (gate, delegation) = (Gate::new(&meta, user, "v"), user.delegation().unwrap());
    loop {
        delegation.begin_preflight(now);
        let allowed = queues.iter().filter(|name| gate.allows(Operation::Consume, Resource::Queue(name))).count();
        let Some(AuthorizationRequest { of, queries }) = delegation.take_authorization_request() else {
            return (asked, allowed);
        };
        if delegation.has_timed_out() {
            return (asked, 0);
        }
        asked += queries.len();
        let all =
            queries.into_iter().map(|query| AccessDecision { query, decision, valid_for: Duration::from_secs(10) });
        AuthorizationResponse { of, all: all.collect() }.record(now);
    }
}

#[test]
fn a_decision_lasts_its_time_and_a_failure_is_retried_until_the_request_times_out() {
    let (ann, queue) = (ann(), ["q".to_owned()]);
    assert_eq!(request(&ann, &queue, 0, Decision::Allow), (1, 1));
    assert_eq!(request(&ann, &queue, 9, Decision::Deny), (0, 1));
    assert_eq!(request(&ann, &queue, 10, Decision::Undecided), (6, 0));
}

#[test]
fn a_request_with_too_many_names_is_denied_the_rest_and_leaves_nothing_behind() {
    let (ann, queues) = (ann(), Vec::from_iter((0..10_000).map(|number| format!("{number:0255}"))));
    let (asked, allowed) = request(&ann, &queues, 0, Decision::Allow);
    assert!(asked == allowed && (8000..9000).contains(&asked), "{asked} {allowed}");
    assert!(ann.delegation().unwrap().bytes() <= 4 << 20);
    assert_eq!(request(&ann, &queues[9999..], 0, Decision::Allow), (1, 1));
    assert!(ann.delegation().unwrap().bytes() < 1000);
}

#[test]
fn an_operation_without_a_decision_is_denied_and_the_error_says_so() {
    let (meta, ann) = (MetaMachine::new(), ann());
    let denial = |name| Gate::new(&meta, &ann, "v").admit(Operation::Consume, Resource::Queue(name)).unwrap_err();
    assert_eq!(request(&ann, &["denied".to_owned()], 0, Decision::Deny), (1, 0));
    assert!(denial("unknown").to_string().ends_with("no decision of the HTTP back end"));
    assert!(denial("denied").to_string().starts_with("read access to queue 'denied'"));
}
