//! The identity of an authenticated client, on which all permission checks are based.
//!
//! The [`crate::Gate`] makes these checks, and never goes by a user's name alone.

use std::sync::Arc;

use holdfast_machines::meta::{
    CANARY_VHOST, ClientIdInKeys, ExchangeKind, MetaMachine, Permission, Spelling, TOPICS_EXCHANGE,
};

use crate::{Delegation, MQTT_ONLY_TAG, ObjectKind, RequestedAccess, Scopes, canary_permissions};

/// The default is a client that has not logged in, and may do nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    pub name: String,
    pub source: Source,
    /// The tags at the time of the login.
    pub tags: Vec<String>,
    /// When its connections are closed, in milliseconds since 1970.
    pub expires_ms: Option<u64>,
    pub permissions: PermissionSource,
    /// Only MQTT clients have one.
    pub client_id: Option<Arc<ClientIdInKeys>>,
}

/// Who vouches for an identity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Source {
    #[default]
    Unauthenticated,
    /// The cluster's own list of users.
    Stored,
    /// The cluster's private CA. The holder of such a certificate is an administrator, but not a user.
    AdminCertificate,
    /// The broker acts on its own behalf.
    Broker,
    /// A token of the issuer with this URL.
    Issuer(Arc<str>),
    /// A token of Kubernetes.
    ServiceAccount,
    Ldap,
    /// A service that speaks the protocol of RabbitMQ's HTTP back end.
    Http,
}

impl Source {
    pub fn name(&self) -> &str {
        match self {
            Self::Unauthenticated => "none",
            Self::Stored => "internal",
            Self::AdminCertificate => "admin-certificate",
            Self::Broker => "broker",
            Self::Issuer(url) => url,
            Self::ServiceAccount => "service-account",
            Self::Ldap => "ldap",
            Self::Http => "http",
        }
    }

    pub fn is_token(&self) -> bool {
        matches!(self, Self::Issuer(_) | Self::ServiceAccount)
    }

    pub fn is_external(&self) -> bool {
        self.is_token() || matches!(self, Self::Ldap | Self::Http)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum PermissionSource {
    #[default]
    None,
    /// The current permissions of the cluster's user with the identity's name.
    Stored,
    /// What the canary of this member needs for its probes.
    Canary {
        member: String,
    },
    Scopes(Arc<Scopes>),
    /// The HTTP back end decides each.
    Delegated(Arc<Delegation>),
    All,
}

impl Identity {
    pub fn stored(name: &str, tags: &[String]) -> Self {
        Self {
            name: name.into(),
            source: Source::Stored,
            tags: tags.into(),
            permissions: PermissionSource::Stored,
            ..Self::default()
        }
    }

    pub fn admin_certificate() -> Self {
        let tags = vec!["administrator".into()];
        Self { source: Source::AdminCertificate, tags, permissions: PermissionSource::All, ..Self::default() }
    }

    /// The broker itself, under the name that RabbitMQ uses.
    pub fn broker() -> Self {
        Self {
            name: "rmq-internal".into(),
            source: Source::Broker,
            permissions: PermissionSource::All,
            ..Self::default()
        }
    }

    pub fn is_admin_certificate(&self) -> bool {
        self.source == Source::AdminCertificate
    }

    /// The stored user whose permissions apply, if there is one.
    pub fn stored_name(&self) -> Option<&str> {
        (self.permissions == PermissionSource::Stored).then_some(&self.name)
    }

    pub fn scopes(&self) -> Option<&Scopes> {
        if let PermissionSource::Scopes(scopes) = &self.permissions { Some(scopes) } else { None }
    }

    #[inline]
    pub fn delegation(&self) -> Option<&Arc<Delegation>> {
        if let PermissionSource::Delegated(delegation) = &self.permissions { Some(delegation) } else { None }
    }

    /// For a copy that makes requests of its own, and so must not share a [`Delegation`].
    pub fn detach(&mut self) {
        if let PermissionSource::Delegated(delegation) = &mut self.permissions {
            *delegation = Delegation::new(delegation.subject.clone());
        }
    }

    pub(crate) fn may_enter(&self, meta: &MetaMachine, vhost: &str) -> bool {
        match &self.permissions {
            PermissionSource::None => false,
            _ if self.is_deleted(meta) => false,
            PermissionSource::Canary { .. } => vhost == CANARY_VHOST,
            // Not even a wildcard grants it, since its users could make an update fail.
            _ if vhost == CANARY_VHOST => false,
            PermissionSource::Stored => meta.may_enter(&self.name, vhost),
            PermissionSource::Scopes(scopes) => scopes.may_enter(vhost),
            PermissionSource::Delegated(delegation) => {
                meta.vhost(vhost).is_some() && delegation.allows(vhost, RequestedAccess::Enter)
            }
            PermissionSource::All => true,
        }
    }

    /// Checks a permission for the queue or exchange with this name, which need not exist.
    #[inline]
    pub(crate) fn may(
        &self,
        meta: &MetaMachine,
        vhost: &str,
        permission: Permission,
        kind: ObjectKind,
        name: &str,
    ) -> bool {
        match &self.permissions {
            PermissionSource::None => false,
            PermissionSource::Stored => meta.may(&self.name, vhost, permission, name),
            PermissionSource::Canary { member } => {
                vhost == CANARY_VHOST && canary_permissions::may(member, permission, name)
            }
            PermissionSource::Scopes(scopes) => scopes.may(vhost, permission, name),
            PermissionSource::Delegated(delegation) => {
                let name = if name.is_empty() { "amq.default" } else { name };
                vhost != CANARY_VHOST && delegation.allows_object(vhost, permission, kind, name)
            }
            PermissionSource::All => true,
        }
    }

    /// Checks a routing key, in addition to [`Identity::may`] for its exchange.
    #[inline]
    pub(crate) fn may_use_topic(
        &self,
        meta: &MetaMachine,
        vhost: &str,
        permission: Permission,
        exchange: &str,
        key: &[u8],
    ) -> bool {
        match &self.permissions {
            PermissionSource::None => false,
            PermissionSource::Stored => {
                let id = self.client_id.as_deref();
                let may_with = |id| meta.may_use_topic(&self.name, vhost, permission, exchange, key, id);
                // In Mosquitto's rules, `%c` is one level. A longer id gains nothing by them, and its denials still apply.
                let stricter =
                    id.and_then(ClientIdInKeys::without_levels).filter(|_| self.has_tag(meta, MQTT_ONLY_TAG));
                may_with(id) && (stricter.is_none() || may_with(stricter))
            }
            PermissionSource::Canary { member } => key == member.as_bytes(),
            PermissionSource::Scopes(scopes) => {
                let spelling = if self.client_id.is_some() { Spelling::Mqtt } else { Spelling::Unchanged };
                // A missing exchange is reported as such.
                scopes.may_use_topic(vhost, permission, exchange, key, spelling)
                    || !meta.exchange(vhost, exchange).is_ok_and(|it| it.kind == ExchangeKind::Topic)
            }
            PermissionSource::Delegated(delegation) => {
                !meta.exchange(vhost, exchange).is_ok_and(|it| it.kind == ExchangeKind::Topic)
                    || delegation.allows(
                        vhost,
                        RequestedAccess::Topic { permission, exchange: exchange.into(), key: key.into() },
                    )
            }
            PermissionSource::All => true,
        }
    }

    pub(crate) fn may_use_all_topics(&self, meta: &MetaMachine, vhost: &str, permission: Permission) -> bool {
        match &self.permissions {
            PermissionSource::None | PermissionSource::Canary { .. } => false,
            PermissionSource::Stored => meta.may_use_all_topics(&self.name, vhost, permission, TOPICS_EXCHANGE),
            PermissionSource::Scopes(scopes) => scopes.may_use_all_topics(vhost, permission, TOPICS_EXCHANGE),
            // The service has no such question. As a binding key, `#` is all topics; as a routing key, it is only one.
            PermissionSource::Delegated(_) => {
                (permission == Permission::Read || self.has_tag(meta, "administrator"))
                    && self.may_use_topic(meta, vhost, permission, TOPICS_EXCHANGE, b"#")
            }
            PermissionSource::All => true,
        }
    }

    /// False only for the patterns with which a stored user is denied every topic.
    pub(crate) fn may_use_some_topic(&self, meta: &MetaMachine, vhost: &str, permission: Permission) -> bool {
        let all = self.stored_name().map(|user| meta.topic_permissions_of(user, vhost)).unwrap_or_default();
        all.iter().find(|it| it.exchange == TOPICS_EXCHANGE).is_none_or(|topics| {
            let pattern = if permission == Permission::Write { &topics.write } else { &topics.read };
            !matches!(pattern.as_str(), "" | "^$")
        })
    }

    /// For a stored user, the current tags count.
    pub fn has_tag(&self, meta: &MetaMachine, tag: &str) -> bool {
        let tags = match self.permissions {
            PermissionSource::Stored => meta.user(&self.name).map_or(&[][..], |user| &user.tags),
            _ => &self.tags,
        };
        tags.iter().any(|own| own == tag)
    }

    /// Whether the identity depends on a stored user that no longer exists or accepts it, or has lost its name to one.
    pub fn is_deleted(&self, meta: &MetaMachine) -> bool {
        match self.source.is_external() {
            true => self.conflict_with(meta.user(&self.name)).is_some(),
            false => self.permissions == PermissionSource::Stored && meta.user(&self.name).is_none(),
        }
    }
}
