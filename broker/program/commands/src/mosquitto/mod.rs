//! `holdfast-broker convert-mosquitto`: converts Mosquitto's password file and ACL file to users and permissions in
//! RabbitMQ's JSON definitions format.
//!
//! - `password_file`, `acl_file`: read the two files.
//! - `permissions`: the rules of one user as topic permissions.
//! - `topic_filter_to_regex`: one rule as a regular expression.

mod acl_file;
mod password_file;
mod permissions;
mod topic_filter_to_regex;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::{Path, PathBuf};

use clap::Args;
use holdfast_access::MQTT_ONLY_TAG;
use holdfast_machines::meta::{Permission, TOPICS_EXCHANGE};
use holdfast_server::config::utf8_utf16_decoding;
use holdfast_server::fatal_error::{ExitKind, Failure};
use serde_json::{Value, json};

use acl_file::Acl;

use crate::printing::note;

/// The queues of sessions and of shared subscriptions.
const QUEUES: &str = "^mqtt-(subscription|shared)-";
const SUBSCRIPTIONS: &str = "A subscription must lie within one rule that allows reading. Mosquitto accepts a wider one, \
                             such as #, and filters its messages; Holdfast rejects it.";

#[derive(Args)]
pub struct ConvertArgs {
    /// Mosquitto's password_file.
    #[arg(long, value_name = "FILE", required_unless_present = "acl_file")]
    password_file: Option<PathBuf>,
    /// Mosquitto's acl_file. Without one, all users may use all topics.
    #[arg(long, value_name = "FILE")]
    acl_file: Option<PathBuf>,
    /// The virtual host of the topics.
    #[arg(long, value_name = "NAME", default_value = "/")]
    vhost: String,
    /// Give the rules for anonymous clients to a new user, for a listener's anonymousUser.
    #[arg(long, value_name = "NAME")]
    anonymous_user: Option<String>,
    /// Also create the users that only the ACL file names. They have no password, and log in with a certificate.
    #[arg(long, requires = "acl_file")]
    certificate_users: bool,
}

/// What is wrong with a line of a file, or is not converted exactly.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Remark {
    line: usize,
    text: String,
}

type Remarks = BTreeSet<Remark>;

/// The lines that are neither empty nor comments, with their numbers.
fn lines_of(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(text.lines().map(str::trim_ascii)).filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
}

fn read<T: Default>(path: Option<&Path>, parse: impl FnOnce(&str) -> Result<T, Remark>) -> Result<T, Failure> {
    let Some(path) = path else { return Ok(T::default()) };
    let failure = |why: String, remedy| Failure::new(ExitKind::Data, format!("{}:{why}", path.display()), remedy);
    let bytes = std::fs::read(path).map_err(|error| failure(format!(" {error}"), "check its name and permissions"))?;
    let text =
        utf8_utf16_decoding::decode(&bytes).map_err(|why| failure(format!(" {why}"), "save the file as UTF-8"))?;
    if text.lines().any(|line| line.trim_ascii().contains('\r')) {
        return Err(failure(" its lines end with CR alone".into(), "save the file with LF or CRLF"));
    }
    parse(&text).map_err(|Remark { line, text }| failure(format!("{line}: {text}"), "correct that line"))
}

/// Prints the definitions. Returns false if a line is left out, or allows less than in Mosquitto.
pub fn convert(args: &ConvertArgs) -> Result<bool, Failure> {
    let (mut of_passwords, mut of_rules) = (Remarks::new(), Remarks::new());
    let mut hashes = read(args.password_file.as_deref(), |text| password_file::parse(text, &mut of_passwords))?;
    let acl = read(args.acl_file.as_deref(), Acl::parse)?;
    add_users_without_password(&mut hashes, &acl, args, &mut of_rules)?;
    of_rules.extend(acl.patterns.iter().filter_map(permissions::remark_on_filtering));
    let definitions = definitions(&hashes, &acl, args, &mut of_rules);
    writeln!(std::io::stdout(), "{definitions:#}").map_err(|error| {
        Failure::new(ExitKind::Io, format!("cannot print the definitions: {error}"), "redirect them to a file")
    })?;
    for (path, remarks) in [(&args.password_file, &of_passwords), (&args.acl_file, &of_rules)] {
        let Some(path) = path else { continue };
        remarks.iter().for_each(|Remark { line, text }| note!("{}:{line}: {text}", path.display()));
    }
    if args.acl_file.is_some() {
        note!("{SUBSCRIPTIONS}");
    }
    note!(
        "Users converted: {}. An import replaces the cluster's users of the same names, except administrators.",
        hashes.len()
    );
    Ok(of_passwords.is_empty() && of_rules.is_empty())
}

fn add_users_without_password(
    hashes: &mut BTreeMap<String, String>,
    acl: &Acl,
    args: &ConvertArgs,
    remarks: &mut Remarks,
) -> Result<(), Failure> {
    let mut leave_out = |rules: &[acl_file::Rule], text: String| {
        remarks.extend(rules.iter().map(|rule| Remark { line: rule.line, text: text.clone() }));
    };
    for (name, rules) in &acl.of_users {
        if args.certificate_users {
            hashes.entry(name.clone()).or_default();
        } else if !hashes.contains_key(name) {
            leave_out(rules, format!("left out, since {name:?} has no password: see --certificate-users"));
        }
    }
    match &args.anonymous_user {
        None => {
            leave_out(&acl.of_anonymous, "left out, since it is for anonymous clients: see --anonymous-user".into())
        }
        Some(name) if name.is_empty() || hashes.contains_key(name) => {
            let problem = format!("--anonymous-user: the name {name:?} is empty, or taken");
            return Err(Failure::new(ExitKind::Config, problem, "choose another one"));
        }
        Some(name) => drop(hashes.insert(name.clone(), String::new())),
    }
    Ok(())
}

fn definitions(hashes: &BTreeMap<String, String>, acl: &Acl, args: &ConvertArgs, remarks: &mut Remarks) -> Value {
    let (vhost, objects) = (&args.vhost, format!(r"^amq\.topic$|{QUEUES}"));
    let (mut users, mut permissions, mut topics) = (Vec::new(), Vec::new(), Vec::new());
    for (user, hash) in hashes {
        users.push(json!({ "name": user, "password_hash": hash, "tags": [MQTT_ONLY_TAG] }));
        permissions
            .push(json!({ "vhost": vhost, "user": user, "configure": QUEUES, "write": objects, "read": objects }));
        if args.acl_file.is_some() {
            let name = Some(user.as_str()).filter(|name| args.anonymous_user.as_deref() != Some(name));
            let [write, read] =
                [Permission::Write, Permission::Read].map(|it| permissions::pattern(acl, name, it, remarks));
            topics.push(
                json!({ "vhost": vhost, "user": user, "exchange": TOPICS_EXCHANGE, "write": write, "read": read }),
            );
        }
    }
    json!({ "vhosts": [{ "name": vhost }], "users": users, "permissions": permissions, "topic_permissions": topics })
}
