//! The memory allocator of every program that links this crate: `smrcloud` and programs with their own
//! application.
//!
//! One thread receives a command and allocates its memory; a worker executes the command and frees it. In
//! glibc's allocator both threads need the same lock. A thread that is preempted while it holds the lock
//! blocks the other for a time slice of 10 ms or more. In mimalloc, neither thread waits for the other.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Turns off transparent huge pages, for this process and those that it starts. One block in use would keep
/// 2 MiB resident, and Linux would fill memory again that the allocator has returned around such a block.
pub(crate) fn avoid_huge_pages() {
    // A system that refuses only needs more memory.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}

/// Makes the allocator return memory to the system that has been free for a second. mimalloc looks for such
/// memory only when it fills or frees a page, which an idle replica rarely does.
pub(crate) fn return_free_memory() {
    mimalloc::collect(false);
}
