//! The `seedbed` program.

use zeroizing_alloc::ZeroAlloc;

// jemalloc returns memory to the system after a burst, such as hundreds of control planes at startup. `.cargo/config.toml` has the
// settings for that. It needs background threads, which it lacks on macOS.
#[cfg(target_os = "linux")]
use tikv_jemallocator::Jemalloc as Allocator;

#[cfg(not(target_os = "linux"))]
use std::alloc::System as Allocator;

/// Zeroes memory when it is freed, because keys also pass through the buffers of libraries.
#[global_allocator]
static ALLOCATOR: ZeroAlloc<Allocator> = ZeroAlloc(Allocator);

fn main() -> std::process::ExitCode {
    seedbed::cli::run()
}
