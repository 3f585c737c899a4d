//! Applies the `KAFKA_*` variables of Kafka's images to a single member.
//!
//! None of them stops the start, since a file of variables is often shared with clients and other brokers. A listener
//! whose protection is in doubt stays closed instead.
//!
//! - `properties`: where the settings come from.
//! - `listeners`, `protection`, `jaas`: the listeners' addresses, who may use them, and their users.
//! - `limits_and_defaults`: the numbers.
//! - `users_and_topics`: what each start creates.

pub(crate) mod jaas;
mod limits_and_defaults;
mod listeners;
pub(crate) mod properties;
mod protection;
mod users_and_topics;

use std::net::{SocketAddr, TcpListener};

use holdfast_admin::authentication_config::Scram;
use holdfast_engine::SaslRules;
use holdfast_server::config::listeners::{KAFKA, ListenerConfig};
use holdfast_server::config::{Config, Listen};
use holdfast_server::network::listen::client_listeners;

use super::kafka_listener::OwnListener;
use super::rabbitmq_conf_mapping::GUEST;
use jaas::Passwords;
use properties::{Properties, items};
use protection::{Authorizer, Sasl};
use users_and_topics::UsersAndTopics;

/// Why a listener stays closed, and what to do. It never shows a password.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
struct Unusable(String);

/// A listener that can be opened.
struct Planned {
    config: ListenerConfig,
    sasl: Option<Sasl>,
}

#[derive(Default)]
pub(super) struct KafkaSettings {
    pub(super) objects: UsersAndTopics,
    /// Whether a listener that the settings declare is open.
    pub(super) replaces_kafka: bool,
    errors: Vec<String>,
    warnings: Vec<String>,
}

/// The first of Kafka's data directories.
pub(super) fn log_dir() -> Option<String> {
    let properties = Properties::of_environment();
    items(properties.peek("log.dirs")).chain(items(properties.peek("log.dir"))).next().map(Into::into)
}

impl KafkaSettings {
    /// Gives `config` its Kafka listeners, and reports problems to the log and the console.
    pub(super) fn apply(own: OwnListener, is_in_image: bool, config: &mut Config) -> Self {
        let (mut settings, mut properties) = (Self::default(), Properties::of_environment());
        if is_in_image {
            properties.add_mounted_files();
        }
        // `log_dir` has used them.
        properties.get("log.dirs").or_else(|| properties.get("log.dir"));
        if !own.is_turned_off {
            limits_and_defaults::apply(&mut properties, config, &mut settings.warnings);
            settings.objects.vhost = own.config.default_vhost.clone().unwrap_or_else(|| "/".into());
            settings.objects.topics = properties.value("create.topics").unwrap_or_default();
            match settings.plan(&own, &mut properties, config) {
                Ok(planned) => settings.open(planned, config),
                Err(why) => settings.errors.push(format!("all Kafka listeners stay closed: {why}")),
            }
        }
        settings.objects.may_lack_users = own.is_turned_off || !settings.errors.is_empty();
        settings.report(&properties, config);
        settings
    }

    fn plan(
        &mut self,
        own: &OwnListener,
        properties: &mut Properties,
        config: &Config,
    ) -> Result<Vec<Planned>, Unusable> {
        properties.doubt.take().map_or(Ok(()), Err)?;
        let (declared, authorizer) = (listeners::declared(properties)?, Authorizer::of(properties)?);
        self.objects.super_users = authorizer.as_ref().map(|it| it.super_users.clone());
        let Some(declared) = declared else {
            let name = if properties.peek("client.users").is_empty() { "PLAINTEXT" } else { "SASL_PLAINTEXT" };
            let sasl = protection::of(name, authorizer.as_ref(), properties)?;
            return Ok(vec![self.admit(own.config.clone(), sasl)?]);
        };
        let protections: Vec<_> =
            declared.iter().map(|it| protection::of(&it.bound.name, authorizer.as_ref(), properties)).collect();
        let mut taken: Vec<u16> = client_listeners(config).iter().map(|(_, address)| address.port()).collect();
        taken
            .extend([config.listeners.http, config.listeners.admin].iter().filter_map(|it| Some(it.address()?.port())));
        let mut planned = Vec::new();
        if let Some(port) = own.chosen_port {
            // It replaces the listener on its port. On another port, it must be no way around any of them.
            let same = declared.iter().position(|it| it.bound.port.get() == port).map(|at| &protections[at]);
            let strictest = protections.iter().max_by_key(|it| (it.is_err(), matches!(it, Ok(Some(_)))));
            match same.or(strictest).cloned().unwrap_or(Ok(None)).and_then(|sasl| self.admit(own.config.clone(), sasl))
            {
                Ok(listener) => planned.push(listener),
                Err(why) => self.errors.push(format!("the Kafka listener on port {port} stays closed: {why}")),
            }
        }
        for (it, protection) in
            declared.iter().zip(protections).filter(|(it, _)| Some(it.bound.port.get()) != own.chosen_port)
        {
            let listener = protection.and_then(|sasl| {
                let config = ListenerConfig {
                    listen: Some(Listen::At(reserve(it.bound.resolve(own.ip)?, &mut taken)?)),
                    advertised_address: it.advertised.host.clone(),
                    advertised_port: Some(it.advertised.port),
                    direct_networks: Default::default(),
                    ..own.config.clone()
                };
                self.admit(config, sasl)
            });
            match listener {
                Ok(listener) => planned.push(listener),
                Err(why) => self.errors.push(format!("the Kafka listener {} stays closed: {why}", it.bound.name)),
            }
        }
        self.replaces_kafka = !planned.is_empty();
        Ok(planned)
    }

    /// Adds the listener's users to those of the member, where a name has only one password.
    fn admit(&mut self, config: ListenerConfig, sasl: Option<Sasl>) -> Result<Planned, Unusable> {
        let mut users: Passwords = sasl.as_ref().map(|it| it.users.clone()).unwrap_or_default();
        if users.remove(GUEST).is_some() {
            self.warnings.push("a Kafka listener with SASL never admits `guest`: give that user another name".into());
        }
        let known = &mut self.objects.users;
        if let Some((user, _)) = users.iter().find(|(user, own)| known.get(*user).is_some_and(|other| other != *own)) {
            return Err(Unusable(format!("its user {user:?} has another password at another listener: use one")));
        }
        known.extend(users);
        Ok(Planned { config, sasl })
    }

    fn open(&mut self, planned: Vec<Planned>, config: &mut Config) {
        if planned.iter().any(|it| it.sasl.is_some() && it.config.anonymous_password.as_deref() == Some(GUEST)) {
            let warning = "Kafka's listeners with SASL do not admit `guest`, but AMQP and the console do: to protect \
                           them too, start with RABBITMQ_DEFAULT_USER, RABBITMQ_DEFAULT_PASS and an empty volume";
            self.warnings.push(warning.into());
        }
        for Planned { config: mut listener, sasl } in planned {
            if let Some(Sasl { mechanisms, users }) = sasl {
                if mechanisms.iter().any(|it| it.starts_with("SCRAM")) {
                    config.authentication.get_or_insert_default().scram.get_or_insert(Scram { enabled: true });
                }
                let of_others = self.objects.users.keys().filter(|user| !users.contains_key(*user)).cloned();
                listener.sasl =
                    Some(SaslRules { mechanisms, excluded_users: of_others.chain([GUEST.into()]).collect() });
                (listener.anonymous_user, listener.anonymous_password) = (None, None);
            }
            match config.listener(&KAFKA) {
                None => config.set_listener(&KAFKA, listener),
                Some(_) => config.clients.get_or_insert_default().further_kafka_listeners.push(listener),
            }
        }
    }

    fn report(&mut self, properties: &Properties, config: &mut Config) {
        let is_replicated = |key: &&str| properties.peek(key).parse().is_ok_and(|factor: u32| factor > 1);
        if items(properties.peek("controller.quorum.voters")).count() > 1
            || ["default.replication.factor", "offsets.topic.replication.factor"].iter().any(is_replicated)
        {
            let warning = "Kafka's settings describe several brokers, but single members share no data: keep one of \
                           them, and give clients only its address";
            self.warnings.push(warning.into());
        }
        for name in self.objects.super_users.iter().flatten().filter(|it| !self.objects.users.contains_key(*it)) {
            tracing::warn!(
                "KAFKA_SUPER_USERS has no effect on {name:?}, since no open listener defines that user: give it \
                 permissions and the tag `administrator` yourself"
            );
        }
        let unused = properties.unused();
        if !unused.is_empty() {
            tracing::warn!("these settings of Kafka have no effect: {}", unused.join(", "));
        }
        self.errors.iter().for_each(|error| tracing::error!("{error}"));
        self.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        if let Some(management) = &mut config.management {
            management.console_warnings.extend(self.errors.iter().chain(&self.warnings).cloned());
        }
    }
}

/// Checks that the member will be able to listen there.
fn reserve(address: SocketAddr, taken: &mut Vec<u16>) -> Result<SocketAddr, Unusable> {
    if taken.contains(&address.port()) {
        return Err(Unusable(format!("another listener has port {}: choose another one", address.port())));
    }
    // Without IPv6, the member takes `0.0.0.0` for `[::]`.
    let probed = if address.ip().is_unspecified() { ([0; 4], address.port()).into() } else { address };
    TcpListener::bind(probed)
        .map_err(|error| Unusable(format!("cannot listen on {probed}: {error}: choose another address")))?;
    taken.push(address.port());
    Ok(address)
}
