//! Computes the backup that a service would have had at any point that its archive covers.
//!
//! ```text
//!   target --> the last sound base before it --> its programs replay the log (replay) --> Backup
//! ```
//!
//! The data and the program are those of the target. The description, the members and their keys are those of
//! the base. [`mod@crate::restore`] does the rest, as for a file.

mod commands;
mod copies;
mod error;
mod log;
mod replay;
mod until;

use serde::Serialize;
use smr_archive::{Archive, Base, Point, Route, Until};
use smr_crypto::Digest;
use smr_node::replay::conversation::state_of;
use smr_plan::Application;
use smr_replica::Snapshot;
use smr_replica::restore::{drop_unfinished, with_members_of};
use smr_replica::system::SystemState;
use smr_state::{Chunk, Section};
use smr_text::units::MINUTE_MS;
use smr_text::words::counted;
use smr_wire::{Slot, Timestamp};

pub use self::commands::{ArchivedCommand, Listed, Selection, list_commands};
use self::copies::Copies;
pub use self::error::Unrecovered;
use self::error::{base_from, unusable};
use self::replay::Replay;
pub use self::until::{in_local_zone, parse_until, rfc3339};
use smr_records::options::DeployOptions;
use smr_records::record::Record;
use smr_records::service::Home;

use super::archiver::stored::Header;
use super::backup::file::{Backup, verify_state};
use super::backup::program::Build;
use super::succession::BackupKeys;

/// The log of a release can reach the archive before its program. If the service is lost then, a restore to
/// the end gives up at most so much by itself.
const UNARCHIVED_RELEASE_MS: u64 = MINUTE_MS;

/// The state of a service at a point of its archive.
pub struct Recovered {
    pub backup: Backup,
    /// The program that ran then. None for a built-in application.
    pub builds: Vec<Build>,
    /// The last slot that the state includes.
    pub reached: Point,
    pub warnings: Vec<String>,
}

/// [`Recovered::reached`] in the result of a command.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Reached {
    pub slot: Slot,
    pub time: String,
    pub time_ms: u64,
}

impl From<Point> for Reached {
    fn from(Point { slot, time }: Point) -> Reached {
        Reached { slot, time: rfc3339(time), time_ms: time.0 }
    }
}

/// The progress of [`recover`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    Fetching {
        base: Point,
        done: u64,
        of: u64,
    },
    /// In slots.
    Replaying {
        done: u64,
        of: u64,
    },
}

/// Reads the archive, and writes nothing to it. Blocks, and executes its programs below `home`: those of an
/// offer confine themselves.
///
/// # Errors
/// The archive does not reach the target, or the program does not compute what it did in the service.
pub fn recover(
    archive: &Archive,
    until: Until,
    home: &Home,
    options: &DeployOptions,
    mut on_step: impl FnMut(Step),
) -> Result<Recovered, Unrecovered> {
    let mut copies = Copies::new(archive, home)?;
    // A customer may have been trusted with an unconfined program earlier.
    copies.needs_confinement = is_offered(options) && newest_record(archive)?.blueprint.is_confined;
    let mut recovery = Recovery { archive, copies, options, on_step: &mut on_step, warnings: Vec::new() };
    match recovery.reach(until) {
        Err(Unrecovered::Interrupted { why, before, after: None })
            if until == Until::End
                && matches!(*why, Unrecovered::NoProgram(_))
                && last_point(archive)?
                    .is_some_and(|end| end.time.since(before.time) <= UNARCHIVED_RELEASE_MS) =>
        {
            recovery.warnings = vec![format!("{why}, so its release and the commands after it are lost")];
            recovery.reach(Until::Slot(before.slot))
        }
        recovered => recovered,
    }
}

/// The record of the service in the newest base whose header is sound.
///
/// # Errors
/// There is none, or the store has failed.
pub fn newest_record(archive: &Archive) -> Result<Record, Unrecovered> {
    Ok(newest_base(archive)?.record)
}

/// The facts of a base that decide how it is restored.
pub struct NewestBase {
    pub record: Record,
    pub made: Timestamp,
    pub keys: BackupKeys,
}

/// As [`newest_record`].
///
/// # Errors
/// The same.
pub fn newest_base(archive: &Archive) -> Result<NewestBase, Unrecovered> {
    let newest = find_header(archive, archive.bases()?.iter().rev(), |_| true)?;
    let Header { contents, keys, .. } = newest.ok_or(Unrecovered::NoBase)?;
    Ok(NewestBase { record: contents.record, made: contents.made, keys: BackupKeys::of(keys.as_ref()) })
}

struct Recovery<'a> {
    archive: &'a Archive,
    copies: Copies<'a>,
    options: &'a DeployOptions,
    on_step: &'a mut dyn FnMut(Step),
    warnings: Vec<String>,
}

impl Recovery<'_> {
    fn reach(&mut self, until: Until) -> Result<Recovered, Unrecovered> {
        let (route, header, state) = self.sound_base(until)?;
        let base = smr_migrate::state(&state, &header.genesis).map_err(unusable)?.0;
        let reached = log::target(self.archive, &route, until)?;
        let is_builtin = matches!(header.contents.record.blueprint.application, Application::Builtin(_));
        let builtin = is_builtin.then_some(self.options.machine.binary.as_path());
        let replay =
            Replay { archive: self.archive, route: &route, header: &header, copies: &self.copies, builtin };
        let state = replay.run(state, reached, self.on_step)?;
        let (mut system, application) = smr_migrate::state(&state, &header.genesis).map_err(unusable)?;
        let end = last_point(self.archive)?.unwrap_or(reached);
        // A running service has extended its archive during the replay.
        let read = route.pieces.last().map_or(route.base.point, |piece| piece.last);
        if matches!(until, Until::Time(time) if time > read.time) {
            self.warnings
                .push(format!("the archive ends at {read}; later commands, if there were any, are missing"));
        }
        if let refused @ 1.. = drop_unfinished(&mut system) {
            let commands = counted(refused, "command");
            self.warnings.push(format!(
                "the state lacks {commands} that the service had ordered, but not yet answered"
            ));
        }
        let builds = if is_builtin { Vec::new() } else { builds_of(&system, &header) };
        let Header { mut contents, genesis, keys, .. } = self.brought_forward(header, &builds, reached)?;
        contents.made = reached.time;
        let builds = self.copies.builds(&builds, smr_migrate::needs_conversion(&state))?;
        // Under its key the service continues this archive, so it also skips the slots of earlier restores.
        let system = SystemState { slot: end.slot.max(reached.slot), ..with_members_of(base, system) };
        let backup = Backup::new(contents, keys, genesis, (system, application)).map_err(unusable)?;
        Ok(Recovered { backup, builds, reached, warnings: std::mem::take(&mut self.warnings) })
    }

    /// The newest undamaged base from which the log leads to the target.
    fn sound_base(&mut self, until: Until) -> Result<(Route, Header, Snapshot), Unrecovered> {
        let (timeline, mut damage) = (self.archive.timeline()?, None);
        let newest = timeline.route(until)?.base.point;
        for route in timeline.routes(until) {
            let route = match route {
                Ok(route) => route,
                Err(gap) => {
                    let (why, before) = damage.zip(gap.before).ok_or(gap)?;
                    return Err(Unrecovered::between(why, self.archive, before, newest.slot.next()));
                }
            };
            match self.fetch(&route.base) {
                Ok((header, state)) => return Ok((route, header, state)),
                Err(why) if why.is_damage() => {
                    let base = route.base.point;
                    self.warnings.push(format!("an earlier base replaces that of {base}, because {why}"));
                    damage = Some(why);
                }
                Err(error) => return Err(error),
            }
        }
        let why = Box::new(damage.expect("there is a route, and each has failed"));
        Err(Unrecovered::NoSoundBase { why, after: base_from(self.archive, newest.slot.next()) })
    }

    fn fetch(&mut self, base: &Base) -> Result<(Header, Snapshot), Unrecovered> {
        let header = header(self.archive, base)?;
        let progress = |done, of| (self.on_step)(Step::Fetching { base: base.point, done, of });
        let sections = self.archive.sections(base, progress, Chunk::new)?;
        let state = state_of(&sections);
        let state = state.ok_or_else(|| unusable("its sections are malformed"))?;
        let leaves = state.sections().iter().map(Section::digest).collect();
        verify_state(&header.contents, &header.genesis, &header.certificate, leaves).map_err(unusable)?;
        Ok((header, state))
    }

    /// The header with the newest revocations, and the description of the program with these `builds`.
    fn brought_forward(
        &mut self,
        mut header: Header,
        builds: &[Digest],
        reached: Point,
    ) -> Result<Header, Unrecovered> {
        let (newest, Record { users, blueprint, .. }) =
            (newest_record(self.archive)?, &mut header.contents.record);
        *users = newest.users;
        blueprint.clients = newest.blueprint.clients.or(blueprint.clients.take());
        // The program of that time may not serve the web.
        blueprint.web = blueprint.web.take().and(newest.blueprint.web);
        let bases = if header.builds == builds { Vec::new() } else { self.archive.bases()? };
        let later = bases.iter().filter(|base| base.point.slot > reached.slot);
        if let Some(later) = find_header(self.archive, later, |later| later.builds == builds)? {
            let later = later.contents.record.blueprint;
            (blueprint.application, blueprint.programs) = (later.application, later.programs);
        }
        Ok(header)
    }
}

/// The program that executes the next slot. The log names none before the first release.
fn builds_of(system: &SystemState, header: &Header) -> Vec<Digest> {
    system.programs.last().map_or(&header.builds, |last| &last.builds).clone()
}

fn is_offered(options: &DeployOptions) -> bool {
    options.machine.offered_interpreters.is_some()
}

fn header(archive: &Archive, base: &Base) -> Result<Header, Unrecovered> {
    Header::decode(&archive.header(base)?).map_err(unusable)
}

/// Passes over damaged headers.
fn find_header<'a>(
    archive: &Archive,
    bases: impl Iterator<Item = &'a Base>,
    fits: impl Fn(&Header) -> bool,
) -> Result<Option<Header>, Unrecovered> {
    let mut headers = bases.map(|base| header(archive, base));
    headers.find(|read| read.as_ref().map_or_else(|why| !why.is_damage(), &fits)).transpose()
}

/// The highest slot in the archive, also beyond a gap.
fn last_point(archive: &Archive) -> Result<Option<Point>, Unrecovered> {
    let base = archive.bases()?.last().map(|base| base.point);
    Ok(archive.log_after(base.map_or(Slot(0), |base| base.slot))?.last().map(|piece| piece.last).or(base))
}
