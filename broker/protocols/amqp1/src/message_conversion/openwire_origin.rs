//! Reads the JMS headers that a message from OpenWire has only in its origin header.
//!
//! The layout is that of the OpenWire adapter's `Origin`, which is stored and so never changes. Any publisher can set the
//! header, so its bytes may be anything.

const ORIGIN_CODE: u8 = 1;
/// OpenWire numbers the kinds of destinations from here, in the order in which Qpid JMS numbers them from 0.
const FIRST_KIND_CODE: u8 = 100;
/// Producers and messages each have two numbers in their ids.
const ID_NUMBERS_BYTES: usize = 16;

#[derive(Clone, Copy, Debug)]
pub(super) struct OpenWireOrigin {
    /// The value for [`super::JMS_REPLY_KIND`].
    pub reply_kind: Option<i8>,
    /// 0 if it never expires.
    pub expires_at_ms: i64,
}

struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn bytes<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    fn is_present(&mut self) -> Option<bool> {
        Some(self.bytes()? != [0])
    }

    fn skip_text(&mut self) -> Option<()> {
        let size = if self.is_present()? { u16::from_be_bytes(self.bytes()?) } else { 0 };
        self.0.split_off(..usize::from(size)).map(drop)
    }

    fn skip_message_id(&mut self) -> Option<()> {
        let [_code] = self.bytes()?;
        self.skip_text()?;
        if self.is_present()? {
            let [_producer_code] = self.bytes()?;
            self.skip_text()?;
            self.bytes::<ID_NUMBERS_BYTES>()?;
        }
        self.bytes::<ID_NUMBERS_BYTES>().map(drop)
    }

    /// The inner option says whether there is a destination.
    fn destination_kind(&mut self) -> Option<Option<i8>> {
        if !self.is_present()? {
            return Some(None);
        }
        let [code] = self.bytes()?;
        self.skip_text()?;
        Some(Some(code.checked_sub(FIRST_KIND_CODE).filter(|kind| *kind < 4)?.cast_signed()))
    }
}

impl OpenWireOrigin {
    pub fn read(origin: &[u8]) -> Option<Self> {
        let mut reader = Reader(origin.strip_prefix(&[ORIGIN_CODE])?);
        let [_body_kind, _has_body] = reader.bytes()?;
        reader.skip_message_id()?;
        let (_destination, reply_kind) = (reader.destination_kind()?, reader.destination_kind()?);
        Some(Self { reply_kind, expires_at_ms: i64::from_be_bytes(reader.bytes()?) })
    }
}
