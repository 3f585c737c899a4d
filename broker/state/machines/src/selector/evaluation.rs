//! Evaluates a selector by SQL's three-valued logic, in which `None` is "unknown".

use std::borrow::Cow;
use std::cmp::Ordering;

use super::expression::{Arithmetic, Comparison, Expression, Value};

/// A longer string is not tried as a number.
const MAX_CONVERTED_BYTES: usize = 64;

pub(super) struct Evaluation<'a> {
    /// Of the identifiers, by their numbers.
    pub(super) values: &'a [Value],
    pub(super) converts_strings: bool,
}

impl<'a> Evaluation<'a> {
    pub(super) fn truth(&self, expression: &'a Expression) -> Option<bool> {
        match *self.converted(&self.value(expression)) {
            Value::Null => None,
            Value::Bool(truth) => Some(truth),
            _ => Some(false),
        }
    }

    fn value(&self, expression: &'a Expression) -> Cow<'a, Value> {
        let truth = match expression {
            Expression::Literal(value) => return Cow::Borrowed(value),
            Expression::Identifier(slot) => return Cow::Borrowed(&self.values[*slot]),
            Expression::Negative(operand) => {
                return Cow::Owned(self.calculate(&Value::Integer(-1), Arithmetic::Multiply, &self.value(operand)));
            }
            Expression::Calculation(first, steps) => {
                return steps.iter().fold(self.value(first), |left, (operator, right)| {
                    Cow::Owned(self.calculate(&left, *operator, &self.value(right)))
                });
            }
            Expression::Compare(how, sides) => self.compare(&self.value(&sides[0]), *how, &self.value(&sides[1])),
            Expression::Between(all) => decide(false, self.limits(all, Comparison::AtLeast, Comparison::AtMost)),
            Expression::Outside(all) => decide(true, self.limits(all, Comparison::Less, Comparison::Greater)),
            Expression::In(value, texts) => self.test_text(value, |text| texts.binary_search(text).is_ok()),
            Expression::Like(value, pattern) => self.test_text(value, |text| pattern.matches(text)),
            Expression::IsNull(value) => Some(*self.value(value) == Value::Null),
            Expression::Not(operand) => self.truth(operand).map(|truth| !truth),
            Expression::All(operands) => decide(false, operands.iter().map(|it| self.truth(it))),
            Expression::Any(operands) => decide(true, operands.iter().map(|it| self.truth(it))),
        };
        Cow::Owned(truth.map_or(Value::Null, Value::Bool))
    }

    fn limits(&self, operands: &'a [Expression; 3], to_low: Comparison, to_high: Comparison) -> [Option<bool>; 2] {
        let [value, low, high] = operands;
        let value = self.value(value);
        [self.compare(&value, to_low, &self.value(low)), self.compare(&value, to_high, &self.value(high))]
    }

    fn test_text(&self, value: &'a Expression, test: impl Fn(&bytes::Bytes) -> bool) -> Option<bool> {
        match &*self.value(value) {
            Value::Null => None,
            Value::Text(text) => Some(test(text)),
            _ => Some(false),
        }
    }

    /// Any comparison of unlike types is false, also `<>`.
    fn compare(&self, left: &Value, how: Comparison, right: &Value) -> Option<bool> {
        let order = match (left, right) {
            (Value::Null, _) | (_, Value::Null) => return None,
            (Value::Text(left), Value::Text(right)) if !how.needs_numbers() => Some(left.cmp(right)),
            _ => match (&*self.converted(left), &*self.converted(right)) {
                (Value::Bool(left), Value::Bool(right)) if !how.needs_numbers() => Some(left.cmp(right)),
                (Value::Integer(left), Value::Integer(right)) => Some(left.cmp(right)),
                (left, right) => match as_float(left).zip(as_float(right)) {
                    Some((left, right)) => left.partial_cmp(&right),
                    None => return Some(false),
                },
            },
        };
        Some(match how {
            Comparison::Equal => order == Some(Ordering::Equal),
            Comparison::NotEqual => order != Some(Ordering::Equal),
            Comparison::Less => order.is_some_and(Ordering::is_lt),
            Comparison::AtMost => order.is_some_and(Ordering::is_le),
            Comparison::Greater => order.is_some_and(Ordering::is_gt),
            Comparison::AtLeast => order.is_some_and(Ordering::is_ge),
        })
    }

    /// As in ActiveMQ and RabbitMQ, a division keeps its fraction.
    fn calculate(&self, left: &Value, operator: Arithmetic, right: &Value) -> Value {
        use Value::Integer;
        match (&*self.converted(left), operator, &*self.converted(right)) {
            (Integer(left), Arithmetic::Add, Integer(right)) => Integer(left.wrapping_add(*right)),
            (Integer(left), Arithmetic::Subtract, Integer(right)) => Integer(left.wrapping_sub(*right)),
            (Integer(left), Arithmetic::Multiply, Integer(right)) => Integer(left.wrapping_mul(*right)),
            (Integer(left), Arithmetic::Remainder, Integer(right)) if *right != 0 => Integer(left.wrapping_rem(*right)),
            (left, _, right) => as_float(left).zip(as_float(right)).map_or(Value::Null, |(left, right)| {
                Value::Float(match operator {
                    Arithmetic::Add => left + right,
                    Arithmetic::Subtract => left - right,
                    Arithmetic::Multiply => left * right,
                    Arithmetic::Divide => left / right,
                    Arithmetic::Remainder => left % right,
                })
            }),
        }
    }

    fn converted<'v>(&self, value: &'v Value) -> Cow<'v, Value> {
        let text = match value {
            Value::Text(text) if self.converts_strings && text.len() <= MAX_CONVERTED_BYTES => text,
            _ => return Cow::Borrowed(value),
        };
        let text = String::from_utf8_lossy(text).to_ascii_lowercase();
        let number = text.parse().map(Value::Integer).or_else(|_| text.parse().map(Value::Float));
        number.or_else(|_| text.parse().map(Value::Bool)).map_or(Cow::Borrowed(value), Cow::Owned)
    }
}

fn as_float(value: &Value) -> Option<f64> {
    match *value {
        Value::Integer(number) => Some(number as f64),
        Value::Float(number) => Some(number),
        _ => None,
    }
}

/// `OR` if one true operand is decisive, and `AND` if a false one is.
fn decide(decisive: bool, operands: impl IntoIterator<Item = Option<bool>>) -> Option<bool> {
    let mut result = Some(!decisive);
    for operand in operands {
        if operand == Some(decisive) {
            return operand;
        }
        result = result.and(operand);
    }
    result
}
