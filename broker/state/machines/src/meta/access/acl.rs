//! One Kafka ACL: an operation that is allowed on the resources with a name or a prefix.
//!
//! The enums have the numbers of Kafka's protocol, and the names of Strimzi's `KafkaUser`.

use std::fmt;

use crate::codec::{codec_enum, codec_struct};

const MAX_NAME_BYTES: usize = 255;

macro_rules! acl_enum {
    ($ty:ident, $what:literal { $($code:literal => $variant:ident $name:literal,)* }) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $ty { $($variant = $code),* }

        impl $ty {
            pub const VALUES: &[Self] = &[$(Self::$variant),*];

            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),* }
            }

            /// # Errors
            /// Lists the values that exist.
            pub fn from_code(code: i8) -> Result<Self, InvalidAcl> {
                Self::find(|it| it as i8 == code)
            }

            /// # Errors
            /// As `from_code`. Letter case does not matter.
            pub fn from_name(name: &str) -> Result<Self, InvalidAcl> {
                Self::find(|it| it.name().eq_ignore_ascii_case(name))
            }

            fn find(is_it: impl Fn(Self) -> bool) -> Result<Self, InvalidAcl> {
                let unknown = InvalidAcl::Unknown { what: $what, known: &[$($name),*] };
                Self::VALUES.iter().copied().find(|it| is_it(*it)).ok_or(unknown)
            }
        }

        codec_enum!($ty, $what { $($code => $variant),* });
    };
}

acl_enum!(AclResource, "resource type" {
    2 => Topic "topic",
    3 => Group "group",
    4 => Cluster "cluster",
    5 => TransactionalId "transactionalId",
});

acl_enum!(AclPattern, "pattern type" {
    3 => Literal "literal",
    4 => Prefix "prefix",
});

acl_enum!(AclOperation, "operation" {
    2 => All "All",
    3 => Read "Read",
    4 => Write "Write",
    5 => Create "Create",
    6 => Delete "Delete",
    7 => Alter "Alter",
    8 => Describe "Describe",
    9 => ClusterAction "ClusterAction",
    10 => DescribeConfigs "DescribeConfigs",
    11 => AlterConfigs "AlterConfigs",
    12 => IdempotentWrite "IdempotentWrite",
});

impl AclOperation {
    /// As in Kafka's sets of authorized operations.
    pub fn bit(self) -> u16 {
        1 << self as u16
    }

    /// The bits of the operations whose ACLs allow this one.
    pub(super) fn implied_by(self) -> u16 {
        let others = match self {
            Self::Describe => Self::Read.bit() | Self::Write.bit() | Self::Delete.bit() | Self::Alter.bit(),
            Self::DescribeConfigs => Self::AlterConfigs.bit(),
            _ => 0,
        };
        others | self.bit() | Self::All.bit()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    pub resource: AclResource,
    pub pattern: AclPattern,
    pub name: String,
    pub operation: AclOperation,
}

codec_struct! {
    Acl { resource, pattern, name, operation }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidAcl {
    #[error("the {what} of an ACL must be one of: {}", known.join(", "))]
    Unknown { what: &'static str, known: &'static [&'static str] },
    #[error(
        "an ACL must have the type allow: deny would not stop permission patterns or other protocols, so grant less instead"
    )]
    Deny,
    #[error("the host of an ACL must be '*': restrict addresses with a NetworkPolicy or a firewall")]
    Host,
    #[error("an ACL must be for one user, as in User:app: wildcards and groups are not supported")]
    Principal,
    #[error("the names in an ACL must have 1 to {MAX_NAME_BYTES} bytes, and no control characters")]
    Name,
    #[error("an ACL on the cluster must have the literal name kafka-cluster")]
    ClusterName,
    #[error(
        "an ACL on the cluster can allow only Create, Describe, DescribeConfigs or IdempotentWrite: to let a user manage \
         ACLs and credentials, give it the tag administrator"
    )]
    ClusterOperation,
}

fn check_name(name: &str) -> Result<(), InvalidAcl> {
    let is_valid = (1..=MAX_NAME_BYTES).contains(&name.len()) && !name.contains(char::is_control);
    if is_valid { Ok(()) } else { Err(InvalidAcl::Name) }
}

impl Acl {
    /// As a literal name, it stands for all names.
    pub const WILDCARD: &str = "*";
    /// The name of the one resource of the type [`AclResource::Cluster`], which is the virtual host.
    pub const CLUSTER: &str = "kafka-cluster";

    /// # Errors
    /// It would not have the effect that it has in Kafka.
    pub fn check(&self) -> Result<(), InvalidAcl> {
        use AclOperation::{Create, Describe, DescribeConfigs, IdempotentWrite};
        check_name(&self.name)?;
        match self.operation {
            _ if self.resource != AclResource::Cluster => Ok(()),
            _ if self.pattern != AclPattern::Literal || self.name != Self::CLUSTER => Err(InvalidAcl::ClusterName),
            Create | Describe | DescribeConfigs | IdempotentWrite => Ok(()),
            _ => Err(InvalidAcl::ClusterOperation),
        }
    }

    /// # Errors
    /// No ACL can be for a user of this name.
    pub fn check_user(name: &str) -> Result<(), InvalidAcl> {
        if name == Self::WILDCARD { Err(InvalidAcl::Principal) } else { check_name(name) }
    }

    pub fn covers(&self, name: &str) -> bool {
        match self.pattern {
            AclPattern::Literal => self.name == name || self.name == Self::WILDCARD,
            AclPattern::Prefix => name.starts_with(&self.name),
        }
    }
}

impl fmt::Display for Acl {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = if self.pattern == AclPattern::Prefix { " prefix" } else { "" };
        write!(out, "{} on {}{prefix} '{}'", self.operation.name(), self.resource.name(), self.name)
    }
}
