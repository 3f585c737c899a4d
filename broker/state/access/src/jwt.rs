//! Verifies a JSON Web Token's signature, issuer, audience and validity period.
//!
//! `jsonwebtoken` checks the first three. The times are checked here, since that library would read the clock. Keys
//! that a header names or contains (`jku`, `x5u`, `jwk`) are never used.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, AlgorithmFamily, Validation};
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::jwks::KeySet;
use crate::jwt_claims::{TokenRules, excerpt};
use crate::{Identity, IdentityError, jwt_signatures};

/// The limit for a token, and for the frame or HTTP head that carries it.
pub const MAX_TOKEN_BYTES: usize = 64 << 10;
const NOT_BEFORE_LEEWAY_MS: u64 = 60_000;
/// How many keys are tried for a token without `kid`.
const MAX_CANDIDATES: usize = 8;

/// A token that is not verified yet.
pub struct Token<'a> {
    text: &'a [u8],
    header: Value,
    claims: Value,
}

/// The texts are for the log, and never contain the token.
#[derive(Debug, PartialEq, Eq)]
pub enum TokenError {
    /// Newer keys may help.
    UnknownKey(String),
    Invalid(String),
}

impl TokenError {
    pub fn into_reason(self) -> String {
        let (Self::UnknownKey(reason) | Self::Invalid(reason)) = self;
        reason
    }
}

impl<'a> Token<'a> {
    /// A quick test, which nearly no other password passes.
    pub fn resembles(password: &[u8]) -> bool {
        matches!(password.trim_ascii(), [b'e', b'y' | b'w', ..]) && password.len() > 32 && password.contains(&b'.')
    }

    /// `None` if the password is not a JWT. The line end of a token file is ignored.
    pub fn parse(password: &'a [u8]) -> Option<Self> {
        let text = Some(password.trim_ascii()).filter(|it| it.len() <= MAX_TOKEN_BYTES)?;
        let object = |part| serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok().filter(Value::is_object);
        let mut parts = text.splitn(3, |byte| *byte == b'.');
        Some(Self { text, header: object(parts.next()?)?, claims: object(parts.next()?)? })
    }

    pub fn is_from(&self, issuer: &str) -> bool {
        self.claims["iss"] == issuer
    }

    pub fn unknown_issuer(&self, known: &[String]) -> String {
        format!("the token's issuer is {}, but the trusted issuers are {known:?}", excerpt(&self.claims["iss"]))
    }

    pub fn verify(&self, issuer: &str, keys: &KeySet, rules: &TokenRules, now_ms: u64) -> Result<Identity, TokenError> {
        self.check_signed_for(issuer, rules, keys)?;
        if let Some(claim) = rules.audience_claim
            && !rules.audiences().into_iter().any(|audience| self.claims[claim] == *audience)
        {
            return Err(TokenError::Invalid(self.wrong_audience(&format!("`{claim}`"), claim, rules)));
        }
        let identity = self.expiry_ms(now_ms).and_then(|expires_ms| rules.identity(&self.claims, expires_ms));
        identity.map_err(|why| TokenError::Invalid(format!("{why} (subject {})", excerpt(&self.claims["sub"]))))
    }

    fn wrong_audience(&self, what: &str, claim: &str, rules: &TokenRules) -> String {
        let expected = Vec::from_iter(rules.audiences().iter().map(|it| format!("{it:?}"))).join(" or ");
        format!("the token's {what} is {}, expected {expected}", excerpt(&self.claims[claim]))
    }

    fn check_signed_for(&self, issuer: &str, rules: &TokenRules, keys: &KeySet) -> Result<(), TokenError> {
        let (named, id) = (&self.header["alg"], &self.header["kid"]);
        let algorithm = named.as_str().and_then(|name| name.parse::<Algorithm>().ok());
        let Some(algorithm) = algorithm.filter(|it| it.family() != AlgorithmFamily::Hmac) else {
            let (named, supported) = (excerpt(named), KeySet::SUPPORTED);
            return Err(TokenError::Invalid(format!("the token's algorithm is {named}: sign it with {supported}")));
        };
        let mut validation = Validation::new(algorithm);
        validation.validate_exp = false;
        let needs_aud = rules.audience_claim.is_none() || !self.claims["aud"].is_null();
        validation.set_required_spec_claims(if needs_aud { &["iss", "aud", "exp"][..] } else { &["iss", "exp"] });
        validation.set_issuer(&[issuer]);
        validation.set_audience(&rules.audiences());
        jwt_signatures::install();

        let mut problem = None;
        let candidates = keys.keys.iter().filter(|key| id.is_null() || key.id.as_ref().is_none_or(|own| id == own));
        for key in candidates.take(MAX_CANDIDATES) {
            if key.algorithm != algorithm {
                let own = key.algorithm;
                problem.get_or_insert(format!("the token's algorithm is {algorithm:?}, but its key is for {own:?}"));
                continue;
            }
            let Err(error) = jsonwebtoken::decode::<IgnoredAny>(self.text, &key.public, &validation) else {
                return Ok(());
            };
            return Err(TokenError::Invalid(match error.kind() {
                ErrorKind::InvalidSignature => {
                    problem = Some(format!("the token's signature does not match the keys of {issuer}"));
                    continue;
                }
                ErrorKind::InvalidAudience => self.wrong_audience("audience", "aud", rules),
                ErrorKind::InvalidIssuer => self.unknown_issuer(&[issuer.to_owned()]),
                ErrorKind::MissingRequiredClaim(claim) => format!("the token has no valid claim `{claim}`"),
                _ => format!("the token is malformed: {}", excerpt(&error.to_string().into())),
            }));
        }
        let unknown = || format!("the token's key {} is not among the usable keys of {issuer}", excerpt(id));
        Err(TokenError::UnknownKey(problem.unwrap_or_else(unknown)))
    }

    fn expiry_ms(&self, now_ms: u64) -> Result<u64, IdentityError> {
        let time_ms = |claim: &'static str| match &self.claims[claim] {
            Value::Null => Ok(0),
            value => value.as_f64().map(|it| (it * 1e3) as u64).ok_or(IdentityError::InvalidTime { claim }),
        };
        match (time_ms("nbf")?, time_ms("exp")?) {
            (_, end) if end <= now_ms => Err(IdentityError::Expired { seconds: (now_ms - end) / 1000 }),
            (start, _) if start > now_ms + NOT_BEFORE_LEEWAY_MS => {
                Err(IdentityError::NotYetValid { seconds: (start - now_ms) / 1000 })
            }
            (_, end) => Ok(end),
        }
    }
}
