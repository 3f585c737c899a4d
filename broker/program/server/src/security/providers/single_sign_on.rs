//! Single sign-on for the web console, using OAuth 2's authorization code flow with PKCE (RFC 7636).
//!
//! The member creates the challenge and redeems the code, because browsers cannot hash on plain HTTP, and so that
//! issuers need no CORS. The member keeps no state between the two steps.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use holdfast_admin::authentication_config::{ConsoleClient, url_with_scheme};
use holdfast_admin::percent_encoded;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{Method, Request};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::oidc_issuer::{Discovery, Issuer};
use super::{Interrupted, Providers, https_client, secret_files};
use crate::clock_and_randomness::random_u128;

/// A button on the login page.
#[derive(Serialize)]
pub struct Choice {
    issuer: String,
    label: String,
}

/// Where the browser goes, and what it keeps until it returns.
#[derive(Serialize)]
pub struct Authorization {
    url: String,
    state: String,
    verifier: String,
}

#[derive(Deserialize)]
#[serde(untagged)]
pub enum Grant {
    Code { code: String, verifier: String, redirect_uri: String },
    Refresh { refresh_token: String },
}

#[derive(Serialize, Deserialize)]
pub struct Tokens {
    access_token: String,
    refresh_token: Option<String>,
    /// Seconds. Some issuers send them as a string.
    expires_in: Option<Value>,
}

/// Why a step of the flow has failed. The texts are for the log.
#[derive(Debug, thiserror::Error)]
pub enum SignOnError {
    #[error("there is no such issuer")]
    UnknownIssuer,
    #[error("the issuer has no client for the console")]
    NoClient,
    #[error("the issuer is unavailable")]
    Unavailable,
    #[error("the issuer has no authorization endpoint with HTTPS")]
    NoEndpoint,
    #[error("too many logins are waiting for the issuer")]
    Busy,
    #[error("the issuer has sent no access token")]
    NoAccessToken,
    #[error(transparent)]
    NoRandomness(std::io::Error),
    #[error(transparent)]
    ClientSecret(#[from] secret_files::FileError),
    #[error(transparent)]
    Request(https_client::RequestError),
    #[error(transparent)]
    Interrupted(#[from] Interrupted),
}

impl Providers {
    pub fn has_issuers(&self) -> bool {
        self.issuers.iter().any(|issuer| !issuer.settings.url.is_empty())
    }

    pub fn sign_on_choices(&self) -> Vec<Choice> {
        let choice = |issuer: &Arc<Issuer>| {
            let (url, client) = (&issuer.settings.url, issuer.settings.console.as_ref()?);
            let label = client.label.as_deref().unwrap_or(url.trim_start_matches("https://"));
            Some(Choice { issuer: url.clone(), label: label.to_owned() })
        };
        self.issuers.iter().filter_map(choice).collect()
    }

    /// The issuer checks `redirect_uri` against those of the client.
    pub async fn authorization(&self, issuer: &str, redirect_uri: &str) -> Result<Authorization, SignOnError> {
        let (_, client, Discovery { authorization_endpoint: endpoint, .. }) = self.console_of(issuer).await?;
        url_with_scheme("https", &endpoint).ok_or(SignOnError::NoEndpoint)?;
        let random = || random_u128().map(|it| format!("{it:032x}")).map_err(SignOnError::NoRandomness);
        let (state, verifier) = (random()?, random()? + &random()?);
        let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(&verifier));
        let scope = if client.scopes.is_empty() { "openid profile".to_owned() } else { client.scopes.join(" ") };
        let mut fields: Vec<(&str, &str)> = vec![
            ("response_type", "code"),
            ("client_id", client.client_id.as_str()),
            ("redirect_uri", redirect_uri),
            ("scope", scope.as_str()),
            ("state", state.as_str()),
            ("code_challenge", challenge.as_str()),
            ("code_challenge_method", "S256"),
        ];
        fields.extend(client.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        let url = format!("{endpoint}{}{}", if endpoint.contains('?') { '&' } else { '?' }, form(&fields));
        Ok(Authorization { url, state, verifier })
    }

    pub async fn redeem(&self, issuer: &str, grant: &Grant) -> Result<Tokens, SignOnError> {
        let (issuer, client, discovery) = self.console_of(issuer).await?;
        let mut fields: Vec<(&str, &str)> = match grant {
            Grant::Code { code, verifier, redirect_uri } => vec![
                ("grant_type", "authorization_code"),
                ("code", code.as_str()),
                ("code_verifier", verifier.as_str()),
                ("redirect_uri", redirect_uri.as_str()),
            ],
            Grant::Refresh { refresh_token } => {
                vec![("grant_type", "refresh_token"), ("refresh_token", refresh_token.as_str())]
            }
        };
        // RFC 8707 has it in both requests.
        fields.extend(client.parameters.get("resource").map(|resource| ("resource", resource.as_str())));
        let mut head =
            Request::builder().method(Method::POST).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        match &client.client_secret_file {
            Some(path) => {
                let pair =
                    format!("{}:{}", percent_encoded(&client.client_id), percent_encoded(&secret_files::line(path)?));
                head = head.header(AUTHORIZATION, format!("Basic {}", STANDARD.encode(pair)));
            }
            None => fields.push(("client_id", client.client_id.as_str())),
        }
        let (body, issuer) = (form(&fields), issuer.clone());
        let work = async move {
            let _permit = issuer.exchanges.try_acquire().map_err(|_| SignOnError::Busy)?;
            https_client::send(&discovery.token_endpoint, issuer.settings.ca_file.as_deref(), head, body)
                .await
                .map_err(SignOnError::Request)
        };
        serde_json::from_str(&self.run(work).await?).map_err(|_| SignOnError::NoAccessToken)
    }

    async fn console_of(&self, url: &str) -> Result<(&Arc<Issuer>, &ConsoleClient, Discovery), SignOnError> {
        let issuer = self.issuers.iter().find(|issuer| issuer.settings.url == url).ok_or(SignOnError::UnknownIssuer)?;
        let client = issuer.settings.console.as_ref().ok_or(SignOnError::NoClient)?;
        if issuer.discovery.borrow().is_none() {
            issuer.refreshed().await;
        }
        let discovery = issuer.discovery.borrow().clone().ok_or(SignOnError::Unavailable)?;
        Ok((issuer, client, discovery))
    }
}

fn form(fields: &[(&str, &str)]) -> String {
    let pairs = fields.iter().map(|(name, value)| format!("{}={}", percent_encoded(name), percent_encoded(value)));
    Vec::from_iter(pairs).join("&")
}
