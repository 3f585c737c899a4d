//! Reads the access keys for object storage. They are read again for each request, so that a changed Kubernetes Secret
//! needs no restart.

use std::collections::BTreeMap;
use std::path::Path;

use crate::{SettingsError, read_secret_files};

pub(crate) const SETTING: &str = "credentialsPath";
const DEFAULT_PROFILE: &str = "default";

/// The named values of a mounted Secret, of a file, or of the environment.
pub(crate) struct Variables {
    entries: Vec<(String, String)>,
    /// Where they come from, for messages.
    pub source: String,
}

impl Variables {
    /// Without a path it reads the environment.
    pub fn read(path: Option<&Path>, names: &[&str]) -> Result<Variables, SettingsError> {
        let source: String = path.map_or("the environment".into(), |path| path.display().to_string());
        let entries = match path {
            None => names.iter().filter_map(|name| Some(((*name).to_owned(), std::env::var(name).ok()?))).collect(),
            Some(path) if path.is_dir() => read_secret_files::entries(SETTING, path)?
                .into_iter()
                .map(|(name, value)| (name, read_secret_files::text(&value)))
                .collect(),
            Some(path) => profile(&read_secret_files::text(&read_secret_files::file(SETTING, path)?), names)
                .ok_or_else(|| {
                    SettingsError(format!("{source} has several profiles: keep one, or name it [default]"))
                })?,
        };
        Ok(Variables { entries, source })
    }

    pub fn text(&self, name: &str) -> Result<Option<&str>, SettingsError> {
        let named = self.entries.iter().filter(|(found, _)| found.eq_ignore_ascii_case(name));
        let values = named.map(|(_, value)| trim(value).trim_matches(['"', '\'']));
        match values.filter(|value| !value.is_empty()).collect::<Vec<_>>()[..] {
            [] => Ok(None),
            [value] => Ok(Some(value)),
            _ => Err(SettingsError(format!("{} has {name} more than once", self.source))),
        }
    }

    pub fn line(&self, name: &str) -> Result<Option<String>, SettingsError> {
        match self.text(name)? {
            Some(value) if !value.bytes().all(|byte| (b' '..=b'~').contains(&byte)) => {
                Err(SettingsError(format!("{name} in {} is not one line of ASCII", self.source)))
            }
            value => Ok(value.map(str::to_owned)),
        }
    }

    pub fn required(&self, name: &str) -> Result<String, SettingsError> {
        self.line(name)?.ok_or_else(|| self.lacks(name))
    }

    pub fn lacks(&self, name: &str) -> SettingsError {
        let advice = "give an access key, or set 'credentials: Ambient' to use the workload's identity";
        SettingsError(format!("{} has no {name}: {advice}", self.source))
    }
}

/// The credentials in a file of variables, or in the default or only profile of one like `~/.aws/credentials`.
fn profile(file: &str, names: &[&str]) -> Option<Vec<(String, String)>> {
    let mut profiles: BTreeMap<String, Vec<(String, String)>> = BTreeMap::new();
    let mut current: String = DEFAULT_PROFILE.to_owned();
    for line in file.lines().map(trim) {
        if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            current = name.trim().to_ascii_lowercase();
        } else if let Some((name, value)) = line.trim_start_matches("export ").split_once('=')
            && names.iter().any(|known| known.eq_ignore_ascii_case(name.trim()))
        {
            profiles.entry(current.clone()).or_default().push((name.trim().into(), without_comment(value).into()));
        }
    }
    if profiles.len() > 1 { profiles.remove(DEFAULT_PROFILE) } else { Some(profiles.into_values().flatten().collect()) }
}

/// A comment begins with `#` or `;` after a space, outside quotes.
fn without_comment(value: &str) -> &str {
    let value: &str = value.trim();
    let quoted = ['"', '\''].into_iter().find_map(|quote| Some(value.strip_prefix(quote)?.split_once(quote)?.0));
    let comment = value.match_indices(['#', ';']).map(|(at, _)| at).find(|at| value[..*at].ends_with([' ', '\t']));
    quoted.unwrap_or(&value[..comment.unwrap_or(value.len())])
}

fn trim(text: &str) -> &str {
    text.trim_start_matches('\u{feff}').trim()
}
