//! Defines which regular expressions are simple enough for the broker to interpret directly instead of compiling them.
//!
//! All of the broker's regex engines accept this subset, and agree on its meaning.

pub(super) const USERNAME: &str = "{username}";
pub(super) const VHOST: &str = "{vhost}";
pub(super) const CLIENT_ID: &str = "{client_id}";
/// Within the nesting limits of all engines.
const MAX_DEPTH: usize = 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token<'a> {
    Literal(&'a str),
    Username,
    Vhost,
    ClientId,
    Characters(Class<'a>, Repetition),
    Start,
    End,
    Open,
    OpenNegativeLookahead,
    Or,
    Close { is_optional: bool },
    Unsupported,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Repetition {
    pub is_optional: bool,
    pub is_unbounded: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Class<'a> {
    /// ASCII characters, and ranges such as `a-z`.
    members: &'a [u8],
    is_negated: bool,
}

impl<'a> Class<'a> {
    const DOT: Self = Self { members: b"\n", is_negated: true };

    /// `text` is what stands between the brackets.
    fn parse(text: &'a str) -> Option<Self> {
        let members = text.strip_prefix('^').unwrap_or(text).as_bytes();
        let mut rest = members;
        loop {
            rest = match rest {
                [] | [b'-'] => break,
                [low, b'-', high, rest @ ..]
                    if low.is_ascii_alphanumeric() && high.is_ascii_alphanumeric() && low <= high =>
                {
                    rest
                }
                [only, rest @ ..] if only.is_ascii_alphanumeric() || b"_.#$*+/@".contains(only) => rest,
                _ => return None,
            };
        }
        (!members.is_empty()).then_some(Self { members, is_negated: text.starts_with('^') })
    }

    pub fn contains(self, character: char) -> bool {
        let mut members = self.members;
        while let [low, b'-', high, rest @ ..] | [low @ high, rest @ ..] = members {
            if (char::from(*low)..=char::from(*high)).contains(&character) {
                return !self.is_negated;
            }
            members = rest;
        }
        self.is_negated
    }
}

fn is_special(byte: u8) -> bool {
    matches!(byte, b'\\' | b'.' | b'+' | b'*' | b'?' | b'(' | b')' | b'|' | b'[' | b']' | b'{' | b'}' | b'^' | b'$')
}

/// Holds the rest of a pattern. A reader must stop at [`Token::Unsupported`].
pub(super) struct Tokens<'a>(pub &'a str);

impl<'a> Tokens<'a> {
    fn advance(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.0.split_at(bytes);
        self.0 = rest;
        taken
    }

    fn accept(&mut self, prefix: &str) -> bool {
        self.0.strip_prefix(prefix).inspect(|rest| self.0 = rest).is_some()
    }

    fn with_repetition(&mut self, class: Class<'a>) -> Token<'a> {
        let sign = self.0.bytes().next().filter(|sign| matches!(sign, b'?' | b'*' | b'+'));
        self.advance(sign.is_some().into());
        let (is_optional, is_unbounded) = (matches!(sign, Some(b'?' | b'*')), matches!(sign, Some(b'*' | b'+')));
        Token::Characters(class, Repetition { is_optional, is_unbounded })
    }

    fn bracketed(&mut self) -> Option<Token<'a>> {
        let (members, rest) = self.0.split_once(']')?;
        self.0 = rest;
        Some(self.with_repetition(Class::parse(members)?))
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        let first = self.0.bytes().next()?;
        if !is_special(first) {
            return Some(Token::Literal(self.advance(self.0.bytes().position(is_special).unwrap_or(self.0.len()))));
        }
        self.advance(1);
        let can_be_escaped = |byte| is_special(byte) || b"#-/".contains(&byte);
        Some(match first {
            b'\\' if self.0.bytes().next().is_some_and(can_be_escaped) => Token::Literal(self.advance(1)),
            b'{' if self.accept(&USERNAME[1..]) => Token::Username,
            b'{' if self.accept(&VHOST[1..]) => Token::Vhost,
            b'{' if self.accept(&CLIENT_ID[1..]) => Token::ClientId,
            b'.' => self.with_repetition(Class::DOT),
            b'[' => self.bracketed().unwrap_or(Token::Unsupported),
            b'^' => Token::Start,
            b'$' => Token::End,
            b'(' if self.accept("?!") => Token::OpenNegativeLookahead,
            b'(' => {
                self.accept("?:");
                Token::Open
            }
            b'|' => Token::Or,
            b')' => Token::Close { is_optional: self.accept("?") },
            _ => Token::Unsupported,
        })
    }
}

/// A lookahead is supported only at the start of the name, so that it is evaluated once.
pub(super) fn is_supported(text: &str) -> bool {
    struct Group {
        begins_at_start: bool,
        is_lookahead: bool,
        /// Some engines reject `?` after a group that only asserts.
        consumes: bool,
    }
    let (mut open, mut is_at_start) = (Vec::<Group>::new(), false);
    for token in Tokens(text) {
        match token {
            Token::Unsupported => return false,
            Token::OpenNegativeLookahead if !is_at_start => return false,
            Token::Open | Token::OpenNegativeLookahead if open.len() == MAX_DEPTH => return false,
            Token::Open | Token::OpenNegativeLookahead => {
                open.push(Group { begins_at_start: is_at_start, is_lookahead: token != Token::Open, consumes: false })
            }
            Token::Or => is_at_start = open.last().is_some_and(|group| group.begins_at_start),
            Token::Close { is_optional } => match open.pop() {
                Some(group) if !is_optional || (group.consumes && !group.is_lookahead) => {
                    is_at_start = group.is_lookahead
                }
                _ => return false,
            },
            Token::Start => is_at_start = true,
            Token::End => {}
            Token::Literal(_) | Token::Username | Token::Vhost | Token::ClientId | Token::Characters(..) => {
                is_at_start = false;
                if let Some(group) = open.last_mut() {
                    group.consumes = true;
                }
            }
        }
    }
    open.is_empty()
}
