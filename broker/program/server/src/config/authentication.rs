//! The configuration section `authentication`, which sets up identity providers and SCRAM.
//!
//! An environment variable can replace the whole section.

use std::time::Duration;

use holdfast_admin::authentication_config::{
    Authentication, EXTENDED_VARIABLE, HTTP_TIMEOUT_VARIABLE, HttpBackend, Ldap, Scram, ServiceAccounts, VARIABLE,
};
use holdfast_engine::MemberConfig;

use crate::config::archive::section_of;
use crate::config::parse_yaml::{ConfigError, Node};
use crate::config::{Config, Environment};
use crate::fatal_error::{ExitKind, Failure};

/// The section of a member without a file.
pub fn of_environment(environment: Environment) -> Result<Option<Authentication>, Failure> {
    checked(None, &Node::Nothing, environment).map_err(|it| Failure::new(ExitKind::Config, it.problem, it.remedy))
}

pub(super) fn checked(
    of_file: Option<Authentication>,
    keys: &Node,
    environment: Environment,
) -> Result<Option<Authentication>, ConfigError> {
    let mut section: Option<Authentication> =
        section_of(EXTENDED_VARIABLE, environment)?.or(section_of(VARIABLE, environment)?).or(of_file);
    if let Some(http) = section.as_mut().and_then(|it| it.http.as_mut()) {
        http.timeout_seconds = section_of(HTTP_TIMEOUT_VARIABLE, environment)?.or(http.timeout_seconds);
    }
    let checked = section.iter().try_for_each(Authentication::check);
    checked.map(|()| section).map_err(|it| keys.error_at(&it.key, &it.problem, &it.remedy))
}

pub(super) fn with_every_key() -> Authentication {
    let (service_accounts, ldap) = (Some(ServiceAccounts::default()), Some(Ldap::default()));
    Authentication {
        issuers: Vec::new(),
        service_accounts,
        ldap,
        http: Some(HttpBackend::default()),
        scram: Some(Scram::default()),
    }
}

impl Config {
    pub fn offers_scram(&self) -> bool {
        self.authentication.as_ref().and_then(|it| it.scram.as_ref()).is_some_and(|scram| scram.enabled)
    }

    pub(crate) fn has_password_provider(&self) -> bool {
        self.authentication.as_ref().is_some_and(|it| it.ldap.is_some() || it.http.is_some())
    }

    /// A login takes two requests to the HTTP back end.
    pub(crate) fn login_timeout(&self) -> Duration {
        let http = self.authentication.as_ref().and_then(|it| it.http.as_ref());
        MemberConfig::default().login_timeout.max(http.map_or(Duration::ZERO, |it| 2 * it.timeout()))
    }

    pub fn accepts_tokens(&self) -> bool {
        self.authentication.as_ref().is_some_and(Authentication::accepts_tokens)
    }
}
