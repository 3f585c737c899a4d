//! The section `authentication` of a broker's configuration. The operator writes it, and checks it with the same code
//! as the broker.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use http::Uri;
use serde::{Deserialize, Serialize};

/// The environment variable with the section as JSON.
pub const VARIABLE: &str = "HOLDFAST_AUTHENTICATION";
/// What a broker lists in its health if it knows the section.
pub const FEATURE: &str = "authentication";
/// Replaces [`VARIABLE`]. An older broker does not start with an unknown field there, and ignores this variable.
pub const EXTENDED_VARIABLE: &str = "HOLDFAST_AUTHENTICATION_EXTENDED";
/// What a broker lists if it knows that variable, and the alternative names of certificates.
pub const EXTENDED_FEATURE: &str = "extendedAuthentication";
/// Replaces `http.timeoutSeconds`, with which an older broker would not start.
pub const HTTP_TIMEOUT_VARIABLE: &str = "HOLDFAST_AUTHENTICATION_HTTP_TIMEOUT_SECONDS";
/// What a broker lists if it knows that variable.
pub const HTTP_TIMEOUT_FEATURE: &str = "httpBackendTimeout";
const MAX_TIMEOUT_SECONDS: u32 = 60;
const MAX_GROUP_DEPTH: u32 = 10;
const MAX_CACHE_SECONDS: u32 = 86_400;
/// The placeholder in `userDnPattern` and `userBindPattern`.
pub const USERNAME: &str = "${username}";

/// The parameters of an authorization request that the member sets.
const OWN_PARAMETERS: [&str; 8] = [
    "client_id",
    "code_challenge",
    "code_challenge_method",
    "redirect_uri",
    "response_mode",
    "response_type",
    "scope",
    "state",
];

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Authentication {
    pub issuers: Vec<Issuer>,
    pub service_accounts: Option<ServiceAccounts>,
    pub ldap: Option<Ldap>,
    pub http: Option<HttpBackend>,
    pub scram: Option<Scram>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scram {
    pub enabled: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct HttpBackend {
    pub user_url: String,
    /// Without these three, stored users have the permissions.
    pub vhost_url: Option<String>,
    pub resource_url: Option<String>,
    pub topic_url: Option<String>,
    pub method: HttpMethod,
    pub cache_seconds: Option<u32>,
    pub timeout_seconds: Option<u32>,
    pub ca_file: Option<PathBuf>,
    pub client_cert_file: Option<PathBuf>,
    pub client_key_file: Option<PathBuf>,
    /// For HTTP basic authentication.
    pub username_file: Option<PathBuf>,
    pub password_file: Option<PathBuf>,
}

/// The default is RabbitMQ's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum HttpMethod {
    #[default]
    #[serde(alias = "get")]
    Get,
    #[serde(alias = "post")]
    Post,
}

/// Only claims that say whom a token is for, so that no setting turns the check off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AudienceClaim {
    #[default]
    Aud,
    ClientId,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Issuer {
    pub url: String,
    pub audience: String,
    pub additional_audiences: Vec<String>,
    pub audience_claim: AudienceClaim,
    pub discovery_url: Option<String>,
    pub jwks_url: Option<String>,
    pub keys_file: Option<PathBuf>,
    pub ca_file: Option<PathBuf>,
    pub username_claims: Vec<String>,
    pub rights: PermissionsFrom,
    pub scope_prefix: Option<String>,
    pub scope_claims: Vec<String>,
    pub scope_aliases: BTreeMap<String, Vec<String>>,
    pub on_expiry: OnExpiry,
    pub console: Option<ConsoleClient>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PermissionsFrom {
    #[default]
    #[serde(alias = "scopes")]
    Scopes,
    #[serde(alias = "stored")]
    Stored,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnExpiry {
    #[default]
    #[serde(alias = "close")]
    Close,
    #[serde(alias = "keep")]
    Keep,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ConsoleClient {
    pub client_id: String,
    pub client_secret_file: Option<PathBuf>,
    pub label: Option<String>,
    pub scopes: Vec<String>,
    pub parameters: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ServiceAccounts {
    pub audience: String,
    /// The API server's JSON Web Key Set, with the additional field `issuer`.
    pub keys_file: PathBuf,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Ldap {
    pub urls: Vec<String>,
    /// `ldap://` without StartTLS.
    pub insecure: bool,
    pub ca_file: Option<PathBuf>,
    pub bind_username_file: Option<PathBuf>,
    pub bind_password_file: Option<PathBuf>,
    pub user_dn_pattern: Option<String>,
    pub user_bind_pattern: Option<String>,
    pub user_search: Option<LdapSearch>,
    pub group_search: Option<LdapSearch>,
    pub nested_group_depth: u32,
    pub groups: BTreeMap<String, Vec<String>>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LdapSearch {
    pub base: String,
    pub attribute: String,
}

/// A setting that cannot work.
#[derive(Debug)]
pub struct InvalidSetting {
    pub key: String,
    pub problem: String,
    pub remedy: String,
}

type Checked = Result<(), InvalidSetting>;

fn need(is_valid: bool, key: &str, problem: &str, remedy: &str) -> Checked {
    is_valid.then_some(()).ok_or_else(|| InvalidSetting {
        key: key.into(),
        problem: problem.into(),
        remedy: remedy.into(),
    })
}

fn below(section: &str, checked: Checked) -> Checked {
    checked.map_err(|it| InvalidSetting { key: format!("authentication.{section}.{}", it.key), ..it })
}

/// Parses a URL with this scheme and a host, and without credentials.
pub fn url_with_scheme(scheme: &str, text: &str) -> Option<Uri> {
    let url: Uri = text.parse().ok()?;
    let (authority, host) = (url.authority()?.as_str(), url.host()?);
    let is_plain = !host.is_empty() && !authority.contains('@') && (authority == host || url.port_u16().is_some());
    (is_plain && url.scheme_str()?.eq_ignore_ascii_case(scheme)).then_some(url)
}

fn check_scopes(key: &str, lists: &BTreeMap<String, Vec<String>>, prefix: &str) -> Checked {
    lists.values().flatten().try_for_each(|scope| {
        let is_valid = match scope.strip_prefix(prefix).and_then(|it| it.split_once(':')) {
            Some(("tag", tag)) => !tag.is_empty(),
            Some(("configure" | "write" | "read", patterns)) => {
                matches!(patterns.split('/').count(), 2 | 3) && !patterns.starts_with('/')
            }
            _ => false,
        };
        let remedy = format!(
            "write one scope per entry, such as {prefix}tag:management or {prefix}read:VHOST/NAME, with %2F for a slash in a name"
        );
        need(is_valid && !scope.contains(char::is_whitespace), key, &format!("has {scope:?}, which is not a scope"), &remedy)
    })
}

impl Authentication {
    pub fn accepts_tokens(&self) -> bool {
        !self.issuers.is_empty() || self.service_accounts.is_some()
    }

    pub fn check(&self) -> Checked {
        for (number, issuer) in self.issuers.iter().enumerate() {
            let is_first = self.issuers[..number].iter().all(|other| other.url != issuer.url);
            let unique = need(is_first, "url", "is listed twice", "keep one entry for each issuer");
            below(&format!("issuers[{number}]"), issuer.check().and(unique))?;
        }
        let is_own = self.service_accounts.as_ref().is_none_or(|it| it.audience.starts_with("holdfast:"));
        let remedy = "write holdfast:NAMESPACE/CLUSTER, and never the API server's audience";
        below("serviceAccounts", need(is_own, "audience", "does not begin with `holdfast:`", remedy))?;
        let is_ambiguous = self.http.is_some() && self.issuers.iter().any(|issuer| issuer.url == "http");
        below("issuers", need(!is_ambiguous, "url", "is `http`, like the HTTP back end", "rename that issuer"))?;
        below("http", self.http.as_ref().map_or(Ok(()), HttpBackend::check))?;
        below("ldap", self.ldap.as_ref().map_or(Ok(()), Ldap::check))
    }
}

impl HttpBackend {
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout_seconds.unwrap_or(5).into())
    }

    pub fn cached_for(&self) -> Duration {
        Duration::from_secs(self.cache_seconds.unwrap_or(15).into())
    }

    fn check(&self) -> Checked {
        let further =
            [("vhostUrl", &self.vhost_url), ("resourceUrl", &self.resource_url), ("topicUrl", &self.topic_url)];
        let mut urls = vec![("userUrl", &self.user_url)];
        urls.extend(further.iter().filter_map(|(key, url)| Some((*key, url.as_ref()?))));
        for (key, url) in &urls {
            let is_valid = ["http", "https"].iter().any(|scheme| url_with_scheme(scheme, url).is_some());
            let remedy = "write one such as https://auth.shop.svc/user, without a password or a fragment";
            need(is_valid && !url.contains('#'), key, "is not an HTTP or HTTPS URL", remedy)?;
        }
        for (key, url) in further {
            let remedy = "set vhostUrl, resourceUrl and topicUrl, or none of them if stored users have the permissions";
            need(url.is_some() || urls.len() == 1, key, "is missing", remedy)?;
        }
        let has_tls = url_with_scheme("https", &self.user_url).is_some();
        let needs_tls = self.ca_file.is_some() || self.client_cert_file.is_some();
        need(has_tls || !needs_tls, "userUrl", "has no TLS, so certificates have no effect", "write https://")?;
        let remedy = format!("set at most {MAX_CACHE_SECONDS}");
        need(self.cache_seconds <= Some(MAX_CACHE_SECONDS), "cacheSeconds", "is more than a day", &remedy)?;
        let is_in_range = self.timeout_seconds.is_none_or(|it| (1..=MAX_TIMEOUT_SECONDS).contains(&it));
        need(is_in_range, "timeoutSeconds", "is out of range", &format!("set 1 to {MAX_TIMEOUT_SECONDS}"))?;
        let is_pair = self.client_cert_file.is_some() == self.client_key_file.is_some();
        need(is_pair, "clientKeyFile", "and clientCertFile must be set together", "set both")?;
        let is_pair = self.username_file.is_some() == self.password_file.is_some();
        need(is_pair, "passwordFile", "and usernameFile must be set together", "set both")
    }
}

impl Issuer {
    pub fn scope_prefix(&self) -> String {
        self.scope_prefix.clone().unwrap_or_else(|| format!("{}.", self.audience))
    }

    /// Whether the member needs the issuer's OpenID configuration.
    pub fn needs_discovery(&self) -> bool {
        self.console.is_some() || (self.jwks_url.is_none() && self.keys_file.is_none())
    }

    fn check(&self) -> Checked {
        let is_https = |url: &String| url_with_scheme("https", url).is_some();
        let remedy = "write the tokens' claim `iss`, such as https://id.example.com/realms/shop";
        need(!["", "ldap"].contains(&&*self.url), "url", "is missing or reserved", remedy)?;
        need(!self.needs_discovery() || is_https(&self.url), "url", "is not an HTTPS URL", remedy)?;
        need(!self.audience.is_empty(), "audience", "is missing", "write the tokens' claim `aud`, such as rabbitmq")?;
        let has_empty = self.additional_audiences.iter().any(String::is_empty);
        need(!has_empty, "additionalAudiences", "has an empty entry", "remove it")?;
        need(
            self.discovery_url.iter().all(is_https),
            "discoveryUrl",
            "is not an HTTPS URL",
            "correct it, or remove it",
        )?;
        let is_used = self.discovery_url.is_none() || self.needs_discovery();
        need(is_used, "discoveryUrl", "has no effect with given keys and no console", "remove it")?;
        need(self.jwks_url.iter().all(is_https), "jwksUrl", "is not an HTTPS URL", "correct it, or remove it")?;
        let has_both = self.jwks_url.is_some() && self.keys_file.is_some();
        need(!has_both, "jwksUrl", "has no effect with fixed keys", "remove one of the two")?;
        let has_scopes = self.scope_prefix.is_some() || !self.scope_claims.is_empty() || !self.scope_aliases.is_empty();
        let remedy = "remove scopePrefix, scopeClaims and scopeAliases";
        need(
            self.rights == PermissionsFrom::Scopes || !has_scopes,
            "rights",
            "is Stored, which ignores scopes",
            remedy,
        )?;
        check_scopes("scopeAliases", &self.scope_aliases, &self.scope_prefix())?;
        let Some(console) = &self.console else { return Ok(()) };
        need(!console.client_id.is_empty(), "console.clientId", "is missing", "register a client at the issuer")?;
        OWN_PARAMETERS.iter().try_for_each(|name| {
            let problem = format!("has {name}, which the console sets");
            need(!console.parameters.contains_key(*name), "console.parameters", &problem, "remove it")
        })
    }
}

impl Ldap {
    /// The attribute with a user's name.
    pub fn name_attribute(&self) -> &str {
        let of_pattern = || Some(self.user_dn_pattern.as_ref()?.split_once(&format!("={USERNAME},"))?.0);
        self.user_search.as_ref().map(|search| &*search.attribute).or_else(of_pattern).unwrap_or_default()
    }

    fn check(&self) -> Checked {
        let is_server = |url: &String| {
            ["ldap", "ldaps"].iter().any(|scheme| url_with_scheme(scheme, url).is_some_and(|it| it.path() == "/"))
        };
        let remedy = "write ldaps://HOST[:PORT], or ldap://HOST[:PORT] for StartTLS";
        need(!self.urls.is_empty() && self.urls.iter().all(is_server), "urls", "is not a list of servers", remedy)?;
        let has_plain = self.urls.iter().any(|url| url_with_scheme("ldap", url).is_some());
        need(
            !self.insecure || has_plain,
            "insecure",
            "has no effect on ldaps://",
            "remove it, and name the server's CA",
        )?;
        self.check_active_directory()?;
        let is_one = self.user_dn_pattern.is_some() != self.user_search.is_some();
        need(is_one, "userSearch", "or userDnPattern is required, but not both", "set one of them")?;
        let is_pair = self.bind_username_file.is_some() == self.bind_password_file.is_some();
        need(is_pair, "bindPasswordFile", "and bindUsernameFile must be set together", "set both")?;
        let is_attribute =
            |name: &str| !name.is_empty() && name.chars().all(|it| it.is_ascii_alphanumeric() || "-.:".contains(it));
        for (key, search) in [("userSearch", &self.user_search), ("groupSearch", &self.group_search)] {
            let is_valid = search.as_ref().is_none_or(|it| it.base.contains('=') && is_attribute(&it.attribute));
            need(is_valid, key, "is not valid", "write a DN as base, and the name of one attribute")?;
        }
        let remedy = format!("write a DN such as uid={USERNAME},ou=people,dc=example,dc=com, or use userSearch");
        need(is_attribute(self.name_attribute()), "userDnPattern", "does not begin with the user's name", &remedy)?;
        let is_used = self.group_search.is_none() || !self.groups.is_empty();
        need(is_used, "groupSearch", "has no effect without groups", "add groups, or remove it")?;
        let remedy = "write each group's whole DN, such as cn=mq,ou=groups,dc=example,dc=com";
        need(self.groups.keys().all(|group| group.contains('=')), "groups", "has a key that is not a DN", remedy)?;
        check_scopes("groups", &self.groups, "")
    }

    fn check_active_directory(&self) -> Checked {
        if let Some(pattern) = &self.user_bind_pattern {
            let domain =
                pattern.strip_prefix(&format!("{USERNAME}@")).or(pattern.strip_suffix(&format!("\\{USERNAME}")));
            let is_valid = domain.is_some_and(|it| !it.is_empty() && !it.contains(['@', '\\', '$']));
            need(
                is_valid,
                "userBindPattern",
                "is not valid",
                &format!("write {USERNAME}@DOMAIN or DOMAIN\\{USERNAME}"),
            )?;
            need(
                self.user_search.is_some(),
                "userBindPattern",
                "needs userSearch",
                "add it, to find the user's entry",
            )?;
        }
        let (key, depth) = ("nestedGroupDepth", self.nested_group_depth);
        need(depth <= MAX_GROUP_DEPTH, key, "is too large", &format!("set at most {MAX_GROUP_DEPTH}"))?;
        let can_nest = !self.groups.is_empty() && !self.group_search.as_ref().is_some_and(LdapSearch::lists_names);
        need(depth == 0 || can_nest, key, "has no effect without groups, or with memberUid", "remove it")
    }
}

impl LdapSearch {
    /// Whether the groups list the names of their members, and not their DNs.
    pub fn lists_names(&self) -> bool {
        self.attribute.eq_ignore_ascii_case("memberUid")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_setting_that_cannot_work_is_rejected_by_its_key() {
        let valid = json!({
            "issuers": [
                { "url": "https://a.test/", "audience": "mq", "scopeAliases": { "dev": ["mq.read:%2F/*"] } },
                { "url": "own", "audience": "mq", "keysFile": "/keys", "console": null },
            ],
            "serviceAccounts": { "audience": "holdfast:shop/orders", "keysFile": "/keys" },
            "ldap": { "urls": ["LDAPS://a.test:636"], "userDnPattern": "uid=${username},dc=test" },
            "http": { "userUrl": "http://a/u", "vhostUrl": "http://a/v", "resourceUrl": "http://a/r", "topicUrl": "http://a/t" },
        });
        let check = |section: Value| Authentication::deserialize(section).unwrap().check();
        check(valid.clone()).unwrap();
        for (section, key, value) in [
            ("/issuers/0", "url", json!("http://a.test")),
            ("/issuers/0", "url", json!("https://user:secret@a.test")),
            ("/issuers/1", "url", json!("https://a.test/")),
            ("/issuers/1", "url", json!("ldap")),
            ("/issuers/0", "audience", json!("")),
            ("/issuers/0", "jwksUrl", json!("https://a.test:99999")),
            ("/issuers/1", "jwksUrl", json!("https://a.test")),
            ("/issuers/0", "rights", json!("stored")),
            ("/issuers/0", "scopeAliases", json!({ "dev": ["read:*/*"] })),
            ("/issuers/0", "scopeAliases", json!({ "dev": ["mq.read:*/* mq.write:*/*"] })),
            ("/issuers/0", "console", json!({})),
            ("/issuers/0", "console", json!({ "clientId": "c", "parameters": { "state": "1" } })),
            ("/serviceAccounts", "audience", json!("https://kubernetes.default.svc")),
            ("/ldap", "urls", json!(["a.test"])),
            ("/ldap", "urls", json!([])),
            ("/ldap", "insecure", json!(true)),
            ("/ldap", "userDnPattern", json!("${username}@a.test")),
            ("/ldap", "userSearch", json!({ "base": "dc=test", "attribute": "uid" })),
            ("/ldap", "groupSearch", json!({ "base": "dc=test", "attribute": "member" })),
            ("/ldap", "bindPasswordFile", json!("/password")),
            ("/ldap", "groups", json!({ "mq": [] })),
            ("/ldap", "groups", json!({ "cn=mq": ["read://*"] })),
            ("/ldap", "userBindPattern", json!("a.test")),
            ("/ldap", "userBindPattern", json!("${username}@a.test")),
            ("/ldap", "nestedGroupDepth", json!(1)),
            ("/issuers/0", "additionalAudiences", json!([""])),
            ("/issuers/0", "discoveryUrl", json!("http://a.test")),
            ("/issuers/1", "discoveryUrl", json!("https://a.test")),
            ("/issuers/1", "url", json!("http")),
            ("/http", "userUrl", json!("")),
            ("/http", "vhostUrl", json!("http://user:secret@a/v")),
            ("/http", "resourceUrl", json!("http://a/r#")),
            ("/http", "topicUrl", json!(null)),
            ("/http", "cacheSeconds", json!(86_401)),
            ("/http", "timeoutSeconds", json!(0)),
            ("/http", "timeoutSeconds", json!(61)),
            ("/http", "clientKeyFile", json!("/key")),
            ("/http", "passwordFile", json!("/password")),
        ] {
            let mut changed = valid.clone();
            changed.pointer_mut(section).unwrap()[key] = value.clone();
            let invalid = check(changed).expect_err(&value.to_string());
            assert!(invalid.key.contains(key), "{value}: {invalid:?}");
        }
    }
}
