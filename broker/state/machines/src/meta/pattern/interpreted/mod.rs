//! An interpreter for the simple regular expressions that are common in user permissions. It needs less memory than
//! compiling each expression.
//!
//! Compiled, one takes up to 50 KiB, and a fleet of devices has five for each user.
//!
//! The text is read once, while a bit set tracks the positions in the name at which a match can be. There is no
//! backtracking, so the time is at most proportional to the product of both lengths.

mod supported_regex_subset;

use supported_regex_subset::{Class, Repetition, Token, Tokens};

/// A longer pattern is a list of names, which an automaton matches much faster.
const MAX_TEXT_BYTES: usize = 4 << 10;

/// The literal text for each variable. With `None`, the variable matches nothing.
#[derive(Clone, Copy)]
pub(super) struct Variables<'a> {
    pub username: Option<&'a str>,
    pub vhost: Option<&'a str>,
    pub client_id: Option<&'a str>,
}

impl Variables<'_> {
    /// Each stands for itself.
    pub const UNEXPANDED: Self = Self {
        username: Some(supported_regex_subset::USERNAME),
        vhost: Some(supported_regex_subset::VHOST),
        client_id: Some(supported_regex_subset::CLIENT_ID),
    };
}

pub(super) fn supports(text: &str) -> bool {
    text.len() <= MAX_TEXT_BYTES && supported_regex_subset::is_supported(text)
}

/// `text` must be one that this module [`supports`].
pub(super) fn matches(text: &str, variables: Variables<'_>, name: &str) -> bool {
    let tokens = Tokens(text);
    match name.len() / 64 + 1 {
        ..=4 => Interpreter { tokens, variables, name, nowhere: Positions([0; 4]) }.run(),
        words => Interpreter { tokens, variables, name, nowhere: Positions(vec![0; words]) }.run(),
    }
}

/// A set of byte offsets.
#[derive(Clone)]
struct Positions<Words>(Words);

impl<Words: AsRef<[u64]> + AsMut<[u64]>> Positions<Words> {
    fn insert(&mut self, at: usize) {
        self.0.as_mut()[at / 64] |= 1 << (at % 64);
    }

    fn contains(&self, at: usize) -> bool {
        self.0.as_ref()[at / 64] & (1 << (at % 64)) != 0
    }

    fn is_empty(&self) -> bool {
        self.0.as_ref().iter().all(|word| *word == 0)
    }

    fn unite(&mut self, other: &Self) {
        self.0.as_mut().iter_mut().zip(other.0.as_ref()).for_each(|(own, other)| *own |= other);
    }

    fn for_each(&self, mut visit: impl FnMut(usize)) {
        for (number, mut word) in self.0.as_ref().iter().copied().enumerate() {
            while word != 0 {
                visit(number * 64 + word.trailing_zeros() as usize);
                word &= word - 1;
            }
        }
    }
}

struct Interpreter<'a, Words> {
    tokens: Tokens<'a>,
    variables: Variables<'a>,
    name: &'a str,
    nowhere: Positions<Words>,
}

impl<Words: AsRef<[u64]> + AsMut<[u64]> + Clone> Interpreter<'_, Words> {
    fn run(mut self) -> bool {
        let mut anywhere = self.nowhere.clone();
        (0..=self.name.len()).filter(|at| self.name.is_char_boundary(*at)).for_each(|at| anywhere.insert(at));
        !self.after_group(&anywhere).is_empty()
    }

    /// Reads to the end of the present group, and returns where its matches end.
    fn after_group(&mut self, starts: &Positions<Words>) -> Positions<Words> {
        let (mut ends, mut here) = (self.nowhere.clone(), starts.clone());
        while let Some(token) = self.tokens.next() {
            here = match token {
                Token::Open => self.after_group(&here),
                Token::OpenNegativeLookahead => match self.after_group(&here).is_empty() {
                    true => here,
                    false => self.nowhere.clone(),
                },
                Token::Or => {
                    ends.unite(&here);
                    starts.clone()
                }
                Token::Close { is_optional } => {
                    if is_optional {
                        ends.unite(starts);
                    }
                    break;
                }
                Token::Unsupported => return self.nowhere.clone(),
                _ if here.is_empty() => continue,
                Token::Literal(text) => self.after_text(&here, Some(text)),
                Token::Username => self.after_text(&here, self.variables.username),
                Token::Vhost => self.after_text(&here, self.variables.vhost),
                Token::ClientId => self.after_text(&here, self.variables.client_id),
                Token::Characters(class, repetition) => self.after_characters(&here, class, repetition),
                Token::Start => self.only(&here, 0),
                Token::End => self.only(&here, self.name.len()),
            };
        }
        ends.unite(&here);
        ends
    }

    fn only(&self, among: &Positions<Words>, at: usize) -> Positions<Words> {
        let mut kept = self.nowhere.clone();
        if among.contains(at) {
            kept.insert(at);
        }
        kept
    }

    fn after_text(&self, starts: &Positions<Words>, text: Option<&str>) -> Positions<Words> {
        let mut ends = self.nowhere.clone();
        starts.for_each(|at| {
            if let Some(text) = text.filter(|text| self.name[at..].starts_with(text)) {
                ends.insert(at + text.len());
            }
        });
        ends
    }

    fn after_characters(
        &self,
        starts: &Positions<Words>,
        class: Class<'_>,
        repetition: Repetition,
    ) -> Positions<Words> {
        let mut ends = if repetition.is_optional { starts.clone() } else { self.nowhere.clone() };
        starts.for_each(|mut at| {
            for character in self.name[at..].chars().take_while(|it| class.contains(*it)) {
                at += character.len_utf8();
                ends.insert(at);
                // The next start goes on from here.
                if !repetition.is_unbounded || starts.contains(at) {
                    break;
                }
            }
        });
        ends
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    /// The last ones are malformed, or outside the subset.
    const ATOMS: &str =
        r"a a b ab é # - \. \* \# \- \/ \{ . .* .+ .? ^ $ | | [^.#]* [a-c]+ [^a] [*#]? [a-] {vhost} ? * ) [b-a] {2}";
    const GROUPS: &[&str] = &["(%)", "(?:%)", "(?:%)?", "^(?!%)", "^(?!%$)", "(?!%)", "^%$", "%"];
    const PARTS_OF_NAMES: &[&str] = &["a", "a", "b", "é", ".", "#", "*", "-", "\n", "{vhost}"];

    fn patterns() -> impl Strategy<Value = String> {
        select(Vec::from_iter(ATOMS.split(' ').map(str::to_owned))).prop_recursive(4, 24, 3, |inner| {
            (select(GROUPS), prop::collection::vec(inner, 0..4))
                .prop_map(|(group, parts)| group.replace('%', &parts.concat()))
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(3_000))]

        #[test]
        fn a_supported_pattern_compiles_and_means_the_same(
            text in patterns(),
            names in prop::collection::vec(prop::collection::vec(select(PARTS_OF_NAMES), 0..5), 20),
        ) {
            if !supports(&text) {
                return Ok(());
            }
            let compiled = super::super::Matcher::new(&text).expect("an older member accepts it");
            let compiled = super::super::Pattern { text: text.clone(), matcher: compiled };
            for name in names.iter().map(|parts| parts.concat()) {
                prop_assert_eq!(matches(&text, Variables::UNEXPANDED, &name), compiled.matches(&name), "{:?}", name);
            }
        }
    }

    #[test]
    fn a_name_can_have_any_length() {
        for length in [62, 63, 64, 254, 255, 256, 100_000] {
            let ends_with = |last| matches("^.*.*[^b]*b$", Variables::UNEXPANDED, &("a".repeat(length) + last));
            assert!(ends_with("b") && !ends_with("c"), "{length}");
        }
    }
}
