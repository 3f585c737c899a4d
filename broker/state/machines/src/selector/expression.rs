//! The syntax tree of a selector.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::error::Problem;
use super::like::Pattern;

/// Bounds the recursion of parsing and evaluation. A chain of `AND` or `OR` is one level, however long.
pub(super) const MAX_DEPTH: usize = 100;
/// See [`Pattern::searches`].
pub(super) const MAX_SEARCHES: usize = 64;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Value {
    /// Also the truth value "unknown".
    Null,
    Bool(bool),
    Integer(i64),
    Float(f64),
    Text(Bytes),
    /// A header of a type that JMS lacks, such as a table. It is not null, and equals nothing.
    Opaque,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Comparison {
    Equal,
    NotEqual,
    Less,
    AtMost,
    Greater,
    AtLeast,
}

impl Comparison {
    pub(super) fn written(sign: &str) -> Option<Self> {
        Some(match sign {
            "=" => Self::Equal,
            "<>" => Self::NotEqual,
            "<" => Self::Less,
            "<=" => Self::AtMost,
            ">" => Self::Greater,
            ">=" => Self::AtLeast,
            _ => return None,
        })
    }

    pub(super) fn needs_numbers(self) -> bool {
        !matches!(self, Self::Equal | Self::NotEqual)
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

impl Arithmetic {
    pub(super) fn written(sign: &str) -> Option<Self> {
        Some(match sign {
            "+" => Self::Add,
            "-" => Self::Subtract,
            "*" => Self::Multiply,
            "/" => Self::Divide,
            "%" => Self::Remainder,
            _ => return None,
        })
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Expression {
    Literal(Value),
    /// By its number in [`Inputs::slots`].
    Identifier(usize),
    Negative(Box<Expression>),
    /// A first operand, and the steps that follow from left to right.
    Calculation(Box<Expression>, Box<[(Arithmetic, Expression)]>),
    Compare(Comparison, Box<[Expression; 2]>),
    /// The value and its two limits.
    Between(Box<[Expression; 3]>),
    Outside(Box<[Expression; 3]>),
    /// The strings are sorted.
    In(Box<Expression>, Box<[Bytes]>),
    Like(Box<Expression>, Pattern),
    IsNull(Box<Expression>),
    Not(Box<Expression>),
    All(Box<[Expression]>),
    Any(Box<[Expression]>),
}

impl Expression {
    pub(super) fn negated_if(self, is_negated: bool) -> Self {
        match self {
            _ if !is_negated => self,
            // For a string, both are false.
            Self::Between(operands) => Self::Outside(operands),
            _ => Self::Not(self.into()),
        }
    }

    pub(super) fn among(self, mut texts: Vec<String>) -> Self {
        texts.sort_unstable();
        Self::In(self.into(), texts.into_iter().map(|text| text.into_bytes().into_boxed_slice().into()).collect())
    }
}

/// What a whole selector reads of a message.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Inputs {
    /// Numbers the identifiers, so that one pass over a message's headers finds them all.
    pub(super) slots: BTreeMap<String, usize>,
    pub(super) searches: usize,
}

impl Inputs {
    pub(super) fn identifier(&mut self, name: String) -> Expression {
        let next = self.slots.len();
        Expression::Identifier(*self.slots.entry(name).or_insert(next))
    }

    pub(super) fn pattern(&mut self, text: &str, escape: Option<String>) -> Result<Pattern, Problem> {
        let escape = escape.map(|escape| escape.parse()).transpose();
        let pattern = Pattern::new(text, escape.map_err(|_| Problem::Expected("one character after ESCAPE"))?);
        self.searches += pattern.searches();
        if self.searches > MAX_SEARCHES { Err(Problem::TooManySearches) } else { Ok(pattern) }
    }
}
