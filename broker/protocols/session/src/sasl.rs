//! Parses the credentials in a client's SASL response.

use bytes::Bytes;
use holdfast_amqp_codec::{FieldTable, FieldValue, ShortStr};

use crate::{Config, Credentials, Mechanism};

/// Returns `None` if the response is malformed, which counts as a refused login.
pub(crate) fn credentials(mechanism: Mechanism, response: &Bytes, config: &Config) -> Option<Credentials> {
    match mechanism {
        Mechanism::Plain => plain(response),
        Mechanism::AmqPlain => amq_plain(response),
        Mechanism::External => without_password(mechanism, config.external_user.as_ref()),
        Mechanism::Anonymous => match config.anonymous_password.clone() {
            Some(password) => Some(Credentials {
                mechanism: Mechanism::Plain,
                user: config.anonymous_user.clone()?,
                password: password.into(),
            }),
            None => without_password(mechanism, config.anonymous_user.as_ref()),
        },
    }
}

fn without_password(mechanism: Mechanism, user: Option<&ShortStr>) -> Option<Credentials> {
    Some(Credentials { mechanism, user: user?.clone(), password: Bytes::new() })
}

/// Parses a PLAIN response (RFC 4616): authorization identity, NUL, user, NUL, password. The identity must be empty or
/// the user, because acting for another user is not supported.
fn plain(response: &Bytes) -> Option<Credentials> {
    let mut parts = response.split(|octet| *octet == 0);
    let (identity, user, password) = (parts.next()?, parts.next()?, parts.next()?);
    if parts.next().is_some() || !(identity.is_empty() || identity == user) {
        return None;
    }
    let user = ShortStr::new(response.slice_ref(user)).ok()?.detached();
    Some(Credentials { mechanism: Mechanism::Plain, user, password: response.slice_ref(password) })
}

/// Parses an AMQPLAIN response: the entries of a field table, without its length.
fn amq_plain(response: &Bytes) -> Option<Credentials> {
    let table = FieldTable::parse(response.clone()).ok()?;
    let (Some(FieldValue::LongStr(user)), Some(FieldValue::LongStr(password))) =
        (table.get("LOGIN"), table.get("PASSWORD"))
    else {
        return None;
    };
    let user = ShortStr::new(user).ok()?.detached();
    Some(Credentials { mechanism: Mechanism::AmqPlain, user, password })
}
