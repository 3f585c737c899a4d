//! Kinds of stored passwords that members of an older build would misread, and changes that close connections.

use holdfast_amqp_codec::Method;
use holdfast_engine::admin::{AdminAction, AdminReply, ManagementAction};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{NewUser, StoredPassword};

use crate::test_cluster::Cluster;
use crate::test_cluster::kafka::KafkaClient;

#[test]
fn verifiers_and_users_of_mosquitto_wait_for_the_upgrade() {
    let (mut old, mut new) = (Cluster::ready_of(vec![MachineVersion(10)]), Cluster::ready(1));
    let with_verifier = StoredPassword { hash: "hash", verifiers: vec!["SCRAM-SHA-256$"] }.to_string();
    for (hash, tag) in [(with_verifier.as_str(), "own"), ("$7$101$a$b", "own"), ("$6$a$b", "own"), ("", "mqtt-only")] {
        let user = || NewUser { name: "ann".into(), hash: hash.into(), tags: vec![tag.into()] };
        let put = || AdminAction::Manage(ManagementAction::PutUser(user()));
        let refusal = format!("{:?}", old.admin(0, put()).expect_err("refused"));
        assert!(refusal.contains("once all members run this release"), "{refusal}");
        assert_eq!(new.admin(0, put()), Ok(AdminReply::Done));
    }
}

fn guest_with(password: &str) -> NewUser {
    NewUser { name: "guest".into(), hash: format!("hash of {password}"), tags: vec!["administrator".into()] }
}

#[test]
fn a_new_password_closes_connections_only_if_asked_to_and_then_on_a_member_that_was_cut_off() {
    let cluster = &mut Cluster::ready(3);
    cluster.lead(RaftGroupId::META, 0);
    let (mut near, mut far, kafka) = (cluster.client(0), cluster.client(2), KafkaClient::connect(cluster, 1));
    kafka.call(cluster, &holdfast_kafka::supported_apis::Request::Metadata(Default::default()));
    let put = AdminAction::Manage(ManagementAction::PutUser(guest_with("second")));
    assert_eq!(cluster.admin(0, put), Ok(AdminReply::Done));
    near.declare(cluster, "still open");
    cluster.cut(0, 2);
    cluster.cut(1, 2);
    let put = AdminAction::Manage(ManagementAction::PutUserAndDisconnect(guest_with("third")));
    assert_eq!(cluster.admin(0, put), Ok(AdminReply::Done));
    let mut new = cluster.connect(0);
    new.log_in(cluster, "guest", "third", "/");
    cluster.repair();
    for client in [&mut near, &mut far] {
        let Method::ConnectionClose { reply_text, .. } = client.method(cluster).1 else { panic!("it stays open") };
        assert!(reply_text.as_str().contains("password was changed"));
    }
    assert!(kafka.is_closed(cluster));
    new.open_channel(cluster, 1);
    new.declare(cluster, "open");
}

#[test]
fn closing_connections_with_a_password_waits_for_the_upgrade() {
    let mut old = Cluster::ready_of(vec![MachineVersion(13)]);
    let refusal = old.admin(0, AdminAction::Manage(ManagementAction::PutUserAndDisconnect(guest_with("new"))));
    assert!(format!("{refusal:?}").contains("close_all_user_connections"), "{refusal:?}");
    old.client(0).declare(&mut old, "the password has not changed");
}
