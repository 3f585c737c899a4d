//! The backtracking matcher, for regular expressions with look-around, back-references or Unicode classes.

use std::sync::OnceLock;

use fancy_regex::{CompileError, Error, Expr, Regex, RegexBuilder};

use super::error::{PatternError, invalid};

/// Maximum number of steps for matching a pattern with look-around or back-references. A pattern that needs more steps
/// counts as not matching, since some patterns would run practically for ever.
pub(super) const MAX_STEPS: usize = 10_000;
/// A pattern that runs out of steps for this name is refused. It would do so for most names.
pub(super) const USUAL_NAME: &str = "orders.eu-west.created_1";

/// The largest pattern that can be set, besides one for each byte of its text. A character or a class counts 1.
const MAX_SIZE: usize = 1_000;
/// A group that captures keeps the matcher from using an automaton.
const GROUP_SIZE: usize = 10;
/// A class such as `\p{L}` has hundreds of ranges.
const UNICODE_CLASS_SIZE: usize = 10;

#[derive(Clone, Debug)]
pub(super) struct Backtracking {
    text: String,
    /// The pattern with `\w`, `\d` and `\s` reduced to ASCII. For ASCII names it means the same, and it is some hundred
    /// times smaller.
    ascii: Regex,
    /// Compiled when it is first needed.
    as_written: OnceLock<Option<Regex>>,
}

impl Backtracking {
    /// # Errors
    /// Why the text is not a regular expression.
    pub(super) fn new(text: &str) -> Result<Backtracking, PatternError> {
        let ascii = compile(&with_ascii_classes(text)).or_else(|_| compile(text)).map_err(|why| invalid(text, &why))?;
        Ok(Backtracking { text: text.to_owned(), ascii, as_written: OnceLock::new() })
    }

    /// The pattern with Unicode's `\w`, `\d` and `\s`. `None` if that is too large, as `\w{1,255}` is.
    pub(super) fn as_written(&self) -> Option<&Regex> {
        if self.ascii.as_str() == self.text {
            return Some(&self.ascii);
        }
        self.as_written.get_or_init(|| compile(&self.text).ok()).as_ref()
    }

    pub(super) fn matches(&self, name: &str) -> bool {
        let regex = if name.is_ascii() { &self.ascii } else { self.as_written().unwrap_or(&self.ascii) };
        regex.is_match(name).unwrap_or(false)
    }

    pub(super) fn check_steps(&self) -> Result<(), PatternError> {
        self.ascii.is_match(USUAL_NAME).map(drop).map_err(|_| PatternError::TooManySteps { text: self.text.clone() })
    }
}

fn compile(text: &str) -> Result<Regex, String> {
    RegexBuilder::new(text).backtrack_limit(MAX_STEPS).build().map_err(|error| match &error {
        Error::CompileError(CompileError::InnerError(inner)) => match inner.syntax_error() {
            // The lines before the last one repeat a part of the pattern.
            Some(syntax) => syntax.to_string().lines().last().unwrap_or_default().replace("error: ", ""),
            None => "it is too large".to_owned(),
        },
        _ => error.to_string(),
    })
}

fn with_ascii_classes(text: &str) -> String {
    let (mut out, mut rest) = (String::new(), text.chars());
    while let Some(character) = rest.next() {
        match (character == '\\').then(|| rest.next()).flatten() {
            Some('w') => out.push_str("[[:word:]]"),
            Some('W') => out.push_str("[[:^word:]]"),
            Some('d') => out.push_str("[[:digit:]]"),
            Some('D') => out.push_str("[[:^digit:]]"),
            Some('s') => out.push_str("[[:space:]]"),
            Some('S') => out.push_str("[[:^space:]]"),
            escaped => out.extend([character].into_iter().chain(escaped)),
        }
    }
    out
}

/// Refuses a pattern that is too large to be set, without compiling it.
pub(super) fn check_size(text: &str) -> Result<(), PatternError> {
    // The parser allocates a bit for each group up to the highest number that a reference names.
    let is_huge = |rest: &str| {
        let number = rest.trim_start_matches(['<', '\'', '+', '-']);
        number.bytes().take_while(u8::is_ascii_digit).nth(5).is_some()
    };
    if ["\\k", "(?P=", "(?("].iter().any(|reference| text.split(reference).skip(1).any(is_huge)) {
        return Err(invalid(text, "a back-reference names a number, but there is no such group"));
    }
    let tree = Expr::parse_tree(text).map_err(|error| invalid(text, &error.to_string()))?;
    let size = CaptureGroups::default().size_of(&tree.expr).map_err(|why| invalid(text, why))?;
    if size > MAX_SIZE + text.len() { Err(PatternError::TooManyRepetitions { text: text.to_owned() }) } else { Ok(()) }
}

/// The capturing groups that a walk through a pattern has met.
#[derive(Default)]
struct CaptureGroups {
    count: usize,
    /// The numbers of those that have not ended yet.
    open: Vec<usize>,
}

impl CaptureGroups {
    /// The size of an expression with its repetitions written out.
    fn size_of(&mut self, expr: &Expr) -> Result<usize, &'static str> {
        Ok(match expr {
            Expr::Concat(parts) | Expr::Alt(parts) => self.sum(parts)?,
            Expr::Conditional { condition, true_branch, false_branch } => {
                self.sum([&**condition, &**true_branch, &**false_branch])?
            }
            Expr::LookAround(inner, _) | Expr::AtomicGroup(inner) => self.size_of(inner)?.saturating_add(1),
            Expr::Repeat { child, lo, hi, .. } => {
                let times = if *hi == usize::MAX { *lo } else { *hi.max(lo) };
                self.size_of(child)?.saturating_mul(times.max(1))
            }
            Expr::Group(inner) => {
                self.count += 1;
                self.open.push(self.count);
                let size = self.size_of(inner)?;
                self.open.pop();
                size.saturating_add(GROUP_SIZE)
            }
            // The matcher panics if such a group is entered a second time.
            Expr::Backref { group, .. } if self.open.contains(group) => {
                return Err("a back-reference is inside the group that it names");
            }
            Expr::Delegate { inner, .. } if inner.contains("\\p") || inner.contains("\\P") => UNICODE_CLASS_SIZE,
            _ => 1,
        })
    }

    fn sum<'a>(&mut self, parts: impl IntoIterator<Item = &'a Expr>) -> Result<usize, &'static str> {
        parts.into_iter().try_fold(0, |sum: usize, part| Ok(sum.saturating_add(self.size_of(part)?)))
    }
}
