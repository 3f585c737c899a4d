//! Parses the backup archive's named encryption keys, which users supply in a Kubernetes Secret or a file.

use std::collections::BTreeMap;
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};

use crate::Error;

pub(crate) type Key = [u8; 32];

const MAX_NAME_BYTES: usize = 253;
const BYTE_ORDER_MARK: char = '\u{feff}';

/// All keys open objects, and the active one seals them. The default has no keys: objects only have a checksum.
///
/// With keys, an object that is not encrypted is refused, since anybody could have written it. A key with the value
/// `none` allows such objects, for an archive that began without encryption.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Keys {
    keys: BTreeMap<String, Option<Key>>,
    active: Option<String>,
}

impl Keys {
    /// Takes the entries of a Secret. A value is 32 bytes: in base64, in hex, or as they are.
    ///
    /// `active` names the key that writes. A single key needs no name, and neither does a reader.
    pub fn new<'a>(
        entries: impl IntoIterator<Item = (&'a str, &'a [u8])>,
        active: Option<&str>,
    ) -> Result<Keys, Error> {
        let mut keys = BTreeMap::new();
        for (name, value) in entries {
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
            if name.is_empty() || name.len() > MAX_NAME_BYTES || !name.bytes().all(is_allowed) {
                let rule = format!("1 to {MAX_NAME_BYTES} letters, digits, '-', '_' or '.'");
                return Err(Error::Keys(format!("the name of a key must have {rule}")));
            }
            if keys.insert(name.to_owned(), decode(name, value)?).is_some() {
                return Err(Error::Keys(format!("there are two keys with the name '{name}'")));
            }
        }
        if keys.is_empty() {
            return Err(Error::Keys("there is no key: the Secret, directory or file is empty or absent".into()));
        }
        let only = keys.keys().next().filter(|_| keys.len() == 1).cloned();
        let keys = Keys { active: active.map(str::to_owned).or(only), keys };
        if active.is_some() {
            keys.active()?;
        }
        Ok(keys)
    }

    /// Takes a file with a line `NAME: VALUE` or `NAME=VALUE` for each key. `#` begins a comment, and a value may be
    /// wrapped.
    pub fn parse(file: &[u8], active: Option<&str>) -> Result<Keys, Error> {
        let text = std::str::from_utf8(file);
        let text = text.map_err(|_| Error::Keys("the key file is not UTF-8 text".into()))?;
        let mut entries: Vec<(&str, String)> = Vec::new();
        for (number, line) in (1..).zip(lines(text)).filter(|(_, line)| !line.is_empty()) {
            // A key in base64 ends with '='. Without a name before it, it must not be taken for a name and be shown.
            let assigned = line.split_once('=').filter(|(_, value)| !value.trim_matches(['=', '"', '\'']).is_empty());
            match (line.split_once(':').or(assigned), entries.last_mut()) {
                (Some((name, value)), _) if ["|", "|-", ">", ">-"].contains(&value.trim()) => {
                    entries.push((name.trim(), String::new()))
                }
                (Some((name, value)), _) => entries.push((name.trim(), value.trim().to_owned())),
                (None, Some((name, value))) if decode(name, value.as_bytes()).is_err() => value.push_str(line),
                (None, _) => {
                    return Err(Error::Keys(format!("line {number} of the key file is not 'NAME: VALUE'")));
                }
            }
        }
        Keys::new(entries.iter().map(|(name, value)| (*name, value.as_bytes())), active)
    }

    /// Fails if it is not clear which key writes. A writer calls this when it starts.
    pub fn check_active(&self) -> Result<(), Error> {
        self.active().map(drop)
    }

    /// The key that writes; `None` if objects are not encrypted.
    pub(crate) fn active(&self) -> Result<Option<(&str, &Key)>, Error> {
        let names = || self.keys.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
        match &self.active {
            None if self.keys.is_empty() => Ok(None),
            None => Err(Error::Keys(format!("set activeKey to the key that encrypts new objects, one of {}", names()))),
            Some(name) => match self.keys.get(name) {
                Some(key) => Ok(key.as_ref().map(|key| (name.as_str(), key))),
                None => Err(Error::Keys(format!("activeKey is not the name of a key: there are {}", names()))),
            },
        }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Key> {
        self.keys.get(name)?.as_ref()
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.keys.keys().map(String::as_str)
    }

    pub(crate) fn is_active(&self, name: &str) -> bool {
        self.active.as_deref() == Some(name)
    }

    /// All keys, the one with this name first. Another may fit if the name has had several values.
    pub(crate) fn candidates(&self, name: &str) -> impl Iterator<Item = &Key> {
        let others = self.keys.iter().filter(move |(other, _)| *other != name);
        self.get(name).into_iter().chain(others.filter_map(|(_, key)| key.as_ref()))
    }

    pub(crate) fn allow_plain(&self) -> bool {
        self.keys.is_empty() || self.keys.values().any(Option::is_none)
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keys").field("names", &self.keys.keys()).field("active", &self.active).finish()
    }
}

/// The lines of a text, without comments and surrounding spaces.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.trim_start_matches(BYTE_ORDER_MARK).lines().map(|line| line.split('#').next().unwrap_or(line).trim())
}

fn from_hex_or_base64(text: &str) -> Option<Vec<u8>> {
    if text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return (0..64).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).ok()).collect();
    }
    let text: &str = text.trim_end_matches('=');
    STANDARD_NO_PAD.decode(text).or_else(|_| URL_SAFE_NO_PAD.decode(text)).ok()
}

fn decode(name: &str, value: &[u8]) -> Result<Option<Key>, Error> {
    // Text of 32 characters is a password, not 32 random bytes.
    let is_text = |text: &&str| value.len() != size_of::<Key>() || !text.trim().contains(char::is_control);
    let bytes: Option<Vec<u8>> = match std::str::from_utf8(value).ok().filter(is_text) {
        Some(text) => match lines(text).flat_map(str::split_whitespace).collect::<String>().trim_matches(['"', '\'']) {
            text if text.eq_ignore_ascii_case("none") => return Ok(None),
            text => from_hex_or_base64(text),
        },
        None => Some(value.to_vec()),
    };
    let cause: String = match bytes.map(Key::try_from) {
        Some(Ok(key)) => return Ok(Some(key)),
        Some(Err(bytes)) => format!("it decodes to {} bytes", bytes.len()),
        None => "it is neither base64 nor 64 hex digits".into(),
    };
    Err(Error::Keys(match from_hex_or_base64(name).is_some_and(|bytes| bytes.len() == size_of::<Key>()) {
        true => "a key is in the place of its name: write the name first".into(),
        false => format!(
            "the key '{name}' is not 32 random bytes, raw or in base64 or hex: {cause}; compare it with its original"
        ),
    }))
}
