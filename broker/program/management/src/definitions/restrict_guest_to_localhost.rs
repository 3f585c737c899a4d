//! Restricts an imported `guest` user with the default password to logins from localhost.
//!
//! Most exports of RabbitMQ contain this administrator with the password `guest`. RabbitMQ restricts it in the same
//! way, but by a setting that is not exported.

use holdfast_access::LoopbackUsers;
use holdfast_machines::meta::NewUser;
use holdfast_server::security::passwords;
use serde_json::{Value as Json, json};

use crate::Management;
use crate::definitions::lazy_parser::Definitions;
use crate::responses::errors::Refusal;

const GUEST: &str = "guest";

/// Where `guest` can log in with the well-known password after an import.
#[derive(Clone, Copy, Debug)]
pub(super) enum GuestAccess {
    Loopback,
    AnyHost,
}

impl GuestAccess {
    fn under(users: &LoopbackUsers) -> Self {
        if users.contains(GUEST) { Self::Loopback } else { Self::AnyHost }
    }

    /// The file's own global parameters are imported after its users, and so have the last word.
    pub(super) fn after(self, definitions: &Definitions) -> Self {
        let parameters = definitions.batches("global_parameters", 1).flatten();
        let own = parameters.filter(|it| it["name"] == LoopbackUsers::PARAMETER);
        own.filter_map(|it| LoopbackUsers::parse(&it["value"].to_string())).last().as_ref().map_or(self, Self::under)
    }

    pub(super) fn reason(self) -> &'static str {
        match self {
            Self::Loopback => {
                "user 'guest' has the well-known password, and can log in only from localhost: give applications their own \
                 users, or set the global parameter loopback_users to []"
            }
            Self::AnyHost => {
                "user 'guest' has the well-known password, and can log in from any host: change the password, delete the \
                 user, or add it to the global parameter loopback_users"
            }
        }
    }

    pub(super) fn warning(self) -> Json {
        json!({ "kind": "users", "name": GUEST, "reason": self.reason() })
    }
}

async fn is_well_known(user: &NewUser) -> Result<bool, Refusal> {
    if user.name != GUEST {
        return Ok(false);
    }
    let hash = user.hash.clone();
    tokio::task::spawn_blocking(move || passwords::matches(&hash, GUEST.as_bytes()))
        .await
        .map_err(|_| Refusal::unexpected_reply())
}

/// Called before a user is imported, so that the login is never open. `None` for any other user or password.
pub(super) async fn restrict(management: &Management, user: &NewUser) -> Result<Option<GuestAccess>, Refusal> {
    if management.allows_remote_guest || !is_well_known(user).await? {
        return Ok(None);
    }
    let before = management.access().await?;
    // An empty list lifts the restriction on purpose.
    if let Some(chosen) = before.loopback_users.as_ref().filter(|it| it.names().is_empty() || it.contains(GUEST)) {
        return Ok(Some(GuestAccess::under(chosen)));
    }
    // Applications may depend on a login that works already.
    if let Some(present) = before.users.iter().find(|it| it.name == GUEST)
        && is_well_known(present).await?
    {
        return Ok(Some(GuestAccess::AnyHost));
    }
    let names = [before.loopback_users.unwrap_or_default().names(), &[GUEST.to_owned()]].concat();
    management.set_global_parameter(LoopbackUsers::PARAMETER.to_owned(), &json!(names)).await?;
    Ok(Some(GuestAccess::Loopback))
}
