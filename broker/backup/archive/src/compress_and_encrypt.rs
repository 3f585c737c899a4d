//! Compresses, encrypts and checksums the objects of the backup archive, and reverses these steps for reading.
//!
//! Each object is bound to the name under which it is stored.

use bytes::{Buf, BufMut, Bytes};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::hkdf;

use crate::encryption_keys::Key;
use crate::{Digest, Error, Keys};

/// The newest format. Only shared parts and the pages that mention them have it; all else is written in format 1.
pub const FORMAT: u8 = 2;
pub(crate) const FIRST_FORMAT: u8 = 1;

const MAGIC: &[u8] = b"HOLDFAST";
const FRAME_BYTES: usize = 1 << 20;
const LEVEL: i32 = 1;

/// Random bytes from the operating system, new for each use. With a salt that is used twice for one name, the
/// encryption of both objects can be broken.
#[derive(Clone, Copy, Debug)]
pub struct Salt(pub [u8; 32]);

/// An object as it is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sealed {
    pub name: String,
    pub bytes: Bytes,
    pub(crate) checksum: Digest,
}

pub(crate) struct Opened {
    pub content: Bytes,
    pub checksum: Digest,
    /// The name of the key; empty if the object is not encrypted.
    pub key: String,
    /// The key that has opened it, which may have another name now.
    pub value: Option<Key>,
}

pub(crate) fn seal(name: String, content: &[u8], key: Option<(&str, &Key)>, salt: &Salt) -> Result<Sealed, Error> {
    seal_as(FIRST_FORMAT, name, content, key, salt)
}

pub(crate) fn seal_as(
    format: u8,
    name: String,
    content: &[u8],
    key: Option<(&str, &Key)>,
    salt: &Salt,
) -> Result<Sealed, Error> {
    let failed = |why: String| Error::NotAllowed(format!("{name} cannot be compressed or encrypted: {why}"));
    let key_name = key.map_or("", |(name, _)| name);
    let header = [MAGIC, &[format, key_name.len() as u8], key_name.as_bytes(), &salt.0].concat();
    let cipher = key.map(|(_, key)| Cipher::new(key, &salt.0, &header, &name));
    let mut compressor = zstd::bulk::Compressor::new(LEVEL).map_err(|error| failed(error.to_string()))?;
    let mut out = Vec::with_capacity(content.len() + content.len() / 1024 + 512);
    out.put_slice(&header);
    let frames = content.len().div_ceil(FRAME_BYTES).max(1);
    for number in 0..frames {
        let plain = &content[number * FRAME_BYTES..content.len().min((number + 1) * FRAME_BYTES)];
        let mut frame = compressor.compress(plain).map_err(|error| failed(error.to_string()))?;
        if let Some(cipher) = &cipher {
            let sealed =
                cipher.key.seal_in_place_append_tag(nonce(number, number + 1 == frames), cipher.aad(), &mut frame);
            sealed.map_err(|error| failed(error.to_string()))?;
        }
        out.put_u32_le(frame.len() as u32);
        out.put_slice(&frame);
    }
    let checksum = Digest::of(&[name.as_bytes(), &out]);
    out.put_slice(&checksum.0);
    Ok(Sealed { name, bytes: out.into(), checksum })
}

/// Opens an object whose content has at most `limit` bytes.
pub(crate) fn open(name: &str, object: &[u8], keys: &Keys, limit: usize) -> Result<Opened, Error> {
    let damaged = |why: &str| Error::damaged(name, why);
    let cut = || damaged("it is cut short");
    let (body, checksum) = object.split_last_chunk::<32>().ok_or_else(cut)?;
    let mut rest = body.strip_prefix(MAGIC).ok_or_else(|| damaged("it is not an object of an archive"))?;
    // All formats begin and end in the same way, so that damage is not taken for a newer format.
    let checksum = Digest(*checksum);
    if Digest::of(&[name.as_bytes(), body]) != checksum {
        return Err(damaged("its checksum is wrong: it was changed, cut short, or written under another name"));
    }
    match rest.try_get_u8().map_err(|_| cut())? {
        FIRST_FORMAT..=FORMAT => {}
        format => return Err(Error::NewerFormat { name: name.to_owned(), format }),
    }
    let length = rest.try_get_u8().map_err(|_| cut())?;
    let key = String::from_utf8_lossy(rest.split_off(..usize::from(length)).ok_or_else(cut)?);
    let key = key.escape_debug().to_string();
    let salt = rest.split_off(..32).ok_or_else(cut)?;
    if key.is_empty() && !keys.allow_plain() {
        return Err(Error::NotEncrypted { name: name.to_owned() });
    }
    let header: &[u8] = &body[..body.len() - rest.len()];
    let values: Vec<Option<Key>> =
        if key.is_empty() { vec![None] } else { keys.candidates(&key).copied().map(Some).collect() };
    for value in values {
        let cipher: Option<Cipher> = value.map(|value| Cipher::new(&value, salt, header, name));
        if let Some(content) = open_frames(name, rest, cipher, limit)? {
            return Ok(Opened { content, checksum, key, value });
        }
    }
    Err(match keys.get(&key) {
        Some(_) => Error::WrongKey { name: name.to_owned(), key },
        None => Error::NoKey { name: name.to_owned(), key },
    })
}

/// Returns `None` if the cipher does not fit the first frame.
fn open_frames(name: &str, mut rest: &[u8], cipher: Option<Cipher>, limit: usize) -> Result<Option<Bytes>, Error> {
    let damaged = |why: &str| Error::damaged(name, why);
    let cut = || damaged("it is cut short");
    let mut decompressor = zstd::bulk::Decompressor::new().map_err(|error| Error::damaged(name, error))?;
    let mut content = Vec::new();
    for number in 0.. {
        let length = rest.try_get_u32_le().map_err(|_| cut())?;
        let mut frame = rest.split_off(..length as usize).ok_or_else(cut)?;
        let mut decrypted;
        if let Some(cipher) = &cipher {
            decrypted = frame.to_vec();
            frame = match cipher.key.open_in_place(nonce(number, rest.is_empty()), cipher.aad(), &mut decrypted) {
                Ok(frame) => frame,
                Err(_) if number == 0 => return Ok(None),
                Err(_) => return Err(damaged("one of its frames is forged")),
            };
        }
        content.extend(decompressor.decompress(frame, FRAME_BYTES).map_err(|error| Error::damaged(name, error))?);
        if content.len() > limit {
            return Err(damaged("it is larger than the format allows"));
        }
        if rest.is_empty() {
            break;
        }
    }
    Ok(Some(content.into()))
}

/// The key of one object.
struct Cipher {
    key: LessSafeKey,
    header: Vec<u8>,
}

impl Cipher {
    fn new(key: &Key, salt: &[u8], header: &[u8], name: &str) -> Cipher {
        let secret = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(key);
        let info = [b"holdfast archive ", name.as_bytes()];
        let derived = secret.expand(&info, &AES_256_GCM).expect("HKDF can give the 32 bytes of a key");
        Cipher { key: LessSafeKey::new(UnboundKey::from(derived)), header: header.to_vec() }
    }

    fn aad(&self) -> Aad<&[u8]> {
        Aad::from(&self.header[..])
    }
}

fn nonce(frame: usize, is_last: bool) -> Nonce {
    let mut nonce = [0; 12];
    nonce[..8].copy_from_slice(&(frame as u64).to_le_bytes());
    nonce[11] = u8::from(is_last);
    Nonce::assume_unique_for_key(nonce)
}
