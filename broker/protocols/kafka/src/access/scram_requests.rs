//! Handles DescribeUserScramCredentials and AlterUserScramCredentials. Users belong to the whole cluster, so only
//! administrators may send either.

use std::collections::BTreeMap;

use holdfast_access::belongs_to_provider;
use holdfast_access::scram::{Algorithm, Verifier};
use holdfast_machines::meta::{Acl, CredentialChange, KafkaAccessCommand, StoredPassword, UserInfo};

use super::{AccessPlan, violation};
use crate::audit::Event;
use crate::messages::*;
use crate::supported_apis::Response;
use crate::topics::View;
use crate::{Code, Failure};

const MECHANISMS: [(i8, Algorithm); 2] = [(1, Algorithm::Sha256), (2, Algorithm::Sha512)];

struct RequestedChange<'a> {
    mechanism: i8,
    /// `None` for a deletion.
    new: Option<&'a NewCredential>,
}

impl RequestedChange<'_> {
    fn algorithm(&self) -> Option<Algorithm> {
        MECHANISMS.into_iter().find(|(code, _)| *code == self.mechanism).map(|(_, algorithm)| algorithm)
    }

    fn event(&self, user: &str, code: Code) -> Event {
        let action = if self.new.is_some() { "credential.set" } else { "credential.delete" };
        Event { detail: self.algorithm().map_or("", Algorithm::name).to_owned(), ..Event::new(action, user, code) }
    }

    fn verifier(&self, algorithm: Algorithm, stored: &UserInfo, offers_scram: bool) -> Result<Option<String>, Failure> {
        match self.new {
            None if Verifier::of(stored, algorithm).is_some() => Ok(None),
            None => Err(Code::RESOURCE_NOT_FOUND.because("the user has no such credential")),
            Some(_) if !offers_scram => {
                Err(Code::UNSUPPORTED_SASL_MECHANISM.because("SCRAM is off: set authentication.scram.enabled"))
            }
            Some(new) => match Verifier::of_salted(algorithm, new.iterations, &new.salt, &new.salted_password) {
                Some(verifier) => Ok(Some(verifier.to_string())),
                None => Err(Code::UNACCEPTABLE_CREDENTIAL.because(
                    "a credential needs 4096 to 16384 iterations, a salt of 8 to 64 bytes, and a salted password",
                )),
            },
        }
    }
}

impl View<'_> {
    fn credentials_of(&self, user: &str, mentions: usize) -> UserCredentials {
        let info = |(mechanism, algorithm)| {
            let iterations = Verifier::of(self.meta.user(user)?, algorithm)?.iterations as i32;
            Some(CredentialInfo { mechanism, iterations })
        };
        let credentials: Vec<_> = MECHANISMS.into_iter().filter(|_| mentions == 1).filter_map(info).collect();
        let Failure { code, text } = match mentions {
            1 if credentials.is_empty() => Code::RESOURCE_NOT_FOUND.because("the user has no SCRAM credentials"),
            1 => Failure::default(),
            _ => Code::DUPLICATE_RESOURCE.because("the request names this user more than once"),
        };
        UserCredentials { user: user.to_owned(), code, text, credentials }
    }

    pub(super) fn describe_credentials(&self, request: &DescribeCredentialsRequest) -> AccessPlan {
        let mut mentions = BTreeMap::<&str, usize>::new();
        request.users.iter().for_each(|user| *mentions.entry(&user.name).or_default() += 1);
        let Failure { code, text } = self.need_administrator().err().unwrap_or_default();
        let users = if code != Code::NONE {
            let denied = |user: &str| UserCredentials { user: user.to_owned(), code, ..Default::default() };
            mentions.into_keys().map(denied).collect()
        } else if mentions.is_empty() {
            self.meta.users().map(|(user, _)| self.credentials_of(user, 1)).filter(|it| it.code == Code::NONE).collect()
        } else {
            mentions.into_iter().map(|(user, mentions)| self.credentials_of(user, mentions)).collect()
        };
        let response = DescribeCredentialsResponse { throttle_ms: 0, code, text, users };
        let events = Vec::from_iter(code.is_denial().then(|| Event::new("credential.describe", "", code)));
        AccessPlan { events, ..AccessPlan::responding(Response::DescribeUserScramCredentials(response)) }
    }

    /// The changes of one user succeed or fail together.
    fn changes_of(
        &self,
        user: &str,
        requested: &[RequestedChange<'_>],
        offers_scram: bool,
    ) -> Result<Vec<CredentialChange>, Failure> {
        if Acl::check_user(user).is_err() {
            return Err(
                Code::UNACCEPTABLE_CREDENTIAL.because("a user's name has 1 to 255 printable bytes, and is not '*'")
            );
        }
        self.meta.check_credentials_alterable(user).map_err(violation)?;
        let stored = self.meta.user(user).cloned().unwrap_or(UserInfo { hash: String::new(), tags: Vec::new() });
        if belongs_to_provider(user, &stored) {
            return Err(Code::POLICY_VIOLATION.because(format!("user '{user}' logs in through an identity provider")));
        }
        let mut changes = Vec::<CredentialChange>::new();
        for change in requested {
            let algorithm = change.algorithm().ok_or(Code::UNSUPPORTED_SASL_MECHANISM)?;
            if changes.iter().any(|it| it.mechanism == algorithm.name()) {
                return Err(Code::DUPLICATE_RESOURCE.because("the request changes this credential more than once"));
            }
            let verifier = change.verifier(algorithm, &stored, offers_scram)?;
            changes.push(CredentialChange { user: user.to_owned(), mechanism: algorithm.name().to_owned(), verifier });
        }
        Ok(changes)
    }

    pub(super) fn alter_credentials(&self, request: &AlterCredentialsRequest, offers_scram: bool) -> AccessPlan {
        let admitted = self.admit_changes(request.deletions.len() + request.upsertions.len());
        let mut by_user = BTreeMap::<&str, Vec<RequestedChange<'_>>>::new();
        for old in &request.deletions {
            by_user.entry(&old.user).or_default().push(RequestedChange { mechanism: old.mechanism, new: None });
        }
        for new in &request.upsertions {
            by_user.entry(&new.user).or_default().push(RequestedChange { mechanism: new.mechanism, new: Some(new) });
        }
        let (mut credentials, mut results, mut events, mut warnings) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for (user, requested) in by_user {
            let changes = admitted.clone().and_then(|()| self.changes_of(user, &requested, offers_scram));
            let Failure { code, text } = changes.map(|it| credentials.extend(it)).err().unwrap_or_default();
            let keeps_password = requested.iter().all(|it| it.new.is_none())
                && self.meta.user(user).is_some_and(|it| StoredPassword::parse(&it.hash).verifier_as_hash().is_none());
            if code == Code::NONE && keeps_password {
                warnings.push(format!(
                    "a SCRAM credential of user '{user}' is deleted, but its password still works with PLAIN: clear it"
                ));
            }
            events.extend(requested.iter().map(|it| it.event(user, code)));
            results.push(AlteredUser { user: user.to_owned(), code, text });
        }
        let command = (!credentials.is_empty()).then_some(KafkaAccessCommand::AlterCredentials { credentials });
        let response = Response::AlterUserScramCredentials(AlterCredentialsResponse { throttle_ms: 0, results });
        AccessPlan { command, response, events, warnings, visited: 0 }
    }
}
