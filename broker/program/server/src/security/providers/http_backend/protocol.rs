//! The requests and responses of RabbitMQ's HTTP auth back end protocol.

use holdfast_access::{AccessQuery, AccessSubject, LoginAttempt, RequestedAccess};
use holdfast_admin::authentication_config::HttpBackend as Settings;
use url::form_urlencoded::byte_serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Endpoint {
    User,
    Vhost,
    Resource,
    Topic,
}

impl Endpoint {
    pub fn field(self) -> &'static str {
        match self {
            Self::User => "userUrl",
            Self::Vhost => "vhostUrl",
            Self::Resource => "resourceUrl",
            Self::Topic => "topicUrl",
        }
    }

    /// Empty if stored users have the permissions, in which case nobody asks.
    pub fn url(self, settings: &Settings) -> &str {
        let url = match self {
            Self::User => return &settings.user_url,
            Self::Vhost => &settings.vhost_url,
            Self::Resource => &settings.resource_url,
            Self::Topic => &settings.topic_url,
        };
        url.as_deref().unwrap_or_default()
    }
}

/// It has no `Debug`, so that a password cannot get into a log.
pub(super) struct Query {
    pub endpoint: Endpoint,
    pub form: String,
}

impl Query {
    fn new(endpoint: Endpoint, user: &str) -> Self {
        Self { endpoint, form: ["username="].into_iter().chain(byte_serialize(user.as_bytes())).collect() }
    }

    fn with(mut self, name: &str, value: impl AsRef<[u8]>) -> Self {
        self.form.extend(["&", name, "="].into_iter().chain(byte_serialize(value.as_ref())));
        self
    }

    fn with_optional(self, name: &str, value: Option<impl AsRef<[u8]>>) -> Self {
        value.into_iter().fold(self, |query, value| query.with(name, value))
    }

    pub fn of_login(LoginAttempt { name, password, origin, .. }: &LoginAttempt) -> Self {
        Self::new(Endpoint::User, name)
            .with_optional("password", password.as_ref())
            .with_optional("vhost", origin.vhost.as_ref())
            .with_optional("client_id", origin.client_id.as_ref())
    }

    pub fn of_access_query(
        AccessSubject { user, tags, origin }: &AccessSubject,
        AccessQuery { vhost, access }: &AccessQuery,
    ) -> Self {
        let client_id = origin.client_id.as_ref();
        let to = |endpoint| Self::new(endpoint, user).with("vhost", vhost).with("tags", tags.join(" "));
        match access {
            RequestedAccess::Enter => to(Endpoint::Vhost)
                .with("ip", origin.address.map(|ip| ip.to_canonical().to_string()).unwrap_or_default())
                .with_optional("client_id", client_id),
            RequestedAccess::Object { permission, kind, name } => to(Endpoint::Resource)
                .with("resource", kind.name())
                .with("name", name)
                .with("permission", permission.name())
                .with_optional("client_id", client_id),
            RequestedAccess::Topic { permission, exchange, key } => to(Endpoint::Topic)
                .with("resource", "topic")
                .with("name", exchange)
                .with("permission", permission.name())
                .with("routing_key", if client_id.is_some() { as_rabbitmq_maps_topics(key) } else { key.clone() })
                .with_optional("variable_map.client_id", client_id)
                .with("variable_map.username", user)
                .with("variable_map.vhost", vhost),
        }
    }
}

/// A dot in an MQTT topic is a slash in its routing key here, and stays a dot in RabbitMQ.
fn as_rabbitmq_maps_topics(key: &[u8]) -> Vec<u8> {
    key.iter().map(|byte| if *byte == b'/' { b'.' } else { *byte }).collect()
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Response {
    Allow { tags: Vec<String> },
    Deny,
}

impl Response {
    /// As in RabbitMQ, case does not matter, not even in tags.
    pub fn parse(body: &[u8]) -> Option<Self> {
        let text = String::from_utf8_lossy(body).to_lowercase();
        let mut words = text.split_whitespace();
        match words.next()? {
            "allow" => Some(Self::Allow { tags: words.map(str::to_owned).collect() }),
            "deny" => Some(Self::Deny),
            _ => None,
        }
    }
}
