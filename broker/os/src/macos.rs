//! The macOS implementation of the platform-specific system calls. See `linux` for what each item does.

use std::ffi::CStr;
use std::fs::File;
use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::RawFd;
use std::os::unix::process::parent_id;
use std::path::Path;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{self, Resource, Signal};
use rustix::time::ClockId;

use crate::{ProcessMemory, Scheduling, TcpRetransmits};

/// Unlike that of Linux, it continues during sleep.
pub const SINCE_BOOT: ClockId = ClockId::Monotonic;
pub const OPEN_FILES: &str = "/dev/fd";
pub const SHOW_LISTENER: &str = "lsof -nP -sTCP:LISTEN -iTCP:";
pub const DAMAGE: &[Errno] = &[Errno::IO, Errno::BADMSG];
pub const UNSUPPORTED: &[Errno] = &[Errno::NOTSUP, Errno::OPNOTSUPP, Errno::NOSYS];

/// APFS does not overwrite blocks in place.
pub fn open_direct(_path: &Path) -> Option<File> {
    None
}

pub fn read_without_waiting(_file: &File, _offset: u64, _buffer: &mut [u8]) -> Result<usize, Errno> {
    Err(Errno::NOSYS)
}

/// The system's own read-ahead has to do.
pub fn read_ahead(_file: &File, _offset: u64, _len: u64) {}

pub fn random_bytes() -> io::Result<[u8; 16]> {
    let mut bytes = [0u8; 16];
    // SAFETY: the kernel writes exactly this many bytes.
    match unsafe { libc::getentropy(bytes.as_mut_ptr().cast(), bytes.len()) } {
        0 => Ok(bytes),
        _ => Err(io::Error::last_os_error()),
    }
}

/// A value of the kernel, filled up with zeros.
fn sysctl<const BYTES: usize>(name: &CStr) -> Option<[u8; BYTES]> {
    let (mut value, mut size) = ([0u8; BYTES], BYTES);
    // SAFETY: the kernel writes at most `size` bytes to `value`, and gets no new value.
    let result =
        unsafe { libc::sysctlbyname(name.as_ptr(), value.as_mut_ptr().cast(), &raw mut size, std::ptr::null_mut(), 0) };
    (result == 0).then_some(value)
}

pub fn host_name() -> String {
    let name = sysctl::<256>(c"kern.hostname");
    name.map(|name| String::from_utf8_lossy(&name).trim_end_matches('\0').to_owned()).unwrap_or_default()
}

fn usage() -> Option<libc::rusage_info_v2> {
    // SAFETY: the struct consists of plain numbers, for which zeros are valid.
    let mut info: libc::rusage_info_v2 = unsafe { std::mem::zeroed() };
    // SAFETY: the kernel writes the struct of this version to the address itself, despite the parameter's type.
    let result = unsafe { libc::proc_pid_rusage(libc::getpid(), libc::RUSAGE_INFO_V2, (&raw mut info).cast()) };
    (result == 0).then_some(info)
}

pub fn process_memory() -> ProcessMemory {
    usage()
        .map(|info| ProcessMemory { resident_bytes: info.ri_resident_size, private_bytes: info.ri_phys_footprint })
        .unwrap_or_default()
}

pub fn machine_memory_bytes() -> Option<u64> {
    sysctl(c"hw.memsize").map(u64::from_ne_bytes)
}

pub fn disk_read_bytes() -> Option<u64> {
    usage().map(|info| info.ri_diskio_bytesread)
}

/// The hard limit is usually "unlimited", but the kernel has one of its own.
pub fn max_open_files() -> Option<u64> {
    const OPEN_MAX: u32 = 10_240;
    let of_kernel = u64::from(sysctl(c"kern.maxfilesperproc").map_or(OPEN_MAX, u32::from_ne_bytes));
    Some(process::getrlimit(Resource::Nofile).maximum.map_or(of_kernel, |hard| hard.min(of_kernel)))
}

/// There is no such signal, so a thread watches for launchd to adopt this process.
pub fn end_with_parent() -> io::Result<()> {
    const LAUNCHD: u32 = 1;
    let watch = || {
        while parent_id() != LAUNCHD {
            std::thread::sleep(Duration::from_millis(250));
        }
        let _ = process::kill_process(process::getpid(), Signal::TERM);
    };
    std::thread::Builder::new().name("parent".into()).spawn(watch).map(drop)
}

/// Niceness belongs to the whole process here.
pub fn set_thread_niceness(_niceness: i32) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn schedule_threads(_names: &[&str], _scheduling: Scheduling) {}

/// Members on one machine lose no packets.
pub fn tcp_retransmits(_socket: RawFd) -> Option<TcpRetransmits> {
    None
}

/// Binding 127.0.0.1 succeeds even if another process, such as Docker, listens on every address. It would lose its
/// clients.
pub fn check_address_free(address: SocketAddr) -> io::Result<()> {
    drop(TcpListener::bind(address)?);
    match TcpStream::connect_timeout(&address, Duration::from_millis(100)) {
        Ok(_) => Err(io::ErrorKind::AddrInUse.into()),
        Err(_) => Ok(()),
    }
}
