//! Reads the settings of RabbitMQ's protocol plugins, such as MQTT and STOMP, from `rabbitmq.conf`, and configures a
//! single-node broker's listeners to match.

use holdfast_server::config::listeners::{KINDS, ListenerConfig, ListenerKind};
use holdfast_server::fatal_error::Failure;

use super::conf_files::Conf;
use super::rabbitmq_conf_mapping::{Account, GUEST, Listener, http, name, switch, tcp};
use crate::rabbitmqctl::plugins::listeners_of;

pub(super) struct PluginListener {
    pub(super) kind: &'static ListenerKind,
    pub(super) at: Listener,
    pub(super) config: ListenerConfig,
}

/// The login of clients without credentials. They get in only while the user has this password.
#[derive(Clone)]
pub(super) struct Anonymous {
    pub(super) user: String,
    pub(super) password: String,
}

impl Anonymous {
    /// That of AMQP, and the default of the plugins.
    pub(super) fn of(conf: &mut Conf, account: &Account) -> Result<Option<Self>, Failure> {
        let guest = account.is_guest().then(|| Anonymous { user: GUEST.into(), password: GUEST.into() });
        Self::take(conf, "anonymous_login", guest)
    }

    fn take(conf: &mut Conf, prefix: &str, default: Option<Self>) -> Result<Option<Self>, Failure> {
        let Some(user) = name(conf, &format!("{prefix}_user"), &[])? else { return Ok(default) };
        let password = name(conf, &format!("{prefix}_pass"), &[])?.unwrap_or_else(|| GUEST.into());
        Ok((user != "none").then_some(Self { user, password }))
    }
}

/// The keys of plugins that are not enabled stay in `conf`.
pub(super) fn listeners(
    conf: &mut Conf,
    account: &Account,
    anonymous: Option<&Anonymous>,
) -> Result<Vec<PluginListener>, Failure> {
    let (plugins, mut all) = (std::mem::take(&mut conf.plugins), Vec::new());
    let enabled =
        |key| KINDS.iter().find(|it| it.key == key && plugins.iter().any(|it| listeners_of(it).contains(&key)));
    for (plugin, web_key) in [("mqtt", "webMqtt"), ("stomp", "webStomp")] {
        let Some(kind) = enabled(plugin) else { continue };
        let login = Anonymous::take(conf, &format!("{plugin}.default"), anonymous.cloned())?;
        let is_allowed = switch(conf, &format!("{plugin}.allow_anonymous"))? != Some(false);
        let (anonymous_user, anonymous_password) =
            login.filter(|_| is_allowed).map(|it| (it.user, it.password)).unzip();
        let vhost = name(conf, if plugin == "mqtt" { "mqtt.vhost" } else { "stomp.default_vhost" }, &[])?;
        let config = ListenerConfig {
            default_vhost: vhost.or_else(|| Some(account.vhost.clone())),
            anonymous_user,
            anonymous_password,
            ..if plugin == "mqtt" { of_sessions(conf)? } else { ListenerConfig::default() }
        };
        if let Some(kind) = enabled(web_key) {
            // Every path is served.
            name(conf, &format!("web_{plugin}.ws_path"), &[])?;
            let at = http(conf, &format!("web_{plugin}"), kind.port)?;
            all.push(PluginListener { kind, at, config: config.clone() });
        }
        let key = format!("{plugin}.listeners.tcp");
        if conf.take(&[&key], "none", |it| (it == "none").then_some(()))?.is_none() {
            all.push(PluginListener { kind, at: tcp(conf, &key, kind.port)?, config });
        }
    }
    Ok(all)
}

/// RabbitMQ has only the expiry.
fn of_sessions(conf: &mut Conf) -> Result<ListenerConfig, Failure> {
    let mut limit = |key| conf.take(&[key], "a number above 0", |text| text.parse().ok());
    Ok(ListenerConfig {
        max_offline_messages: limit("mqtt.max_offline_messages")?,
        max_offline_bytes: limit("mqtt.max_offline_bytes")?,
        keep_offline_qos0: switch(conf, "mqtt.keep_offline_qos0")?,
        max_session_expiry_seconds: session_expiry_s(conf)?,
        ..ListenerConfig::default()
    })
}

/// Before RabbitMQ 3.13, the key had another name and unit.
fn session_expiry_s(conf: &mut Conf) -> Result<Option<u32>, Failure> {
    let mut take = |key, per_second: u64| {
        conf.take(&[key], "a number, or infinity", |text| match text {
            "infinity" | "undefined" => Some(u32::MAX),
            _ => Some(u32::try_from(text.parse::<u64>().ok()? / per_second).unwrap_or(u32::MAX)),
        })
    };
    Ok(take("mqtt.max_session_expiry_interval_seconds", 1)?.or(take("mqtt.subscription_ttl", 1000)?))
}
