//! Global parameters of the metadata: what is kept, what is refused, and snapshots with and without them.

use crate::support::*;
use holdfast_machines::Machine;
use holdfast_machines::ids::BootId;
use holdfast_machines::meta::{MetaCommand, MetaEffect, MetaMachine, MetaReply, NewMember};

const GATEWAY: BootId = BootId(1);

fn cluster() -> Group<MetaMachine> {
    bootstrapped(1, 1, |n| NewMember { name: format!("m{n}"), boot: Some(GATEWAY), ..NewMember::default() })
}

/// Sets a parameter. Returns the text of the refusal, or an empty text.
fn set(group: &mut Group<MetaMachine>, name: &str, value: &str) -> String {
    let command = MetaCommand::SetGlobalParameter { name: name.into(), value: value.into() };
    let replied = group.send(GATEWAY, vec![command]).into_iter().find_map(|effect| match effect {
        MetaEffect::Reply { reply, .. } => Some(reply),
        _ => None,
    });
    match replied.expect("a reply") {
        MetaReply::Done => String::new(),
        MetaReply::Refused { refusal } => refusal.text,
        other => panic!("{other:?}"),
    }
}

fn all(group: &Group<MetaMachine>) -> Vec<(String, String)> {
    group.machine.global_parameters().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

#[test]
fn parameters_are_set_replaced_and_cleared_and_snapshots_keep_them() {
    let mut group = cluster();
    let format = |group: &Group<MetaMachine>| group.machine.snapshot()[0];
    let without = format(&group);
    for (name, value) in [("region", "\"eu\""), ("cluster_tags", "{\"a\":[1,null]}"), ("region", "\"us\"")] {
        assert_eq!(set(&mut group, name, value), "");
    }
    let expected = [("cluster_tags", "{\"a\":[1,null]}"), ("region", "\"us\"")];
    let expected = expected.map(|(name, value)| (name.to_owned(), value.to_owned()));
    group.reload();
    assert_eq!(all(&group), expected);
    assert_eq!(group.machine.global_parameter("region"), Some("\"us\""));
    assert!(format(&group) > without, "a build that does not know the parameters must not drop them silently");
    for name in ["region", "cluster_tags", "region", "none"] {
        group.lead(MetaCommand::ClearGlobalParameter { name: name.into() });
    }
    group.reload();
    assert_eq!((all(&group), format(&group)), (vec![], without));
}

#[test]
fn too_many_and_too_large_parameters_are_refused() {
    let mut group = cluster();
    let longest = "v".repeat(32 << 10);
    let cases = [
        ("", "1", "must have 1 to 255 bytes"),
        (&"n".repeat(256), "1", "must have 1 to 255 bytes"),
        ("large", &format!("{longest}v"), "'large' has more than 32768 bytes"),
        ("large", &longest, ""),
        (&"n".repeat(255), "1", ""),
    ];
    for (name, value, expected) in cases {
        let refused = set(&mut group, name, value);
        assert!(refused.contains(expected) && refused.is_empty() == expected.is_empty(), "{expected}: {refused}");
    }
    for n in all(&group).len()..100 {
        assert_eq!(set(&mut group, &n.to_string(), "1"), "");
    }
    assert!(set(&mut group, "more", "1").contains("there are 100 already"));
    assert_eq!(set(&mut group, "large", "2"), "", "those that exist can still be changed");
    group.lead(MetaCommand::ClearGlobalParameter { name: "large".into() });
    assert_eq!(set(&mut group, "more", "1"), "");
}
