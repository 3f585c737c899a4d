//! `rabbitmqctl` commands that show, set and clear the limits of virtual hosts and users.

use http::Method;
use serde_json::{Value as Json, json};

use super::options::Formatter;
use super::{Api, CommandError, CtlArgs, mutating_commands, segment};

/// Returns the limits of one virtual host or user in one line, as RabbitMQ prints them. Returns `None` if the limits of
/// all virtual hosts or users were requested, or another format than a table.
pub async fn show(args: &CtlArgs, api: &Api) -> Result<Option<String>, CommandError> {
    if args.global || args.formatter != Formatter::Table {
        return Ok(None);
    }
    let (title, path, unset) = match (args.command.as_str(), &args.user) {
        ("list_vhost_limits", _) => {
            let title = format!("Listing limits for vhost \"{}\" ...\n", args.vhost);
            // Scripts that set a limit to -1 (no limit) expect to see -1 again.
            (
                title,
                format!("vhost-limits/{}", segment(&args.vhost)),
                json!({ "max-connections": -1, "max-queues": -1 }),
            )
        }
        ("list_user_limits", Some(user)) => {
            (format!("Listing limits for user \"{user}\" ...\n"), format!("user-limits/{}", segment(user)), json!({}))
        }
        _ => return Ok(None),
    };
    let found = api.get(&path).await?;
    let line = match (found[0]["value"].as_object(), unset) {
        (Some(limits), Json::Object(mut all)) => {
            all.extend(limits.clone());
            Json::Object(all).to_string()
        }
        _ if args.user.is_some() => "{}".to_owned(),
        _ => String::new(),
    };
    let title = if args.is_quiet() { String::new() } else { title };
    Ok(Some(format!("{title}{line}\n")))
}

/// Sets the limits in `limits`, and removes all other limits of the virtual host, as RabbitMQ does.
pub async fn set_for_vhost(api: &Api, vhost: &str, limits: &str) -> Result<(), CommandError> {
    let body = json!({ "value": mutating_commands::read(limits)? });
    api.call(Method::PUT, &format!("parameters/vhost-limits/{vhost}/limits"), Some(body)).await.map(drop)
}

/// Sets the limits in `limits`, and keeps all other limits of the user.
pub async fn set_for_user(api: &Api, user: &str, limits: &str) -> Result<(), CommandError> {
    let Json::Object(limits) = mutating_commands::read(limits)? else {
        return Err(CommandError::usage(r#"the limits must be an object, such as {"max-connections": 10}"#));
    };
    for (name, value) in &limits {
        let path = format!("user-limits/{}/{}", segment(user), segment(name));
        api.call(Method::PUT, &path, Some(json!({ "value": value }))).await?;
    }
    Ok(())
}

/// Removes one limit of a user, or all of them if `limit` is `all`.
pub async fn clear_for_user(api: &Api, user: &str, limit: &str) -> Result<(), CommandError> {
    let mut names = vec![limit.to_owned()];
    if limit == "all" {
        let found = api.get(&format!("user-limits/{}", segment(user))).await?;
        names = found[0]["value"].as_object().into_iter().flat_map(|set| set.keys().cloned()).collect();
    }
    for name in &names {
        api.call(Method::DELETE, &format!("user-limits/{}/{}", segment(user), segment(name)), None).await?;
    }
    Ok(())
}
