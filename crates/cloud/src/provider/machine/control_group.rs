//! The processor time and the limit of the container in which this process runs.
//!
//! Sources: `admin-guide/cgroup-v2` and `scheduler/sched-bwc` in <https://docs.kernel.org>.

use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_plan::Millicores;

/// A container sees its own control group here.
const ROOT: &str = "/sys/fs/cgroup";

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContainerUse {
    pub(crate) used: Duration,
    pub(crate) throttled: Duration,
    pub(crate) limit: Millicores,
}

/// `None` without a limit.
pub(super) fn container_use() -> Option<ContainerUse> {
    parse(&|name| std::fs::read_to_string(Path::new(ROOT).join(name)).ok())
}

fn parse(read: &dyn Fn(&str) -> Option<String>) -> Option<ContainerUse> {
    let number = |text: &str| text.trim().parse::<u64>().ok();
    let field = |file, name| read(file)?.lines().find_map(|line| number(line.strip_prefix(name)?));
    let (used, throttled, quota, period) = match read("cpu.max") {
        Some(max) => {
            let (quota, period) = max.split_once(' ')?;
            let time = |name| field("cpu.stat", name).map(Duration::from_micros);
            (time("usage_usec ")?, time("throttled_usec ")?, number(quota)?, number(period)?)
        }
        None => (
            Duration::from_nanos(field("cpuacct/cpuacct.usage", "")?),
            Duration::from_nanos(field("cpu/cpu.stat", "throttled_time ")?),
            field("cpu/cpu.cfs_quota_us", "")?,
            field("cpu/cpu.cfs_period_us", "")?,
        ),
    };
    let limit = Millicores(u32::try_from(quota.checked_mul(1000)?.checked_div(period)?).ok()?);
    Some(ContainerUse { used, throttled, limit })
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
