//! The directories of a control group, and the files that limit it; see cgroups(7).

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use smr_os::cgroup::ProcessorTime;
use smr_plan::Millicores;

/// The period of a new group in both versions.
const PERIOD_US: u64 = 100_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Version {
    V1,
    V2,
}

/// The directory for each controller. In version 2, all are the same.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Group {
    pub(super) version: Version,
    pub(super) cpu: PathBuf,
    pub(super) cpuacct: PathBuf,
    pub(super) memory: PathBuf,
    pub(super) pids: PathBuf,
}

/// The files of a process in `/proc`.
pub(super) struct Membership<'a> {
    pub(super) cgroup: &'a str,
    pub(super) mountinfo: &'a str,
}

impl Membership<'_> {
    /// A controller that is bound to version 1 is missing in version 2.
    pub(super) fn group(&self) -> Option<Group> {
        let version = if self.dir("memory").is_some() { Version::V1 } else { Version::V2 };
        let [cpu, cpuacct, memory, pids] = ["cpu", "cpuacct", "memory", "pids"]
            .map(|controller| self.dir(if version == Version::V1 { controller } else { "" }));
        Some(Group { version, cpu: cpu?, cpuacct: cpuacct?, memory: memory?, pids: pids? })
    }

    /// The empty name stands for version 2.
    fn dir(&self, controller: &str) -> Option<PathBuf> {
        let has = |list: &str| list.split(',').any(|name| name == controller);
        let mut groups = self.cgroup.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
        let (_, path) = groups.find(|(controllers, _)| has(controllers))?;
        self.mountinfo.lines().rev().find_map(|line| {
            let fields: Vec<&str> = line.split(' ').collect();
            let [_, _, _, root, point, .., kind, _, options] = fields[..] else { return None };
            let fits = kind == "cgroup" && has(options) || kind == "cgroup2" && controller.is_empty();
            Some(Path::new(point).join(Path::new(path).strip_prefix(root).ok().filter(|_| fits)?))
        })
    }
}

impl Group {
    pub(super) fn map(&self, change: impl Fn(&Path) -> PathBuf) -> Group {
        let [cpu, cpuacct, memory, pids] =
            [&self.cpu, &self.cpuacct, &self.memory, &self.pids].map(|dir| change(dir));
        Group { version: self.version, cpu, cpuacct, memory, pids }
    }

    pub(super) fn child(&self, name: &str) -> Group {
        self.map(|dir| dir.join(name))
    }

    pub(super) fn dirs(&self) -> BTreeSet<PathBuf> {
        [&self.cpu, &self.cpuacct, &self.memory, &self.pids].into_iter().cloned().collect()
    }

    /// The file with the processor limit, and its text.
    pub(super) fn quota(&self, limit: Option<Millicores>) -> (PathBuf, String) {
        let (file, unlimited) = match self.version {
            Version::V1 => ("cpu.cfs_quota_us", "-1"),
            Version::V2 => ("cpu.max", "max"),
        };
        let quota_us = limit.map(|limit| (u64::from(limit.0) * PERIOD_US / 1000).to_string());
        (self.cpu.join(file), quota_us.unwrap_or(unlimited.to_owned()))
    }

    pub(super) fn time(&self, read: impl Fn(PathBuf) -> Option<String>) -> Option<ProcessorTime> {
        let stat = read(self.cpu.join("cpu.stat"))?;
        match self.version {
            Version::V1 => ProcessorTime::of_version_1(&stat, &read(self.cpuacct.join("cpuacct.usage"))?),
            Version::V2 => ProcessorTime::of_version_2(&stat),
        }
    }
}

/// The needed controllers that a file `cgroup.controllers` does not list, in words.
pub(super) fn missing_controllers(listed: &str) -> Option<String> {
    let is_missing = |name: &&str| !listed.split_whitespace().any(|word| word == *name);
    let missing = Vec::from_iter(["cpu", "memory", "pids"].into_iter().filter(is_missing));
    (!missing.is_empty()).then(|| missing.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOUNTS: &str = "\
1 0 0:1 / /c/cpu,cpuacct rw shared:1 - cgroup cgroup rw,cpu,cpuacct
2 0 0:2 /docker/a /c/memory rw - cgroup cgroup rw,memory
3 0 0:3 / /c/pids rw - cgroup cgroup rw,pids
4 0 0:4 / /c/unified rw - cgroup2 cgroup2 rw,nsdelegate";

    fn group(cgroup: &str) -> Option<Group> {
        Membership { cgroup, mountinfo: MOUNTS }.group()
    }

    #[test]
    fn a_missing_controller_is_named() {
        assert_eq!(missing_controllers("cpuset memory pids\n").unwrap(), "cpu");
        assert_eq!(missing_controllers("cpu io memory pids\n"), None);
    }

    #[test]
    fn version_1_has_a_directory_in_each_hierarchy_and_needs_all_controllers() {
        let own = group("3:pids:/\n2:memory:/docker/a/b\n1:cpu,cpuacct:/u\n0::/").unwrap();
        assert_eq!(own.dirs(), ["/c/cpu,cpuacct/u", "/c/memory/b", "/c/pids"].map(PathBuf::from).into());
        assert_eq!(own.quota(None), ("/c/cpu,cpuacct/u/cpu.cfs_quota_us".into(), "-1".into()));
        assert_eq!(group("2:memory:/docker/a\n0::/"), None);
    }

    #[test]
    fn version_2_has_one_directory_and_counts_microseconds() {
        let own = group("0::/a.scope").unwrap();
        assert_eq!(own.dirs().len(), 1);
        assert_eq!(own.quota(Some(Millicores(250))), ("/c/unified/a.scope/cpu.max".into(), "25000".into()));
        let time = own.time(|_| Some("usage_usec 7000\nnr_throttled 1\nthrottled_usec 2000".into())).unwrap();
        assert_eq!((time.used.as_millis(), time.throttled.as_millis()), (7, 2));
    }
}
