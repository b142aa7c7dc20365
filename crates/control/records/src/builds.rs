//! The programs that a service runs. Several builds of one program may run at the same time, for example by
//! different compilers. They have to answer alike, and the replicas run them in turn.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_plan::{Application, Blueprint};
use smr_replica::FORMAT;
use smr_replica::staging::StagePlan;
use smr_wire::{ReplicaId, Slot};

/// A program, identified by the digest of its file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Program {
    pub digest: Digest,
    /// The copied file, if the service runs this file instead of the copy.
    pub original: Option<PathBuf>,
}

/// All builds of one version of the program.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Builds {
    #[serde(flatten)]
    first: Program,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    others: Vec<Program>,
    /// Of the states that they store. Earlier releases noted none.
    #[serde(default)]
    format: u16,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Runs {
    /// Replicas are started from these builds.
    pub program: Builds,
    /// The previous program, until the service has answered under the current one.
    pub before: Option<Before>,
    /// The program before. A replica that lags executes earlier slots with it.
    #[serde(default)]
    pub earlier: Option<Builds>,
    /// Whether the program took over although the previous one had not finished.
    #[serde(default)]
    pub replaces: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub staged: Option<Box<Staged>>,
}

/// A release that the replicas may have finished or cancelled by now.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Staged {
    pub order: u32,
    pub plan: StagePlan,
    /// The rows that its conversions get.
    pub rows: u64,
    pub program: Builds,
    /// With the next field, for the blueprint.
    pub application: Application,
    pub programs: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Before {
    pub program: Builds,
    /// Last slot that the previous program may have executed. Until the service decides a later slot, the
    /// current program has answered nothing.
    pub slot: Slot,
}

impl Builds {
    /// Builds with this release of SMRCloud.
    pub fn new(first: Program, others: Vec<Program>) -> Builds {
        Builds { first, others, format: FORMAT }
    }

    /// Whether they have the `smrcloud` of an earlier release, which cannot continue from a converted state.
    pub fn is_outdated(&self) -> bool {
        smr_migrate::is_outdated(self.format)
    }

    pub fn all(&self) -> impl Iterator<Item = &Program> + Clone {
        [&self.first].into_iter().chain(&self.others)
    }

    /// The build that a replica runs.
    pub fn of_replica(&self, index: usize) -> &Program {
        self.all().cycle().nth(index).expect("there is at least one build")
    }

    pub fn digests(&self) -> BTreeSet<Digest> {
        self.all().map(|build| build.digest).collect()
    }

    /// Whether each replica runs the same build with both.
    pub fn is_same(&self, other: &Builds) -> bool {
        self.all().map(|build| build.digest).eq(other.all().map(|build| build.digest))
    }

    /// Those builds that `earlier` does not have.
    pub fn new_since(&self, earlier: &Builds) -> impl Iterator<Item = &Program> {
        let known = earlier.digests();
        self.all().filter(move |build| !known.contains(&build.digest))
    }

    #[cfg(test)]
    pub(crate) fn outdated(self) -> Builds {
        Builds { format: 0, ..self }
    }

    fn find(&self, digest: Digest) -> Option<&Program> {
        self.all().find(|build| build.digest == digest)
    }
}

impl Runs {
    /// The state once the previous program is no longer needed.
    pub fn only(program: Builds) -> Runs {
        Runs { program, before: None, earlier: None, replaces: false, staged: None }
    }

    /// Runs the copies of all builds, because the originals are on another machine.
    pub fn forget_originals(&mut self) {
        let before = self.before.as_mut().map(|before| &mut before.program);
        for builds in [&mut self.program].into_iter().chain(before).chain(&mut self.earlier) {
            builds.others.iter_mut().chain([&mut builds.first]).for_each(|build| build.original = None);
        }
    }

    /// The current program, the previous ones, and a staged one.
    pub fn versions(&self) -> impl Iterator<Item = &Builds> {
        let before = self.before.as_ref().map(|before| &before.program);
        [&self.program]
            .into_iter()
            .chain(before)
            .chain(&self.earlier)
            .chain(self.staged.as_ref().map(|it| &it.program))
    }

    /// Whether a replica may start with these builds. After an upgrade, those from before it may not.
    pub fn may_start(&self, builds: &Builds) -> bool {
        builds.format == self.program.format
    }

    /// Whether the log may name another program than the selected one.
    pub fn is_changing(&self) -> bool {
        self.staged.is_some() || self.before.is_some() || self.replaces
    }

    /// The builds between which a replica follows the log, the selected one first. There are none if that has
    /// to wait for its release after a stop.
    pub fn followed(&self, replica_index: usize) -> impl Iterator<Item = &Program> {
        let other = self.staged.as_ref().map(|it| &it.program).or(self.earlier.as_ref());
        let other = other.filter(|builds| self.may_start(builds));
        let both =
            [&self.program].into_iter().chain(other).filter(|_| self.before.is_none() && !self.replaces);
        both.map(move |builds| builds.of_replica(replica_index))
    }

    /// The build with which a replica starts. A replica that lags has ended because it `needs` a program of
    /// another version, and gets its own build of that version.
    pub(crate) fn build_for(&self, replica_index: usize, needs: Option<Digest>) -> &Program {
        let current = self.program.of_replica(replica_index);
        let Some(needs) = needs else { return current };
        let versions = self.versions().filter(|version| self.may_start(version));
        let mut versions = versions.filter_map(|version| Some((version, version.find(needs)?)));
        match (versions.next(), versions.next()) {
            (None, _) => current,
            (Some((version, _)), None) => version.of_replica(replica_index),
            // Only a build that both versions have can execute the slots of both.
            (Some((_, shared)), Some(_)) => shared,
        }
    }
}

/// Advice to have `machine` tested, because these replicas compute other results than the rest. If others run
/// another build, their own may have a mistake.
pub fn suspects(blueprint: &Blueprint, replicas: &[ReplicaId], machine: &str) -> String {
    let builds = blueprint.builds();
    let build = |replica: &ReplicaId| builds.iter().cycle().nth(replica.index());
    let own: BTreeSet<&String> = replicas.iter().filter_map(build).collect();
    let own: Vec<String> = own.into_iter().map(|build| format!("`{build}`")).collect();
    match own.as_slice() {
        [] => format!("Have {machine}"),
        [build] => format!("The build {build} may have a mistake; if it has none, have {machine}"),
        builds => format!("The builds {} may have mistakes; if not, have {machine}", builds.join(" and ")),
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;

    use super::*;

    fn builds(seeds: &[u8]) -> Builds {
        let mut all = seeds.iter().map(|seed| Program { digest: Digest([*seed; 32]), original: None });
        Builds::new(all.next().unwrap(), all.collect())
    }

    #[test]
    fn a_build_that_is_stored_without_a_format_is_read() {
        let digest = Digest([1; 32]);
        let stored = format!(
            r#"{{"program":{{"digest":"{digest}","original":null}},"before":null,"earlier":null,"replaces":false}}"#
        );
        let runs: Runs = serde_json::from_str(&stored).unwrap();
        assert_eq!(runs, Runs::only(Builds { format: 0, ..builds(&[1]) }));
        let several = Runs { earlier: Some(builds(&[1])), ..Runs::only(builds(&[2, 3, 4])) };
        let stored = serde_json::to_string(&several).unwrap();
        assert_eq!(serde_json::from_str::<Runs>(&stored).unwrap(), several);
    }

    #[test]
    fn a_build_is_suspected_before_the_machine_only_if_others_run_another_one() {
        let mut blueprint = blueprint("kv", 1);
        let advice = |blueprint: &Blueprint| suspects(blueprint, &[ReplicaId(3)], "it tested");
        assert_eq!(advice(&blueprint), "Have it tested");
        blueprint.programs = vec!["gcc".to_owned(), "clang".to_owned()];
        let own = "The build `clang` may have a mistake; if it has none, have it tested";
        assert_eq!(advice(&blueprint), own);
    }

    #[test]
    fn a_replica_starts_with_its_own_build_of_the_version_that_it_needs() {
        let seed = |runs: &Runs, replica, needs: Option<u8>| {
            runs.build_for(replica, needs.map(|seed| Digest([seed; 32]))).digest.0[0]
        };
        let runs = Runs { earlier: Some(builds(&[1, 2])), ..Runs::only(builds(&[3, 4])) };
        let all = |needs| [0, 1, 2, 3].map(|replica| seed(&runs, replica, needs));
        assert_eq!(all(None), [3, 4, 3, 4]);
        assert_eq!(all(Some(1)), [1, 2, 1, 2]);
        assert_eq!(all(Some(3)), [3, 4, 3, 4]);
        assert_eq!(all(Some(9)), [3, 4, 3, 4], "there is no copy of that");
        let kept = Runs { earlier: Some(builds(&[1, 2])), ..Runs::only(builds(&[1, 3])) };
        assert_eq!(seed(&kept, 1, Some(1)), 1, "neither 2 nor 3 could execute all slots");
    }
}
