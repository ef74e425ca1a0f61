#![no_main]

#[path = "../targets/backup_manifests.rs"]
mod target;

libfuzzer_sys::fuzz_target!(|data: &[u8]| target::run(data));
