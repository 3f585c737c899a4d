//! The bytes of MQTT's commands, replies and snapshots. Logs, backups and archives have them, so they never change.

use crate::support::*;
use bytes::Bytes;
use holdfast_machines::codec::{Codec, Message};
use holdfast_machines::ids::{MessageRef, QueueId, SessionId};
use holdfast_machines::meta::mqtt_sessions::{ClientId, RETAINED_QUEUE, SessionCommand, Will};
use holdfast_machines::meta::{MetaCommand, MetaMachine, NewMember, NewUser};
use holdfast_machines::queue::mqtt_state::{MqttRequest, Opening, PacketId, Qos2ExchangeId, Qos2Mark, Search};
use holdfast_machines::queue::{QueueCommand, QueueLimits, QueueMachine};
use holdfast_machines::{Machine, MachineVersion};
use std::fmt::Debug;

const HOLDER: SessionId = SessionId { boot: HOME, conn: 3 };

fn line(bytes: &Bytes) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>() + "\n"
}

/// A line for each command, and one for the snapshot after them, which has their replies too. All must read back.
fn record<M: Machine, C: Codec + Clone + Debug + PartialEq>(mut group: Group<M>, commands: &[C]) -> String {
    for command in commands {
        assert_eq!(C::from_bytes(&command.to_bytes()).as_ref(), Ok(command));
        group.send(HOME, vec![command.clone()]);
    }
    let snapshot = group.machine.snapshot();
    group.reload();
    assert_eq!(group.machine.snapshot(), snapshot);
    commands.iter().map(|command| line(&command.to_bytes())).chain([line(&snapshot)]).collect()
}

fn message() -> Message {
    Message { exchange: "amq.topic".into(), routing_key: "a.b".into(), properties: vec![0, 0].into(), body: "x".into() }
}

fn ask(request: MqttRequest) -> QueueCommand {
    QueueCommand::Mqtt { queue: QUEUE, request }
}

fn session_queue(version: u32, steps: Vec<PacketId>, publish: QueueCommand) -> String {
    let resume = ask(MqttRequest::Resume { holder: HOLDER });
    let commands = [resume.clone(), publish, ask(MqttRequest::Store { holder: HOLDER, steps }), resume];
    let mut group = Group::new(QueueMachine::new().of_version(MachineVersion(version)));
    group.lead(create());
    record(group, &commands)
}

fn retained_queue() -> String {
    let mut group = Group::new(QueueMachine::new().of_version(MachineVersion(10)));
    let (settings, limits) = (Default::default(), QueueLimits { deduplicates: true, ..QueueLimits::default() });
    group.lead(QueueCommand::CreateQueue { queue: QUEUE, vhost: "/".into(), name: RETAINED_QUEUE.into(), settings });
    group.lead(QueueCommand::Configure { queue: QUEUE, settings, limits });
    let offer = QueueCommand::Offer { queue: QUEUE, message: message() };
    let search = Search { queue: QUEUE, pattern: "a.#".into(), after: "a".into() }.into();
    record(group, &[offer.clone(), offer, ask(MqttRequest::Find { search })])
}

fn metadata(version: u32, user: Option<&str>) -> String {
    let member = |_| NewMember { name: "m".into(), uuid: "u".into(), ..NewMember::default() };
    let mut group = bootstrapped_in(MetaMachine::new().of_version(MachineVersion(version)), 1, 1, member);
    group.lead(MetaCommand::PutVhost { name: "v".into() });
    group.lead(MetaCommand::PutUser { user: NewUser { name: "ann".into(), ..NewUser::default() } });
    let claim = |retain| {
        let will = Will { message: message(), retain, delay_s: 5, user: user.map(str::to_owned) };
        SessionCommand::Claim { clean_start: true, expiry_s: 300, will: Some(will.into()), is_forced: false }
    };
    let commands = [
        ("connected", claim(true)),
        ("away", claim(false)),
        ("away", SessionCommand::Release { keeps_will: true, expiry_s: Some(9) }),
        ("gone", claim(false)),
        ("gone", SessionCommand::WillSent),
        ("gone", SessionCommand::Expire),
    ];
    let id = |name: &str| ClientId { vhost: "v".into(), name: name.into() };
    record(group, &commands.map(|(name, command)| MetaCommand::Mqtt { id: id(name), holder: HOLDER, command }))
}

/// The release with machine version 10 has written this file.
#[test]
fn mqtt_records_of_version_10_keep_their_bytes() {
    let steps = vec![
        PacketId::Received { id: 1 },
        PacketId::Received { id: 300 },
        PacketId::Released { id: 1 },
        PacketId::Sent { id: 2, message: Some(MessageRef { index: 3, sub: 4 }) },
        PacketId::Sent { id: 5, message: None },
        PacketId::Sent { id: 6, message: None },
        PacketId::Completed { id: 6 },
    ];
    let written = session_queue(10, steps, publish("x")) + &retained_queue() + &metadata(10, None);
    assert_eq!(written, include_str!("snapshots/mqtt-10.hex"));
}

#[test]
fn mqtt_records_of_version_11_keep_their_bytes() {
    let exchange = Qos2ExchangeId { run: 0x0102_0304, number: 6 };
    let steps = vec![PacketId::Opened { id: 300, opening: Opening { exchange, digest: 0x0a0b_0c0d } }];
    let mark = Qos2Mark { session: QueueId(9), exchange, done_below: 4 }.into();
    let publish = QueueCommand::PublishOnce { queue: QUEUE, mark, is_request: true, message: message() };
    let written = session_queue(11, steps, publish) + &metadata(11, Some("ann"));
    assert_eq!(written, include_str!("snapshots/mqtt-11.hex"));
}
