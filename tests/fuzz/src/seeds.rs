//! Each target generates its seeds when it starts, so that they follow changes of the formats.

use std::path::Path;

/// Writes them into the folder that `run` names, before libFuzzer reads it. A replay has no such folder.
pub fn write<Seed: AsRef<[u8]>>(generate: impl FnOnce() -> Vec<Seed>) {
    let Some(folder) = std::env::var_os("HOLDFAST_FUZZ_SEEDS") else { return };
    for (number, seed) in generate().iter().enumerate() {
        let file = Path::new(&folder).join(number.to_string());
        std::fs::write(&file, seed).unwrap_or_else(|error| panic!("cannot write {}: {error}", file.display()));
    }
}

pub fn from_hex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).expect("hex digits")).collect()
}
