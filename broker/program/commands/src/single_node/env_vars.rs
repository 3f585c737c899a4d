//! Reads the environment variables of RabbitMQ's Docker image in single-node mode. Each variable is applied, rejected,
//! or ignored with a warning.

use std::collections::BTreeMap;
use std::ffi::OsString;

use holdfast_server::config::rabbitmq_compatibility;
use holdfast_server::fatal_error::{ExitKind, Failure};

use super::conf_files;

const USER: &str = "RABBITMQ_DEFAULT_USER";
const PASSWORD: &str = "RABBITMQ_DEFAULT_PASS";
const VHOST: &str = "RABBITMQ_DEFAULT_VHOST";
const PORT: &str = "RABBITMQ_NODE_PORT";

/// Routes of the management API, which cannot name a user.
pub(super) const ROUTES: [&str; 2] = ["bulk-delete", "without-permissions"];
/// The limit of AMQP for the name of a virtual host. It is ample for the other values.
pub(super) const MAX_BYTES: usize = 255;

const NO_TLS: &str = "remove it: a single member has no TLS; for TLS, use `holdfast-broker run --config`";
/// Beginnings of names that RabbitMQ's image refuses too, and what to do instead. A member that only warned of them
/// would be less protected than its user believes. All others must not stop the start.
const REFUSED: [(&str, &str); 5] = [
    ("RABBITMQ_DEFAULT_USER_FILE", "set RABBITMQ_DEFAULT_USER instead"),
    ("RABBITMQ_DEFAULT_PASS_FILE", "set RABBITMQ_DEFAULT_PASS instead"),
    ("RABBITMQ_SSL_", NO_TLS),
    ("RABBITMQ_MANAGEMENT_SSL_", NO_TLS),
    ("RABBITMQ_VM_MEMORY_HIGH_WATERMARK", "limit the container's memory instead: the watermark is 0.6 of that"),
];

pub(super) struct Variables {
    pub(super) user: Option<String>,
    pub(super) password: Option<String>,
    pub(super) vhost: Option<String>,
    pub(super) port: Option<u16>,
    /// They name variables, and never show a value.
    pub(super) warnings: Vec<String>,
}

impl Variables {
    pub(super) fn read(environment: impl Iterator<Item = (OsString, OsString)>) -> Result<Self, Failure> {
        let (mut given, mut unused, mut warnings) = (BTreeMap::new(), Vec::new(), Vec::new());
        for (name, value) in environment {
            let name = name.to_string_lossy().into_owned();
            let is_used = [USER, PASSWORD, VHOST, PORT].contains(&name.as_str());
            let refused = REFUSED.iter().find(|(beginning, _)| name.starts_with(beginning));
            match (is_used, value.is_empty(), refused) {
                _ if conf_files::VARIABLES.contains(&name.as_str()) || name == rabbitmq_compatibility::VARIABLE => {}
                // Compose writes an empty value for a variable that its own environment lacks.
                (true, true, _) => warnings.push(format!("{name} is empty, and counts as not set")),
                (true, false, _) => drop(given.insert(name.clone(), text(&name, value)?)),
                (false, false, Some((_, remedy))) => return Err(wrong(format!("{name} is not supported"), remedy)),
                (false, false, None) if name.to_ascii_uppercase().contains("RABBITMQ_") => unused.push(name),
                (false, ..) => {}
            }
        }
        if !unused.is_empty() {
            warnings.push(format!("these variables are not supported, and have no effect: {}", unused.join(", ")));
        }
        let port = given.remove(PORT).map(|text| port(&text)).transpose()?;
        let [user, password, vhost] = [USER, PASSWORD, VHOST].map(|name| given.remove(name));
        if user.as_deref().is_some_and(|user| ROUTES.contains(&user)) {
            return Err(wrong(format!("{USER} names a route of the management API"), "choose another name"));
        }
        Ok(Self { user, password, vhost, port, warnings })
    }
}

fn text(name: &str, value: OsString) -> Result<String, Failure> {
    let text = value.into_string().map_err(|_| wrong(format!("{name} is not UTF-8"), "write it in UTF-8"))?;
    if text.contains(char::is_control) {
        let remedy = "remove it; a file of variables with Windows line ends is a common cause";
        return Err(wrong(format!("{name} has a line end or another control character"), remedy));
    }
    match text.len() {
        ..=MAX_BYTES => Ok(text),
        bytes => Err(wrong(format!("{name} has {bytes} bytes"), &format!("write at most {MAX_BYTES}"))),
    }
}

fn port(text: &str) -> Result<u16, Failure> {
    let port = text.parse().ok().filter(|port| *port != 0);
    port.ok_or_else(|| wrong(format!("{PORT}: `{text}` is not a port"), "write a number from 1 to 65535"))
}

fn wrong(problem: String, remedy: &str) -> Failure {
    Failure::new(ExitKind::Config, problem, remedy)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::single_node::rabbitmq_conf_mapping::{Account, Listener, Settings};

    /// Reads variables such as `DEFAULT_USER=a`, which get `RABBITMQ_` in front.
    fn read(line: &str) -> Result<Settings, Failure> {
        let pairs = line.split(' ').filter_map(|pair| pair.split_once('='));
        let pairs = pairs.map(|(name, value)| (format!("RABBITMQ_{name}").into(), value.into()));
        Settings::of(Variables::read(pairs.chain([("PATH".into(), "/bin".into())]))?, conf_files::Conf::default(), None)
    }

    #[test]
    fn what_is_missing_or_empty_has_rabbitmqs_default_and_what_has_no_effect_is_named() {
        let cases = [
            ("", "guest guest / 5672", ""),
            ("DEFAULT_USER=a DEFAULT_PASS=b DEFAULT_VHOST=c NODE_PORT=1", "a b c 1", ""),
            ("DEFAULT_PASS=b", "guest b / 5672", ""),
            ("DEFAULT_USER=a", "a guest / 5672", "without RABBITMQ_DEFAULT_PASS"),
            ("DEFAULT_USER= DEFAULT_VHOST= NODE_PORT=", "guest guest / 5672", "RABBITMQ_DEFAULT_USER is empty"),
            ("SSL_KEYFILE= NODENAME=", "guest guest / 5672", ""),
            ("ERLANG_COOKIE=secret CONFIG_FILE=x LOGS=-", "guest guest / 5672", "_ERLANG_COOKIE, RABBITMQ_LOGS"),
            ("default_pass=secret", "guest guest / 5672", "no effect: RABBITMQ_default_pass"),
        ];
        for (line, expected, warning) in cases {
            let Settings {
                account: Account { user, password, vhost, .. }, amqp: Listener { port, .. }, warnings, ..
            } = read(line).unwrap();
            assert_eq!(format!("{user} {password} {vhost} {port}"), expected, "{line}");
            let said = warnings.concat();
            assert!(said.contains(warning) && said.is_empty() == warning.is_empty(), "{line}: {said}");
            assert!(!said.contains("secret"), "{said}");
        }
    }

    #[test]
    fn the_version_to_imitate_is_not_reported_as_unsupported() {
        let environment = [(rabbitmq_compatibility::VARIABLE.into(), "4.3".into())];
        assert_eq!(Variables::read(environment.into_iter()).unwrap().warnings, [""; 0]);
    }

    #[test]
    fn what_cannot_work_is_refused_by_name() {
        let cases = [
            ("DEFAULT_PASS_FILE=/run/secrets/p", "RABBITMQ_DEFAULT_PASS_FILE is not supported"),
            ("SSL_CERTFILE=c", "RABBITMQ_SSL_CERTFILE is not supported"),
            ("DEFAULT_PASS=secret\r", "RABBITMQ_DEFAULT_PASS has a line end"),
            (&format!("DEFAULT_VHOST={}", "v".repeat(256)), "RABBITMQ_DEFAULT_VHOST has 256 bytes"),
            ("DEFAULT_USER=bulk-delete", "names a route"),
            ("NODE_PORT=0", "is not a port"),
            ("NODE_PORT=amqp", "is not a port"),
        ];
        for (line, expected) in cases {
            let said = read(line).err().expect(line).to_string();
            assert!(said.contains(expected) && !said.contains("secret"), "{said}");
        }
    }
}
