//! Finds the users in a JAAS configuration of Kafka's `PlainLoginModule`.

use std::collections::BTreeMap;

/// By the users' names.
pub(super) type Passwords = BTreeMap<String, String>;

#[derive(PartialEq, Eq)]
enum Token {
    Text(String),
    Sign(char),
}

pub(crate) struct Jaas(Vec<Token>);

const SIGNS: [char; 4] = ['=', ';', '{', '}'];

impl Jaas {
    /// `None` if a quote or a comment does not end.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (mut tokens, mut rest) = (Vec::new(), text.trim_start_matches('\u{feff}'));
        while let Some(first) = rest.chars().next() {
            rest = match first {
                _ if first.is_whitespace() || first == '\\' => &rest[first.len_utf8()..],
                _ if rest.starts_with("/*") => rest.split_once("*/")?.1,
                '/' | '#' => rest.split_once('\n').map_or("", |(_, next)| next),
                '"' | '\'' => {
                    let (mut text, mut chars) = (String::new(), rest[1..].chars());
                    loop {
                        match chars.next()? {
                            '\\' => text.push(chars.next()?),
                            end if end == first => break,
                            other => text.push(other),
                        }
                    }
                    tokens.push(Token::Text(text));
                    chars.as_str()
                }
                _ if SIGNS.contains(&first) => {
                    tokens.push(Token::Sign(first));
                    &rest[1..]
                }
                _ => {
                    let end = rest.find(|c: char| c.is_whitespace() || SIGNS.contains(&c)).unwrap_or(rest.len());
                    tokens.push(Token::Text(rest[..end].into()));
                    &rest[end..]
                }
            };
        }
        Some(Self(tokens))
    }

    /// Of a file, keeps the section that applies to this listener.
    pub(super) fn for_listener(self, listener: &str) -> Self {
        let start_of = |name: &str| {
            self.0
                .windows(2)
                .position(|it| matches!(it, [Token::Text(text), Token::Sign('{')] if text.eq_ignore_ascii_case(name)))
        };
        let start = start_of(&format!("{listener}.KafkaServer")).or(start_of("KafkaServer")).unwrap_or(self.0.len());
        Self(self.0.into_iter().skip(start).take_while(|token| *token != Token::Sign('}')).collect())
    }

    /// The options of `PlainLoginModule`.
    pub(crate) fn plain_options(&self) -> impl Iterator<Item = (&str, &str)> {
        let is_plain = |token: &Token| matches!(token, Token::Text(class) if class.ends_with(".PlainLoginModule"));
        let modules = self.0.split(|token| *token == Token::Sign(';')).filter(move |it| it.iter().any(is_plain));
        modules.flat_map(|module| module.windows(3)).filter_map(|tokens| match tokens {
            [Token::Text(key), Token::Sign('='), Token::Text(value)] => Some((key.as_str(), value.as_str())),
            _ => None,
        })
    }

    pub(super) fn users(&self) -> Passwords {
        self.plain_options()
            .filter_map(|(key, value)| Some((key.strip_prefix("user_")?.into(), value.into())))
            .collect()
    }
}
