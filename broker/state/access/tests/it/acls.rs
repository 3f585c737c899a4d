//! Kafka's ACLs in the metadata and in the gate.

use holdfast_access::{Gate, Identity, KafkaLogin, Operation, Resource, Scopes, Source};
use holdfast_machines::Machine;
use holdfast_machines::meta::AclOperation::{Read, Write};
use holdfast_machines::meta::AclResource::{Group, Topic};
use holdfast_machines::meta::{
    Acl, AclOperation, AclPattern, AclSet, KafkaAccessCommand, MetaCommand, MetaMachine, NewUser,
};

fn prefixed(name: &str, operation: AclOperation) -> Acl {
    Acl { resource: Topic, pattern: AclPattern::Prefix, name: name.into(), operation }
}

fn replacing(user: &str, acls: AclSet) -> MetaCommand {
    let command = KafkaAccessCommand::ReplaceAcls { vhost: "v".into(), user: user.into(), acls, is_managed: None };
    MetaCommand::KafkaAccess { command }
}

fn with_ann() -> MetaMachine {
    let mut meta = MetaMachine::new();
    meta.apply_unlogged(MetaCommand::PutVhost { name: "v".into() }).unwrap();
    meta.apply_unlogged(MetaCommand::PutUser { user: NewUser { name: "ann".into(), ..Default::default() } }).unwrap();
    meta
}

#[test]
fn the_index_of_prefixes_decides_as_a_scan_does() {
    // The last two letters share their first byte.
    let names = ["a", "aa", "ab", "aba", "b", "aä", "aö"];
    let all = Vec::from_iter(names.iter().flat_map(|name| [Read, Write].map(|it| prefixed(name, it))));
    for chosen in (0..1 << all.len()).step_by(7) {
        let acls = Vec::from_iter((0..all.len()).filter(|at| chosen >> at & 1 == 1).map(|at| all[at].clone()));
        let mut set = AclSet::from_iter(all.clone());
        all.iter().filter(|it| !acls.contains(it)).for_each(|it| set.remove(it));
        assert_eq!(set, AclSet::from_iter(acls.clone()));
        for name in names.into_iter().chain(["", "abb", "aü", "c"]) {
            let expected = acls.iter().any(|it| it.operation == Read && name.starts_with(&it.name));
            assert_eq!(set.allows(Read, Topic, name), expected, "{name} in {acls:?}");
        }
    }
}

#[test]
fn an_acl_from_a_snapshot_grants_one_operation_to_one_stored_user_over_kafka() {
    let mut meta = with_ann();
    meta.apply_unlogged(replacing("ann", AclSet::from_iter([prefixed("t", Read)]))).unwrap();
    let meta = MetaMachine::restore(&meta.snapshot()).unwrap();
    let scopes = Scopes::parse("read:v/other".split(' '), &|_| None).unwrap();
    let token = Identity::external("ann", Source::Issuer("issuer".into()), Some(scopes)).unwrap();
    let (ann, topic) = (Identity::stored("ann", &[]), Resource::kafka(Topic, "t"));
    let gate = |identity, vhost| Gate::new(&meta, identity, vhost).over_kafka(KafkaLogin::Authenticated);
    assert!(gate(&ann, "v").allows(Operation::Consume, topic));
    assert!(!gate(&ann, "v").allows(Operation::Publish, topic));
    assert!(!gate(&ann, "v").allows(Operation::Consume, Resource::kafka(Group, "t")));
    for other in [gate(&token, "v"), gate(&ann, "w"), Gate::new(&meta, &ann, "v")] {
        assert!(!other.allows(Operation::Consume, topic));
    }
}

#[test]
fn a_deleted_user_frees_its_part_of_the_clusters_limit() {
    let (mut meta, full) = (with_ann(), AclSet::from_iter((0..20_000).map(|it| prefixed(&it.to_string(), Read))));
    for user in ["ann", "b", "c", "d", "e", "e"] {
        meta.apply_unlogged(replacing(user, full.clone())).unwrap();
    }
    let refusal = meta.apply_unlogged(replacing("f", full.iter().take(1).collect())).unwrap_err();
    assert!(refusal.text.starts_with("the cluster would have 100001 ACLs"), "{refusal}");
    meta.apply_unlogged(MetaCommand::DeleteUser { name: "ann".into() }).unwrap();
    meta.apply_unlogged(replacing("f", full)).unwrap();
}

#[test]
fn each_acl_grants_only_its_own_operation() {
    let table = [
        (AclOperation::Create, Operation::Declare),
        (AclOperation::Alter, Operation::Alter),
        (AclOperation::AlterConfigs, Operation::AlterConfigs),
        (AclOperation::Delete, Operation::Delete),
        (Write, Operation::Publish),
        (Read, Operation::Consume),
    ];
    let (mut meta, ann) = (with_ann(), Identity::stored("ann", &[]));
    for (acl, granted) in table {
        meta.apply_unlogged(replacing("ann", AclSet::from_iter([prefixed("t", acl)]))).unwrap();
        let gate = Gate::new(&meta, &ann, "v").over_kafka(KafkaLogin::Authenticated);
        for operation in table.iter().map(|(_, it)| *it).chain([Operation::Purge, Operation::Pause]) {
            assert_eq!(
                gate.allows(operation, Resource::kafka(Topic, "t")),
                operation == granted,
                "{acl:?} {operation:?}"
            );
        }
        assert_eq!(gate.has_acl_on_some(Write, Topic), acl == Write);
        assert!(!gate.has_acl_on_some(acl, Group));
    }
}

#[test]
fn only_an_authenticated_user_who_still_has_the_tag_administers_kafka() {
    let (mut meta, tags) = (with_ann(), vec!["administrator".to_owned()]);
    let ann = Identity::stored("ann", &tags);
    let logins = [KafkaLogin::Authenticated, KafkaLogin::Anonymous, KafkaLogin::Http];
    let administers =
        |meta: &MetaMachine| logins.map(|it| Gate::new(meta, &ann, "v").over_kafka(it).administers_kafka());
    assert_eq!(administers(&meta), [false; 3]);
    let user = NewUser { name: "ann".into(), tags, ..Default::default() };
    meta.apply_unlogged(MetaCommand::PutUser { user }).unwrap();
    assert_eq!(administers(&meta), [true, false, false]);
}
