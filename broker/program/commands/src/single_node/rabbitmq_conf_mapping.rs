//! Maps the keys of `rabbitmq.conf` to the settings of a single-node broker. Environment variables override the file,
//! as in RabbitMQ.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::num::NonZero;
use std::path::PathBuf;

use holdfast_machines::meta::Pattern;
use holdfast_server::fatal_error::Failure;

use super::conf_files::{Conf, LOAD_DEFINITIONS};
use super::env_vars::{MAX_BYTES, ROUTES, Variables};
use super::plugin_listeners::{self, Anonymous, PluginListener};
use crate::rabbitmqctl::mutating_commands::size_bytes;

pub(super) const GUEST: &str = "guest";
/// Keys with the value that describes what a single member does anyway.
const ALREADY_SO: [(&str, &str); 6] = [
    ("definitions.import_backend", "local_filesystem"),
    ("log.console", "true"),
    ("loopback_users", "none"),
    ("loopback_users.guest", "false"),
    ("management.listener.ssl", "false"),
    ("mqtt.exchange", "amq.topic"),
];

/// The first user and virtual host.
pub(super) struct Account {
    pub(super) user: String,
    pub(super) password: String,
    pub(super) vhost: String,
    /// False if these three are defaults.
    pub(super) is_given: bool,
    pub(super) tags: BTreeSet<String>,
    /// The patterns for configure, write and read.
    pub(super) permissions: [String; 3],
}

impl Account {
    /// Whether this is the login that everybody knows.
    pub(super) fn is_guest(&self) -> bool {
        self.user == GUEST && self.password == GUEST
    }
}

#[derive(Clone, Copy)]
pub(super) struct Listener {
    pub(super) ip: Option<IpAddr>,
    pub(super) port: u16,
}

pub(super) struct Settings {
    pub(super) account: Account,
    pub(super) anonymous: Option<Anonymous>,
    pub(super) amqp: Listener,
    pub(super) management: Listener,
    pub(super) metrics: Listener,
    pub(super) plugins: Vec<PluginListener>,
    pub(super) definitions: Vec<PathBuf>,
    pub(super) cluster_name: Option<String>,
    pub(super) memory_high_watermark_bytes: Option<u64>,
    pub(super) disk_free_limit_bytes: Option<u64>,
    pub(super) warnings: Vec<String>,
}

impl Settings {
    /// Relative limits refer to `memory_bytes`.
    pub(super) fn of(mut variables: Variables, mut conf: Conf, memory_bytes: Option<u64>) -> Result<Self, Failure> {
        ALREADY_SO.iter().for_each(|(key, value)| conf.accept(key, value));
        let mut definitions = Vec::new();
        for key in [LOAD_DEFINITIONS, "definitions.local.path", "management.load_definitions"] {
            definitions.extend(conf.take(&[key], "a path", |path| Some(PathBuf::from(path.trim_matches('"'))))?);
        }
        definitions.dedup();
        let amqp = tcp(&mut conf, "listeners.tcp", 5672)?;
        if !conf.keys_with("listeners.ssl.").is_empty() {
            variables.warnings.push("rabbitmq.conf asks for TLS, but a single member serves only without TLS".into());
        }
        let account = account(&mut variables, &mut conf)?;
        let anonymous = Anonymous::of(&mut conf, &account)?;
        Ok(Self {
            amqp: Listener { port: variables.port.unwrap_or(amqp.port), ..amqp },
            management: http(&mut conf, "management", 15672)?,
            metrics: http(&mut conf, "prometheus", 15692)?,
            plugins: plugin_listeners::listeners(&mut conf, &account, anonymous.as_ref())?,
            anonymous,
            account,
            definitions,
            cluster_name: name(&mut conf, "cluster_name", &[])?,
            memory_high_watermark_bytes: size(&mut conf, "vm_memory_high_watermark", memory_bytes)?,
            disk_free_limit_bytes: size(&mut conf, "disk_free_limit", memory_bytes)?,
            warnings: [variables.warnings, conf.into_warnings()].concat(),
        })
    }
}

fn account(variables: &mut Variables, conf: &mut Conf) -> Result<Account, Failure> {
    let user = variables.user.take().or(name(conf, "default_user", &ROUTES)?);
    let password = variables.password.take().or(name(conf, "default_pass", &[])?);
    let vhost = variables.vhost.take().or(name(conf, "default_vhost", &[])?);
    if user.is_some() && password.is_none() {
        let warning = "the default user is set without RABBITMQ_DEFAULT_PASS or default_pass, whose default is `guest`";
        variables.warnings.push(warning.into());
    }
    let (prefix, mut tags) = ("default_user_tags.", BTreeSet::new());
    let keys = conf.keys_with(prefix);
    for key in &keys {
        if switch(conf, key)? == Some(true) {
            tags.insert(key[prefix.len()..].to_owned());
        }
    }
    tags.extend(keys.is_empty().then(|| "administrator".to_owned()));
    let [configure, write, read] = ["configure", "write", "read"].map(|kind| {
        let pattern = |text: &str| Pattern::bounded(text).ok().map(|_| text.to_owned());
        conf.take(&[&format!("default_permissions.{kind}")], "a regular expression", pattern)
    });
    Ok(Account {
        is_given: user.is_some() || password.is_some() || vhost.is_some(),
        user: user.unwrap_or_else(|| GUEST.into()),
        password: password.unwrap_or_else(|| GUEST.into()),
        vhost: vhost.unwrap_or_else(|| "/".into()),
        tags,
        permissions: [configure?, write?, read?].map(|pattern| pattern.unwrap_or_else(|| ".*".into())),
    })
}

pub(super) fn switch(conf: &mut Conf, key: &str) -> Result<Option<bool>, Failure> {
    conf.take(&[key], "true or false", |it| it.to_ascii_lowercase().parse().ok())
}

pub(super) fn name(conf: &mut Conf, key: &str, reserved: &[&str]) -> Result<Option<String>, Failure> {
    let is_valid =
        |text: &str| text.len() <= MAX_BYTES && !text.contains(char::is_control) && !reserved.contains(&text);
    conf.take(&[key], &format!("another text, of 1 to {MAX_BYTES} bytes"), |it| is_valid(it).then(|| it.to_owned()))
}

fn port(text: &str) -> Option<u16> {
    text.parse().ok().map(NonZero::<u16>::get)
}

/// A member has one listener for a protocol: that named `default`, or else the first.
pub(super) fn tcp(conf: &mut Conf, key: &str, default: u16) -> Result<Listener, Failure> {
    let first = conf.keys_with(&format!("{key}.")).into_iter().next().unwrap_or_default();
    let parse = |text: &str| match text.rsplit_once(':') {
        Some((ip, number)) => {
            Some(Listener { ip: Some(ip.trim_matches(['[', ']']).parse().ok()?), port: port(number)? })
        }
        None => Some(Listener { ip: None, port: port(text)? }),
    };
    let found = conf.take(&[&format!("{key}.default"), &first], "a port, or IP:PORT", parse)?;
    Ok(found.unwrap_or(Listener { ip: None, port: default }))
}

pub(super) fn http(conf: &mut Conf, plugin: &str, default: u16) -> Result<Listener, Failure> {
    let key = |rest: &str| format!("{plugin}.{rest}");
    Ok(Listener {
        ip: conf.take(&[&key("tcp.ip"), &key("listener.ip")], "an IP address", |it| it.parse().ok())?,
        port: conf.take(&[&key("tcp.port"), &key("listener.port")], "a port from 1 to 65535", port)?.unwrap_or(default),
    })
}

/// The absolute limit wins over the relative one.
fn size(conf: &mut Conf, key: &str, memory_bytes: Option<u64>) -> Result<Option<u64>, Failure> {
    let mut bytes = conf.take(&[&format!("{key}.absolute")], "a size such as 2GB", size_bytes)?;
    if let (None, Some(memory)) = (bytes, memory_bytes) {
        let part = |text: &str| text.parse::<f64>().ok().filter(|part| part.is_finite() && *part >= 0.0);
        let part = conf.take(&[&format!("{key}.relative")], "a number such as 0.6", part)?;
        bytes = part.map(|part| (memory as f64 * part) as u64);
    }
    // A watermark of 0 blocks all publishers in RabbitMQ, and would mean no watermark here.
    Ok(bytes.map(|bytes| bytes.max(1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Settings, Failure> {
        let mut conf = Conf::default();
        conf.add("f", text, &|name| (name == "TEAM").then(|| "shop".to_owned()))?;
        let variables = Variables::read([("RABBITMQ_DEFAULT_VHOST".into(), "wins".into())].into_iter())?;
        Settings::of(variables, conf, Some(1000))
    }

    #[test]
    fn each_key_works_or_is_named() {
        let text = "default_user = $(TEAM)-1\n default_pass = 'a#b=c' # d\n default_vhost = loses
            default_user_tags.monitoring = true\n default_user_tags.administrator = false
            default_permissions.write = ^a\n listeners.tcp.1 = ::1:1\n listeners.tcp.2 = 2\n management.listener.port = 3
            vm_memory_high_watermark.relative = 0.5\n disk_free_limit.absolute = 2GB\n loopback_users = none
            loopback_users.guest = true\n heartbeat = $(UNSET)\n ssl_options.password = secret";
        let found = read(text).unwrap();
        let Account { user, password, vhost, tags, permissions, .. } = found.account;
        assert_eq!([user, password, vhost], ["shop-1", "a#b=c", "wins"]);
        assert_eq!(format!("{tags:?} {permissions:?}"), r#"{"monitoring"} [".*", "^a", ".*"]"#);
        assert_eq!((found.amqp.ip, found.amqp.port, found.management.port), ("::1".parse().ok(), 1, 3));
        assert_eq!((found.memory_high_watermark_bytes, found.disk_free_limit_bytes), (Some(500), Some(2_000_000_000)));
        let unused = "heartbeat, listeners.tcp.2, loopback_users.guest, ssl_options.password";
        assert_eq!(found.warnings, [format!("these keys of rabbitmq.conf have no effect: {unused}")]);
        assert!(read("auth_oauth2.issuer = x").unwrap().warnings.concat().contains("HOLDFAST_AUTHENTICATION"));
    }

    #[test]
    fn a_mistake_is_named_with_its_line_and_without_its_value() {
        let cases = [
            ("\r\ndefault_pass: secret=", "f, line 2 is not a setting"),
            ("default_pass = secret$(UNSET)", "the variable UNSET is not set"),
            ("default_pass = #secret", "default_pass has no valid value"),
            ("listeners.tcp.default = secret", "line 1: listeners.tcp.default"),
            ("default_permissions.read = (", "regular expression"),
            ("vm_memory_high_watermark.relative = 0,6", "such as 0.6"),
        ];
        for (text, expected) in cases {
            let said = read(text).err().expect(text).to_string();
            assert!(said.contains(expected) && !said.contains("secret"), "{said}");
        }
    }
}
