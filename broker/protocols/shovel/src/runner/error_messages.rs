//! The error messages and advice for a shovel or federation link that cannot move messages.
//!
//! The parameter `end` names one side, as in "the source amqp://host".

use super::message_buffer::Address;
use crate::client::Failure;
use crate::status::Problem;

const SEE_ITS_LOG: &str = "check the log of that broker";
pub(super) const DELIVERY_LIMIT: &str = ". Until then, each pause, restart or reconnection of the link counts towards \
    the source queue's delivery limit, which drops or dead-letters the waiting messages. RabbitMQ 4 gives quorum queues a \
    limit of 20: raise it with the policy key `delivery-limit`";
pub(super) const ONLY_COPIES: &str = ". Changing, pausing or restarting the link now loses its waiting messages, because \
    the source does not keep them: unblock the destination first";

fn problem(cause: String, advice: &str) -> Problem {
    Problem { cause, advice: advice.to_owned() }
}

pub(super) fn of_failure(end: &str, failure: &Failure) -> Problem {
    let advice = match failure {
        Failure::NotAmqp => "check host and port of the URI; a port with TLS needs amqps://",
        Failure::NoMechanism(_) => "enable the mechanism at that broker, or change `auth_mechanism` in the URI",
        Failure::Malformed(_) | Failure::Unexpected(_) => "check that the URI names an AMQP 0-9-1 broker",
        Failure::Closed { code: 403, .. } => "check the user and the password of the URI",
        Failure::Closed { code: 530, .. } => "check that the URI's virtual host exists, and that its user may use it",
        Failure::Closed { code: 320, .. } => "nothing, if that broker was stopped or restarted on purpose",
        Failure::Closed { .. } => SEE_ITS_LOG,
        Failure::Silent(_) => "check that broker and the network; on a slow one, raise `heartbeat` in the URI",
    };
    problem(format!("{end} {failure}"), advice)
}

pub(super) fn late(end: &str, is_open: bool, limit_us: u64) -> Problem {
    let seconds = limit_us as f64 / 1e6;
    if is_open {
        let advice = "check that the broker is healthy, and that the queue has a majority of its replicas";
        problem(format!("{end} has not answered a call in {seconds} s"), advice)
    } else {
        let advice = "check host and port of the URI, and the firewalls on the way";
        problem(format!("{end} has not accepted the connection in {seconds} s"), advice)
    }
}

pub(super) fn does_not_read(end: &str) -> Problem {
    problem(format!("{end} sends, but does not read"), "check that the URI names an AMQP 0-9-1 broker")
}

pub(super) fn for_good(Problem { cause, advice }: Problem) -> Problem {
    Problem {
        cause,
        advice: format!("{advice}; then restart the link: with `reconnect-delay` 0 it does not try again"),
    }
}

pub(super) fn cancelled(end: &str) -> Problem {
    let advice = "its queue was deleted, or has lost its node; if it is to stay deleted, delete the link too";
    problem(format!("{end} has cancelled the consumer"), advice)
}

pub(super) fn consumer_refused(end: &str, code: u16, text: &str) -> Problem {
    let advice = match code {
        403 => "let the URI's user read the queue, and end its exclusive consumer if it has one",
        404 => "make sure that the queue exists, and that its node runs",
        406 if text.contains("has message groups") => "exclude the queue from the federation policy",
        406 => {
            "check the consumer's arguments and prefetch; after a consumer timeout, see why the destination was slow"
        }
        _ => SEE_ITS_LOG,
    };
    problem(format!("{end} refuses the consumer: {code} {text}"), advice)
}

pub(super) fn too_large(end: &str, bytes: u64, max_bytes: u64, is_lost: bool) -> Problem {
    let fate = if is_lost { "with `no-ack` it is lost" } else { "it stays unacknowledged" };
    let advice = "raise this cluster's limit on the size of messages, or pause the link and remove the message";
    problem(format!("{end} has sent a message of {bytes} bytes, and the limit is {max_bytes}: {fate}"), advice)
}

pub(super) fn alarm(end: &str, reason: &str) -> Problem {
    problem(
        format!("{end} blocks publishers: {reason}"),
        "free memory or disk there; the link then resumes automatically",
    )
}

pub(super) fn stalled(end: &str, limit_us: u64) -> Problem {
    let advice = "check that the broker is healthy, and that its queues have a majority of their replicas";
    problem(format!("{end} has accepted no message for {} s", limit_us / 1_000_000), advice)
}

fn target(Address { exchange, routing_key }: &Address) -> String {
    let text = if exchange.is_empty() {
        format!("queue '{routing_key}'")
    } else {
        format!("exchange '{exchange}' with routing key '{routing_key}'")
    };
    text.replace(char::is_control, " ")
}

pub(super) fn nacked(end: &str, address: &Address) -> Problem {
    let advice = "a queue there is full or has too few replicas; consume from it, or raise its limit";
    problem(format!("{end} has refused a message for {}", target(address)), advice)
}

pub(super) fn unroutable(end: &str, address: &Address) -> Problem {
    let advice = if address.exchange.is_empty() {
        "declare the queue there"
    } else {
        "bind a queue for that routing key, give the exchange an alternate exchange, or set `on-unroutable` to drop"
    };
    problem(format!("{end} cannot route a message for {}", target(address)), advice)
}

pub(super) fn properties_too_long(end: &str, address: &Address) -> Problem {
    let cause = format!("{end} has a frame_max that is too small for the headers of a message for {}", target(address));
    problem(cause, "pause the link and remove the message; at RabbitMQ, `frame_max` can be raised instead")
}

pub(super) fn publish_refused(end: &str, code: u16, text: &str) -> Problem {
    let advice = match code {
        403 => "let the URI's user write to the exchange",
        404 => "declare the exchange there",
        406 if text.contains("user_id") => "give the URI's user the tag `impersonator`, or replace the `user_id`",
        406 => "raise the limit that is named, or pause the link and remove the message",
        _ => SEE_ITS_LOG,
    };
    problem(format!("{end} has refused a message: {code} {text}"), advice)
}
