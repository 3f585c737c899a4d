//! Validates, stores and shows the runtime parameters that define shovels and federation. Passwords in a parameter are
//! shown only to administrators and to the user who set the parameter.

use holdfast_access::Identity;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{ManagementAction, Vhosts};
use holdfast_machines::meta::{Author, Component, LinkCommand, LinkParameter, ParameterName, Pause};
use holdfast_shovel::egress_guard::AuthorRole;
use holdfast_shovel::parameters::{self, InvalidParameter};
use holdfast_shovel::uri::Uri;
use serde_json::{Value as Json, json};

use crate::Management;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;

impl Caller {
    /// A link outlives a login, so only a stored user or the system can be its author.
    fn as_author(&self) -> Option<Author> {
        let user = self.identity.stored_name().map(|name| Author::User(name.to_owned()));
        user.or(self.is_administrator().then_some(Author::System))
    }

    /// Whether the caller may see the passwords of a parameter, and end its pause.
    pub(super) fn owns(&self, parameter: &LinkParameter) -> bool {
        self.is_administrator() || self.as_author().is_some_and(|own| own == parameter.author)
    }
}

pub(super) fn parameter_json(name: &ParameterName, json: &str) -> Json {
    let value: Json = serde_json::from_str(json).unwrap_or_default();
    json!({ "vhost": name.vhost, "component": name.component.name(), "name": name.name, "value": value })
}

/// A parameter as the caller may see it.
pub(crate) fn shown_to(caller: &Caller, name: &ParameterName, parameter: &LinkParameter) -> Json {
    match caller.owns(parameter) {
        true => parameter_json(name, &parameter.json),
        false => parameter_json(name, &parameters::masked(&parameter.json)),
    }
}

/// Checks a value, and returns its URIs, each with its key.
fn uris_of(name: &ParameterName, json: &str) -> Result<Vec<(&'static str, Uri)>, InvalidParameter> {
    Ok(match name.component {
        Component::Shovel => {
            let shovel = parameters::shovel(json)?;
            let sources = shovel.source.uris.into_iter().map(|uri| ("src-uri", uri));
            sources.chain(shovel.destination.uris.into_iter().map(|uri| ("dest-uri", uri))).collect()
        }
        Component::Upstream => {
            // An upstream's URI without a virtual host names that of the parameter.
            let complete = |uri: Uri| ("uri", Uri { vhost: uri.vhost.or_else(|| Some(name.vhost.clone())), ..uri });
            parameters::upstream(json)?.uris.iter().cloned().map(complete).collect()
        }
        Component::UpstreamSet => parameters::check_set(json).map(|()| Vec::new())?,
    })
}

impl Management {
    pub(crate) async fn link_parameters(&self, vhosts: Vhosts) -> Result<Vec<(ParameterName, LinkParameter)>, Refusal> {
        self.ask(manage::LinkParameters { vhosts, only: None }).await
    }

    pub(crate) async fn link_parameter(&self, name: &ParameterName) -> Result<Option<LinkParameter>, Refusal> {
        let (vhosts, only) = (Vhosts::Named(vec![name.vhost.clone()]), Some((name.component, name.name.clone())));
        Ok(self.ask(manage::LinkParameters { vhosts, only }).await?.pop().map(|(_, parameter)| parameter))
    }

    pub(crate) async fn change_links(&self, command: LinkCommand) -> Result<(), Refusal> {
        self.change(ManagementAction::ChangeLinks(command)).await
    }

    /// Sets a parameter, with the caller as its author.
    pub(crate) async fn put_link_parameter(
        &self,
        caller: &Caller,
        name: ParameterName,
        value: &Json,
    ) -> Result<(), Refusal> {
        let why = "a link outlives this login's scopes: set it as an administrator, or as a stored user";
        let author = caller.as_author().ok_or_else(|| Refusal::bad(format!("{name} is refused: {why}")))?;
        let parameter = LinkParameter::new(value.to_string(), author);
        self.check_link(&name, &parameter.json, Some(caller))?;
        self.check_blockers(&name, value).await?;
        self.change_links(LinkCommand::Put { name, parameter }).await
    }

    /// Sets a parameter of definitions. It has no user as its author, so it outlives the one who imports it.
    pub(crate) async fn import_link_parameter(
        &self,
        name: ParameterName,
        value: &Json,
        paused: Option<Pause>,
    ) -> Result<(), Refusal> {
        let json = value.to_string();
        // The import of a cluster's own export must neither restart a policymaker's link nor give it all permissions.
        if self.link_parameter(&name).await?.is_some_and(|known| known.json == json) {
            return Ok(());
        }
        self.check_link(&name, &json, None)?;
        let parameter = LinkParameter { paused, ..LinkParameter::new(json, Author::System) };
        self.change_links(LinkCommand::Put { name, parameter }).await
    }

    /// Refuses what could never run. The author's permissions are checked again whenever a link connects.
    fn check_link(&self, name: &ParameterName, json: &str, author: Option<&Caller>) -> Result<(), Refusal> {
        let refused = |why: String| Refusal::bad(format!("{name} is refused: {why}"));
        let is_administrator = author.is_none_or(Caller::is_administrator);
        let role = if is_administrator { AuthorRole::Administrator } else { AuthorRole::Policymaker };
        for (key, uri) in uris_of(name, json).map_err(|invalid| refused(invalid.0))? {
            let allowed = self.guard.check_uri(&uri, role);
            allowed.map_err(|problem| refused(format!("`{key}`: {}: {}", problem.cause, problem.advice)))?;
            let vhost = uri.vhost();
            match author.filter(|author| uri.host.is_none() && !author.may_enter(vhost)) {
                Some(author) if is_administrator && !author.has_vhost(vhost) => {
                    return Err(refused(format!("`{key}`: there is no vhost '{vhost}'")));
                }
                Some(Caller { identity: Identity { name: user, .. }, .. }) => {
                    return Err(refused(format!("`{key}`: user '{user}' may not connect to vhost '{vhost}'")));
                }
                None => {}
            }
        }
        Ok(())
    }
}
