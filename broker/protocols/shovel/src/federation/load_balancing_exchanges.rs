//! Detects upstream exchanges that load-balance, routing each message to only one binding. Federating such an exchange
//! can take messages away from the upstream broker's own queues.
//!
//! Unless the upstream gives federation links a copy, a link's binding competes with the others.

use holdfast_amqp_codec::{FieldValue, ShortStr};

use super::Declaration;
use crate::link_behavior::Refusal;
use crate::status::Problem;

/// From this machine version on, a Holdfast upstream gives links a copy.
pub(super) const COPIES_FROM_VERSION: i64 = 10;
const TYPES: [&str; 4] = ["x-consistent-hash", "x-modulus-hash", "x-random", "x-local-random"];
const DELAYED: &str = "x-delayed-message";

/// The type of the upstream's exchange, if it is one of these. AMQP reveals a type only in the `refusal` of a declaration
/// with another one. Without that, the exchange is taken to be like the `local` one.
pub(super) fn upstream_type(local: &Declaration, refusal: Option<&Refusal>) -> Option<&'static str> {
    let is_about_type = |it: &&Refusal| it.text.contains("arg 'type'") || it.text.contains("arg 'x-delayed-type'");
    let revealed = refusal.filter(is_about_type).and_then(|it| Some(it.text.rsplit_once("current is ")?.1));
    // A long text is cut off.
    let revealed = revealed.filter(|kind| kind.ends_with('\'') && !kind.contains(DELAYED));
    let rule = local.arguments.get("x-delayed-type").filter(|_| local.kind == DELAYED);
    let kind = revealed.or(rule.as_ref().and_then(FieldValue::as_text)).unwrap_or(local.kind);
    TYPES.into_iter().find(|name| kind.contains(name))
}

pub(super) fn cannot_federate(exchange: &ShortStr, kind: &str) -> Problem {
    Problem {
        cause: format!(
            "this upstream cannot federate the exchange '{exchange}' of type {kind}: the link would take messages away \
             from the upstream's own queues"
        ),
        advice: "if the upstream is Holdfast, upgrade all its members; otherwise publish to a fanout exchange that is \
                 bound to this one in each cluster, and federate only that"
            .to_owned(),
    }
}

pub(super) fn version_unknown() -> Problem {
    Problem {
        cause: "the upstream's member was not in touch with its cluster when the link connected".to_owned(),
        advice: "the link tries again automatically".to_owned(),
    }
}
