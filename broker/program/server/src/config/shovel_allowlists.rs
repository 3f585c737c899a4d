//! The allowlists that restrict which hosts shovels and federation links may connect to, and which local files they may
//! use.
//!
//! They form the `shovels` section of the broker's configuration. The files are named in a link's URIs.

use std::path::PathBuf;

use holdfast_shovel::egress_guard::{BadRule, Guard, Rule};
use serde::{Deserialize, Serialize};

use crate::config::archive::section_of;
use crate::config::parse_yaml::{ConfigError, Node};
use crate::config::{Config, Environment, Listen};
use crate::fatal_error::{ExitKind, Failure};

const VARIABLE: &str = "HOLDFAST_SHOVELS";
/// Where the operator mounts the Secrets.
const SECRETS_PATH: &str = "/etc/holdfast/shovels";

/// It should be the same on all members, since any of them may run a link.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ShovelsConfig {
    /// Hosts and ports that policymakers may name, and that even administrators may name only if they are listed.
    pub allow: Vec<String>,
    /// Folders in `secrets_path`, whose files URIs may name as `SECRET/KEY`.
    pub secret_names: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secrets_path: Option<PathBuf>,
}

impl ShovelsConfig {
    /// The section of a member without a file.
    pub fn of_environment(environment: Environment) -> Result<Option<Self>, Failure> {
        let checked = || {
            let section = Self::with_variable(None, environment)?;
            section.iter().try_for_each(|section| section.check(&Node::Nothing)).map(|()| section)
        };
        checked().map_err(|it| Failure::new(ExitKind::Config, it.problem, it.remedy))
    }

    /// Adds what the variable has to the section of the file.
    pub(super) fn with_variable(file: Option<Self>, environment: Environment) -> Result<Option<Self>, ConfigError> {
        let Some(more) = section_of::<Self>(VARIABLE, environment)? else { return Ok(file) };
        let file = file.unwrap_or_default();
        Ok(Some(Self {
            allow: [file.allow, more.allow].concat(),
            secret_names: [file.secret_names, more.secret_names].concat(),
            secrets_path: more.secrets_path.or(file.secrets_path),
        }))
    }

    pub(super) fn with_every_key() -> Self {
        Self { secrets_path: Some(PathBuf::new()), ..Self::default() }
    }

    pub(super) fn check(&self, keys: &Node) -> Result<(), ConfigError> {
        if let Some(error) = self.allow.iter().find_map(|entry| entry.parse::<Rule>().err()) {
            return Err(keys.error_at("shovels.allow", &error.to_string(), BadRule::ADVICE));
        }
        if let Some(name) = self.secret_names.iter().find(|it| it.is_empty() || it.starts_with('.') || it.contains('/'))
        {
            let remedy = "write the name of a folder in shovels.secretsPath";
            return Err(keys.error_at("shovels.secretNames", &format!("`{name}` is not a name"), remedy));
        }
        match self.secrets_path.as_ref().filter(|path| !path.is_absolute()) {
            Some(path) => Err(keys.error_at(
                "shovels.secretsPath",
                &format!("`{}` is not an absolute path", path.display()),
                &format!("write a directory such as {SECRETS_PATH}"),
            )),
            None => Ok(()),
        }
    }
}

impl Config {
    /// The guard of this member's links.
    pub fn guard(&self) -> Guard {
        let ShovelsConfig { allow, secret_names, secrets_path } = self.shovels.clone().unwrap_or_default();
        let port = |listen: Listen| listen.address().map(|address| address.port());
        let own = &self.listeners;
        let others = [own.peer, own.admin, own.http, self.management(), self.management_tls()];
        Guard {
            allow: allow.iter().filter_map(|entry| entry.parse().ok()).collect(),
            amqp_port: port(own.amqp).unwrap_or(5672),
            member_ports: others
                .into_iter()
                .filter_map(port)
                .chain(self.extra_listeners().map(|it| it.address.port()))
                .collect(),
            secrets_path: secrets_path.map_or(SECRETS_PATH.into(), |path| path.display().to_string()),
            secret_names,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(more: &str, variable: Option<&str>) -> Result<Config, ConfigError> {
        let text = "member: {name: m}\ndataDir: /d\nadvertise: {peer: 'm:1'}\ntls: {ca: a, cert: c, key: k}\n";
        Config::parse(&format!("{text}{more}\n"), &|key| variable.filter(|_| key == VARIABLE).map(Into::into))
    }

    #[test]
    fn the_variable_adds_to_the_file() {
        let file = "shovels: {allow: ['a:1'], secretNames: [x]}\nmanagement: {listen: 15672}";
        let guard = parse(file, Some(r#"{"allow": ["b:2"], "secretNames": ["y"]}"#)).unwrap().guard();
        assert_eq!(guard.allow, ["a:1".parse().unwrap(), "b:2".parse().unwrap()]);
        assert_eq!(guard.path_of("y/key").unwrap(), "/etc/holdfast/shovels/y/key");
        assert_eq!((guard.amqp_port, guard.member_ports), (5672, vec![5680, 5690, 15692, 15672]));
        assert!(!parse("", None).unwrap().to_yaml().contains("shovels"), "earlier releases refuse the key");
    }

    #[test]
    fn errors_name_the_key() {
        for (more, problem) in [
            ("shovels: {allow: ['amqp://a:1']}", "shovels.allow: \"amqp://a:1\" has a scheme"),
            ("shovels: {alow: []}", "unknown key `shovels.alow`"),
            ("shovels: {secretNames: ['../tls']}", "shovels.secretNames: `../tls` is not a name"),
            ("shovels: {secretsPath: here}", "shovels.secretsPath: `here` is not an absolute path"),
        ] {
            let complaint = parse(more, None).unwrap_err();
            assert!(complaint.problem.contains(problem) && complaint.line == Some(5), "{more}: {complaint}");
        }
        let failure = ShovelsConfig::of_environment(&|_| Some(r#"{"allow": ["a:0"]}"#.into())).unwrap_err();
        assert!(failure.problem.contains("\"a:0\" has no valid port"), "{failure}");
    }
}
