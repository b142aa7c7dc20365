//! The metrics that Prometheus' client libraries export for every process, under the same names. They come
//! from `/proc`; see proc(5).

use std::fs;

use rustix::param::clock_ticks_per_second;
use rustix::process::{Resource, getrlimit};
use smr_os::process::Stat;

use super::Exposition;

/// The metrics of this process. They have no labels, as usual.
#[must_use]
pub fn metrics() -> Exposition {
    let mut page = Exposition::default();
    if let Some(stat) = Stat::of_this_process() {
        page.counter("process_cpu_seconds_total", "Processor time of the process, in seconds.")
            .is(stat.cpu_us as f64 / 1e6);
        page.gauge("process_resident_memory_bytes", "Resident memory of the process, in bytes.")
            .is(stat.resident_bytes);
        page.gauge("process_virtual_memory_bytes", "Virtual memory of the process, in bytes.")
            .is(stat.virtual_bytes);
        page.gauge("process_threads", "Threads of the process.").is(stat.threads);
        let booted = fs::read_to_string("/proc/stat").ok().and_then(|text| boot_seconds(&text));
        if let Some(booted) = booted {
            let help = "Start of the process, in seconds since 1970.";
            page.gauge("process_start_time_seconds", help)
                .is(booted + stat.started_ticks as f64 / clock_ticks_per_second() as f64);
        }
    }
    if let Ok(open) = fs::read_dir("/proc/self/fd") {
        // Reading the directory opens one more.
        page.gauge("process_open_fds", "Open files of the process.").is(open.count().saturating_sub(1));
    }
    if let Some(files) = getrlimit(Resource::Nofile).current {
        page.gauge("process_max_fds", "Most files that the process may open.").is(files);
    }
    page
}

/// The start of the machine in `/proc/stat`, in seconds since 1970.
fn boot_seconds(text: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix("btime ")?.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_of_the_machine_is_found_among_other_lines() {
        assert_eq!(boot_seconds("cpu 1 2\nbtime 1700000000\nprocesses 4\n"), Some(1_700_000_000.0));
    }

    #[test]
    fn this_process_has_all_of_them() {
        let text = metrics().into_text();
        assert_eq!(text.matches("# TYPE process_").count(), 7, "{text}");
    }
}
