//! The process of a trusted core: a pure value that answers requests, and a loop that reads them from
//! standard input, which is one end of a socket pair. The process has one thread, uses no files, and no
//! answer depends on a clock.

use std::ffi::OsString;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::process::ExitCode;

use smr_consensus::trusted_core::SoftwareCore;

use super::exchange::{Ask, CoreSecrets, Misuse, PACKET_BYTES_MAX, Said};
use super::precautions::{self, Precaution, Precautions};
use crate::dir::identity::IdentityError;

/// The subcommand that runs a trusted core. Only a replica uses it.
pub const VERB: &str = "trusted-core";

/// Runs a trusted core until the replica ends. Takes no arguments.
pub fn run(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let mut arguments = arguments.into_iter().map(|word| word.to_string_lossy().into_owned()).peekable();
    #[cfg(feature = "misbehave")]
    if arguments.peek().is_some() {
        return match crate::trusted::attempt::parse(arguments) {
            Some((without, attempt)) => serve(&without, || attempt.make()),
            None => ExitCode::from(USAGE),
        };
    }
    match arguments.peek() {
        None => serve(&[], || ()),
        Some(_) => ExitCode::from(USAGE),
    }
}

/// Exit code for wrong arguments.
const USAGE: u8 = 2;

/// Answers requests until the replica ends. For tests, `but` names precautions to leave out, and `born` runs
/// once the core has its key.
fn serve(but: &[Precaution], mut born: impl FnMut()) -> ExitCode {
    // The name that `ps` and `top` show.
    let _ = rustix::thread::set_name(c"trusted-core");
    let mut core = Core::default();
    let mut room = vec![0; PACKET_BYTES_MAX + 1];
    let input = io::stdin();
    loop {
        let count = match read(input.as_fd(), &mut room) {
            Ok(0) => return ExitCode::SUCCESS,
            Ok(count) => count,
            Err(_) => return ExitCode::FAILURE,
        };
        let said = core.answer(&room[..count], || prepare(but));
        if write(input.as_fd(), &smr_wire::encode(&said)).is_err() {
            // The replica has ended meanwhile.
            return ExitCode::SUCCESS;
        }
        if matches!(said, Said::Born { .. }) {
            born();
        }
    }
}

/// Reads the next packet; 0 means that the replica has ended. A packet that is too long fills the whole
/// buffer, which is larger than any valid packet.
fn read(socket: BorrowedFd<'_>, room: &mut [u8]) -> rustix::io::Result<usize> {
    rustix::io::retry_on_intr(|| rustix::io::read(socket, &mut *room))
}

fn write(socket: BorrowedFd<'_>, packet: &[u8]) -> rustix::io::Result<usize> {
    rustix::io::retry_on_intr(|| rustix::io::write(socket, packet))
}

/// Gives up rights, and makes the secrets before the last steps. After those, the process can no longer
/// ask the system for random bytes.
fn prepare(but: &[Precaution]) -> Result<(CoreSecrets, Precautions), IdentityError> {
    let mut precautions = precautions::before_the_key(but);
    let secrets = CoreSecrets::draw()?;
    precautions::after_the_key(&mut precautions, but);
    Ok((secrets, precautions))
}

/// The state of the trusted core.
#[derive(Default)]
pub(super) enum Core {
    #[default]
    Unborn,
    Born(CoreSecrets),
    Joined(Box<SoftwareCore>),
}

impl Core {
    /// Answers one packet. `prepare` makes the secrets.
    ///
    /// # Panics
    /// If the system provides no random bytes. The replica then notices the end of the process.
    pub(super) fn answer<E: std::fmt::Debug>(
        &mut self,
        packet: &[u8],
        prepare: impl FnOnce() -> Result<(CoreSecrets, Precautions), E>,
    ) -> Said {
        let Ok(ask) = smr_wire::decode::<Ask>(packet, PACKET_BYTES_MAX) else {
            return Said::Refused(Misuse::Garbage);
        };
        match (ask, &mut *self) {
            (Ask::Begin, Core::Unborn) => {
                let (secrets, precautions) = prepare().expect("the system provides random bytes");
                let key = secrets.key.public();
                *self = Core::Born(secrets);
                Said::Born { key, precautions }
            }
            (Ask::Join(place), Core::Born(_)) if !place.is_possible() => Said::Refused(Misuse::Window),
            (Ask::Join(place), Core::Born(secrets)) => {
                let core = place.core(secrets.clone());
                *self = Core::Joined(Box::new(core));
                Said::Joined
            }
            (Ask::Attest(operation), Core::Joined(core)) => Said::Attested(core.attest(&operation)),
            (Ask::Deal(attempt), Core::Joined(core)) => Said::Dealt(core.deal(&attempt).map(Box::new)),
            (Ask::Begin, _) | (Ask::Join(_), Core::Joined(_)) => Said::Refused(Misuse::Again),
            (Ask::Join(_) | Ask::Attest(_) | Ask::Deal(_), _) => Said::Refused(Misuse::Early),
        }
    }
}
