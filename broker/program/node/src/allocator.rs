//! Selects the broker's memory allocator (jemalloc or the C library's), and configures how freed memory is returned to
//! the operating system.

#![allow(unsafe_code, reason = "allocators are configured through C")]

/// Messages are allocated by one thread and freed by another. After a minute of such load, the C library's allocator
/// keeps more than 100 MiB for ever. jemalloc does not.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// By default, glibc keeps freed blocks as large as the largest so far, such as the 7 MiB of a password hash.
#[cfg(all(target_env = "gnu", not(feature = "jemalloc")))]
fn return_large_blocks() {
    for threshold in [libc::M_MMAP_THRESHOLD, libc::M_TRIM_THRESHOLD] {
        // SAFETY: `mallopt` takes no pointers, and no other thread runs yet.
        unsafe { libc::mallopt(threshold, 4 << 20) };
    }
}

/// Call it before any other thread runs.
pub(crate) fn configure() {
    #[cfg(all(target_env = "gnu", not(feature = "jemalloc")))]
    return_large_blocks();
    holdfast_server::monitoring::memory_usage_and_limit::return_free_memory_by(return_free_memory);
}

fn return_free_memory() {
    #[cfg(feature = "jemalloc")]
    // SAFETY: the name ends with a NUL, and this control neither reads nor writes a value. 4096 means all arenas.
    unsafe {
        use std::ptr::null_mut;
        tikv_jemalloc_sys::mallctl(c"arena.4096.purge".as_ptr(), null_mut(), null_mut(), null_mut(), 0);
    }
    #[cfg(all(target_env = "gnu", not(feature = "jemalloc")))]
    // SAFETY: it takes no pointers, and any thread may call it.
    unsafe {
        libc::malloc_trim(0);
    }
}
