//! Gives a shovel or federation link the current permissions of the user who defined it.
//!
//! The link restarts when they change: a consumer that has begun would otherwise outlive the permission to read.

use std::collections::BTreeSet;

use holdfast_machines::meta::{Author, MetaMachine, TopicPermission};
use holdfast_shovel::egress_guard::AuthorRole;
use holdfast_shovel::link_config::{LinkName, Plan};
use holdfast_shovel::status::Problem;
use holdfast_shovel::uri::Uri;

use crate::clients::connections::in_process_sessions::Principal;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LinkPermissions {
    pub(super) role: AuthorRole,
    pub(super) principal: Principal,
    /// The author's permissions in the virtual hosts of the link's local ends. They are only compared.
    permissions: Vec<(Option<[String; 3]>, Vec<TopicPermission>)>,
}

/// Whether a local end has the rights of the link's author. `localhost` logs in with the user and password of its URI.
pub(super) fn acts_as_author(uri: &Uri) -> bool {
    uri.host.is_none()
}

fn vhosts_of_author<'a>(name: &'a LinkName, plan: &'a Plan) -> BTreeSet<&'a str> {
    let (uris, more, own): (&[Uri], &[Uri], _) = match plan {
        Plan::Shovel(shovel) => (&shovel.source.uris, &shovel.destination.uris, None),
        Plan::Federation(upstream) => (&upstream.uris, &[], Some(name.vhost.as_str())),
    };
    uris.iter().chain(more).filter(|uri| acts_as_author(uri)).map(Uri::vhost).chain(own).collect()
}

impl LinkPermissions {
    pub(super) fn of(
        name: &LinkName,
        plan: &Plan,
        author: &Author,
        meta: &MetaMachine,
    ) -> Result<LinkPermissions, Problem> {
        let Author::User(user) = author else {
            let (role, principal) = (AuthorRole::Administrator, Principal::System);
            return Ok(LinkPermissions { role, principal, permissions: Vec::new() });
        };
        let refusal = |what: &str| Problem {
            cause: format!("user '{user}', who has set the link, {what}"),
            advice: "set the parameter again as an administrator or a policymaker".into(),
        };
        let tags = &meta.user(user).ok_or_else(|| refusal("does not exist any more"))?.tags;
        let role = match ["administrator", "policymaker"].map(|wanted| tags.iter().any(|tag| tag == wanted)) {
            [true, _] => AuthorRole::Administrator,
            [_, true] => AuthorRole::Policymaker,
            _ => return Err(refusal("is neither an administrator nor a policymaker any more")),
        };
        // A source can give a message any `user_id`. Only an administrator could also become an impersonator.
        let principal = Principal::User { name: user.clone(), is_trusted: role == AuthorRole::Administrator };
        let within = |vhost| {
            let patterns = meta.permissions(user, vhost).map(|patterns| patterns.map(str::to_owned));
            (patterns, meta.topic_permissions_of(user, vhost))
        };
        Ok(LinkPermissions {
            role,
            principal,
            permissions: vhosts_of_author(name, plan).into_iter().map(within).collect(),
        })
    }
}
