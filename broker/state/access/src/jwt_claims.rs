//! Maps the claims of a verified JWT to a user name and permissions.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::{Identity, IdentityError, Scopes, Source};

/// The second is where Keycloak's requesting party tokens have their scopes.
const USUAL_SCOPE_CLAIMS: [&str; 2] = ["scope", "authorization.permissions.scopes"];

/// How the tokens of one issuer are read.
#[derive(Clone, Debug, Default)]
pub struct TokenRules {
    pub source: Source,
    pub audience: String,
    /// Accepted in its place.
    pub additional_audiences: Vec<String>,
    /// The claim that must have an audience, if that is not `aud`. An `aud` is checked all the same.
    pub audience_claim: Option<&'static str>,
    /// Tried before `sub` and `client_id`.
    pub username_claims: Vec<String>,
    /// `None` if a stored user has the permissions.
    pub scopes: Option<ScopeRules>,
    pub closes_on_expiry: bool,
}

#[derive(Clone, Debug, Default)]
pub struct ScopeRules {
    pub prefix: String,
    /// Dotted paths, besides the usual ones.
    pub claims: Vec<String>,
    pub aliases: BTreeMap<String, Vec<String>>,
}

impl TokenRules {
    pub(crate) fn audiences(&self) -> Vec<&String> {
        [&self.audience].into_iter().chain(&self.additional_audiences).collect()
    }

    pub(crate) fn identity(&self, claims: &Value, expires_ms: u64) -> Result<Identity, IdentityError> {
        // With a token that the API server accepts too, a broker could act as the application.
        let is_foreign = |audience: &&Value| !audience.as_str().is_some_and(|it| it.starts_with("holdfast:"));
        let foreign = claims["aud"].as_array().and_then(|all| all.iter().find(is_foreign));
        if let Some(other) = foreign.filter(|_| self.source == Source::ServiceAccount) {
            return Err(IdentityError::ForeignAudience { audience: excerpt(other) });
        }
        let candidates = || self.username_claims.iter().map(String::as_str).chain(["sub", "client_id"]);
        let name =
            candidates().find_map(|claim| Some((claim, claims[claim].as_str().filter(|name| !name.is_empty())?)));
        let (claim, name) =
            name.ok_or_else(|| IdentityError::NoName { claims: candidates().map(str::to_owned).collect() })?;
        if is_unverified(claims, claim) {
            return Err(IdentityError::UnverifiedName { claim: claim.to_owned() });
        }
        let scopes = self.scopes.as_ref().map(|rules| rules.scopes(claims, &self.audience)).transpose()?;
        let identity = Identity::external(name, self.source.clone(), scopes)?;
        Ok(Identity { expires_ms: self.closes_on_expiry.then_some(expires_ms), ..identity })
    }
}

impl ScopeRules {
    fn scopes(&self, claims: &Value, audience: &str) -> Result<Scopes, IdentityError> {
        let paths = || USUAL_SCOPE_CLAIMS.into_iter().chain(self.claims.iter().map(String::as_str));
        let values: Vec<&Value> = paths().flat_map(|path| values_at(claims, path)).collect();
        let given: BTreeSet<&str> = values.iter().flat_map(|value| entries(value)).collect();
        let aliased = given.iter().filter_map(|name| self.aliases.get(*name)).flatten().map(String::as_str);
        let own = given.iter().copied().chain(aliased).filter_map(|scope| scope.strip_prefix(&self.prefix));
        // A claim may also map each audience to its scopes, which then have no prefix.
        let by_audience = values.iter().flat_map(|value| entries(&value[audience]));
        let scopes = Scopes::parse(own.chain(by_audience), &|claim| {
            claims[claim].as_str().filter(|_| !is_unverified(claims, claim))
        })?;
        if scopes.is_empty() {
            return Err(IdentityError::NoScopeInToken {
                prefix: self.prefix.clone(),
                claims: paths().map(str::to_owned).collect(),
                given: excerpt(&Value::from_iter(given)),
            });
        }
        Ok(scopes)
    }
}

/// Anybody can enter another person's `email` or `phone_number`. Some issuers send the flag as text.
fn is_unverified(claims: &Value, claim: &str) -> bool {
    let flag = &claims[format!("{claim}_verified")];
    flag.as_bool() == Some(false) || flag.as_str().is_some_and(|text| text.eq_ignore_ascii_case("false"))
}

/// Follows a dotted path, also through lists. A key may itself contain dots, as `https://example.com/roles` does.
fn values_at<'a>(value: &'a Value, path: &str) -> Vec<&'a Value> {
    if let Value::Array(items) = value {
        return items.iter().flat_map(|item| values_at(item, path)).collect();
    }
    let below = path.match_indices('.').filter_map(|(at, _)| Some(values_at(value.get(&path[..at])?, &path[at + 1..])));
    below.flatten().chain(value.get(path)).collect()
}

/// The items of a list are not split, since the name of a group may contain spaces.
fn entries(value: &Value) -> impl Iterator<Item = &str> {
    let listed = value.as_array().into_iter().flatten().filter_map(Value::as_str);
    value.as_str().unwrap_or_default().split_ascii_whitespace().chain(listed)
}

/// An untrusted value for the log: short, and on one line.
pub fn excerpt(value: &Value) -> String {
    let text = value.to_string().replace(char::is_control, "?");
    match text.char_indices().nth(200) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}
