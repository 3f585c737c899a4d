//! A temporary file without a name, so that no message stays behind when the command is killed.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use holdfast_recovery::history::Scratch;
use holdfast_server::fatal_error::{ExitKind, Failure};

/// On a member's volume, this share stays free. A disk alarm would stop its publishers.
const FREE_PERCENT: u64 = 30;
/// A smaller file cannot matter there.
const UNCHECKED_BYTES: u64 = 4 << 20;

pub struct ScratchFile {
    file: File,
    bytes: u64,
    shares_volume: bool,
}

impl ScratchFile {
    /// A member's pod can write only to its `data_dir`.
    pub fn create(work_dir: Option<&Path>, data_dir: Option<&Path>) -> Result<Self, Failure> {
        let dir = work_dir.map_or_else(std::env::temp_dir, Path::to_path_buf);
        let made = match (std::fs::create_dir_all(&dir).and_then(|()| tempfile::tempfile_in(&dir)), data_dir) {
            (Err(_), Some(data_dir)) if work_dir.is_none() => tempfile::tempfile_in(data_dir).map(|file| (file, true)),
            (made, _) => made.map(|file| (file, false)),
        };
        let (file, shares_volume) = made.map_err(|error| {
            Failure::new(ExitKind::Io, format!("cannot work in {}: {error}", dir.display()), "give another --work-dir")
        })?;
        Ok(Self { file, bytes: 0, shares_volume })
    }
}

impl Scratch for ScratchFile {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let end = offset + bytes.len() as u64;
        if self.shares_volume && end > self.bytes.max(UNCHECKED_BYTES) {
            let space = rustix::fs::fstatvfs(&self.file)?;
            if space.f_bavail < space.f_blocks / 100 * FREE_PERCENT {
                return Err(io::Error::other(format!("less than {FREE_PERCENT} % of the member's volume is free")));
            }
        }
        self.bytes = self.bytes.max(end);
        self.file.write_all_at(bytes, offset)
    }

    fn read_at(&mut self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(into, offset)
    }
}
