//! The methods of AMQP 0-9-1.

use holdfast_amqp_codec::{FieldTable, LongStr, Method, PROTOCOL_HEADER, PlainLogin, WireError};

use super::member::{BOUND, BusyMember, FULL, USER};
use super::{Flood, Login, search};
use crate::test_cluster::{bind, consume, declare, exchange, publish_frames, short};

pub fn frames(methods: impl IntoIterator<Item = Method>) -> Vec<u8> {
    methods.into_iter().flat_map(|method| method.to_frame(u16::from(method.id().class != 10))).collect()
}

pub fn login() -> Login {
    let client_properties = FieldTable::default();
    let (user, password, vhost) = (USER, USER, "/");
    let login =
        PlainLogin { user, password, vhost, client_properties, channel_max: 2047, frame_max: 131_072, heartbeat_s: 0 };
    let methods = login.methods().into_iter().chain([Method::ChannelOpen {}]).map(|method| frames([method]));
    Login { listener: None, steps: [PROTOCOL_HEADER.to_vec()].into_iter().chain(methods).collect() }
}

/// Each method that the codec knows, with empty arguments.
fn all_methods() -> impl Iterator<Item = Method> {
    let ids = (0..=u8::MAX).flat_map(|class| (0..=u8::MAX).map(move |method| [0, class, 0, method]));
    ids.filter(|id| !matches!(Method::decode(id.to_vec().into()), Err(WireError::UnknownMethod { .. }))).map(|id| {
        let with_zeros = |count| Method::decode([&id[..], &vec![0; count]].concat().into()).ok();
        (0..64).find_map(with_zeros).expect("zeros are valid arguments")
    })
}

fn flood_of(empty: Method) -> Flood {
    let name = empty.name();
    let same = |methods: &[Method]| Flood::same(name, frames(methods.to_vec()));
    let numbered = |make: fn(&str) -> Method| Flood::of(name, move |number| frames([make(&format!("own-{number}"))]));
    let consuming = || [frames([consume(FULL, "c", false)])];
    let selecting = || [frames([Method::TxSelect {}])];
    let (queue, no_wait, arguments) = (short(BOUND), false, FieldTable::default());
    let close = Method::ChannelClose { reply_code: 200, reply_text: short(""), class_id: 0, method_id: 0 };
    let (if_unused, if_empty) = (false, false);
    let (source, routing_key) = (short("amq.topic"), short("k"));
    match empty {
        Method::ChannelOpen {} | Method::ChannelClose { .. } => same(&[close, Method::ChannelOpen {}]),
        Method::ChannelFlow { .. } => same(&[Method::ChannelFlow { active: true }]),
        Method::ConnectionUpdateSecret { reason, .. } => {
            same(&[Method::ConnectionUpdateSecret { new_secret: LongStr::new(USER), reason }])
        }
        Method::ExchangeDeclare { .. } => numbered(|name| exchange(name, "topic", false, false)),
        Method::ExchangeDelete { .. } => same(&[
            exchange("own", "topic", false, false),
            Method::ExchangeDelete { exchange: short("own"), if_unused, no_wait },
        ]),
        Method::ExchangeBind { .. } => numbered(|key| Method::ExchangeBind {
            destination: short("amq.fanout"),
            source: short("amq.topic"),
            routing_key: short(key),
            no_wait: false,
            arguments: FieldTable::default(),
        }),
        Method::ExchangeUnbind { .. } => {
            same(&[Method::ExchangeUnbind { destination: short("amq.fanout"), source, routing_key, no_wait, arguments }])
        }
        Method::QueueDeclare { .. } => numbered(|name| declare(name, false, true)),
        Method::QueueBind { .. } => numbered(|key| bind(BOUND, "amq.topic", key)),
        Method::QueueUnbind { .. } => same(&[Method::QueueUnbind { queue, exchange: source, routing_key, arguments }]),
        Method::QueuePurge { .. } => same(&[Method::QueuePurge { queue, no_wait }]),
        Method::QueueDelete { .. } => {
            same(&[declare("own", true, false), Method::QueueDelete { queue: short("own"), if_unused, if_empty, no_wait }])
        }
        Method::BasicConsume { .. } => numbered(|tag| consume(FULL, tag, false)),
        Method::BasicCancel { .. } => Flood::same(name, frames([Method::BasicCancel { consumer_tag: short("none"), no_wait }]))
            .after([frames((0..500).map(|number| consume(BOUND, &number.to_string(), false)))]),
        Method::BasicPublish { .. } => Flood::same(name, publish_frames("", "nowhere", true, "returned").to_vec()),
        Method::BasicGet { .. } => same(&[Method::BasicGet { queue: short(FULL), no_ack: false }]),
        Method::BasicAck { .. } => same(&[Method::BasicAck { delivery_tag: 0, multiple: true }]),
        Method::BasicNack { .. } => {
            same(&[Method::BasicNack { delivery_tag: 0, multiple: true, requeue: true }]).after(consuming())
        }
        Method::BasicReject { .. } => {
            Flood::of(name, |tag| frames([Method::BasicReject { delivery_tag: tag.into(), requeue: true }])).after(consuming())
        }
        Method::BasicRecover { .. } => same(&[Method::BasicRecover { requeue: true }]).after(consuming()),
        Method::BasicRecoverAsync { .. } => same(&[Method::BasicRecoverAsync { requeue: true }]).after(consuming()),
        Method::TxCommit {} | Method::TxRollback {} => {
            Flood::same(name, [&publish_frames("", BOUND, false, "m")[..], &frames([empty])].concat()).after(selecting())
        }
        Method::AccessRequest { .. }
        | Method::BasicQos { .. }
        | Method::BasicCancelOk { .. }
        | Method::ChannelCloseOk {}
        | Method::ChannelFlowOk { .. }
        | Method::ConfirmSelect { .. }
        | Method::TxSelect {}
        // The others end an open connection.
        | Method::ConnectionStart { .. }
        | Method::ConnectionStartOk { .. }
        | Method::ConnectionSecure { .. }
        | Method::ConnectionSecureOk { .. }
        | Method::ConnectionTune { .. }
        | Method::ConnectionTuneOk { .. }
        | Method::ConnectionOpen { .. }
        | Method::ConnectionOpenOk {}
        | Method::ConnectionClose { .. }
        | Method::ConnectionCloseOk {}
        | Method::ConnectionBlocked { .. }
        | Method::ConnectionUnblocked {}
        | Method::ConnectionUpdateSecretOk {}
        | Method::ChannelOpenOk {}
        | Method::AccessRequestOk { .. }
        | Method::ExchangeDeclareOk {}
        | Method::ExchangeDeleteOk {}
        | Method::ExchangeBindOk {}
        | Method::ExchangeUnbindOk {}
        | Method::QueueDeclareOk { .. }
        | Method::QueueBindOk {}
        | Method::QueuePurgeOk { .. }
        | Method::QueueDeleteOk { .. }
        | Method::QueueUnbindOk {}
        | Method::BasicQosOk {}
        | Method::BasicConsumeOk { .. }
        | Method::BasicReturn { .. }
        | Method::BasicDeliver { .. }
        | Method::BasicGetOk { .. }
        | Method::BasicGetEmpty {}
        | Method::BasicRecoverOk {}
        | Method::ConfirmSelectOk {}
        | Method::TxSelectOk {}
        | Method::TxCommitOk {}
        | Method::TxRollbackOk {} => same(&[empty]),
    }
}

#[test]
fn no_method_takes_the_member_from_others() {
    search(BusyMember::new(), &login(), all_methods().map(flood_of).collect());
}
