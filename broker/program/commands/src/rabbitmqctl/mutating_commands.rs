//! `rabbitmqctl` commands that change users, virtual hosts, permissions, policies, queues and settings.

use std::io::IsTerminal;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use holdfast_admin::{CallError, QueueAction, WantedWatermark, calls};
use holdfast_server::clock_and_randomness::random_u64;
use holdfast_server::security::passwords::salted_sha256;
use http::Method;
use serde_json::{Value as Json, json};

use super::options::Formatter;
use super::{Api, CommandError, CtlArgs, FAILED, limits, segment};
use crate::printing;

/// Carries out the command. Returns what to print.
pub async fn execute(args: &CtlArgs, api: &Api) -> Result<String, CommandError> {
    let words = args.words();
    let vhost = segment(&args.vhost);
    let done = match (args.command.as_str(), words.as_slice()) {
        ("add_user", [user, given @ ..]) => {
            let field = if args.pre_hashed_password { "password_hash" } else { "password" };
            let body = json!({ field: password(given)?, "tags": "" });
            is_free(api, &format!("users/{}", segment(user)), &format!("user \"{user}\" already exists")).await?;
            api.put(&format!("users/{}", segment(user)), body).await
        }
        ("change_password", [user, given @ ..]) if args.close_connections => {
            let body = json!({ "password": password(given)?, "close_connections": true });
            api.put(&format!("holdfast/users/{}/password", segment(user)), body).await
        }
        ("change_password", [user, given @ ..]) => {
            let password = password(given)?;
            let tags = api.get(&format!("users/{}", segment(user))).await?["tags"].clone();
            api.put(&format!("users/{}", segment(user)), json!({ "password": password, "tags": tags })).await
        }
        ("set_user_tags", [user, tags @ ..]) => {
            let path = format!("users/{}", segment(user));
            let hash = api.get(&path).await?;
            let body = json!({ "password_hash": hash["password_hash"], "hashing_algorithm": hash["hashing_algorithm"],
                "tags": tags });
            api.put(&path, body).await
        }
        ("authenticate_user", [user, given @ ..]) => return authenticate(args, api, user, &password(given)?).await,
        ("clear_password", [user]) => {
            let path = format!("users/{}", segment(user));
            let tags = api.get(&path).await?["tags"].clone();
            api.put(&path, json!({ "password": "", "tags": tags })).await
        }
        ("delete_user", [user]) => api.remove_if_there(&format!("users/{}", segment(user))).await,
        ("add_vhost", [name]) => {
            let body = json!({ "description": args.description, "tags": args.tags,
                "default_queue_type": args.default_queue_type });
            api.put(&format!("vhosts/{}", segment(name)), without_nulls(body)).await
        }
        ("update_vhost_metadata", [name]) => {
            let path = format!("vhosts/{}", segment(name));
            api.need_vhost(name).await?;
            let known = api.get(&path).await?;
            let wanted = [
                ("description", &args.description),
                ("tags", &args.tags),
                ("default_queue_type", &args.default_queue_type),
            ];
            let fields =
                wanted.map(|(key, value)| (key, value.as_deref().map_or_else(|| known[key].clone(), Json::from)));
            api.put(&path, fields.into_iter().collect()).await
        }
        ("delete_vhost", [name]) => api.remove(&format!("vhosts/{}", segment(name))).await,
        ("enable_vhost_protection_from_deletion", [name]) => {
            api.call(Method::POST, &format!("vhosts/{}/deletion/protection", segment(name)), None).await.map(drop)
        }
        ("disable_vhost_protection_from_deletion", [name]) => {
            api.remove(&format!("vhosts/{}/deletion/protection", segment(name))).await
        }
        ("set_permissions", [user, configure, write, read]) => {
            let body = json!({ "configure": configure, "write": write, "read": read });
            api.put(&format!("permissions/{vhost}/{}", segment(user)), body).await
        }
        ("set_permissions_globally", [user, configure, write, read]) => {
            let body = json!({ "configure": configure, "write": write, "read": read });
            for vhost in api.names("vhosts").await? {
                api.put(&format!("permissions/{}/{}", segment(&vhost), segment(user)), body.clone()).await?;
            }
            Ok(())
        }
        ("clear_permissions", [user]) => api.remove_if_there(&format!("permissions/{vhost}/{}", segment(user))).await,
        ("set_topic_permissions", [user, exchange, write, read]) => {
            let body = json!({ "exchange": exchange, "write": write, "read": read });
            api.put(&format!("topic-permissions/{vhost}/{}", segment(user)), body).await
        }
        ("clear_topic_permissions", [user, exchange @ ..]) => {
            if exchange.first().is_some_and(|name| name.is_empty()) {
                return Err(CommandError::usage("the name of the exchange is empty: leave it out to clear all"));
            }
            let path = format!("topic-permissions/{vhost}/{}", segment(user));
            let only = exchange.first().map(|exchange| json!({ "exchange": exchange }));
            api.unless_missing(Method::DELETE, &path, only).await.map(drop)
        }
        (command @ ("set_policy" | "set_operator_policy"), [name, pattern, definition]) => {
            let definition = read(definition)?;
            let body = json!({ "pattern": pattern, "definition": definition, "priority": args.priority,
                "apply-to": args.apply_to });
            api.put(&format!("{}/{vhost}/{}", policies(command), segment(name)), body).await
        }
        (command @ ("clear_policy" | "clear_operator_policy"), [name]) => {
            api.remove(&format!("{}/{vhost}/{}", policies(command), segment(name))).await
        }
        ("set_vhost_limits", [wanted]) => limits::set_for_vhost(api, &vhost, wanted).await,
        ("clear_vhost_limits", []) => limits::set_for_vhost(api, &vhost, "{}").await,
        ("set_user_limits", [user, wanted]) => limits::set_for_user(api, user, wanted).await,
        ("clear_user_limits", [user, limit]) => limits::clear_for_user(api, user, limit).await,
        ("set_parameter", [component, name, value]) => {
            let path = format!("parameters/{}/{vhost}/{}", segment(component), segment(name));
            api.put(&path, json!({ "value": read(value)? })).await
        }
        ("clear_parameter", [component, name]) => {
            api.remove(&format!("parameters/{}/{vhost}/{}", segment(component), segment(name))).await
        }
        ("set_global_parameter", [name, value]) => {
            api.put(&format!("global-parameters/{}", segment(name)), json!({ "value": read(value)? })).await
        }
        ("clear_global_parameter", [name]) => api.remove(&format!("global-parameters/{}", segment(name))).await,
        ("set_vm_memory_high_watermark", wanted) => {
            let body = watermark(wanted)?;
            let call = api.member.request(calls::PutWatermark { body }, api.timeout);
            call.await.map(drop).map_err(CommandError::from)
        }
        ("set_cluster_name", [name]) => api.put("cluster-name", json!({ "name": name })).await,
        ("trace_on", []) => api.put(&format!("vhosts/{vhost}"), json!({ "tracing": true })).await,
        ("trace_off", []) => api.put(&format!("vhosts/{vhost}"), json!({ "tracing": false })).await,
        ("delete_queue", [name]) => delete_queue(args, api, name).await,
        ("purge_queue", [name]) => api.remove(&format!("queues/{vhost}/{}/contents", segment(name))).await,
        (command @ ("sync_queue" | "cancel_sync_queue"), [name]) => {
            let body = QueueAction { action: command.trim_end_matches("_queue").to_owned() };
            let call = calls::ActOnQueue { vhost: args.vhost.clone(), name: (*name).to_owned(), body };
            match api.member.request(call, api.timeout).await {
                // As in RabbitMQ, it is no error if there is nothing to cancel.
                Err(CallError::Refused { status: 409, error, .. }) if command == "cancel_sync_queue" => {
                    return Ok(args.progress(&format!("There is nothing to cancel: {error}")));
                }
                answer => answer.map(drop).map_err(CommandError::from),
            }
        }
        ("enable_feature_flag", ["all"]) => Ok(()),
        ("enable_feature_flag", [name]) => api.put(&format!("feature-flags/{}/enable", segment(name)), json!({})).await,
        _ => Err(CommandError::other_arguments(args)),
    };
    done.map(|()| args.progress(&format!("{}: done", args.command)))
}

/// Prints a hash in RabbitMQ's format, so that definitions with it fit both brokers.
pub fn hash_password(args: &CtlArgs) -> Result<String, CommandError> {
    let password = password(&args.words())?;
    if password.is_empty() {
        return Err(CommandError::usage("the password is empty"));
    }
    let salt = random_u64().map_err(|error| CommandError::failed(format!("cannot generate a salt: {error}")))? as u32;
    let hash = STANDARD.encode(salted_sha256(salt.to_be_bytes(), password.as_bytes()));
    Ok(match args.formatter {
        Formatter::Json => format!("{}\n", json!({ "result": "ok", "value": hash })),
        _ => format!("{hash}\n"),
    })
}

/// The password on the command line, or else the first line of the standard input, without the spaces around it.
fn password(given: &[&str]) -> Result<String, CommandError> {
    if let Some(password) = given.first() {
        return Ok((*password).to_owned());
    }
    if std::io::stdin().is_terminal() {
        printing::print_to_stderr("Password: ");
    }
    let mut line = String::new();
    match std::io::stdin().read_line(&mut line) {
        Ok(0) => Err(CommandError::usage("the password is missing: give it as an argument, or on the standard input")),
        Ok(_) if !line.contains('\0') => Ok(line.trim_start_matches('\u{feff}').trim().to_owned()),
        _ => Err(CommandError::usage("the password on the standard input cannot be read: write it in UTF-8")),
    }
}

async fn delete_queue(args: &CtlArgs, api: &Api, name: &str) -> Result<(), CommandError> {
    let &CtlArgs { if_empty, if_unused, .. } = args;
    let call = calls::DeleteQueue { vhost: args.vhost.clone(), name: name.to_owned(), if_empty, if_unused };
    match api.member.request(call, api.timeout).await {
        Ok(_) => Ok(()),
        // RabbitMQ has this exit code for a condition that is not met.
        Err(CallError::Refused { status: 409, error, .. }) => Err(CommandError::usage(error)),
        Err(CallError::Refused { status: 404, error, .. }) => Err(CommandError::failed(error)),
        Err(CallError::Refused { status: 503, error, .. }) if if_empty || if_unused => Err(CommandError::failed(
            format!("{error}. The queue may still be deleted once its replicas answer, if it meets the condition then"),
        )),
        Err(error) => Err(error.into()),
    }
}

/// The body for `/v1/memory-watermark`: from a part such as `0.4`, or `absolute` and a size such as `2GB`.
fn watermark(wanted: &[&str]) -> Result<WantedWatermark, CommandError> {
    let body = match wanted {
        ["absolute", size] => size_bytes(size).map(WantedWatermark::Bytes),
        [part] => part.parse::<f64>().ok().map(WantedWatermark::Relative),
        _ => None,
    };
    body.ok_or_else(|| {
        CommandError::usage("give a fraction of the memory, such as 0.4, or `absolute` and a size, such as 2GB")
    })
}

/// RabbitMQ's sizes: `kB`, `MB` and so on are powers of 1000; `k`, `KiB`, `M`, `MiB` and so on are powers of 1024.
pub fn size_bytes(text: &str) -> Option<u64> {
    let digits = text.find(|character: char| !character.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let unit = unit.to_ascii_lowercase();
    let power = match unit.chars().next() {
        None => 0,
        Some(letter) => "kmgt".find(letter)? as u32 + 1,
    };
    let factor = match unit.get(1..).unwrap_or_default() {
        "" | "i" | "ib" => 1024_u64,
        "b" => 1000,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(factor.pow(power))
}

/// Fails with `message` if the object already exists. A second `add_user`, for example, must not change the user.
async fn is_free(api: &Api, path: &str, message: &str) -> Result<(), CommandError> {
    match api.exists(path).await? {
        true => Err(CommandError { code: FAILED, message: message.to_owned() }),
        false => Ok(()),
    }
}

fn policies(command: &str) -> &'static str {
    if command.contains("operator") { "operator-policies" } else { "policies" }
}

pub fn read(text: &str) -> Result<Json, CommandError> {
    serde_json::from_str(text).map_err(|error| CommandError::usage(format!("that is not JSON: {error}")))
}

pub fn without_nulls(mut body: Json) -> Json {
    if let Json::Object(fields) = &mut body {
        fields.retain(|_, value| !value.is_null());
    }
    body
}

/// Checks a user's password through the management API.
/// For a token or a user of the directory, prints what the login would get.
async fn authenticate(args: &CtlArgs, api: &Api, user: &str, password: &str) -> Result<String, CommandError> {
    let body = json!({ "name": user, "password": password });
    let found = api.call(Method::POST, "holdfast/authenticate", Some(body)).await?;
    let (Some(name), Some(source)) = (found["name"].as_str(), found["source"].as_str()) else {
        return Ok(args.progress("authenticate_user: done"));
    };
    if args.formatter == Formatter::Json {
        return Ok(format!("{found}\n"));
    }
    let scopes = match &found["scopes"] {
        Json::Null => "none; the stored user's permissions apply".to_owned(),
        scopes => scopes.to_string(),
    };
    Ok(format!("user: {name}\nsource: {source}\ntags: {}\nscopes: {scopes}\n", found["tags"]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_as_in_rabbitmq() {
        let cases = [
            ("100", Some(100)),
            ("2GB", Some(2_000_000_000)),
            ("2GiB", Some(2 << 30)),
            ("3k", Some(3072)),
            ("1M", Some(1 << 20)),
            ("", None),
            ("GB", None),
            ("5 GB", None),
            ("5x", None),
            ("99999999999999T", None),
        ];
        for (text, expected) in cases {
            assert_eq!(size_bytes(text), expected, "{text}");
        }
    }
}
