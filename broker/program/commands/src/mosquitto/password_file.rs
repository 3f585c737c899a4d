//! Parses Mosquitto's `password_file`, which has a line `NAME:HASH` for each user.

use std::collections::BTreeMap;

use holdfast_server::security::passwords;

use super::{Remark, Remarks, lines_of};

const MAX_NAME_BYTES: usize = 255;

/// The hashes by name. Mosquitto skips a line that it cannot use, and so does this. No remark shows a password.
pub(super) fn parse(text: &str, remarks: &mut Remarks) -> Result<BTreeMap<String, String>, Remark> {
    let mut hashes = BTreeMap::new();
    for (line, entry) in lines_of(text) {
        let (name, hash) = entry.split_once(':').unwrap_or_default();
        let (name, hash) = (name.trim_ascii(), hash.trim_ascii());
        let is_hashed = ["$6$", "$7$", "$argon2"].iter().any(|start| hash.starts_with(start));
        let problem = match passwords::imported(hash, None) {
            _ if !(1..=MAX_NAME_BYTES).contains(&name.len()) => {
                format!("it is not NAME:HASH, with a name of at most {MAX_NAME_BYTES} bytes")
            }
            _ if !is_hashed => format!("the password of {name:?} is not hashed: see mosquitto_passwd -U"),
            Err(why) => format!("the password of {name:?} cannot be used: {why}"),
            Ok(hash) => match hashes.insert(name.to_owned(), hash) {
                Some(_) => return Err(Remark { line, text: format!("{name:?} has a password on an earlier line") }),
                None => continue,
            },
        };
        remarks.insert(Remark { line, text: format!("left out, since {problem}") });
    }
    Ok(hashes)
}
