//! The Linux implementation of the platform-specific system calls.

use std::fs::{File, read_dir, read_to_string};
use std::io::{self, IoSliceMut};
use std::net::SocketAddr;
use std::os::fd::RawFd;
use std::path::Path;
use std::time::Duration;

use rustix::fs::{self, Advice, Mode, OFlags};
use rustix::io::{Errno, ReadWriteFlags};
use rustix::process::{self, Resource, Signal};
use rustix::time::ClockId;

use crate::{ProcessMemory, Scheduling, TcpRetransmits};

/// A monotonic clock that continues while the machine is suspended.
pub const SINCE_BOOT: ClockId = ClockId::Boottime;
/// A directory with an entry for each file descriptor of this process.
pub const OPEN_FILES: &str = "/proc/self/fd";
/// A command that shows who listens on the port that is appended to it.
pub const SHOW_LISTENER: &str = "ss -ltnp sport = :";
/// File systems report their own checksum errors with different error numbers.
pub const DAMAGE: &[Errno] = &[Errno::IO, Errno::UCLEAN, Errno::BADMSG];
/// The errors of a call that the kernel or the file system lacks.
pub const UNSUPPORTED: &[Errno] = &[Errno::OPNOTSUPP, Errno::NOSYS];

/// The magic numbers of ext4 and XFS. Both overwrite blocks in place, and keep the page cache in step with direct
/// writes.
const WRITING_IN_PLACE: [u32; 2] = [0xef53, 0x5846_5342];

/// Opens a file for writes that bypass the page cache. Returns `None` if the file system gains nothing from them.
pub fn open_direct(path: &Path) -> Option<File> {
    let file = fs::open(path, OFlags::WRONLY | OFlags::DIRECT | OFlags::CLOEXEC, Mode::empty()).ok()?;
    WRITING_IN_PLACE.contains(&(fs::fstatfs(&file).ok()?.f_type as u32)).then(|| file.into())
}

/// Reads only what is in the page cache.
pub fn read_without_waiting(file: &File, offset: u64, buffer: &mut [u8]) -> Result<usize, Errno> {
    rustix::io::preadv2(file, &mut [IoSliceMut::new(buffer)], offset, ReadWriteFlags::NOWAIT)
}

/// Announces that these bytes will be read soon. A `len` of 0 means the rest of the file.
pub fn read_ahead(file: &File, offset: u64, len: u64) {
    // An error is ignored, since this is only advice to the file system.
    let _ = fs::fadvise(file, offset, std::num::NonZeroU64::new(len), Advice::WillNeed);
}

pub fn random_bytes() -> io::Result<[u8; 16]> {
    let mut bytes = [0; 16];
    let count = rustix::rand::getrandom(&mut bytes, rustix::rand::GetRandomFlags::empty())?;
    if count != bytes.len() {
        return Err(io::Error::other("the system gave too few random bytes"));
    }
    Ok(bytes)
}

/// Empty if the system does not tell.
pub fn host_name() -> String {
    read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned()
}

/// Zeros if the system does not tell.
pub fn process_memory() -> ProcessMemory {
    let statm = read_to_string("/proc/self/statm").unwrap_or_default();
    let pages = |field| statm.split_whitespace().nth(field).and_then(|it| it.parse::<u64>().ok()).unwrap_or(0);
    let page = rustix::param::page_size() as u64;
    ProcessMemory { resident_bytes: pages(1) * page, private_bytes: pages(1).saturating_sub(pages(2)) * page }
}

pub fn machine_memory_bytes() -> Option<u64> {
    machine_bytes(&read_to_string("/proc/meminfo").ok()?)
}

/// `MemTotal` of `/proc/meminfo`.
fn machine_bytes(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok().map(|kib| kib << 10)
}

/// What this process has read from disks, without what came from the page cache.
pub fn disk_read_bytes() -> Option<u64> {
    read_to_string("/proc/self/io").ok()?.lines().find_map(|line| line.strip_prefix("read_bytes: ")?.parse().ok())
}

/// The highest limit on open files that this process may give itself. `None` is no limit.
pub fn max_open_files() -> Option<u64> {
    process::getrlimit(Resource::Nofile).maximum
}

/// Makes this process get SIGTERM when its parent ends.
pub fn end_with_parent() -> io::Result<()> {
    Ok(process::set_parent_process_death_signal(Some(Signal::TERM))?)
}

/// Affects only the calling thread.
pub fn set_thread_niceness(niceness: i32) -> io::Result<()> {
    Ok(process::setpriority_process(None, niceness)?)
}

/// Changes how the threads with these names are scheduled. Leaves a thread alone to which an administrator has given a
/// third policy.
pub fn schedule_threads(names: &[&str], scheduling: Scheduling) {
    let (from, to) = match scheduling {
        Scheduling::Normal => (libc::SCHED_BATCH, libc::SCHED_OTHER),
        Scheduling::Batch => (libc::SCHED_OTHER, libc::SCHED_BATCH),
    };
    for thread in read_dir("/proc/self/task").into_iter().flatten().flatten() {
        let name = read_to_string(thread.path().join("comm")).unwrap_or_default();
        if let Some(id) = thread.file_name().to_str().and_then(|id| id.parse().ok())
            && names.contains(&name.trim_end())
        {
            change_policy(id, from, to);
        }
    }
}

fn change_policy(thread: libc::pid_t, from: libc::c_int, to: libc::c_int) {
    // SAFETY: the struct consists of plain numbers, for which zeros are valid, and the kernel only reads it.
    unsafe {
        if libc::sched_getscheduler(thread) == from {
            libc::sched_setscheduler(thread, to, &std::mem::zeroed());
        }
    }
}

/// Asks the system about repeated packets. Returns `None` if the system does not tell.
pub fn tcp_retransmits(socket: RawFd) -> Option<TcpRetransmits> {
    // SAFETY: the struct consists of plain numbers, for which zeros are valid.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let mut size = size_of::<libc::tcp_info>() as libc::socklen_t;
    // SAFETY: the kernel writes at most `size` bytes to `info`, and refuses what is no TCP socket.
    let result =
        unsafe { libc::getsockopt(socket, libc::IPPROTO_TCP, libc::TCP_INFO, (&raw mut info).cast(), &raw mut size) };
    (result == 0).then(|| TcpRetransmits {
        // `tcpi_probes` counts tests of whether the other side has space again. One test may be unanswered, since
        // systems limit how often they answer.
        failed: info.tcpi_retransmits > 0 || info.tcpi_probes > 1,
        last_packet: Duration::from_millis(info.tcpi_last_ack_recv.into()),
    })
}

/// Fails if this process cannot listen on the address, or another one does.
pub fn check_address_free(address: SocketAddr) -> io::Result<()> {
    std::net::TcpListener::bind(address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memory_of_the_machine_is_given_in_kib() {
        assert_eq!(machine_bytes("MemTotal:       16384 kB\nMemFree: 1 kB\n"), Some(16 << 20));
    }
}
