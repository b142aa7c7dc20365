//! Reads facts about this machine and its processes, most from `/proc`; see proc(5).

use std::net::TcpListener;

use crate::process::{Trouble, read};

/// The unit of processor time in `/proc`.
const TICK_MS: f64 = 10.0;

pub(super) fn name() -> Result<String, Trouble> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let processors = read("/proc/cpuinfo")?;
    let model = field(&processors, "model name").unwrap_or(std::env::consts::ARCH);
    let gib = mib(&read("/proc/meminfo")?, "MemTotal").unwrap_or_default() / 1024.0;
    let release = read("/proc/sys/kernel/osrelease")?;
    let version: Vec<&str> = release.split('.').take(2).collect();
    Ok(format!("{cores} cores of {model} with {gib:.0} GiB, Linux {}", version.join(".")))
}

/// Free ports on loopback, below the range from which the kernel serves outgoing connections.
pub(super) fn free_ports() -> impl Iterator<Item = u16> {
    (20_000..32_000).filter(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok())
}

/// The processor time of a process since its start.
pub(super) fn cpu_ms(pid: u32) -> Result<f64, Trouble> {
    let stat = read(format!("/proc/{pid}/stat"))?;
    // The name in parentheses may contain spaces.
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    Ok(fields.skip(11).take(2).filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>() * TICK_MS)
}

/// The most resident memory that any one of these processes has had.
pub(super) fn peak_mib(pids: impl Iterator<Item = u32>) -> Option<f64> {
    pids.filter_map(|pid| mib(&read(format!("/proc/{pid}/status")).ok()?, "VmHWM")).reduce(f64::max)
}

fn mib(text: &str, name: &str) -> Option<f64> {
    Some(field(text, name)?.strip_suffix(" kB")?.parse::<f64>().ok()? / 1024.0)
}

fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| Some(line.strip_prefix(name)?.split_once(':')?.1.trim()))
}
