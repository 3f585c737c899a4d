//! Defines the names of the backup archive's objects in object storage, relative to the archive's URL.
//!
//! Numbers have a fixed width, so that names sort as numbers do.

pub const PAGES: &str = "pages/";
pub const PARTS: &str = "parts/";
/// The parts that several bases may list.
pub const SHARED: &str = "shared/";
/// The object that shows whether the store refuses to overwrite.
pub const PROBE: &str = "probe";

/// The record of a key. The key's name is hashed, since it may be `..`, or differ from another only in letter case.
pub fn key(name: &str) -> String {
    let hash = crate::Digest::of(&[name.as_bytes()]).0;
    format!("keys/{:016x}", hash[..8].iter().fold(0u64, |number, byte| number << 8 | u64::from(*byte)))
}

pub fn page(number: u64) -> String {
    format!("{PAGES}{number:020}")
}

/// The part with the number `part` of a shipment.
pub fn part(page: u64, shipment: u64, part: u64) -> String {
    format!("{PARTS}{page:020}-{shipment:016x}-{part:06}")
}

/// The page number in the name of a page or a part. `None` for any other name.
pub fn number(name: &str) -> Option<u64> {
    let digits = name.strip_prefix(PAGES).or_else(|| Some(name.strip_prefix(PARTS)?.split_once('-')?.0))?;
    (digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_digit())).then(|| digits.parse().ok())?
}

/// A name in `folder` that sorts after all names up to the page number `number`, and before all later ones.
pub(crate) fn after(folder: &str, number: u64) -> String {
    format!("{folder}{number:020}z")
}
