//! What the metadata remember of OpenWire's temporary destinations, and which names they reserve for them.

use crate::support::*;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{BootId, SessionId};
use holdfast_machines::meta::temporary_destinations::{CONNECTION_ARGUMENT, CREATOR_ARGUMENT, MAX_REMEMBERED_IDS};
use holdfast_machines::meta::{MetaCommand, MetaMachine, NewMember};

const SESSION: SessionId = SessionId { boot: BootId(1), conn: 1 };

fn cluster() -> Group<MetaMachine> {
    bootstrapped(1, 1, |n| NewMember { name: format!("m{n}"), boot: Some(SESSION.boot), ..NewMember::default() })
}

/// Returns the command that deletes it.
fn create(meta: &mut MetaMachine, user: &str, id: &str) -> MetaCommand {
    let (vhost, name) = ("/".to_owned(), format!("jms-temp-queue:{id}:1:{user}"));
    let arguments = [(CREATOR_ARGUMENT, user), (CONNECTION_ARGUMENT, id)];
    let arguments = Arguments(arguments.map(|(name, value)| (name.to_owned(), Value::string(value))).into());
    let (durable, exclusive, auto_delete, session) = (false, true, false, SESSION);
    let declare =
        MetaCommand::DeclareQueue { vhost, name: name.clone(), durable, exclusive, auto_delete, arguments, session };
    meta.apply_unlogged(declare).unwrap();
    MetaCommand::DeleteQueue { queue: meta.queue_named("/", &name, SESSION).unwrap().0 }
}

#[test]
fn the_first_user_of_a_connection_id_is_remembered_whoever_leaves_first() {
    let mut group = cluster();
    let [of_ann, of_eve] = ["ann", "eve"].map(|user| create(&mut group.machine, user, "ID:a"));
    for deletion in [of_eve, of_ann] {
        group.lead(deletion);
        group.reload();
        assert_eq!(group.machine.former_owner("/", "ID:a"), Some("ann"));
    }
}

#[test]
fn a_user_with_many_connection_ids_displaces_only_its_own() {
    let meta = &mut cluster().machine;
    let ids: Vec<_> = (0..=MAX_REMEMBERED_IDS).map(|number| format!("ID:{number}")).collect();
    for (user, id) in std::iter::once("ann").chain(std::iter::repeat("eve")).zip(&ids) {
        let deletion = create(meta, user, id);
        meta.apply_unlogged(deletion).unwrap();
    }
    assert_eq!(meta.former_owner("/", &ids[0]), Some("ann"));
    assert_eq!(ids.iter().filter_map(|id| meta.former_owner("/", id)).count(), 1 + MAX_REMEMBERED_IDS / 2);
}

#[test]
fn no_lasting_queue_gets_the_name_of_a_temporary_one() {
    let meta = &mut cluster().machine;
    for (name, code) in [("jms-temp-queue:a:1", Some(403)), ("jms-temp-topic:a:1", Some(403)), ("jms-temp-a", None)] {
        assert_eq!(meta.apply_unlogged(declare_queue(name, SESSION)).err().map(|it| it.code), code, "{name}");
    }
}
