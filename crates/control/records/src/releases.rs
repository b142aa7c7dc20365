//! The last releases of a service, with the copies that a rollback needs.
//!
//! A release is an application with certain contents. Another `smrcloud` or interpreter gives it other
//! executables, and leaves its number. The list follows the selected program, so an interrupted command
//! cannot make it wrong.

use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_plan::{Application, RemovedMode};
use smr_wire::Timestamp;

use crate::builds::Builds;

/// Most releases that are kept, the current one included.
const RELEASES_MAX: usize = 10;

/// Most bytes in the copies of earlier releases. The previous one stays at any size.
const EARLIER_BYTES_MAX: u64 = 1 << 30;

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Releases {
    /// The last one runs.
    pub kept: Vec<Release>,
    /// The release to which the last command was to return, until that command has finished.
    pub returning_to: Option<u32>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Release {
    pub number: u32,
    pub time: Timestamp,
    /// The release that this one has brought back.
    pub rollback_to: Option<u32>,
    pub code: Code,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// What a release runs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Code {
    /// Identifies the application.
    pub contents: Digest,
    pub builds: Builds,
    /// Of the copies of all builds.
    pub bytes: u64,
    /// With `programs`, as in the blueprint.
    pub application: Application,
    pub programs: Vec<String>,
}

impl Releases {
    /// Notes that the service runs this code since `time`.
    pub fn follow(&mut self, code: Code, time: Timestamp) {
        if let Some(last) = self.kept.last_mut().filter(|last| last.code.contents == code.contents) {
            (last.code.builds, last.code.bytes) = (code.builds, code.bytes);
            return;
        }
        let number = self.kept.last().map_or(1, |last| last.number.saturating_add(1));
        let target = self.returning_to.and_then(|number| self.find(number));
        let rollback_to = target.filter(|it| it.code.contents == code.contents).map(|it| it.number);
        self.kept.push(Release { number, time, rollback_to, code, note: None });
        let earlier_bytes = |kept: &[Release]| kept.iter().rev().skip(1).map(|it| it.code.bytes).sum::<u64>();
        while self.kept.len() > RELEASES_MAX
            || self.kept.len() > 2 && earlier_bytes(&self.kept) > EARLIER_BYTES_MAX
        {
            self.kept.remove(0);
        }
    }

    /// Whether a rollback has selected the current release, and was interrupted after that.
    pub fn is_returning(&self) -> bool {
        let Some((current, target)) = self.kept.last().zip(self.returning_to) else { return false };
        // A repeated rollback names the current release if its target has left the list.
        current.rollback_to.is_some_and(|origin| target == origin || target == current.number)
    }

    /// The release with this number, or else the previous one.
    ///
    /// # Errors
    /// There is no such release, or the service cannot return to it.
    pub fn target(&self, number: Option<u32>) -> Result<&Release, NoRollback> {
        let current = self.kept.last().ok_or(NoRollback::NoEarlier)?;
        let target = match number {
            Some(number) => self.find(number).ok_or(NoRollback::Unknown { number })?,
            None => self.before(current).ok_or(NoRollback::NoEarlier)?,
        };
        let (number, code) = (target.number, &target.code);
        if code.contents == current.code.contents || !matches!(code.application, Application::Program(_)) {
            return Ok(target);
        }
        if code.builds.all().any(|build| build.original.is_some()) {
            return Err(NoRollback::InPlace { number });
        }
        // A Rust program contains the replica.
        if code.builds.is_outdated() && !current.code.builds.is_outdated() {
            return Err(NoRollback::Outdated { number });
        }
        Ok(target)
    }

    /// A rollback stands for the release that it has brought back, so that a second one goes further back.
    fn before(&self, current: &Release) -> Option<&Release> {
        let targets = std::iter::successors(current.rollback_to, |number| self.find(*number)?.rollback_to);
        let origin = targets.take(RELEASES_MAX).last().unwrap_or(current.number);
        self.kept.iter().rfind(|it| it.number < origin && it.code.contents != current.code.contents)
    }

    fn find(&self, number: u32) -> Option<&Release> {
        self.kept.iter().find(|release| release.number == number)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NoRollback {
    #[error(
        "this machine keeps no earlier release of the service; a rollback counts as the release that it brought back"
    )]
    NoEarlier,
    #[error(
        "the last release is under way, or was interrupted, so the previous one is not known yet. Complete it \
         with `smrcloud up`, or name a release with `--to`"
    )]
    Staged,
    #[error("this machine keeps no release {number} of the service")]
    Unknown { number: u32 },
    #[error("release {number} ran in its own place, because a copy of it does not work")]
    InPlace { number: u32 },
    #[error(
        "release {number} was built with an earlier release of SMRCloud, and a service never returns to that. \
         Build its source with the current crates"
    )]
    Outdated { number: u32 },
    #[error("release {number} cannot run with this smrcloud, so release its source again. {mode}")]
    RemovedMode { number: u32, mode: RemovedMode },
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builds::Program;

    fn code(contents: u8, executable: u8) -> Code {
        let build = Program { digest: Digest([executable; 32]), original: None };
        Code {
            contents: Digest([contents; 32]),
            builds: Builds::new(build, Vec::new()),
            bytes: 1,
            application: Application::Image("shop".to_owned()),
            programs: Vec::new(),
        }
    }

    fn of(codes: impl IntoIterator<Item = Code>) -> Releases {
        let mut releases = Releases::default();
        codes.into_iter().for_each(|code| releases.follow(code, Timestamp(0)));
        releases
    }

    fn numbers(releases: &Releases) -> Vec<u32> {
        releases.kept.iter().map(|release| release.number).collect()
    }

    #[test]
    fn another_executable_for_the_same_application_keeps_the_number() {
        let releases = of([code(1, 1), code(2, 2), code(2, 3)]);
        assert_eq!((numbers(&releases), &releases.kept[1].code), (vec![1, 2], &code(2, 3)));
    }

    #[test]
    fn each_rollback_goes_further_back() {
        let mut releases = of([code(1, 1), code(2, 2), code(3, 3)]);
        for expected in [2, 1] {
            let target = releases.target(None).unwrap().clone();
            releases.returning_to = Some(target.number);
            releases.follow(target.code, Timestamp(0));
            assert_eq!(releases.kept.last().unwrap().rollback_to, Some(expected));
        }
        assert_eq!(releases.target(None), Err(NoRollback::NoEarlier));
        assert_eq!(releases.target(Some(3)).unwrap().number, 3);
        assert_eq!(releases.target(Some(6)), Err(NoRollback::Unknown { number: 6 }));
        releases.returning_to = Some(3);
        releases.follow(code(4, 4), Timestamp(0));
        assert_eq!(releases.kept.last().unwrap().rollback_to, None, "the rollback had failed");
        assert_eq!(releases.target(None).unwrap().number, 5);
    }

    #[test]
    fn a_rollback_is_unfinished_from_the_selection_of_its_program_to_the_end_of_its_command() {
        let mut releases = Releases { returning_to: Some(2), ..of([code(1, 1), code(2, 2), code(3, 3)]) };
        assert!(!releases.is_returning());
        releases.follow(code(2, 2), Timestamp(0));
        assert!(releases.is_returning());
        for returning_to in [None, Some(1)] {
            assert!(!Releases { returning_to, ..releases.clone() }.is_returning());
        }
    }

    #[test]
    fn releases_are_bounded_by_number_and_size_but_the_previous_one_stays() {
        let kept = |bytes| numbers(&of((1..=12).map(|seed| Code { bytes, ..code(seed, seed) })));
        assert_eq!(kept(1), Vec::from_iter(3..=12));
        assert_eq!(kept(EARLIER_BYTES_MAX / 3), [9, 10, 11, 12]);
        assert_eq!(kept(EARLIER_BYTES_MAX * 2), [11, 12]);
    }

    #[test]
    fn a_rust_program_of_an_earlier_smrcloud_is_no_target() {
        let program = |seed| Code { application: Application::Program("a".into()), ..code(seed, seed) };
        let target = |old| of([old, program(2)]).target(None).map(|it| it.number);
        assert_eq!(target(program(1)), Ok(1));
        let old = Code { builds: program(1).builds.outdated(), ..program(1) };
        assert_eq!(target(old), Err(NoRollback::Outdated { number: 1 }));
    }
}
