//! The metrics that Prometheus' client libraries export for every process, under the same names. They come
//! from `/proc`; see proc(5).

use std::fs;

use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, getrlimit};

use super::Exposition;

/// The metrics of this process. They have no labels, as usual.
#[must_use]
pub fn metrics() -> Exposition {
    let mut page = Exposition::default();
    if let Some(stat) = Stat::read() {
        page.counter("process_cpu_seconds_total", "Processor time of the process, in seconds.")
            .is(stat.cpu_seconds);
        page.gauge("process_resident_memory_bytes", "Resident memory of the process, in bytes.")
            .is(stat.resident_bytes);
        page.gauge("process_virtual_memory_bytes", "Virtual memory of the process, in bytes.")
            .is(stat.virtual_bytes);
        page.gauge("process_threads", "Threads of the process.").is(stat.threads);
        let booted = fs::read_to_string("/proc/stat").ok().and_then(|text| boot_seconds(&text));
        if let Some(booted) = booted {
            let help = "Start of the process, in seconds since 1970.";
            page.gauge("process_start_time_seconds", help).is(booted + stat.started_seconds);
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

#[derive(Clone, Copy, PartialEq, Debug)]
struct Stat {
    cpu_seconds: f64,
    threads: u64,
    /// Since the start of the machine.
    started_seconds: f64,
    virtual_bytes: u64,
    resident_bytes: u64,
}

impl Stat {
    fn read() -> Option<Stat> {
        Stat::parse(&fs::read_to_string("/proc/self/stat").ok()?, clock_ticks_per_second(), page_size())
    }

    fn parse(text: &str, ticks_per_second: u64, page_bytes: usize) -> Option<Stat> {
        // The second field is a name in parentheses, which may contain any character.
        let fields: Vec<&str> = text.rsplit_once(')')?.1.split_whitespace().collect();
        // proc(5) counts from 1, and two fields were cut off.
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        let seconds = |ticks: u64| ticks as f64 / ticks_per_second as f64;
        Some(Stat {
            cpu_seconds: seconds(field(14)? + field(15)?),
            threads: field(20)?,
            started_seconds: seconds(field(22)?),
            virtual_bytes: field(23)?,
            resident_bytes: field(24)? * page_bytes as u64,
        })
    }
}

/// The start of the machine in `/proc/stat`, in seconds since 1970.
fn boot_seconds(text: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix("btime ")?.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fields_of_proc_are_found_though_the_name_has_spaces_and_parentheses() {
        let text = "7 (a) 1 (b c) S 1 7 7 0 -1 4194560 1 0 0 0 150 50 0 0 20 0 9 0 1234 4096000 25 1 1";
        let expected = Stat {
            cpu_seconds: 2.0,
            threads: 9,
            started_seconds: 12.34,
            virtual_bytes: 4_096_000,
            resident_bytes: 102_400,
        };
        assert_eq!(Stat::parse(text, 100, 4096), Some(expected));
        assert_eq!(Stat::parse("7 (a) S 1", 100, 4096), None);
        assert_eq!(boot_seconds("cpu 1 2\nbtime 1700000000\nprocesses 4\n"), Some(1_700_000_000.0));
    }

    #[test]
    fn this_process_has_all_of_them() {
        let text = metrics().into_text();
        assert_eq!(text.matches("# TYPE process_").count(), 7, "{text}");
    }
}
