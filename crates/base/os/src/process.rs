//! What Linux reports of processes and threads; see proc_pid_stat(5). Other systems report none.

use std::fs;
use std::time::Duration;

use rustix::param::{clock_ticks_per_second, page_size};

/// A process or a thread, at one moment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stat {
    pub id: u32,
    pub state: State,
    pub parent: u32,
    pub group: u32,
    pub cpu_us: u64,
    pub threads: u64,
    /// In clock ticks since the start of the machine.
    pub started_ticks: u64,
    pub virtual_bytes: u64,
    pub resident_bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum State {
    Runnable,
    Sleeping,
    AwaitsDisk,
    /// By a signal.
    Stopped,
    /// Stopped by a debugger.
    Traced,
    /// Its parent has not collected it yet.
    Exited,
}

impl Stat {
    pub fn of(process: u32) -> Option<Stat> {
        Stat::read(&format!("/proc/{process}/stat"))
    }

    pub fn of_this_process() -> Option<Stat> {
        Stat::read("/proc/self/stat")
    }

    /// Cheaper than [`Stat::of`], which sums the times of all threads.
    pub fn of_thread(thread: u32) -> Option<Stat> {
        Stat::read(&format!("/proc/{thread}/task/{thread}/stat"))
    }

    fn read(file: &str) -> Option<Stat> {
        Stat::parse(&String::from_utf8_lossy(&fs::read(file).ok()?), clock_ticks_per_second(), page_size())
    }

    fn parse(text: &str, ticks_per_second: u64, page_bytes: usize) -> Option<Stat> {
        // The second field is a name in parentheses, which may contain any byte.
        let fields: Vec<&str> = text.rsplit_once(')')?.1.split_ascii_whitespace().collect();
        // The manual counts from 1, and two fields were cut off.
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        Some(Stat {
            id: text.split_once(' ')?.0.parse().ok()?,
            state: match *fields.first()? {
                "R" => State::Runnable,
                "D" => State::AwaitsDisk,
                "T" => State::Stopped,
                "t" => State::Traced,
                "Z" | "X" | "x" => State::Exited,
                _ => State::Sleeping,
            },
            parent: field(4)?.try_into().ok()?,
            group: field(5)?.try_into().ok()?,
            cpu_us: (field(14)? + field(15)?) * 1_000_000 / ticks_per_second,
            threads: field(20)?,
            started_ticks: field(22)?,
            virtual_bytes: field(23)?,
            resident_bytes: field(24)? * page_bytes as u64,
        })
    }
}

/// The main thread of each process. It has the id, the parent and the group of its process.
pub fn main_threads() -> Vec<Stat> {
    ids("/proc").into_iter().filter_map(Stat::of_thread).collect()
}

/// A process and its descendants. A confined application has left the group and the session of the first.
pub fn family(first: u32) -> Vec<u32> {
    let (mut others, mut family) = (main_threads(), vec![first]);
    while let Some(index) = others.iter().position(|other| family.contains(&other.parent)) {
        family.push(others.swap_remove(index).id);
    }
    family
}

pub fn threads(process: u32) -> Vec<u32> {
    ids(&format!("/proc/{process}/task"))
}

/// The threads of this process that have this name.
pub fn threads_named(name: &str) -> impl Iterator<Item = u32> {
    let name_of = |id: u32| fs::read_to_string(format!("/proc/self/task/{id}/comm")).unwrap_or_default();
    ids("/proc/self/task").into_iter().filter(move |id| name_of(*id).trim_end() == name)
}

/// For how long a thread has run, and has waited for a core.
pub fn ran_and_waited(thread: u32) -> Option<[Duration; 2]> {
    let text = fs::read_to_string(format!("/proc/{thread}/task/{thread}/schedstat")).ok()?;
    let mut times = text.split(' ').map_while(|ns| ns.parse().ok()).map(Duration::from_nanos);
    Some([times.next()?, times.next()?])
}

fn ids(dir: &str) -> Vec<u32> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fields_of_proc_are_found_though_the_name_has_spaces_and_parentheses() {
        let text = "7 (a) 1 (b c) T 1 6 5 0 -1 4194560 1 0 0 0 150 50 0 0 20 0 9 0 1234 4096000 25 1 1";
        let expected = Stat {
            id: 7,
            state: State::Stopped,
            parent: 1,
            group: 6,
            cpu_us: 2_000_000,
            threads: 9,
            started_ticks: 1234,
            virtual_bytes: 4_096_000,
            resident_bytes: 102_400,
        };
        assert_eq!(Stat::parse(text, 100, 4096), Some(expected));
        assert_eq!(Stat::parse("7 (a) S 1", 100, 4096), None);
    }

    #[test]
    fn a_family_has_the_children_of_a_process_but_not_its_parent() {
        let (own, parent) = (std::process::id(), std::os::unix::process::parent_id());
        assert!(family(parent).contains(&own) && !family(own).contains(&parent));
    }
}
