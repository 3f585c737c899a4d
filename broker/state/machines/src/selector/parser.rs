//! Parses a JMS selector by recursive descent, and rejects operands that can never have the right type.
//!
//! From the weakest operator to the strongest: `OR`, `AND`, `NOT`, comparisons, `+ -`, `* / %`, signs.

use super::error::{Fault, Problem};
use super::expression::{Arithmetic, Comparison, Expression, Inputs, MAX_DEPTH, Value};
use super::tokens::{Token, Tokens, number};

#[derive(Clone, Copy, PartialEq)]
enum Type {
    Condition,
    Number,
    Text,
}

impl Type {
    /// `None` if it depends on the message.
    fn of(expression: &Expression) -> Option<Type> {
        match expression {
            Expression::Identifier(_) | Expression::Literal(Value::Null) => None,
            Expression::Literal(Value::Text(_)) => Some(Type::Text),
            Expression::Literal(Value::Integer(_) | Value::Float(_))
            | Expression::Negative(_)
            | Expression::Calculation(..) => Some(Type::Number),
            _ => Some(Type::Condition),
        }
    }

    fn check(self, expression: Expression, offset: usize) -> Parsed {
        let wanted = match self {
            _ if Type::of(&expression).is_none_or(|found| found == self) => return Ok(expression),
            Type::Condition => "a condition",
            Type::Number => "a number",
            Type::Text => "a string",
        };
        Err(Problem::Expected(wanted).at(offset))
    }
}

type Parsed = Result<Expression, Fault>;

struct Parser<'a> {
    tokens: Tokens<'a>,
    inputs: &'a mut Inputs,
    depth: usize,
}

pub(super) fn parse(text: &str, inputs: &mut Inputs) -> Parsed {
    let mut parser = Parser { tokens: Tokens::new(text)?, inputs, depth: 0 };
    let (start, root) = (parser.tokens.offset, parser.disjunction()?);
    match parser.tokens.current {
        Token::End => Type::Condition.check(root, start),
        _ => Err(Problem::Expected("an operator such as AND, or the end").at(parser.tokens.offset)),
    }
}

impl Parser<'_> {
    fn typed(&mut self, wanted: Type, rule: fn(&mut Self) -> Parsed) -> Parsed {
        let start = self.tokens.offset;
        wanted.check(rule(self)?, start)
    }

    fn nested(&mut self, rule: fn(&mut Self) -> Parsed) -> Parsed {
        if self.depth == MAX_DEPTH {
            return Err(Problem::TooDeep.at(self.tokens.offset));
        }
        self.depth += 1;
        let parsed = rule(self);
        self.depth -= 1;
        parsed
    }

    fn disjunction(&mut self) -> Parsed {
        self.joined("OR", Expression::Any, |parser| parser.joined("AND", Expression::All, Self::negation))
    }

    fn joined(&mut self, by: &str, join: fn(Box<[Expression]>) -> Expression, rule: fn(&mut Self) -> Parsed) -> Parsed {
        let (start, first) = (self.tokens.offset, rule(self)?);
        if self.tokens.symbol() != by {
            return Ok(first);
        }
        let mut all = vec![Type::Condition.check(first, start)?];
        while self.tokens.accept(by)? {
            all.push(self.typed(Type::Condition, rule)?);
        }
        Ok(join(all.into()))
    }

    fn negation(&mut self) -> Parsed {
        if self.tokens.accept("NOT")? {
            return Ok(Expression::Not(self.nested(|it| it.typed(Type::Condition, Self::negation))?.into()));
        }
        let (start, left) = (self.tokens.offset, self.sum()?);
        match Comparison::written(self.tokens.symbol()) {
            Some(comparison) => self.comparison(left, start, comparison),
            None => self.predicate(left, start),
        }
    }

    fn comparison(&mut self, left: Expression, start: usize, comparison: Comparison) -> Parsed {
        self.tokens.advance()?;
        let operands = if comparison.needs_numbers() {
            [Type::Number.check(left, start)?, self.typed(Type::Number, Self::sum)?]
        } else if self.tokens.accept("NULL")? {
            // JMS has no such literal, but ActiveMQ accepts it.
            return Ok(Expression::IsNull(left.into()).negated_if(comparison == Comparison::NotEqual));
        } else {
            [left, self.sum()?]
        };
        Ok(Expression::Compare(comparison, operands.into()))
    }

    /// Returns `left` itself if no predicate follows.
    fn predicate(&mut self, left: Expression, start: usize) -> Parsed {
        let (is_null_test, is_negated) = (self.tokens.accept("IS")?, self.tokens.accept("NOT")?);
        let predicate = if is_null_test {
            self.tokens.expect("NULL")?;
            Expression::IsNull(left.into())
        } else if self.tokens.accept("BETWEEN")? {
            let (value, low) = (Type::Number.check(left, start)?, self.typed(Type::Number, Self::sum)?);
            self.tokens.expect("AND")?;
            Expression::Between([value, low, self.typed(Type::Number, Self::sum)?].into())
        } else if self.tokens.accept("IN")? {
            Type::Text.check(left, start)?.among(self.list()?)
        } else if self.tokens.accept("LIKE")? {
            self.like(Type::Text.check(left, start)?)?
        } else if is_negated {
            return Err(Problem::Expected("BETWEEN, IN or LIKE").at(self.tokens.offset));
        } else {
            left
        };
        Ok(predicate.negated_if(is_negated))
    }

    fn list(&mut self) -> Result<Vec<String>, Fault> {
        self.tokens.expect("(")?;
        let mut texts = vec![self.text()?];
        while self.tokens.accept(",")? {
            texts.push(self.text()?);
        }
        self.tokens.expect(")")?;
        Ok(texts)
    }

    fn like(&mut self, value: Expression) -> Parsed {
        let (start, text) = (self.tokens.offset, self.text()?);
        let escape = if self.tokens.accept("ESCAPE")? { Some(self.text()?) } else { None };
        Ok(Expression::Like(value.into(), self.inputs.pattern(&text, escape).map_err(|problem| problem.at(start))?))
    }

    fn text(&mut self) -> Result<String, Fault> {
        match (self.tokens.offset, self.tokens.advance()?) {
            (_, Token::Text(text)) => Ok(text),
            (start, _) => Err(Problem::Expected("a string in single quotes").at(start)),
        }
    }

    fn sum(&mut self) -> Parsed {
        self.calculation(&["+", "-"], |parser| parser.calculation(&["*", "/", "%"], Self::operand))
    }

    fn calculation(&mut self, signs: &[&str], rule: fn(&mut Self) -> Parsed) -> Parsed {
        let (start, first, mut steps) = (self.tokens.offset, rule(self)?, Vec::new());
        while signs.contains(&self.tokens.symbol())
            && let Some(operator) = Arithmetic::written(self.tokens.symbol())
        {
            self.tokens.advance()?;
            steps.push((operator, self.typed(Type::Number, rule)?));
        }
        match steps.is_empty() {
            true => Ok(first),
            false => Ok(Expression::Calculation(Type::Number.check(first, start)?.into(), steps.into())),
        }
    }

    fn operand(&mut self) -> Parsed {
        let start = self.tokens.offset;
        let literal = |written, is_negative| number(written, is_negative).map_err(|problem| problem.at(start));
        let signed = |parser: &mut Self| parser.typed(Type::Number, Self::operand);
        let value = match (self.tokens.advance()?, &self.tokens.current) {
            (Token::Number(written), _) => literal(written, false)?,
            (Token::Symbol("-"), &Token::Number(written)) => self.tokens.advance().and(literal(written, true))?,
            (Token::Text(text), _) => Value::Text(text.into()),
            (Token::Symbol("TRUE"), _) => Value::Bool(true),
            (Token::Symbol("FALSE"), _) => Value::Bool(false),
            (Token::Symbol("NULL"), _) => Value::Null,
            (Token::Symbol("-"), _) => return Ok(Expression::Negative(self.nested(signed)?.into())),
            (Token::Symbol("+"), _) => return self.nested(signed),
            (Token::Symbol("("), _) => {
                let inner = self.nested(Self::disjunction)?;
                return self.tokens.expect(")").map(|()| inner);
            }
            (Token::Identifier(name), next) if is_extension(&name, next) => return Err(Problem::Extension.at(start)),
            (Token::Identifier(name), _) => return Ok(self.inputs.identifier(name)),
            _ => return Err(Problem::Expected("a name or a value").at(start)),
        };
        Ok(Expression::Literal(value))
    }
}

fn is_extension(name: &str, next: &Token) -> bool {
    let is_query = ["XPATH", "XQUERY"].iter().any(|it| it.eq_ignore_ascii_case(name));
    *next == Token::Symbol("(") || is_query && matches!(next, Token::Text(_))
}
