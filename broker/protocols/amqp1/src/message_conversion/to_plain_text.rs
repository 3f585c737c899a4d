//! Converts a stored message whose body is an AMQP 1.0 string to plain text.

use bytes::Bytes;
use holdfast_amqp_codec::{BasicProperties, Properties, ShortStr};

use super::ENCODED;
use crate::codec::{Kind, Value};

/// The text, if the body looks like an encoded string.
#[inline]
pub fn plain_text(body: &Bytes) -> Option<Bytes> {
    // Each section begins with the constructor of a described value.
    let mut rest = Some(&body[..]).filter(|it| it.starts_with(&[0]))?;
    let section = Value::take(&mut rest).filter(|it| it.kind() == Some(Kind::Value) && rest.is_empty())?;
    Some(body.slice_ref(section.text()?.as_bytes()))
}

/// The properties that go with [`plain_text`]. `None` if they do not say that the body is encoded.
pub fn text_properties(stored: &Bytes) -> Option<Bytes> {
    let mut view = Properties::parse(stored.clone()).ok()?.view().ok()?;
    view.kind.take().filter(|kind| *kind == ENCODED)?;
    let content_type = view.content_type.or(Some(ShortStr::from_static("text/plain")));
    Some(BasicProperties { content_type, ..view }.encode().into_bytes())
}
