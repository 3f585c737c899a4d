//! The encoding of the findings that members report to each other.

use holdfast_machines::{codec_enum, codec_struct};

use crate::stats::{Finding, FindingClient, FindingObject, FindingSeverity, ObjectType};

codec_enum!(FindingSeverity, "severity of a finding" { 1 => Notice, 2 => Warning, 3 => Critical });
codec_enum!(ObjectType, "object of a finding" {
    1 => Queue,
    2 => Stream,
    3 => Topic,
    4 => Exchange,
    5 => Group,
    6 => Consumer,
    7 => Client,
    8 => Vhost,
    9 => Member,
});
codec_struct! {
    FindingObject { type_, vhost, name }
    FindingClient { user, host, name, routing_key }
    Finding {
        kind, severity, object, stream, topic, since_ms, summary, advice, next_step, figures, client, consumer, is_muted,
        in_place_of
    }
}
