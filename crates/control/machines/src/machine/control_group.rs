//! The processor time and the limit of the container in which this process runs.

use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_os::cgroup::{ProcessorTime, ROOT, limit_millicores};
use smr_plan::Millicores;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContainerUse {
    pub used: Duration,
    pub(crate) throttled: Duration,
    pub limit: Millicores,
}

/// `None` without a limit.
pub(crate) fn container_use() -> Option<ContainerUse> {
    parse(&|name| std::fs::read_to_string(Path::new(ROOT).join(name)).ok())
}

fn parse(read: &dyn Fn(&str) -> Option<String>) -> Option<ContainerUse> {
    let ProcessorTime { used, throttled } = match read("cpu.max") {
        Some(_) => ProcessorTime::of_version_2(&read("cpu.stat")?)?,
        None => ProcessorTime::of_version_1(&read("cpu/cpu.stat")?, &read("cpuacct/cpuacct.usage")?)?,
    };
    Some(ContainerUse { used, throttled, limit: Millicores(limit_millicores(read)?) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_of_control_groups_give_the_same_use() {
        let of =
            |files: &[(&str, &str)]| parse(&|name| Some(files.iter().find(|it| it.0 == name)?.1.to_owned()));
        let (used, throttled) = (Duration::from_secs(3), Duration::from_millis(2));
        let expected = Some(ContainerUse { used, throttled, limit: Millicores(500) });
        let stat = ("cpu.stat", "usage_usec 3000000\nnr_throttled 1\nthrottled_usec 2000\n");
        assert_eq!(of(&[("cpu.max", "50000 100000\n"), stat]), expected);
        assert_eq!(of(&[("cpu.max", "max 100000\n"), stat]), None);
        let first = [
            ("cpuacct/cpuacct.usage", "3000000000\n"),
            ("cpu/cpu.stat", "nr_periods 9\nthrottled_time 2000000\n"),
            ("cpu/cpu.cfs_quota_us", "50000\n"),
            ("cpu/cpu.cfs_period_us", "100000\n"),
        ];
        assert_eq!(of(&first), expected);
    }
}
