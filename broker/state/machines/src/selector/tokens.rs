//! Splits a selector into tokens. Numbers and identifiers are those of Java.

use super::error::{Fault, Problem};
use super::expression::Value;

const KEYWORDS: [&str; 11] = ["AND", "BETWEEN", "ESCAPE", "FALSE", "IN", "IS", "LIKE", "NOT", "NULL", "OR", "TRUE"];
/// The longer ones come first.
const SIGNS: [&str; 14] = ["<>", "<=", ">=", "<", ">", "=", "+", "-", "*", "/", "%", "(", ")", ","];

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token<'a> {
    /// A sign, or a keyword in upper case.
    Symbol(&'static str),
    Identifier(String),
    Text(String),
    /// Not read yet, because its range depends on the sign before it.
    Number(&'a str),
    End,
}

pub(super) struct Tokens<'a> {
    text: &'a str,
    rest: &'a str,
    pub(super) current: Token<'a>,
    /// Where `current` begins.
    pub(super) offset: usize,
}

fn is_in_word(character: char) -> bool {
    character.is_alphanumeric() || "_$£¥€".contains(character)
}

impl<'a> Tokens<'a> {
    pub(super) fn new(text: &'a str) -> Result<Self, Fault> {
        let mut tokens = Tokens { text, rest: text, current: Token::End, offset: 0 };
        tokens.advance()?;
        Ok(tokens)
    }

    /// Returns the token that was the current one.
    pub(super) fn advance(&mut self) -> Result<Token<'a>, Fault> {
        let next = self.skip_space().and_then(|()| self.read()).map_err(|problem| problem.at(self.offset))?;
        Ok(std::mem::replace(&mut self.current, next))
    }

    /// Empty if the current token is no symbol.
    pub(super) fn symbol(&self) -> &'static str {
        if let Token::Symbol(symbol) = self.current { symbol } else { "" }
    }

    /// Takes the symbol if it is next.
    pub(super) fn accept(&mut self, symbol: &str) -> Result<bool, Fault> {
        if self.symbol() == symbol { self.advance().map(|_| true) } else { Ok(false) }
    }

    pub(super) fn expect(&mut self, symbol: &'static str) -> Result<(), Fault> {
        if self.accept(symbol)? { Ok(()) } else { Err(Problem::Expected(symbol).at(self.offset)) }
    }

    /// Also skips comments, which ActiveMQ allows.
    fn skip_space(&mut self) -> Result<(), Problem> {
        loop {
            self.rest = self.rest.trim_start();
            self.offset = self.text.len() - self.rest.len();
            if let Some(comment) = self.rest.strip_prefix("/*") {
                self.rest = comment.split_once("*/").ok_or(Problem::Unclosed("comment"))?.1;
            } else if let Some((_, rest)) = self.rest.strip_prefix("--").and_then(|line| line.split_once('\n')) {
                self.rest = rest;
            } else {
                return Ok(());
            }
        }
    }

    fn read(&mut self) -> Result<Token<'a>, Problem> {
        Ok(match self.rest.chars().next() {
            None => Token::End,
            Some('\'') => Token::Text(self.quoted('\'').ok_or(Problem::Unclosed("string"))?),
            Some('"') => Token::Identifier(self.quoted('"').ok_or(Problem::Unclosed("name"))?),
            Some('0'..='9' | '.') => Token::Number(self.take(number_length(self.rest))),
            Some(first) if is_in_word(first) => {
                let word = self.take(self.rest.find(|it| !is_in_word(it)).unwrap_or(self.rest.len()));
                let keyword = KEYWORDS.into_iter().find(|keyword| keyword.eq_ignore_ascii_case(word));
                keyword.map_or_else(|| Token::Identifier(word.to_owned()), Token::Symbol)
            }
            Some(_) => {
                let sign = SIGNS.into_iter().find(|sign| self.rest.starts_with(sign));
                let sign = sign.ok_or(Problem::Expected("a name, a value, or an operator such as =, <> or AND"))?;
                self.take(sign.len());
                Token::Symbol(sign)
            }
        })
    }

    fn take(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(bytes);
        self.rest = rest;
        taken
    }

    /// Within the quotes, two of them stand for one.
    fn quoted(&mut self, quote: char) -> Option<String> {
        let mut content = String::new();
        loop {
            let (piece, rest) = self.rest.strip_prefix(quote)?.split_once(quote)?;
            content.push_str(piece);
            self.rest = rest;
            if !rest.starts_with(quote) {
                return Some(content);
            }
            content.push(quote);
        }
    }
}

pub(super) fn number_length(text: &str) -> usize {
    let bytes = text.as_bytes();
    let is_hex = matches!(bytes, [b'0', b'x' | b'X', ..]);
    let belongs = |at: &usize| match bytes[..=*at] {
        [.., b'e' | b'E', b'+' | b'-'] => !is_hex,
        [.., last] => last == b'.' || last.is_ascii_alphanumeric(),
        [] => false,
    };
    (0..bytes.len()).take_while(belongs).count()
}

pub(super) fn number(written: &str, is_negative: bool) -> Result<Value, Problem> {
    let (text, sign) = (written.to_ascii_lowercase(), if is_negative { -1 } else { 1 });
    let integer = |digits: &str, radix: u32| {
        let magnitude = u64::from_str_radix(digits.strip_suffix('l').unwrap_or(digits), radix).ok()?;
        i64::try_from(i128::from(magnitude) * i128::from(sign)).ok().map(Value::Integer)
    };
    let float = |value: f64| value.is_finite().then_some(Value::Float(value * f64::from(sign)));
    let value = if let Some(digits) = text.strip_prefix("0x") {
        integer(digits, 16)
    } else if let Some(digits) = text.strip_suffix('f') {
        digits.parse::<f32>().ok().and_then(|value| float(value.into()))
    } else if text.contains(['.', 'e', 'd']) {
        text.strip_suffix('d').unwrap_or(&text).parse().ok().and_then(float)
    } else {
        integer(&text, if text.starts_with('0') { 8 } else { 10 })
    };
    value.ok_or(Problem::Number)
}
