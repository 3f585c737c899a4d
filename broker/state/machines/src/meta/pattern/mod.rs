//! The regular expressions with which permissions and policies match the names of queues and exchanges.
//!
//! A member checks the size of a pattern before it proposes the command that sets it. The machine itself accepts
//! patterns of any size, so that those in old logs and snapshots keep their meaning.

mod backtracking;
mod client_id_variable;
mod error;
mod interpreted;
pub(super) mod name_variables;
mod non_backtracking_regex;
pub(super) mod topic_permissions;

use super::command::MetaCommand;
use super::links::resolve_federation_policies::UPSTREAM_PATTERN;
use super::replies_and_changes::Refusal;
use crate::field_table::Value;
use backtracking::Backtracking;
pub use client_id_variable::ClientIdInKeys;
pub use error::PatternError;
use name_variables::Spelling;
use non_backtracking_regex::Plain;

const ANYTHING: &str = ".*";

/// The longest pattern that can be set. A permission may list many names.
const MAX_TEXT_BYTES: usize = 16 << 10;
/// A longer pattern for queues and exchanges is compiled. Few users have one, and it is checked for each publish.
const MAX_INTERPRETED_BYTES: usize = 256;

/// A regular expression. As in RabbitMQ, it matches a name if any part of the name fits.
#[derive(Clone, Debug)]
pub struct Pattern {
    text: String,
    matcher: Matcher,
}

#[derive(Clone, Debug)]
enum Matcher {
    Everything,
    Nothing,
    Empty,
    /// Takes no memory besides the text.
    Interpreted,
    /// Takes time in proportion to the length of the name.
    Plain(Box<Plain>),
    /// A pattern with look-around or back-references, which needs a backtracking matcher. Definitions that were
    /// exported from RabbitMQ contain such patterns.
    Perl(Box<Backtracking>),
}

impl Matcher {
    fn new(text: &str) -> Result<Matcher, PatternError> {
        if let Some(plain) = Plain::new(text) {
            return Ok(Matcher::Plain(plain.into()));
        }
        Backtracking::new(text).map(|regex| Matcher::Perl(Box::new(regex)))
    }
}

impl MetaCommand {
    /// Checks the patterns that the command sets, before it is proposed.
    ///
    /// # Errors
    /// 406 for a pattern that [`Pattern::bounded`] refuses.
    pub fn check_patterns(&self) -> Result<(), Refusal> {
        let check = |text: &String| Pattern::bounded(text).map(drop);
        let checked = match self {
            MetaCommand::PutPolicy { name, policy, .. } => {
                let of_upstreams = policy.definition.get(UPSTREAM_PATTERN).and_then(Value::as_text);
                return check(&policy.pattern)
                    .and_then(|()| of_upstreams.map_or(Ok(()), |text| Pattern::bounded(text).map(drop)))
                    .map_err(|why| Refusal { code: 406, text: format!("policy '{name}': {why}") });
            }
            MetaCommand::SetPermissions { configure, write, read, .. } => {
                [configure, write, read].into_iter().try_for_each(check)
            }
            MetaCommand::SetTopicPermission { permission } => {
                [&permission.write, &permission.read].into_iter().try_for_each(|text| {
                    check_length(text).and_then(|()| check(&permission.with_names(text, Spelling::Unchanged)))
                })
            }
            _ => Ok(()),
        };
        checked.map_err(Refusal::from)
    }
}

fn check_length(text: &str) -> Result<(), PatternError> {
    if text.len() <= MAX_TEXT_BYTES {
        return Ok(());
    }
    Err(PatternError::TooLong { text: text.to_owned() })
}

#[cfg(test)]
thread_local! {
    /// How many names this thread has compared with a pattern.
    pub(super) static COMPARED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

impl Pattern {
    /// Creates a pattern from a user's text. An empty one matches everything; one that begins with `(?i)` ignores case.
    ///
    /// # Errors
    /// The text is not a regular expression, or matching it would cost too much.
    pub fn bounded(text: &str) -> Result<Pattern, PatternError> {
        check_length(text)?;
        if let Some(pattern) = Pattern::interpreted(text) {
            return Ok(pattern);
        }
        match non_backtracking_regex::is_small(text) {
            Some(true) => {}
            Some(false) => return Err(PatternError::TooManyRepetitions { text: text.to_owned() }),
            None => backtracking::check_size(text)?,
        }
        let pattern = Pattern::new(text)?;
        if let Matcher::Perl(regex) = &pattern.matcher {
            regex.check_steps()?;
        }
        Ok(pattern)
    }

    /// Creates the pattern of a permission. An empty one matches only the empty name.
    ///
    /// # Errors
    /// The text is not a regular expression.
    pub(super) fn of_permission(text: &str) -> Result<Pattern, PatternError> {
        match text {
            "" => Ok(Pattern { text: String::new(), matcher: Matcher::Empty }),
            _ if text == ANYTHING || text.len() > MAX_INTERPRETED_BYTES => Pattern::new(text),
            _ => Pattern::compact(text),
        }
    }

    /// Compiles the text only if it cannot be interpreted.
    pub(super) fn compact(text: &str) -> Result<Pattern, PatternError> {
        Pattern::interpreted(text).map_or_else(|| Pattern::new(text), Ok)
    }

    fn interpreted(text: &str) -> Option<Pattern> {
        interpreted::supports(text).then(|| Pattern { text: text.to_owned(), matcher: Matcher::Interpreted })
    }

    /// Creates any other pattern. An empty one matches everything.
    ///
    /// # Errors
    /// The text is not a regular expression.
    pub(super) fn new(text: &str) -> Result<Pattern, PatternError> {
        let matcher = match text {
            ANYTHING | "" => Matcher::Everything,
            _ => Matcher::new(text)?,
        };
        Ok(Pattern { text: text.to_owned(), matcher })
    }

    pub(super) fn everything() -> Pattern {
        Pattern { text: ANYTHING.to_owned(), matcher: Matcher::Everything }
    }

    pub(super) fn nothing() -> Pattern {
        Pattern { text: name_variables::NOTHING.to_owned(), matcher: Matcher::Nothing }
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn matches(&self, name: &str) -> bool {
        #[cfg(test)]
        COMPARED.set(COMPARED.get() + 1);
        match &self.matcher {
            Matcher::Everything => true,
            Matcher::Nothing => false,
            Matcher::Empty => name.is_empty(),
            Matcher::Interpreted => interpreted::matches(&self.text, interpreted::Variables::UNEXPANDED, name),
            Matcher::Plain(regex) => regex.matches(name),
            Matcher::Perl(regex) => regex.matches(name),
        }
    }

    /// Whether members of the first release can read the pattern.
    pub(super) fn is_plain(&self) -> bool {
        match self.matcher {
            Matcher::Perl(_) => false,
            Matcher::Interpreted => Plain::without_automaton(&self.text).is_some(),
            _ => true,
        }
    }

    /// Whether only members with [`crate::MachineVersion::COUNTED_CLASSES`] can read the pattern.
    pub(super) fn needs_ascii_classes(&self) -> bool {
        matches!(&self.matcher, Matcher::Perl(regex) if regex.as_written().is_none())
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Pattern) -> bool {
        self.text == other.text
    }
}

impl Eq for Pattern {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_in_rabbitmq() {
        let cases = [
            ("^(?!amq\\.).*", "orders", true),
            ("^(?!amq\\.).*", "amq.gen-7", false),
            ("^(?=.*eu)(?!.*test).*$", "orders.eu", true),
            ("^(?=.*eu)(?!.*test).*$", "test.eu", false),
            ("(a)\\1", "xaa", true),
            ("(?<!dead)letters$", "deadletters", false),
            ("^orders\\.", "orders.eu", true),
            ("eu", "orders.eu.1", true),
        ];
        for (pattern, name, expected) in cases {
            assert_eq!(Pattern::new(pattern).expect("a pattern").matches(name), expected, "{pattern} {name}");
        }
        assert!(Pattern::new("(").is_err());
    }

    #[test]
    fn usual_patterns_can_be_set() {
        let names: Vec<String> = (0..600).map(|number| format!("orders\\.eu-{number}")).collect();
        let (listed, listed_unless) = (format!("^({})$", names.join("|")), format!("^(?!amq)({})$", names.join("|")));
        let cases = [
            (r"^(?!amq\.)\w+", "orders", "amq.gen"),
            (r"^(?!amq\.)\w+$", "größe", "a-b"),
            (r"^(?!amq\.)[\w.-]{1,255}$", "orders.eu-1", "a b"),
            (r"^(?!amq\.)\w{1,255}$", "orders", "a.b"),
            (r"^(?!\d)\S+\s\D\W$", "a b!", "1 b!"),
            (r"^(?!x)[^\W\d]+\\w$", r"ab\w", r"a1\w"),
            (r"(?i)^(?!AMQ\.)[a-z]+", "Orders", "amq.gen"),
            (r"(?<!dead\.)\bletters\b", "my.letters", "newsletters"),
            (r"^\p{L}+$", "größe", "a1"),
            (r"^(\w+)\.\1$", "a.a", "a.b"),
            (r"^((?!amq).)*$", "orders", "x.amq"),
            (r".*\..*(?<!dlq)$", "a.b", "a.dlq"),
            (r"^[a-z]{1,255}\.[a-z]{1,255}$", "a.b", "a.1"),
            (r"^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$", "01234567-89ab-cdef-0123-456789abcdef", "0"),
            (&listed, "orders.eu-599", "orders.eu-600"),
            (&listed_unless, "orders.eu-599", "orders.eu-600"),
        ];
        for (text, fits, other) in cases {
            let pattern = Pattern::bounded(text).unwrap_or_else(|why| panic!("{why}"));
            assert!(pattern.matches(fits) && !pattern.matches(other), "{text}");
        }
    }

    #[test]
    fn a_refusal_names_the_true_reason() {
        let long = "a".repeat(MAX_TEXT_BYTES + 1);
        let cases = [
            ("(.?){9000}x", "too large"),
            ("((.?){40}){40}x", "too large"),
            (".?{9000}x", "too large"),
            ("((a{1000}){1000}){1000}", "too large"),
            ("(?=(.?){9000}x)", "too large"),
            ("((?=a)){4000000000}", "too large"),
            ("(?=a)((a{4000000000}){4000000000}){4000000000}", "too large"),
            (r"\p{L}{500}", "too large"),
            (&long, "at most 16384"),
            ("(.*)*(?=!)x", "10000 steps"),
            (r"(a)\k<99999999999>", "no such group"),
            (r"(a)(?(+99999999999)b)", "no such group"),
            (r"^(?:(a|\1)b)+$", "inside the group"),
            ("^(?!amq)(", "parenthesis"),
            ("^(?!amq)[z-a]", "range"),
            ("(?<!a+)b", "constant size"),
        ];
        for (text, reason) in cases {
            let why = Pattern::bounded(text).expect_err(text).to_string();
            assert!(why.contains(reason) && !why.contains("not supported") && why.len() < 500, "{why}");
        }
    }

    #[test]
    fn a_pattern_with_endless_backtracking_does_not_match() {
        let slow = Pattern::new("^(?=(a+)+$)(a+)+\\1$").expect("a pattern");
        assert!(!slow.matches(&format!("{}b", "a".repeat(200))));
    }
}
