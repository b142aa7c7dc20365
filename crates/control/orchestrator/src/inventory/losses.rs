//! Warns if a service with `durability = "disk"` would lose its state in a restart of the machine.

use std::path::Path;

use rustix::fs::statfs;
use smr_plan::{Blueprint, Durability};
use smr_records::service::Home;

/// The magic numbers of tmpfs and ramfs; see statfs(2).
const IN_MEMORY: [u64; 2] = [0x0102_1994, 0x8584_58f6];

/// A warning for the user; `None` if the state survives a restart, or is in memory on purpose.
pub fn at_restart(home: &Home, blueprint: &Blueprint) -> Option<String> {
    let (name, path) = (&blueprint.name, home.path());
    (blueprint.durability == Durability::Disk && is_in_memory(path)).then(|| {
        format!(
            "What {name} stores does not outlive a restart of this machine: {} is on a file system in memory. Set SMRCLOUD_HOME to a \
             directory on a disk.",
            path.display()
        )
    })
}

/// Whether a path is on a file system in memory. The path need not exist yet.
fn is_in_memory(path: &Path) -> bool {
    let found = path.ancestors().find_map(|path| statfs(path).ok());
    found.is_some_and(|found| IN_MEMORY.contains(&found.f_type.cast_unsigned()))
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;

    use super::*;

    #[test]
    fn a_disk_that_is_in_memory_is_reported_before_anything_is_there() {
        let home = |path: &str| Home::at(Path::new(path).to_owned());
        let mut blueprint = blueprint("kv", 1);
        assert_eq!(at_restart(&home("/dev/shm/not/there"), &blueprint), None, "it is in memory as it says");
        blueprint.durability = Durability::Disk;
        let warning = at_restart(&home("/dev/shm/not/there"), &blueprint);
        assert!(warning.unwrap().contains("SMRCLOUD_HOME"));
        assert_eq!(at_restart(&home(env!("CARGO_MANIFEST_DIR")), &blueprint), None);
    }
}
