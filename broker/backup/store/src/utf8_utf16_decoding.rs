//! Decodes hand-edited text files from UTF-8 or UTF-16, the encodings that editors and shells write.

/// Why bytes cannot be decoded.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    #[error("it begins as UTF-16 and continues in another encoding")]
    BrokenUtf16,
    #[error("line {line} holds a character that is not UTF-8")]
    NotUtf8 { line: usize },
}

/// Decodes UTF-8 and UTF-16, with or without a byte-order mark. PowerShell writes UTF-16 when the output of a command
/// is redirected to a file.
///
/// # Errors
/// The bytes are neither. The message names the line.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    // All of these files begin with an ASCII character. In UTF-16, one of its two bytes is zero.
    let utf_16 = match bytes {
        [0xff, 0xfe, rest @ ..] => Some((rest, u16::from_le_bytes as fn([u8; 2]) -> u16)),
        [0xfe, 0xff, rest @ ..] => Some((rest, u16::from_be_bytes as fn([u8; 2]) -> u16)),
        [first, 0, ..] if *first != 0 => Some((bytes, u16::from_le_bytes as fn([u8; 2]) -> u16)),
        [0, second, ..] if *second != 0 => Some((bytes, u16::from_be_bytes as fn([u8; 2]) -> u16)),
        _ => None,
    };
    if let Some((units, from_bytes)) = utf_16 {
        let (pairs, odd) = units.as_chunks::<2>();
        let units: Vec<u16> = pairs.iter().map(|pair| from_bytes(*pair)).collect();
        let text = String::from_utf16(&units).ok().filter(|_| odd.is_empty());
        return text.ok_or(NotText::BrokenUtf16);
    }
    let text = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    std::str::from_utf8(text).map(str::to_owned).map_err(|error| {
        let line = 1 + text[..error.valid_up_to()].iter().filter(|byte| **byte == b'\n').count();
        NotText::NotUtf8 { line }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf_8_and_utf_16_files_give_the_same_text() {
        let text = "zone: Zürich 🏔\n";
        let utf_16 = |mark: &str, to_bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
            format!("{mark}{text}").encode_utf16().flat_map(to_bytes).collect()
        };
        let saved = [
            text.as_bytes().to_vec(),
            format!("\u{feff}{text}").into_bytes(),
            utf_16("\u{feff}", u16::to_le_bytes),
            utf_16("\u{feff}", u16::to_be_bytes),
            utf_16("", u16::to_le_bytes),
            utf_16("", u16::to_be_bytes),
        ];
        for bytes in saved {
            assert_eq!(decode(&bytes).as_deref(), Ok(text), "{bytes:x?}");
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn other_encodings_are_refused_with_the_line() {
        assert!(decode(b"a: 1\nb: Z\xfcrich\n").unwrap_err().to_string().contains("line 2"));
        assert!(decode(&[0xff, 0xfe, b'a', 0, b'b']).unwrap_err().to_string().contains("UTF-16"));
    }
}
