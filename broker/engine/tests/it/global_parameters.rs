//! Global parameters, and the cluster's name, which is one of them.

use crate::test_cluster::Cluster;
use bytes::Bytes;
use holdfast_amqp_codec::{FieldValue, Method};
use holdfast_engine::admin::{
    AdminAction, AdminErrorKind, AdminReply, GlobalParametersReport, ManagementAction, ManagementReply,
};
use holdfast_machines::MachineVersion;
use holdfast_machines::time::Duration;

fn set(name: &str, value: &str) -> AdminAction {
    AdminAction::Manage(ManagementAction::SetGlobalParameter { name: name.into(), value: value.into() })
}

fn clear(name: &str) -> AdminAction {
    AdminAction::Manage(ManagementAction::ClearGlobalParameter { name: name.into() })
}

fn report(cluster: &mut Cluster, at: usize) -> GlobalParametersReport {
    match cluster.admin(at, AdminAction::Manage(ManagementAction::GlobalParameters)) {
        Ok(AdminReply::Management(reply)) => match *reply {
            ManagementReply::GlobalParameters(report) => report,
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    }
}

/// The name of the cluster that a member tells a client that connects.
fn name_told(cluster: &mut Cluster, at: usize) -> String {
    let mut client = cluster.connect(at);
    client.send_bytes(cluster, Bytes::from_static(b"AMQP\x00\x00\x09\x01"));
    let Method::ConnectionStart { server_properties, .. } = client.method(cluster).1 else { panic!("no start") };
    match server_properties.get("cluster_name") {
        Some(FieldValue::LongStr(name)) => String::from_utf8(name.to_vec()).expect("a text"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn every_member_has_the_parameters_and_tells_clients_the_name_that_was_set() {
    let mut cluster = Cluster::ready(3);
    let id = cluster.member(0).health().cluster_id.expect("an id");
    assert_eq!(name_told(&mut cluster, 1), id);
    for (name, value) in [("region", "{\"name\":\"eu\"}"), ("cluster_name", "\"orders\"")] {
        assert_eq!(cluster.admin(0, set(name, value)), Ok(AdminReply::Done));
    }
    let parameters = [("cluster_name", "\"orders\""), ("region", "{\"name\":\"eu\"}")];
    let parameters = parameters.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let expected = GlobalParametersReport { cluster_name: "orders".into(), parameters };
    assert_eq!([0, 1, 2].map(|at| report(&mut cluster, at)), [&expected; 3].map(Clone::clone));
    assert_eq!([1, 2].map(|at| name_told(&mut cluster, at)), ["orders"; 2]);
    assert_eq!(cluster.admin(2, clear("cluster_name")), Ok(AdminReply::Done));
    assert_eq!(name_told(&mut cluster, 1), id, "without a name, the id is the name");
    let refused = cluster.admin(1, set("large", &"1".repeat(1 << 20))).expect_err("it is too large");
    assert!(refused.error.contains("more than 32768 bytes"), "{refused:?}");
}

#[test]
fn a_cluster_with_members_of_the_previous_release_refuses_parameters_until_all_know_them() {
    let (old, new) = (MachineVersion::OLDEST, MachineVersion::NEWEST);
    let mut cluster = Cluster::ready_of(vec![old; 3]);
    for at in [1, 2] {
        cluster.restart_as(at, new);
        cluster.wait("it is ready again", |cluster| cluster.member(at).ready());
    }
    for action in [set("region", "1"), clear("region")] {
        let refused = cluster.admin(1, action).expect_err("one member does not know it");
        assert_eq!((refused.kind, refused.hint.as_str()), (AdminErrorKind::Unavailable, "finish the upgrade first"));
    }
    assert_eq!(report(&mut cluster, 1).parameters, []);
    cluster.restart_as(0, new);
    cluster.wait("it is ready again", |cluster| cluster.member(0).ready());
    cluster.run(Duration::from_secs(60));
    assert_eq!(cluster.admin(1, set("region", "1")), Ok(AdminReply::Done));
    assert_eq!(report(&mut cluster, 2).parameters, [("region".to_owned(), "1".to_owned())]);
}
