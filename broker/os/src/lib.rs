//! Wraps the system calls that differ between Linux and macOS in one interface.
//!
//! Both implementations have the same items, which are documented in `linux`.
//!
//! macOS is for development, so it does without what only makes a member faster. Syncs are not here: on macOS,
//! `File::sync_data` and `File::sync_all` use `F_FULLFSYNC`, which flushes the drive's cache. A plain `fsync` does not.

#![allow(unsafe_code, reason = "rustix lacks some of these calls")]

use std::fs::File;
use std::time::Duration;

use rustix::io::Errno;

#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "linux")]
pub use linux::*;

#[cfg(target_os = "macos")]
mod macos;
#[cfg(target_os = "macos")]
pub use macos::*;

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
compile_error!("the broker runs on Linux and macOS; on Windows, use WSL");

/// The memory of this process.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProcessMemory {
    pub resident_bytes: u64,
    /// Without mapped files, such as the program itself, which the kernel can drop at any time.
    pub private_bytes: u64,
}

/// What the system says about repeated packets.
#[derive(Clone, Copy, Debug)]
pub struct TcpRetransmits {
    /// The system had to repeat a packet, and is still waiting for the acknowledgement.
    pub failed: bool,
    /// Time since the last packet arrived.
    pub last_packet: Duration,
}

#[derive(Clone, Copy, Debug)]
pub enum Scheduling {
    Normal,
    /// A woken thread lets the running one finish first.
    Batch,
}

/// Appends at most `len` bytes of the file to `buffer` with one system call, without zeroing their memory first.
pub fn read_appending(file: &File, offset: u64, len: usize, buffer: &mut Vec<u8>) -> Result<usize, Errno> {
    buffer.reserve(len);
    let (filled, _) = rustix::io::pread(file, &mut buffer.spare_capacity_mut()[..len], offset)?;
    let count = filled.len();
    // SAFETY: the kernel has initialised this many bytes at the start of the spare capacity.
    unsafe { buffer.set_len(buffer.len() + count) };
    Ok(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_system_describes_this_process() {
        let used = std::hint::black_box(vec![1u8; 8 << 20]);
        let (memory, machine) = (process_memory(), machine_memory_bytes().unwrap());
        for bytes in [memory.private_bytes, memory.resident_bytes] {
            assert!((used.len() as u64..machine).contains(&bytes), "{memory:?} of {machine}");
        }
        assert!(std::fs::read_dir(OPEN_FILES).unwrap().count() >= 3);
        assert!(!host_name().is_empty());
    }

    #[test]
    fn the_limit_on_open_files_can_be_raised_to_the_highest() {
        use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
        setrlimit(Resource::Nofile, Rlimit { current: max_open_files(), ..getrlimit(Resource::Nofile) }).unwrap();
    }

    #[test]
    fn random_bytes_differ() {
        assert_ne!(random_bytes().unwrap(), random_bytes().unwrap());
    }
}
