//! Converts the password fields of a user's JSON object to the stored password hash and SCRAM credentials, and formats
//! those credentials for export.

use holdfast_access::scram::Verifier;
use holdfast_engine::admin::request_reply_pairs;
use holdfast_machines::meta::StoredPassword;
use holdfast_server::security::passwords;
use serde::Deserialize;
use sha2::{Digest, Sha256};

use crate::Management;
use crate::responses::errors::Refusal;

/// It has no `Debug`, so that a password cannot get into a log.
#[derive(Deserialize)]
pub(crate) struct PasswordFields {
    password: Option<String>,
    password_hash: Option<String>,
    hashing_algorithm: Option<String>,
    /// Those of `password_hash`, as they were exported.
    scram_verifiers: Option<Vec<String>>,
    /// The password of `password_hash`, from which to make verifiers.
    scram_password: Option<String>,
}

fn bad(error: impl ToString) -> Refusal {
    Refusal::bad(error.to_string())
}

impl PasswordFields {
    /// The text of a [`StoredPassword`]. Without a password or hash it is empty, and allows no login with a password.
    pub(crate) async fn into_stored(self, management: &Management) -> Result<String, Refusal> {
        let knows_password = self.password.is_some() || self.scram_password.is_some();
        let makes_verifiers = knows_password
            && management.offers_scram
            && management.ask_member(request_reply_pairs::Health {}).await?.stores_verifiers;
        let work = move || {
            let hash = self.hash()?;
            match self.password.or(self.scram_password) {
                _ if hash.is_empty() => Ok(hash),
                Some(password) if makes_verifiers => passwords::with_verifiers(&hash, password.as_bytes()).map_err(bad),
                Some(_) => Ok(hash),
                None => with_exported(&hash, &self.scram_verifiers.unwrap_or_default()),
            }
        };
        tokio::task::spawn_blocking(work).await.map_err(|_| Refusal::unexpected_reply())?
    }

    fn hash(&self) -> Result<String, Refusal> {
        // Programs that print base64 end it with a line end, and wrap long lines.
        let given = self.password_hash.as_ref().map(|hash| hash.split_ascii_whitespace().collect::<String>());
        let hash = match (self.password.as_deref(), given.as_deref()) {
            (Some(_), Some(_)) => return Err(bad("both_password_and_password_hash_are_provided")),
            (Some("") | None, Some("") | None) => String::new(),
            (Some(password), None) => passwords::hash(password.as_bytes()).map_err(bad)?,
            (None, Some(hash)) => passwords::imported(hash, self.hashing_algorithm.as_deref()).map_err(bad)?,
        };
        match &self.scram_password {
            Some(password) if !passwords::matches(&hash, password.as_bytes()) => {
                Err(bad("`scram_password` is not the password of `password_hash`"))
            }
            _ => Ok(hash),
        }
    }
}

/// A verifier as it is exported. It ends with a mark of its hash, so that the old password does not stay valid for SCRAM
/// when somebody replaces only `password_hash` in a file.
pub(crate) fn exported(verifier: &str, hash: &str) -> String {
    format!("{verifier}#{}", mark_of(hash))
}

fn mark_of(hash: &str) -> String {
    format!("{:.8x}", Sha256::digest(hash))
}

fn with_exported(hash: &str, exported: &[String]) -> Result<String, Refusal> {
    let (mut algorithms, mut verifiers) = (Vec::new(), Vec::new());
    for text in exported {
        let (text, mark) = text.split_once('#').map_or((text.as_str(), None), |(text, mark)| (text, Some(mark)));
        let verifier: Verifier = text.parse().map_err(|why| bad(format!("`scram_verifiers`: {why}")))?;
        if algorithms.contains(&verifier.algorithm) {
            return Err(bad(format!("`scram_verifiers` has {} twice", verifier.algorithm.name())));
        }
        algorithms.push(verifier.algorithm);
        verifiers.extend(mark.is_none_or(|mark| mark == mark_of(hash)).then(|| verifier.to_string()));
    }
    Ok(StoredPassword { hash, verifiers: verifiers.iter().map(String::as_str).collect() }.to_string())
}
