//! Formats a count with a singular or plural noun, such as `1 member` or `3 members`.

use std::fmt::Display;

/// The number with its noun: `1 member`, `3 members`.
pub fn counted<N: Display + PartialEq + From<u8>>(number: N, noun: &str) -> String {
    let plural = if number == N::from(1) { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

/// As [`counted`], with the verb: `1 member is`, `3 members are`.
pub fn there_are<N: Display + PartialEq + From<u8>>(number: N, noun: &str) -> String {
    let verb = if number == N::from(1) { "is" } else { "are" };
    format!("{} {verb}", counted(number, noun))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_thing_is_singular() {
        let table = [(0, "0 members are"), (1, "1 member is"), (2, "2 members are")];
        for (number, expected) in table {
            assert_eq!(there_are(number, "member"), expected);
        }
    }
}
