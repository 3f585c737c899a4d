//! Types for `spec.authentication` of a `MessageQueueCluster`: logins with ServiceAccount tokens, OAuth 2, LDAP, an
//! HTTP back end or SCRAM.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Identity providers, besides the cluster's own users.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct AuthenticationSpec {
    /// Lets pods log in with a projected ServiceAccount token for the audience `holdfast:NAMESPACE/CLUSTER`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_accounts: Option<ServiceAccountsSpec>,
    /// OAuth 2 and OpenID Connect issuers whose JWTs are accepted as a password or a bearer token.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 10))]
    pub issuers: Vec<IssuerSpec>,
    /// An LDAP directory that checks the passwords of users who have none in the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ldap: Option<LdapSpec>,
    /// A service for RabbitMQ's HTTP back end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpBackendSpec>,
    /// SCRAM-SHA-256 and SCRAM-SHA-512 for Kafka clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scram: Option<ScramSpec>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct ScramSpec {
    /// Stores verifiers with passwords. If stolen, they are easier to crack than argon2id hashes.
    pub enabled: bool,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct HttpBackendSpec {
    /// Decides logins. Without the other URLs, stored users with the tag `auth:http` have the permissions.
    #[schemars(length(max = 2048))]
    pub user_url: String,
    /// Decides access to virtual hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    pub vhost_url: Option<String>,
    /// Decides access to queues and exchanges.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    pub resource_url: Option<String>,
    /// Decides access to topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    pub topic_url: Option<String>,
    /// Default: `GET`, which puts passwords into URLs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<HttpMethod>,
    /// How long a decision is cached. Default: 15.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 86400))]
    pub cache_seconds: Option<i32>,
    /// How long a request may take. Default: 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 60))]
    pub timeout_seconds: Option<i32>,
    /// A Secret with the service's CA in `ca.crt`. Default: the public CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub ca_secret_name: Option<String>,
    /// A Secret with `tls.crt` and `tls.key`, for mutual TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub client_cert_secret_name: Option<String>,
    /// A Secret with `username` and `password`, for basic authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub basic_auth_secret_name: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "UPPERCASE")]
pub enum HttpMethod {
    Get,
    Post,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum AudienceClaim {
    Aud,
    ClientId,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceAccountsSpec {
    /// Each ServiceAccount also needs a User with its `serviceAccountName`.
    pub enabled: bool,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct IssuerSpec {
    /// The tokens' claim `iss`, exactly. The keys are found through its OpenID configuration, over HTTPS.
    #[schemars(length(max = 2048))]
    pub url: String,
    /// What the tokens' claim `aud` must contain. RabbitMQ calls it `resource_server_id`.
    #[schemars(length(max = 2048))]
    pub audience: String,
    /// Accepted in place of `audience`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50), inner(length(min = 1, max = 1024)))]
    pub additional_audiences: Vec<String>,
    /// The claim with the audience: `client_id` for Cognito. Default: `aud`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audience_claim: Option<AudienceClaim>,
    /// The HTTPS URL of the OpenID configuration, if it is not below `url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    pub discovery_url: Option<String>,
    /// The HTTPS URL of the keys, instead of the one in the OpenID configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    pub jwks_url: Option<String>,
    /// A Secret with fixed keys, as a JSON Web Key Set in the key `jwks.json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub keys_secret_name: Option<String>,
    /// A Secret with the CA of the issuer's certificate in the key `ca.crt`. Default: the public CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub ca_secret_name: Option<String>,
    /// Claims with the user's name, tried in order before `sub` and `client_id`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50), inner(length(max = 1024)))]
    pub username_claims: Vec<String>,
    /// `Scopes` (the default): the token has the permissions. `Stored`: the cluster's user of the same name has them,
    /// and needs the tag `auth:URL`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rights: Option<RightsFrom>,
    /// What the scopes for this cluster begin with. It may be empty. Default: the audience and a dot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    pub scope_prefix: Option<String>,
    /// Claims with scopes besides `scope`, as dotted paths such as `realm_access.roles`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50), inner(length(max = 1024)))]
    pub scope_claims: Vec<String>,
    /// The scopes that each role or group stands for, with their prefix.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "super::custom_schemas::scope_lists")]
    pub scope_aliases: BTreeMap<String, Vec<String>>,
    /// Whether a connection is closed when its token expires. Default: `Close`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_expiry: Option<OnExpiry>,
    /// Enables single sign-on in the console.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub console: Option<ConsoleClientSpec>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum RightsFrom {
    Scopes,
    Stored,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnExpiry {
    Close,
    Keep,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ConsoleClientSpec {
    /// The console's client at the issuer. Its redirect URI is the console's address, with a slash at the end.
    #[schemars(length(max = 2048))]
    pub client_id: String,
    /// For a confidential client: a Secret with the key `clientSecret`. Browsers never get it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub client_secret_name: Option<String>,
    /// The issuer's name on the login page. Default: its URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    pub label: Option<String>,
    /// The scopes to request. Default: `openid` and `profile`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50), inner(length(max = 1024)))]
    pub scopes: Vec<String>,
    /// Further parameters of the authorization request, such as `audience` or `resource`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "super::custom_schemas::annotations")]
    pub parameters: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct LdapSpec {
    /// The servers of one directory: `ldaps://HOST`, or `ldap://HOST` for StartTLS.
    #[schemars(length(min = 1, max = 10), inner(length(max = 2048)))]
    pub urls: Vec<String>,
    /// Use `ldap://` without StartTLS, so that passwords travel in clear text.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub insecure: bool,
    /// A Secret with the CA of the servers' certificates in the key `ca.crt`. Default: the public CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub ca_secret_name: Option<String>,
    /// A Secret with the keys `username` (a DN) and `password` of the account that searches the directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub bind_secret_name: Option<String>,
    /// The users' DN, such as `uid=${username},ou=people,dc=example,dc=com`. Set this or `userSearch`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    pub user_dn_pattern: Option<String>,
    /// Binds as `${username}@DOMAIN` or `DOMAIN\${username}` before `userSearch`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    pub user_bind_pattern: Option<String>,
    /// Finds the one entry whose attribute, such as `sAMAccountName`, has the user's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_search: Option<LdapSearchSpec>,
    /// Finds the groups whose attribute, such as `member`, names the user. Default: the user's `memberOf`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_search: Option<LdapSearchSpec>,
    /// How many levels of parent groups count. Default: 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 10))]
    pub nested_group_depth: Option<i32>,
    /// The scopes of each group, by its DN. Without groups, the cluster's user of the same name has the permissions,
    /// and needs the tag `auth:ldap`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "super::custom_schemas::scope_lists")]
    pub groups: BTreeMap<String, Vec<String>>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct LdapSearchSpec {
    /// The DN of the subtree to search.
    #[schemars(length(max = 2048))]
    pub base: String,
    /// The attribute to compare.
    #[schemars(length(max = 2048))]
    pub attribute: String,
}
