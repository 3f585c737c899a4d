//! Decides whether a single member can enforce the authentication and the authorizer of a Kafka listener.

use super::Unusable;
use super::jaas::{Jaas, Passwords};
use super::properties::{Properties, Property, items};
use crate::single_node::env_vars::{MAX_BYTES, ROUTES};

const ACL_AUTHORIZERS: [&str; 3] = [
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
];
const PASSWORD_MECHANISMS: &str = "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512";
const JAAS_OPTION: &str = "-Djava.security.auth.login.config=";
/// Each start hashes their passwords.
const MAX_USERS: usize = 100;

#[derive(Clone)]
pub(super) struct Sasl {
    pub(super) mechanisms: Vec<String>,
    pub(super) users: Passwords,
}

pub(super) struct Authorizer {
    /// The setting that enables it.
    setting: String,
    pub(super) super_users: Vec<String>,
}

impl Authorizer {
    pub(super) fn of(properties: &mut Properties) -> Result<Option<Self>, Unusable> {
        let Some(Property { name, value, .. }) = properties.get("authorizer.class.name") else { return Ok(None) };
        if !ACL_AUTHORIZERS.contains(&value.as_str()) {
            return Err(Unusable(format!(
                "{name} names an authorizer that cannot run here: use {}",
                ACL_AUTHORIZERS[0]
            )));
        }
        // With the first, a resource's first ACL locks all others out. Here, an ACL only ever grants.
        let allows_all =
            properties.get("allow.everyone.if.no.acl.found").filter(|it| it.value.eq_ignore_ascii_case("true"));
        if let Some(other) = allows_all.or(properties.get("principal.builder.class")) {
            let remedy = format!("remove that, or remove {name} if you use no ACLs");
            return Err(Unusable(format!("the authorizer cannot be enforced with {}: {remedy}", other.name)));
        }
        let listed = properties.value("super.users").unwrap_or_default();
        let super_users = listed.split(';').filter_map(|it| it.trim().strip_prefix("User:")).map(Into::into).collect();
        Ok(Some(Self { setting: name, super_users }))
    }
}

/// `None` if Kafka would let everybody do everything at this listener.
pub(super) fn of(
    listener: &str,
    authorizer: Option<&Authorizer>,
    properties: &mut Properties,
) -> Result<Option<Sasl>, Unusable> {
    let map = properties.value("listener.security.protocol.map").unwrap_or_default().to_ascii_uppercase();
    let mapped = items(&map).filter_map(|it| it.split_once(':')).filter(|(name, _)| name.trim() == listener).last();
    match mapped.map_or(listener, |(_, protocol)| protocol.trim()) {
        "PLAINTEXT" => match authorizer.filter(|it| !it.super_users.iter().any(|user| user == "ANONYMOUS")) {
            Some(Authorizer { setting, .. }) => Err(Unusable(format!(
                "{setting} cannot be enforced for clients without a login: use SASL_PLAINTEXT, or remove it"
            ))),
            None => Ok(None),
        },
        "SASL_PLAINTEXT" => sasl(listener, properties).map(Some),
        "SSL" | "SASL_SSL" => Err(Unusable("it needs TLS, which a single member lacks: use SASL_PLAINTEXT".into())),
        _ => Err(Unusable("its security protocol is unknown: set it in KAFKA_LISTENER_SECURITY_PROTOCOL_MAP".into())),
    }
}

fn sasl(listener: &str, properties: &mut Properties) -> Result<Sasl, Unusable> {
    let (own, mut users) = (format!("listener.name.{listener}"), bitnami_users(properties)?);
    let enabled =
        properties.value(&format!("{own}.sasl.enabled.mechanisms")).or(properties.value("sasl.enabled.mechanisms"));
    let default = if users.is_empty() { "GSSAPI" } else { PASSWORD_MECHANISMS };
    let enabled = enabled.as_deref().unwrap_or(default).to_ascii_uppercase();
    let has_own_code = |mechanism: &str| {
        let handler = "sasl.server.callback.handler.class";
        [&format!("{own}.{mechanism}.{handler}"), handler].iter().any(|key| !properties.peek(key).is_empty())
    };
    let mechanisms: Vec<String> = items(PASSWORD_MECHANISMS)
        .filter(|known| items(&enabled).any(|it| it == *known) && !has_own_code(known))
        .map(Into::into)
        .collect();
    if mechanisms.is_empty() {
        return Err(Unusable(format!(
            "its SASL mechanisms {enabled:?} cannot be enforced: set KAFKA_SASL_ENABLED_MECHANISMS to any of \
             {PASSWORD_MECHANISMS}, without a callback handler"
        )));
    }
    if mechanisms.iter().any(|it| it == "PLAIN") {
        users.extend(jaas_users(listener, properties)?);
    }
    // Java would replace `${…}`. Taken literally, it would be a password that every reader of the file knows.
    let is_valid =
        |it: &str| (1..=MAX_BYTES).contains(&it.len()) && !it.contains(char::is_control) && !it.contains("${");
    let wrong =
        users.iter().find(|(user, password)| !is_valid(user) || !is_valid(password) || ROUTES.contains(&user.as_str()));
    match wrong {
        Some((user, _)) => Err(Unusable(format!(
            "its user {user:?} cannot be created: write a name and a password of 1 to {MAX_BYTES} bytes, without `${{`"
        ))),
        None if users.len() > MAX_USERS => Err(Unusable(format!("it has over {MAX_USERS} users: use definitions"))),
        None => Ok(Sasl { mechanisms, users }),
    }
}

fn bitnami_users(properties: &mut Properties) -> Result<Passwords, Unusable> {
    let [users, passwords] = ["client.users", "client.passwords"].map(|key| properties.value(key).unwrap_or_default());
    if items(&users).count() != items(&passwords).count() {
        return Err(Unusable("KAFKA_CLIENT_PASSWORDS must have one password for each of KAFKA_CLIENT_USERS".into()));
    }
    Ok(items(&users).map(Into::into).zip(items(&passwords).map(Into::into)).collect())
}

fn jaas_users(listener: &str, properties: &mut Properties) -> Result<Passwords, Unusable> {
    let parse = |text: &str, source: &str| {
        Jaas::parse(text).ok_or_else(|| Unusable(format!("{source} has a quote or a comment that does not end")))
    };
    if let Some(inline) = properties.get(&format!("listener.name.{listener}.plain.sasl.jaas.config")) {
        return Ok(parse(&inline.value, &inline.name)?.users());
    }
    let options = properties.value("opts").unwrap_or_default();
    let file = options.split_whitespace().rev().find_map(|option| option.trim_matches('"').strip_prefix(JAAS_OPTION));
    let Some(file) = file else { return Ok(Passwords::new()) };
    let text = std::fs::read_to_string(file)
        .map_err(|error| Unusable(format!("cannot read its JAAS file {file}: {error}: check the mount")))?;
    Ok(parse(&text, file)?.for_listener(listener).users())
}
