//! An input as changes to sample files, which are too large to be inputs themselves.

#[derive(Clone)]
pub struct SampleFile {
    pub name: String,
    pub bytes: Vec<u8>,
}

const MAX_CHANGES: usize = 16;

/// A change has five bytes: the file, two for the offset, its kind and length, and a value.
pub fn apply(input: &[u8], files: &mut [SampleFile]) {
    for &[file, high, low, how, value] in input.as_chunks().0.iter().take(MAX_CHANGES) {
        let bytes = &mut files[usize::from(file) % files.len()].bytes;
        let start = usize::from(u16::from_be_bytes([high, low])) % (bytes.len() + 1);
        let length = usize::from(how & 15) + 1;
        let range = start..bytes.len().min(start + length);
        match how >> 4 {
            0..=5 => bytes[range].fill(value),
            6..=11 => bytes[range].iter_mut().take(1).for_each(|byte| *byte = byte.wrapping_add(value)),
            12 | 13 => drop(bytes.splice(start..start, vec![value; length])),
            14 => drop(bytes.drain(range)),
            _ => bytes.truncate(start),
        }
    }
}

/// One change to each file, after a first byte of 0 or 1 that the target interprets.
pub fn seeds(files: &[SampleFile]) -> Vec<[u8; 6]> {
    (0..files.len() as u8).flat_map(|file| [0, 1].map(|mode| [mode, file, 0, 40, 0, 1])).collect()
}
