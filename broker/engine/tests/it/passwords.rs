//! Kinds of stored passwords that members of an older build would misread.

use holdfast_engine::admin::{AdminAction, AdminReply, ManagementAction};
use holdfast_machines::MachineVersion;
use holdfast_machines::meta::{NewUser, StoredPassword};

use crate::test_cluster::Cluster;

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
