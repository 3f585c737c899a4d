//! Reads secrets, such as the backup archive's encryption keys, from a mounted Kubernetes Secret or from a file.

use std::io::{self, Read};
use std::path::Path;

use holdfast_archive::Keys;

use crate::{SettingsError, utf8_utf16_decoding};

/// The limit of a Secret in Kubernetes.
const MAX_BYTES: u64 = 1 << 20;

/// Reads encryption keys: from a directory with a file for each, such as a mounted Secret, or from one file
/// ([`Keys::parse`]).
pub fn read_keys(path: &Path, active: Option<&str>) -> Result<Keys, SettingsError> {
    let keys = match path.is_dir() {
        true => {
            // 32 bytes are the key itself, even if they begin like UTF-16.
            let decoded = |value: Vec<u8>| {
                utf8_utf16_decoding::decode(&value).ok().filter(|_| value.len() != 32).map_or(value, String::into_bytes)
            };
            let entries = entries("keysPath", path)?.into_iter().map(|(name, value)| (name, decoded(value)));
            let entries: Vec<(String, Vec<u8>)> = entries.collect();
            Keys::new(entries.iter().map(|(name, value)| (name.as_str(), value.as_slice())), active)
        }
        false => Keys::parse(text(&file("keysPath", path)?).as_bytes(), active),
    };
    keys.map_err(|error| SettingsError(format!("{}: {error}", path.display())))
}

/// A file in UTF-8 or UTF-16. Comments may have another encoding.
pub(crate) fn text(bytes: &[u8]) -> String {
    utf8_utf16_decoding::decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into_owned())
}

pub(crate) fn file(setting: &str, path: &Path) -> Result<Vec<u8>, SettingsError> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut bytes));
    match read.map_err(|error| unreadable(setting, path, &error))? as u64 > MAX_BYTES {
        true => Err(SettingsError(format!("{} is larger than 1 MiB", path.display()))),
        false => Ok(bytes),
    }
}

/// The files of a directory with their contents, without the links that Kubernetes keeps there for itself.
pub(crate) fn entries(setting: &str, directory: &Path) -> Result<Vec<(String, Vec<u8>)>, SettingsError> {
    let mut entries = Vec::new();
    for entry in directory.read_dir().map_err(|error| unreadable(setting, directory, &error))? {
        let entry = entry.map_err(|error| unreadable(setting, directory, &error))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if !name.starts_with('.') && entry.path().is_file() {
            entries.push((name, file(setting, &entry.path())?));
        }
    }
    Ok(entries)
}

/// Shows only the part of the path that exists, since the setting may hold the secret itself by mistake.
fn unreadable(setting: &str, path: &Path, error: &io::Error) -> SettingsError {
    SettingsError(match path.ancestors().find(|part| part.exists()).unwrap_or(Path::new(".")) {
        part if part == path => format!("{setting} {} cannot be read: {error}", path.display()),
        part => format!(
            "{setting} cannot be read: {error}; it must be a path, and was found only as far as {}",
            part.display()
        ),
    })
}
