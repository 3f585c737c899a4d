//! Reads secrets from a mounted Secret or from a file.

use std::io::{self, Read};
use std::path::Path;

use holdfast_archive::Keys;

use crate::SettingsError;

/// The limit of a Secret in Kubernetes.
const MAX_BYTES: u64 = 1 << 20;

/// Reads encryption keys: from a directory with a file for each, such as a mounted Secret, or from one file
/// ([`Keys::parse`]).
pub fn read_keys(path: &Path, active: Option<&str>) -> Result<Keys, SettingsError> {
    let keys = match path.is_dir() {
        true => Keys::new(entries(path)?.iter().map(|(name, value)| (name.as_str(), value.as_slice())), active),
        false => Keys::parse(&file(path)?, active),
    };
    keys.map_err(|error| SettingsError(format!("{}: {error}", path.display())))
}

pub(crate) fn file(path: &Path) -> Result<Vec<u8>, SettingsError> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut bytes));
    match read.map_err(|error| unreadable(path, &error))? as u64 > MAX_BYTES {
        true => Err(SettingsError(format!("{} is larger than 1 MiB", path.display()))),
        false => Ok(bytes),
    }
}

/// The files of a directory with their contents, without the links that Kubernetes keeps there for itself.
pub(crate) fn entries(directory: &Path) -> Result<Vec<(String, Vec<u8>)>, SettingsError> {
    let mut entries = Vec::new();
    for entry in directory.read_dir().map_err(|error| unreadable(directory, &error))? {
        let entry = entry.map_err(|error| unreadable(directory, &error))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if !name.starts_with('.') && entry.path().is_file() {
            entries.push((name, file(&entry.path())?));
        }
    }
    Ok(entries)
}

fn unreadable(path: &Path, error: &io::Error) -> SettingsError {
    SettingsError(format!("{} cannot be read: {error}", path.display()))
}
