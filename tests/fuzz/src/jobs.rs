//! Runs a job in the engine's test cluster, so that seeds have its commands and its states.

use holdfast_access::Identity;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{AdminAction, FindRequest, JobRequest, ManagementAction, TypedRequest};
use holdfast_machines::queue::{JobAction, JobSpec};
use holdfast_machines::selector::Selection;
use holdfast_machines::time::Duration;

use crate::test_cluster::Cluster;

/// Searches a queue, gives it a delivery rate, and moves some of its messages. Calls `look` after each step.
pub fn play(cluster: &mut Cluster, mut look: impl FnMut(&Cluster)) {
    let mut client = cluster.client(0);
    client.declare(cluster, "from");
    client.declare(cluster, "to");
    ["bad", "good", "bad", "bad"].into_iter().for_each(|body| client.publish(cluster, "from", body));
    cluster.run(Duration::from_secs(1));
    // A match that a consumer holds keeps the job unfinished.
    client.get(cluster, "from").expect("the first message");
    let selection = Selection { selector: Some("holdfast_delivery_count < 9".into()), body_text: Some("bad".into()) };
    let action = JobAction::Move { to: "to".into() };
    let spec = JobSpec { action, selection, max_messages: Some(9), per_second: None, closes_consumers: false };
    let start = Box::new(JobRequest::Start { spec, accepts_unsafe_target: false });
    let (vhost, name, user) = (|| "/".to_owned(), || "from".to_owned(), || Identity::stored("guest", &[]));
    for action in [
        manage::Find { vhost: vhost(), name: name(), user: user(), request: Box::<FindRequest>::default() }
            .into_action(),
        AdminAction::Manage(ManagementAction::ResumeAtRate {
            vhost: vhost(),
            name: name(),
            user: user(),
            per_second: 5,
        }),
        manage::Job { vhost: vhost(), name: name(), user: user(), request: start }.into_action(),
        manage::Jobs { vhost: vhost(), name: name(), user: user() }.into_action(),
    ] {
        cluster.ask(0, action);
        for _ in 0..60 {
            cluster.run_one_round(Duration::from_millis(1));
            look(cluster);
        }
    }
    assert_eq!(cluster.queue_counts("to"), Some((2, 0)), "the job has moved the matches that nobody holds");
}
