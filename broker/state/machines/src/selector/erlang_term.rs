//! Parses the Erlang terms with which RabbitMQ's JMS client binds queues to an `x-jms-topic` exchange.
//!
//! For `size > 2`, it sends `{'>',{'ident',<<"size">>},2}.`

use super::error::{Fault, Problem};
use super::expression::{Arithmetic, Comparison, Expression, Inputs, MAX_DEPTH, Value};
use super::tokens::{number, number_length};

struct Parser<'a> {
    rest: &'a str,
    inputs: &'a mut Inputs,
}

pub(super) fn parse(text: &str, inputs: &mut Inputs) -> Result<Expression, Fault> {
    let mut parser = Parser { rest: text, inputs };
    parser.whole().map_err(|problem| problem.at(text.len() - parser.rest.len()))
}

impl<'a> Parser<'a> {
    fn whole(&mut self) -> Result<Expression, Problem> {
        let root = self.term(0)?;
        self.expect(".")?;
        if self.rest.trim().is_empty() { Ok(root) } else { Err(Problem::Expected("the end")) }
    }

    fn is_next(&mut self, sign: &str) -> bool {
        self.rest = self.rest.trim_start();
        self.rest.starts_with(sign)
    }

    fn take(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(bytes);
        self.rest = rest;
        taken
    }

    fn accept(&mut self, sign: &str) -> bool {
        self.is_next(sign) && self.take(sign.len()) == sign
    }

    fn expect(&mut self, sign: &'static str) -> Result<(), Problem> {
        if self.accept(sign) { Ok(()) } else { Err(Problem::Expected(sign)) }
    }

    fn atom(&mut self) -> Result<&'a str, Problem> {
        if self.accept("'") {
            let atom = self.take(self.rest.find('\'').ok_or(Problem::Unclosed("atom"))?);
            return self.expect("'").map(|()| atom);
        }
        Ok(self.take(self.rest.bytes().take_while(|byte| byte.is_ascii_lowercase() || *byte == b'_').count()))
    }

    fn binary(&mut self) -> Result<String, Problem> {
        self.expect("<<\"")?;
        let (mut content, mut characters) = (String::new(), self.rest.chars());
        loop {
            match characters.next().ok_or(Problem::Unclosed("string"))? {
                '"' => break,
                '\\' => content.extend(characters.next()),
                other => content.push(other),
            }
        }
        self.rest = characters.as_str();
        self.expect(">>").map(|()| content)
    }

    fn list(&mut self) -> Result<Vec<String>, Problem> {
        self.expect("[")?;
        let mut texts = vec![self.binary()?];
        while self.accept(",") {
            texts.push(self.binary()?);
        }
        self.expect("]").map(|()| texts)
    }

    fn term(&mut self, depth: usize) -> Result<Expression, Problem> {
        if !self.accept("{") {
            return self.literal().map(Expression::Literal);
        }
        if depth == MAX_DEPTH {
            return Err(Problem::TooDeep);
        }
        let operator = self.atom()?;
        self.expect(",")?;
        let expression = if operator == "ident" {
            self.binary().map(|name| self.inputs.identifier(name))
        } else {
            let first = self.term(depth + 1)?;
            if self.accept(",") { self.operation(operator, first, depth + 1) } else { unary(operator, first) }
        }?;
        self.expect("}").map(|()| expression)
    }

    fn literal(&mut self) -> Result<Value, Problem> {
        if self.is_next("<<") {
            return Ok(Value::Text(self.binary()?.into()));
        }
        let is_negative = self.accept("-");
        if is_negative || self.rest.starts_with(|first: char| first.is_ascii_digit()) {
            return number(self.take(number_length(self.rest)), is_negative);
        }
        self.atom()?.parse().map(Value::Bool).map_err(|_| Problem::Expected("an Erlang term"))
    }

    /// Reads the operands after the first.
    fn operation(&mut self, operator: &str, first: Expression, depth: usize) -> Result<Expression, Problem> {
        let expression = match operator {
            "in" | "not_in" => first.among(self.list()?),
            "like" | "not_like" => self.like(first)?,
            "between" | "not_between" => {
                let low = self.term(depth)?;
                self.expect(",")?;
                Expression::Between([first, low, self.term(depth)?].into())
            }
            _ => binary_operation(operator, first, self.term(depth)?)?,
        };
        Ok(expression.negated_if(operator.starts_with("not_")))
    }

    fn like(&mut self, value: Expression) -> Result<Expression, Problem> {
        let text = self.binary()?;
        self.expect(",")?;
        let escape = if self.accept("'no_escape'") || self.accept("no_escape") { None } else { Some(self.binary()?) };
        Ok(Expression::Like(value.into(), self.inputs.pattern(&text, escape)?))
    }
}

fn unary(operator: &str, operand: Expression) -> Result<Expression, Problem> {
    Ok(match operator {
        "not" => Expression::Not(operand.into()),
        "is_null" | "not_null" => Expression::IsNull(operand.into()).negated_if(operator == "not_null"),
        "-" => Expression::Negative(operand.into()),
        "+" => operand,
        _ => return Err(Problem::Expected("another operand")),
    })
}

fn binary_operation(operator: &str, left: Expression, right: Expression) -> Result<Expression, Problem> {
    Ok(match (operator, Comparison::written(operator), Arithmetic::written(operator)) {
        ("and", ..) => Expression::All([left, right].into()),
        ("or", ..) => Expression::Any([left, right].into()),
        (_, Some(comparison), _) => Expression::Compare(comparison, [left, right].into()),
        (.., Some(arithmetic)) => Expression::Calculation(left.into(), [(arithmetic, right)].into()),
        _ => return Err(Problem::Expected("a known operator for these two operands")),
    })
}
