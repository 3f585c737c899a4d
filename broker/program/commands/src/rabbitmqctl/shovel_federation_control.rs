//! Commands that restart, delete, pause and resume shovels and federation links.

use http::Method;

use super::{Api, CommandError, CtlArgs, segment};

/// Carries out the command. Returns what to print.
pub async fn execute(args: &CtlArgs, api: &Api) -> Result<String, CommandError> {
    let vhost = segment(&args.vhost);
    let command = args.command.as_str();
    let pausing = if command == "pause_links" { Method::PUT } else { Method::DELETE };
    match (command, &args.words()[..]) {
        ("restart_shovel" | "delete_shovel", [name]) => {
            existing(args, api, &["shovel"], name).await?;
            let restart = if command == "restart_shovel" { "/restart" } else { "" };
            api.remove(&format!("shovels/vhost/{vhost}/{}{restart}", segment(name))).await?;
        }
        ("restart_federation_link", [id]) => {
            let links = api.get("federation-links").await?;
            let link = links.as_array().into_iter().flatten().find(|link| link["id"] == *id);
            let missing =
                || CommandError::failed(format!("there is no link with the id '{id}': see federation_status"));
            let vhost = segment(link.and_then(|link| link["vhost"].as_str()).ok_or_else(missing)?);
            api.remove(&format!("federation-links/vhost/{vhost}/{}/any/restart", segment(id))).await?;
        }
        ("pause_links" | "resume_links", []) if args.has("vhost") => {
            return Err(CommandError::usage(format!(
                "without a name, {command} concerns all vhosts, and takes no --vhost"
            )));
        }
        ("pause_links" | "resume_links", []) => drop(api.call(pausing, "links/paused", None).await?),
        ("pause_links" | "resume_links", [name]) => {
            for component in existing(args, api, &["shovel", "federation-upstream"], name).await? {
                api.call(pausing.clone(), &format!("links/paused/{vhost}/{component}/{}", segment(name)), None).await?;
            }
        }
        _ => return Err(CommandError::other_arguments(args)),
    }
    Ok(args.progress(&format!("{command}: done")))
}

/// The components that have a parameter of this name. Fails if none has.
async fn existing<'a>(
    args: &CtlArgs,
    api: &Api,
    components: &[&'a str],
    name: &str,
) -> Result<Vec<&'a str>, CommandError> {
    let mut found = Vec::new();
    for component in components {
        if api.exists(&format!("parameters/{component}/{}/{}", segment(&args.vhost), segment(name))).await? {
            found.push(*component);
        }
    }
    match found.is_empty() {
        true => {
            Err(CommandError::failed(format!("vhost '{}' has no {} '{name}'", args.vhost, components.join(" or "))))
        }
        false => Ok(found),
    }
}
