//! Runs the recent commands of a service with its current program and with the next one, and finds the
//! replies that change. The replica may run meanwhile, and its directory is only read.
//!
//! ```text
//!   current compare TEMP record DIR REPLICA    each stored state, and the log after it --> recordings
//!   next compare TEMP play                     recordings --> a Comparison, as JSON
//! ```
//!
//! Standard input of both is one file without a name, so a killed process leaves no data behind. Each program
//! replaces its contents. An application in another language has its files in the directory TEMP.

mod changes;
mod player;
mod recording;

use std::error::Error;
use std::ffi::OsString;
use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Seek, Write, stdin};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::ExitCode;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_replica::Genesis;
use smr_wire::ReplicaId;

use crate::process::core_dumps;
use crate::process::rehearsal::{FAILED, USAGE, ended};
use crate::run::applications::Applications;
use changes::Tally;
pub use changes::{Change, Comparison, ShownReply, VerbCount};
use player::Player;
use recording::{Recorder, Recording};

/// The first argument.
pub const VERB: &str = "compare";

/// The part of the current program.
pub const RECORD: &str = "record";

/// The part of the next program. It ignores further arguments.
pub const PLAY: &str = "play";

/// Begins the file. Two programs share that, so the number changes with the encoding of a [`Recording`],
/// which includes the format of its state.
const FORMAT: u32 = 2;

/// A failure is only printed.
type Failure = Box<dyn Error>;

/// Runs the command with the arguments after [`VERB`]. It returns 0 if its result is in the file, and
/// otherwise writes the reason to standard error.
pub fn run(arguments: impl IntoIterator<Item = OsString>, applications: &Applications) -> ExitCode {
    // The memory contains the data of clients.
    let _ = core_dumps::forbid();
    let done = match &Vec::from_iter(arguments)[..] {
        [_, part, dir, me] if part == RECORD => record(Path::new(dir), &me.to_string_lossy(), applications),
        [_, part, ..] if part == PLAY => play(applications),
        _ => return ended(USAGE, "`smrcloud fuzz --against` calls this command"),
    };
    done.map_or_else(|why| ended(FAILED, &why.to_string()), |()| ExitCode::SUCCESS)
}

fn shared_file() -> std::io::Result<File> {
    let mut file = File::from(stdin().as_fd().try_clone_to_owned()?);
    file.rewind().map(|()| file)
}

/// The newest state must serve. An older one only adds commands: its log may be gone, or it may be that of
/// another program.
fn record(dir: &Path, me: &str, applications: &Applications) -> Result<(), Failure> {
    let mut file = BufWriter::new(shared_file()?);
    let mut recorder = Recorder::open(dir, ReplicaId(me.parse()?), applications)?;
    (FORMAT, recorder.genesis().bytes()).serialize(&mut file)?;
    for age in 0..recorder.states() {
        match recorder.record(age) {
            Ok(recording) => recording.serialize(&mut file)?,
            Err(why) if age == 0 => return Err(why),
            Err(_) => {}
        }
    }
    Ok(file.flush()?)
}

fn play(applications: &Applications) -> Result<(), Failure> {
    let mut file = BufReader::new(shared_file()?);
    if u32::deserialize_reader(&mut file)? != FORMAT {
        return Err(
            "it cannot read the recordings of the current program, which has another format; upgrade \
                    the service with `smrcloud up` first"
                .into(),
        );
    }
    let genesis = Genesis::read(Vec::<u8>::deserialize_reader(&mut file)?)?;
    let (mut tally, mut newest, mut skipped) = (Tally::default(), None, None);
    while !file.fill_buf()?.is_empty() {
        let mut recording = Recording::deserialize_reader(&mut file)?;
        let is_newest = *newest.get_or_insert(recording.slot) == recording.slot;
        let mut player = Player::start(&genesis, &recording.scheduling, applications)?;
        match player.begin_with(recording.slot, std::mem::take(&mut recording.state)) {
            Ok(()) => {}
            Err(why) if is_newest => return Err(why),
            // A release meets only the newest state, where an unfit entry may be corrected.
            Err(why) => {
                skipped = Some(format!("with the older state after slot {}: {why}", recording.slot));
                continue;
            }
        }
        recording.operations.iter().try_for_each(|operation| player.perform(operation.clone()))?;
        let next = player.finish()?;
        for (place, command) in recording.commands(&next) {
            tally.add(place, command, [recording.replies.get(&place), next.get(&place)]);
        }
    }
    let comparison = Comparison { skipped, ..tally.comparison() };
    if let Some(why) = comparison.skipped.as_deref().filter(|_| comparison.compared == 0) {
        return Err(why.into());
    }
    let mut file = shared_file()?;
    file.set_len(0)?;
    Ok(file.write_all(&serde_json::to_vec(&comparison)?)?)
}
