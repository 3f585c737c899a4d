//! The setting `rabbitmqCompatibility`, which says which RabbitMQ version the cluster imitates, and the one table of
//! what it decides.
//!
//! Each member records the value of its own configuration, from [`crate::MachineVersion::RABBITMQ_COMPATIBILITY`] on.
//! The last change applies to the whole cluster, so members that disagree do not take turns. Members that never had a
//! value change nothing: a restored or promoted cluster keeps the value of its source.

use crate::codec::{codec_enum, codec_struct};
use crate::ids::MemberId;
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::replies_and_changes::{Change, MetaReply};
use std::collections::BTreeMap;
use std::str::FromStr;

const HOLDFAST_REALM: &str = r#"Basic realm="Holdfast management""#;
const RABBITMQ_REALM: &str = r#"Basic realm="RabbitMQ Management""#;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RabbitmqCompatibility {
    /// Holdfast's own behaviour, as it was before this setting existed.
    #[default]
    Unset,
    V3_13,
    V4_3,
}

codec_enum!(RabbitmqCompatibility, "RabbitMQ compatibility" { 0 => Unset, 1 => V3_13, 2 => V4_3 });

/// All that [`RabbitmqCompatibility`] decides. docs/rabbitmq-compatibility.md has the same table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RabbitmqBehaviour {
    /// The version that AMQP 0-9-1, the management API and the metrics report.
    pub version: &'static str,
    /// The version that AMQP 1.0 reports. RabbitMQ's clients demand 4.0, and renew tokens from 4.1 on.
    pub amqp1_version: &'static str,
    /// STOMP's header `server`. `None` = Holdfast's own name and version.
    pub stomp_server: Option<&'static str>,
    /// Redeliveries from classic queues have the header `x-delivery-count`.
    pub classic_queues_report_counts: bool,
    /// The policy key `delivery-limit` applies to classic queues.
    pub policies_limit_classic_deliveries: bool,
    /// `basic.nack`, `basic.recover`, AMQP 1.0's `detach` and a consumer timeout release a message. Only failures count
    /// towards the delivery limit and `x-delivery-count`, and `x-acquired-count` has both.
    pub counts_only_failures: bool,
    /// The retry types `failed` and `returned` differ, the longest delay defaults to the first one, and arguments and
    /// policies are combined as in RabbitMQ.
    pub has_rabbitmq_retries: bool,
    /// `x-opt-delivery-time` in AMQP 1.0's outcome `modified` delays the redelivery.
    pub honours_delivery_time: bool,
    /// Consumer timeouts apply only to quorum queues, and leave the channel open.
    pub timeouts_cancel_consumers: bool,
    /// Queue arguments whose invalid values are accepted, and have no effect.
    pub unchecked_arguments: &'static [&'static str],
    /// The management API's header `WWW-Authenticate`. Nagios's checks log in only to RabbitMQ's realm.
    pub http_challenge: &'static str,
    /// What the management API puts before a member's name.
    pub node_name_prefix: &'static str,
    /// Outside definitions, the management API gives every password hash the name of one of RabbitMQ's algorithms.
    pub lists_only_rabbitmq_hashes: bool,
    /// In the management API, a queue's `publishers` is a number instead of a list.
    pub counts_publishers_of_queues: bool,
}

impl RabbitmqCompatibility {
    pub const ALL: [Self; 3] = [Self::Unset, Self::V3_13, Self::V4_3];

    pub const fn behaviour(self) -> RabbitmqBehaviour {
        RabbitmqBehaviour {
            version: self.pick("3.13.0", "3.13.0", "4.3.0"),
            amqp1_version: self.pick("4.1.0", "4.1.0", "4.3.0"),
            stomp_server: self.pick(None, Some("RabbitMQ/3.13.0"), Some("RabbitMQ/4.3.0")),
            classic_queues_report_counts: self.pick(true, false, false),
            policies_limit_classic_deliveries: self.pick(true, false, false),
            counts_only_failures: self.pick(false, false, true),
            has_rabbitmq_retries: self.pick(false, false, true),
            honours_delivery_time: self.pick(false, false, true),
            timeouts_cancel_consumers: self.pick(false, false, true),
            unchecked_arguments: self.pick(&[], &["x-consumer-timeout", "x-delivery-limit"], &["x-delivery-limit"]),
            http_challenge: self.pick(HOLDFAST_REALM, RABBITMQ_REALM, RABBITMQ_REALM),
            node_name_prefix: self.pick("", "rabbit@", "rabbit@"),
            lists_only_rabbitmq_hashes: self.pick(false, true, true),
            counts_publishers_of_queues: self.pick(false, false, true),
        }
    }

    const fn pick<T: Copy>(self, unset: T, v3_13: T, v4_3: T) -> T {
        match self {
            Self::Unset => unset,
            Self::V3_13 => v3_13,
            Self::V4_3 => v4_3,
        }
    }

    /// As users write it.
    pub const fn name(self) -> Option<&'static str> {
        self.pick(None, Some("3.13"), Some("4.3"))
    }

    pub fn is_unset(&self) -> bool {
        *self == Self::Unset
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a RabbitMQ version that Holdfast imitates, which are 3.13 and 4.3")]
pub struct UnknownRabbitmqVersion(String);

/// An empty text is [`RabbitmqCompatibility::Unset`].
impl FromStr for RabbitmqCompatibility {
    type Err = UnknownRabbitmqVersion;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.into_iter().find(|it| it.name().unwrap_or_default() == text.trim());
        found.ok_or_else(|| UnknownRabbitmqVersion(text.to_owned()))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::meta) struct CompatibilityRecord {
    in_effect: RabbitmqCompatibility,
    /// The members whose configurations have a value. After a restore, these may be members of the source.
    configured: BTreeMap<MemberId, RabbitmqCompatibility>,
}

codec_struct! {
    CompatibilityRecord { in_effect, configured }
}

impl MetaMachine {
    pub fn rabbitmq_compatibility(&self) -> RabbitmqCompatibility {
        self.compatibility.in_effect
    }

    /// What a member has last recorded of its configuration.
    pub fn compatibility_configured_by(&self, member: MemberId) -> RabbitmqCompatibility {
        self.compatibility.configured.get(&member).copied().unwrap_or_default()
    }

    /// If a member no longer has a value, that of another member applies.
    pub(in crate::meta) fn record_compatibility(
        &mut self,
        member: MemberId,
        value: RabbitmqCompatibility,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        if !self.members.contains_key(&member) || self.compatibility_configured_by(member) == value {
            return Ok(MetaReply::Done);
        }
        let CompatibilityRecord { in_effect, configured } = &mut self.compatibility;
        configured.insert(member, value);
        configured.retain(|id, value| !value.is_unset() && self.members.contains_key(id));
        let mut candidates = [value, *in_effect].into_iter().chain(configured.values().copied());
        let wanted = candidates.find(|candidate| configured.values().any(|it| it == candidate)).unwrap_or_default();
        if std::mem::replace(in_effect, wanted) != wanted {
            changes.push(Change::Replication);
        }
        Ok(MetaReply::Done)
    }
}
