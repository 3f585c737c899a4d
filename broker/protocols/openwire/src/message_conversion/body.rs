//! Converts bodies. Text is stored as UTF-8, and everything else as it was sent: no object or map is ever decoded.

use bytes::Bytes;
use holdfast_amqp_codec::{BasicProperties, ShortStr};
use simd_cesu8::mutf8;

use crate::codec::BodyKind;
use crate::codec::fields::{Field, write_sized};
use crate::error::{Class, JmsError, unsupported};

/// Qpid JMS uses the same.
const OBJECT: &str = "application/x-java-serialized-object";
/// Text without a form in UTF-8, such as half a surrogate pair, or Latin-1 from the C++ client.
const JAVA_TEXT: &str = "application/x-openwire-text";

/// What a client can read. Java's encoding differs from UTF-8 in the character 0, and in those beyond 16 bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum TextEncodings {
    /// It gives its application the bytes as they come.
    #[default]
    Any,
    OnlyJavas,
}

impl TextEncodings {
    /// Older C++ clients name no platform.
    pub(crate) fn of_platform(platform: Option<&str>) -> Self {
        if platform.is_none_or(|name| name == "C++") { Self::Any } else { Self::OnlyJavas }
    }
}

pub(super) struct StoredBody {
    pub content_type: Option<&'static str>,
    /// JMS tells an empty body from none.
    pub bytes: Option<Bytes>,
    /// It is a text whose bytes Java's encoding would change.
    pub was_sent_as_utf8: bool,
}

pub(super) fn to_stored(kind: BodyKind, content: Option<Bytes>) -> Result<StoredBody, JmsError> {
    let content_type = match kind {
        BodyKind::Blob => return Err(unsupported("blob messages", "send a BytesMessage, or a link to the file")),
        BodyKind::Text => return text_to_stored(content),
        BodyKind::Empty => None,
        BodyKind::Bytes => Some("application/octet-stream"),
        BodyKind::Object => Some(OBJECT),
        BodyKind::Map => Some("application/x-openwire-map"),
        BodyKind::Stream => Some("application/x-openwire-stream"),
    };
    Ok(StoredBody { content_type, bytes: content, was_sent_as_utf8: false })
}

fn text_to_stored(content: Option<Bytes>) -> Result<StoredBody, JmsError> {
    let plain = |bytes| StoredBody { content_type: Some("text/plain"), bytes, was_sent_as_utf8: false };
    let is_null = |content: &Bytes| content.is_empty() || content.starts_with(&(-1i32).to_be_bytes());
    let Some(content) = content.filter(|it| !is_null(it)) else { return Ok(plain(None)) };
    let encoded = Bytes::read(&mut content.clone())
        .ok_or_else(|| Class::MessageFormat.error("a TextMessage is shorter than it says"))?;
    let is_javas = |text: &str| *mutf8::encode(text) == *encoded;
    if let Ok(text) = str::from_utf8(&encoded) {
        return Ok(StoredBody { was_sent_as_utf8: !is_javas(text), ..plain(Some(encoded.clone())) });
    }
    Ok(match mutf8::decode(&encoded) {
        Ok(text) if is_javas(&text) => plain(Some(text.into_owned().into())),
        _ => StoredBody { content_type: Some(JAVA_TEXT), ..plain(Some(content)) },
    })
}

/// The content of a `TextMessage` with exactly these bytes.
pub(super) fn text_content(encoded: &[u8]) -> Bytes {
    let mut content = Vec::with_capacity(size_of::<u32>() + encoded.len());
    write_sized(encoded, &mut content);
    content.into()
}

/// The kind of a body that came over another protocol.
pub(super) fn kind_of(view: &BasicProperties) -> BodyKind {
    let content_type = view.content_type.as_ref().map_or("", ShortStr::as_str).to_ascii_lowercase();
    let media_type = content_type.split(';').next().unwrap_or_default().trim();
    let is_text = media_type.starts_with("text/")
        || ["/json", "+json", "/xml", "+xml"].iter().any(|ending| media_type.ends_with(ending))
        || view.headers.as_ref().is_some_and(|headers| headers.get("x-mqtt-utf8").is_some());
    match media_type {
        OBJECT => BodyKind::Object,
        _ if is_text => BodyKind::Text,
        _ => BodyKind::Bytes,
    }
}

/// Text that is not UTF-8 becomes bytes.
pub(super) fn from_stored(kind: BodyKind, view: &BasicProperties, body: Bytes) -> (BodyKind, Bytes) {
    if kind != BodyKind::Text || view.content_type.as_ref().is_some_and(|it| *it == JAVA_TEXT) {
        return (kind, body);
    }
    let Ok(text) = str::from_utf8(&body) else { return (BodyKind::Bytes, body) };
    (kind, text_content(&mutf8::encode(text)))
}
