//! Finds and parses `rabbitmq.conf` and the other configuration files of RabbitMQ's Docker image, for single-node mode.
//!
//! `rabbitmq_conf_mapping` maps their keys to Holdfast's settings.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use holdfast_server::config::{Environment, utf8_utf16_decoding};
use holdfast_server::fatal_error::{ExitKind, Failure};

use crate::rabbitmqctl::plugins::{BUILT_IN, listeners_of};

const FILE: &str = "RABBITMQ_CONFIG_FILE";
const FILES: &str = "RABBITMQ_CONFIG_FILES";
const ADVANCED_FILE: &str = "RABBITMQ_ADVANCED_CONFIG_FILE";
const PLUGINS_FILE: &str = "RABBITMQ_ENABLED_PLUGINS_FILE";
const ERLANG_ARGUMENTS: &str = "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS";
/// The variables that are read here.
pub(super) const VARIABLES: [&str; 5] = [FILE, FILES, ADVANCED_FILE, PLUGINS_FILE, ERLANG_ARGUMENTS];
pub(super) const LOAD_DEFINITIONS: &str = "load_definitions";
const PROVIDER_PLUGINS: [&str; 3] =
    ["rabbitmq_auth_backend_oauth2", "rabbitmq_auth_backend_http", "rabbitmq_auth_backend_ldap"];

struct Entry {
    value: String,
    /// Its file and line.
    place: String,
}

/// The keys that nobody has taken yet. No message shows a value, since it may be a password.
#[derive(Default)]
pub(super) struct Conf {
    entries: BTreeMap<String, Entry>,
    warnings: Vec<String>,
    /// The enabled plugins that need a listener.
    pub(super) plugins: Vec<String>,
}

impl Conf {
    /// Reads the files that variables name, or else those in `folder`. Later files override earlier ones.
    pub(super) fn read(folder: Option<&Path>, environment: Environment) -> Result<Self, Failure> {
        let mut conf = Self::default();
        let given = |variable: &str| environment(variable).filter(|value| !value.is_empty());
        let places =
            [(FILE, "rabbitmq"), (FILES, "conf.d"), (ADVANCED_FILE, "advanced"), (PLUGINS_FILE, "enabled_plugins")];
        for (variable, name) in places {
            let Some(path) = given(variable).map(PathBuf::from).or_else(|| Some(folder?.join(name))) else { continue };
            let files = match variable {
                FILES if path.ends_with("*.conf") => files_in(&path.with_file_name(""), "conf")?,
                FILES if path.is_dir() => files_in(&path, "conf")?,
                _ => ["", "config", "conf"]
                    .map(|it| path.with_added_extension(it))
                    .into_iter()
                    .filter(|it| it.exists())
                    .collect(),
            };
            if files.is_empty() && given(variable).is_some() {
                conf.warnings.push(format!("{variable} has no effect: there is no file at {}", path.display()));
            }
            for file in files {
                let name = file.display().to_string();
                match file.extension() {
                    // Docker mounts a directory in place of a file that the host lacks.
                    _ if file.is_dir() => {
                        conf.warnings.push(format!("{name} is a directory: check what is mounted there"))
                    }
                    _ if variable == PLUGINS_FILE => conf.check_plugins(&name, &read_text(&file)?),
                    Some(extension) if extension == "config" => conf.add_erlang(&name, &read_text(&file)?),
                    _ => conf.add(&name, &read_text(&file)?, environment)?,
                }
            }
        }
        if let Some(arguments) = given(ERLANG_ARGUMENTS) {
            conf.add_erlang(ERLANG_ARGUMENTS, &arguments);
        }
        Ok(conf)
    }

    /// Adds lines of `key = value`. A `#` begins a comment, unless it is in a value in single quotes.
    pub(super) fn add(&mut self, file: &str, text: &str, environment: Environment) -> Result<(), Failure> {
        for (number, line) in (1..).zip(text.replace("\r\n", "\n").split(['\n', '\r']).map(str::trim)) {
            let place = format!("{file}, line {number}");
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            if line.starts_with("include ") {
                self.warnings.push(format!("{place}: `include` has no effect: put the file into conf.d"));
                continue;
            }
            let is_key = |key: &str| key.chars().all(|it| it.is_ascii_alphanumeric() || "._-\\".contains(it));
            let pair = line.split_once('=').map(|(key, value)| (key.trim(), value.trim()));
            let Some((key, value)) = pair.filter(|(key, _)| is_key(key)) else {
                return Err(Failure::new(
                    ExitKind::Config,
                    format!("{place} is not a setting"),
                    "write `key = value`, or `#` before a comment",
                ));
            };
            let value = match value.strip_prefix('\'').and_then(|rest| rest.split_once('\'')) {
                Some((quoted, _)) => quoted,
                None => value.split('#').next().unwrap_or_default().trim_end(),
            };
            // As an empty value, it stops the start only if its key is used.
            let entry = match interpolated(value, environment) {
                Ok(value) => Entry { value, place },
                Err(name) => Entry { value: String::new(), place: format!("{place} (the variable {name} is not set)") },
            };
            self.entries.insert(key.to_ascii_lowercase(), entry);
        }
        Ok(())
    }

    /// Of Erlang terms and arguments, only the path of the definitions is read.
    fn add_erlang(&mut self, place: &str, text: &str) {
        let code = without_erlang_comments(text);
        if let Some((_, rest)) = code.split_once(LOAD_DEFINITIONS)
            && let Some(quoted) = rest.trim_start_matches([',', ' ', '\t', '\\', '\'']).strip_prefix('"')
            && let Some((path, _)) = quoted.split_once(['"', '\\'])
        {
            self.entries.insert(LOAD_DEFINITIONS.into(), Entry { value: path.into(), place: place.into() });
        }
        self.warnings
            .push(format!("{place}: only {LOAD_DEFINITIONS} has an effect; put other settings into rabbitmq.conf"));
    }

    fn check_plugins(&mut self, file: &str, text: &str) {
        let code = without_erlang_comments(text);
        let names = code.split(|it: char| !it.is_alphanumeric() && it != '_');
        let (providers, names): (Vec<&str>, Vec<&str>) = names.partition(|name| PROVIDER_PLUGINS.contains(name));
        if !providers.is_empty() {
            let plugins = providers.join(", ");
            self.warnings.push(format!("{file}: HOLDFAST_AUTHENTICATION replaces {plugins} (docs/authentication.md)"));
        }
        let others = names.into_iter().filter(|name| !name.is_empty() && !BUILT_IN.contains(name)).map(str::to_owned);
        let (missing, served): (Vec<_>, Vec<_>) = others.partition(|name| listeners_of(name).is_empty());
        self.plugins.extend(served);
        if !missing.is_empty() {
            self.warnings.push(format!("{file}: Holdfast does not have these plugins: {}", missing.join(", ")));
        }
    }

    pub(super) fn keys_with(&self, prefix: &str) -> Vec<String> {
        self.entries.keys().filter(|key| key.starts_with(prefix)).cloned().collect()
    }

    /// Takes the first of `keys` that is set. `wanted` describes the values that `parse` accepts.
    pub(super) fn take<T>(
        &mut self,
        keys: &[&str],
        wanted: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, Failure> {
        let Some((key, entry)) = keys.iter().find_map(|key| self.entries.remove_entry(*key)) else { return Ok(None) };
        let problem = format!("{}: {key} has no valid value", entry.place);
        let value = parse(&entry.value).filter(|_| !entry.value.is_empty());
        value.map(Some).ok_or_else(|| Failure::new(ExitKind::Config, problem, format!("write {wanted}")))
    }

    /// Takes a key if it has this value.
    pub(super) fn accept(&mut self, key: &str, value: &str) {
        self.entries.retain(|it, entry| it != key || !entry.value.eq_ignore_ascii_case(value));
    }

    /// All warnings, with one that names the keys that are left.
    pub(super) fn into_warnings(mut self) -> Vec<String> {
        if !self.entries.is_empty() {
            let keys = self.keys_with("").join(", ");
            self.warnings.push(format!("these keys of rabbitmq.conf have no effect: {keys}"));
        }
        if ["auth_oauth2.", "auth_ldap.", "auth_http."].iter().any(|prefix| !self.keys_with(prefix).is_empty()) {
            let advice = "OAuth 2, LDAP and HTTP are set in HOLDFAST_AUTHENTICATION (docs/authentication.md). Stored users, \
                          including the default user, can log in regardless of auth_backends";
            self.warnings.push(advice.into());
        }
        self.warnings
    }
}

/// Replaces each `$(NAME)`. The error is the name of a variable that is not set.
fn interpolated<'a>(mut rest: &'a str, environment: Environment) -> Result<String, &'a str> {
    let mut value = String::new();
    while let Some((before, after)) = rest.split_once("$(")
        && let Some((name, after)) = after.split_once(')')
    {
        value += before;
        value += &environment(name).ok_or(name)?;
        rest = after;
    }
    Ok(value + rest)
}

fn without_erlang_comments(text: &str) -> String {
    text.lines().filter_map(|line| line.split('%').next()).collect::<Vec<_>>().join(" ")
}

/// The files with this extension, in alphabetical order.
pub(super) fn files_in(folder: &Path, extension: &str) -> Result<Vec<PathBuf>, Failure> {
    let entries = std::fs::read_dir(folder).map_err(|error| unreadable(folder, &error))?;
    let is_wanted = |file: &PathBuf| file.extension().is_some_and(|it| it.eq_ignore_ascii_case(extension));
    let mut files: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).filter(is_wanted).collect();
    files.sort();
    Ok(files)
}

pub(super) fn read_text(file: &Path) -> Result<String, Failure> {
    let bytes = std::fs::read(file).map_err(|error| unreadable(file, &error))?;
    utf8_utf16_decoding::decode(&bytes)
        .map_err(|why| Failure::new(ExitKind::Config, format!("{}: {why}", file.display()), "save the file as UTF-8"))
}

fn unreadable(path: &Path, error: &std::io::Error) -> Failure {
    let remedy = format!("check that it is mounted, and that user {} may read it", rustix::process::geteuid().as_raw());
    Failure::new(ExitKind::Config, format!("cannot read {}: {error}", path.display()), remedy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_of_definitions_is_found_wherever_images_put_it() {
        let main = ("rabbitmq.conf", "load_definitions = /old");
        let cases = [
            (vec![("rabbitmq.conf", "\u{feff}# a\r\n\tLoad_Definitions=/d # b\r\n")], "", ""),
            (vec![main, ("conf.d/2.conf", "load_definitions = '/d'"), ("conf.d/1.conf", main.1)], "", ""),
            (
                vec![("rabbitmq.config", "% {load_definitions, \"/old\"}\n{load_definitions,\n \"/d\"}")],
                "",
                "only load_",
            ),
            (vec![main], "-rabbitmq_management load_definitions \"/d\"", "ERL_ARGS: only"),
            (vec![("enabled_plugins", "[rabbitmq_shovel,own].")], r#"load_definitions \"/d\""#, "plugins: own"),
        ];
        for (files, arguments, warning) in cases {
            let folder = tempfile::tempdir().unwrap();
            std::fs::create_dir(folder.path().join("conf.d")).unwrap();
            files.iter().for_each(|(name, text)| std::fs::write(folder.path().join(name), text).unwrap());
            let environment = |name: &str| (name == ERLANG_ARGUMENTS).then(|| arguments.to_owned());
            let mut conf = Conf::read(Some(folder.path()), &environment).unwrap();
            assert_eq!(
                conf.take(&[LOAD_DEFINITIONS], "", |it| Some(it.to_owned())),
                Ok(Some("/d".into())),
                "{files:?}"
            );
            let said = conf.into_warnings().concat();
            assert!(said.contains(warning) && said.is_empty() == warning.is_empty(), "{said}");
        }
    }
}
