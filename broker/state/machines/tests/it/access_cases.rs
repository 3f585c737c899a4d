//! Names in topic permissions, and users and virtual hosts that are created again.

use holdfast_machines::meta::{ClientIdInKeys, MetaCommand, MetaMachine, NewUser, Permission, TopicPermission};
use holdfast_machines::{Machine, MachineVersion};

fn put_user(name: &str) -> MetaCommand {
    MetaCommand::PutUser { user: NewUser { name: name.into(), ..NewUser::default() } }
}

/// The machine after these commands and a snapshot; `None` if it rejects one.
fn after(mut meta: MetaMachine, commands: impl IntoIterator<Item = MetaCommand>) -> Option<MetaMachine> {
    commands.into_iter().try_for_each(|command| meta.apply_unlogged(command)).ok()?;
    Some(MetaMachine::restore(&meta.snapshot()).expect("its own snapshot"))
}

fn with_pattern(version: MachineVersion, user: &str, pattern: &str) -> Option<MetaMachine> {
    let [vhost, exchange, write, read] = ["eu.1", "amq.topic", pattern, pattern].map(str::to_owned);
    let permission = TopicPermission { vhost: vhost.clone(), user: user.into(), exchange, write, read };
    let commands =
        [MetaCommand::PutVhost { name: vhost }, put_user(user), MetaCommand::SetTopicPermission { permission }];
    after(MetaMachine::new().of_version(version), commands)
}

#[test]
fn names_in_topic_permissions_are_text() {
    let own = r"^{username}\.";
    let cases = [
        ("ann.lee", own, None, "ann.lee.a", true),
        ("ann.lee", own, None, "annylee.a", false),
        ("ann.lee", own, Some("c"), "ann/lee.a", true),
        ("ann.lee", own, Some("#"), "ann/lee.a", true),
        ("ann.lee", own, Some("c"), "ann.lee.a", false),
        ("ann+1@a.test", own, None, "ann+1@a.test.a", true),
        ("ann#EXT#", own, None, "ann#EXT#.a", true),
        ("ann|admin", own, None, "admin.a", false),
        ("#", own, None, "#.a", false),
        ("#", own, None, ".a", false),
        ("a/*", own, Some("c"), "a.*.a", false),
        ("{vhost}", own, None, "eu.1.a", false),
        ("{client_id}", own, Some("admin"), "admin.a", false),
        ("ann", r"^{vhost}\.", None, "eu.1.a", true),
        ("ann", r"^{vhost}\.", None, "eux1.a", false),
        ("ann", r"^(?!x){username}$", None, "ann", true),
    ];
    for version in [MachineVersion(10), MachineVersion::NEWEST] {
        for (user, pattern, client_id, key, is_allowed) in cases {
            let (meta, id) = (with_pattern(version, user, pattern).expect(user), client_id.map(ClientIdInKeys::new));
            let may = meta.may_use_topic(user, "eu.1", Permission::Read, "amq.topic", key.as_bytes(), id.as_ref());
            assert_eq!(may, is_allowed, "{user} {pattern} {key}");
        }
    }
}

#[test]
fn a_released_version_accepts_the_patterns_that_its_build_accepts() {
    assert!(with_pattern(MachineVersion(10), "a(", "{username}").is_none());
    assert!(with_pattern(MachineVersion::NEWEST, "a(", "{username}").is_some());
    let odd = with_pattern(MachineVersion(10), "a(", "{username})").expect("it was valid");
    assert!(!odd.may_use_topic("a(", "eu.1", Permission::Read, "amq.topic", b"a", None));
}

#[test]
fn a_snapshot_tells_a_new_user_or_vhost_from_a_deleted_one_of_its_name() {
    let put_vhost = || MetaCommand::PutVhost { name: "v".into() };
    let again = || {
        let (user, vhost) =
            (MetaCommand::DeleteUser { name: "ann".into() }, MetaCommand::DeleteVhost { name: "v".into() });
        [user, put_user("ann"), vhost, put_vhost(), put_user("bob")]
    };
    let first = after(MetaMachine::new(), [put_user("ann"), put_user("bob"), put_vhost()]).unwrap();
    let then = first.access_era();
    let second = after(first.clone(), again()).unwrap();
    assert!(second.is_user_newer("ann", then) && second.is_vhost_newer("v", then));
    assert!(!second.is_user_newer("bob", then), "a new password is no new user");
    assert!(!second.is_user_newer("ann", second.access_era()) && !second.is_vhost_newer("v", second.access_era()));
    let released = first.of_version(MachineVersion(10));
    assert_eq!(after(released.clone(), again()).unwrap().snapshot(), released.snapshot(), "a rollback can read it");
}
