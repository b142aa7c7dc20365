//! The replica's end of a trusted core in a process of its own.

use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, Shutdown, SocketFlags, SocketType};
use rustix::process::{Pid, Resource, Rlimit, geteuid, prlimit};
use smr_crypto::PublicKey;
use tokio::sync::oneshot;

use super::exchange::{Ask, CoreContext, PACKET_BYTES_MAX, Said};
use super::precautions::{Precaution, Precautions};
use super::{Answer, CoreError, Deliver, ENVIRONMENT, Program, TIMEOUT};

/// A process that has its key, but no place yet.
pub(super) struct Unjoined {
    link: Link,
    child: Child,
}

impl Unjoined {
    /// Starts the process with one end of a socket pair as standard input, and lets it make its key. Its
    /// standard error stays open for panic messages.
    pub(super) fn start(program: &Program) -> Result<(Unjoined, PublicKey, Precautions), CoreError> {
        let (ours, theirs) = pair().map_err(talk)?;
        set_socket_timeout(&ours, Timeout::Recv, Some(TIMEOUT)).map_err(talk)?;
        let child = spawn(program, theirs)?;
        let unjoined = Unjoined { link: Link(Arc::new(ours)), child };
        // Lets the process lock all of its memory. If the replica may not raise this limit, the core notices
        // and reports that.
        let unlimited = Rlimit { current: None, maximum: None };
        let _ = prlimit(Pid::from_child(&unjoined.child).into(), Resource::Memlock, unlimited);
        match unjoined.ask(&Ask::Begin) {
            Ok(Said::Born { key, precautions }) => {
                let precautions = seen_from_outside(precautions);
                Ok((unjoined, key, precautions))
            }
            other => Err(unjoined.given_up(other)),
        }
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Checks that the process still runs.
    pub(super) fn check(&mut self) -> Result<(), CoreError> {
        let pid = self.pid();
        match self.child.try_wait().map_err(CoreError::Talk)? {
            None => Ok(()),
            Some(status) => Err(CoreError::Gone { pid, how: how(status) }),
        }
    }

    /// Assigns the place. From then on, a thread receives the answers and notices the end of the process.
    pub(super) fn join(
        self,
        place: CoreContext,
        deliver: Deliver,
        loses: oneshot::Sender<CoreError>,
    ) -> Result<Process, CoreError> {
        match self.ask(&Ask::Join(place)) {
            Ok(Said::Joined) => {}
            other => return Err(self.given_up(other)),
        }
        set_socket_timeout(&*self.link.0, Timeout::Recv, None).map_err(talk)?;
        let Unjoined { link, child } = self;
        let sending = link.clone();
        let listen = move || {
            // The receiver may be gone already.
            let _ = loses.send(listen(&link, child, &*deliver));
        };
        let listener = thread::Builder::new().name("trusted-core".to_owned()).spawn(listen);
        Ok(Process { link: sending, listener: Some(listener.map_err(CoreError::Talk)?) })
    }

    fn ask(&self, ask: &Ask) -> Result<Said, NoAnswer> {
        let mut room = [0; PACKET_BYTES_MAX];
        let received = self.link.send(ask).and_then(|()| self.link.receive(&mut room));
        match received {
            Ok(Some(Ok(said))) => Ok(said),
            Ok(Some(Err(what))) => Err(NoAnswer::Strange(what)),
            Err(Errno::AGAIN) => Err(NoAnswer::Late),
            Ok(None) | Err(_) => Err(NoAnswer::Ended),
        }
    }

    /// Ends the process after a wrong answer or none.
    fn given_up(mut self, said: Result<Said, NoAnswer>) -> CoreError {
        let pid = self.pid();
        let strange = match said {
            Ok(said) => format!("{said:?}"),
            Err(NoAnswer::Strange(what)) => what,
            Err(NoAnswer::Late) => format!("none within {TIMEOUT:?}"),
            Err(NoAnswer::Ended) => return CoreError::Gone { pid, how: end(&mut self.child) },
        };
        // If the signal fails, the process still ends when it sees the closed socket.
        if self.child.kill().is_ok() {
            let _ = self.child.wait();
        }
        CoreError::Strange { pid, what: strange }
    }
}

enum NoAnswer {
    /// The process has ended, or has closed its socket.
    Ended,
    /// No answer within [`TIMEOUT`].
    Late,
    /// The answer does not decode.
    Strange(String),
}

/// A process in its place. Dropping this ends it, and waits for its end.
pub(super) struct Process {
    link: Link,
    /// Ends after the process.
    listener: Option<thread::JoinHandle<()>>,
}

impl Process {
    /// Sends a request; the receiving thread delivers the answer.
    pub(super) fn send(&self, ask: &Ask) {
        if self.link.send(ask).is_err() {
            // The process has ended or does not read. The receiving thread reports it.
            self.link.close();
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.link.close();
        // The event loop has reported a panic of the thread.
        let _ = self.listener.take().map(thread::JoinHandle::join);
    }
}

/// A socket pair that keeps packets separate and in order. Child processes inherit neither end by accident.
fn pair() -> rustix::io::Result<(OwnedFd, OwnedFd)> {
    rustix::net::socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)
}

#[derive(Clone)]
struct Link(Arc<OwnedFd>);

impl Link {
    /// Sends without blocking.
    fn send(&self, ask: &Ask) -> rustix::io::Result<()> {
        let packet = smr_wire::encode(ask);
        let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
        rustix::io::retry_on_intr(|| rustix::net::send(&*self.0, &packet, flags)).map(|_| ())
    }

    /// Waits for the next answer; `None` at the end of the connection.
    fn receive(&self, room: &mut [u8]) -> rustix::io::Result<Option<Result<Said, String>>> {
        let received =
            rustix::io::retry_on_intr(|| rustix::net::recv(&*self.0, &mut *room, RecvFlags::empty()));
        match received {
            Ok((_, 0)) | Err(Errno::CONNRESET) => Ok(None),
            Ok((_, count)) => {
                let packet = &room[..count.min(room.len())];
                Ok(Some(smr_wire::decode(packet, PACKET_BYTES_MAX).map_err(|error| error.to_string())))
            }
            Err(error) => Err(error),
        }
    }

    fn close(&self) {
        // Fails only if the other end was closed first.
        let _ = rustix::net::shutdown(&*self.0, Shutdown::Both);
    }
}

/// Delivers answers until the connection ends, and returns the reason.
fn listen(link: &Link, mut child: Child, deliver: &dyn Fn(Answer)) -> CoreError {
    let pid = child.id();
    let mut room = [0; PACKET_BYTES_MAX];
    let strange = loop {
        match link.receive(&mut room) {
            Ok(Some(Ok(Said::Attested(answer)))) => deliver(Answer::Attested(answer)),
            Ok(Some(Ok(Said::Dealt(answer)))) => deliver(Answer::Dealt(answer)),
            Ok(Some(Ok(other))) => break Some(format!("{other:?}")),
            Ok(Some(Err(what))) => break Some(what),
            Ok(None) | Err(_) => break None,
        }
    };
    link.close();
    if let Some(what) = strange {
        // Such a process is no trusted core. If the signal fails, it still ends when it sees the closed
        // socket.
        let _ = child.kill();
        return CoreError::Strange { pid, what };
    }
    CoreError::Gone { pid, how: end(&mut child) }
}

/// How long a process may take to end after its socket was closed.
const GRACE: Duration = Duration::from_secs(5);

const POLL: Duration = Duration::from_millis(2);

/// Waits for the end of a process whose socket is closed, and describes it. Kills the process after
/// [`GRACE`].
fn end(child: &mut Child) -> String {
    let until = Instant::now() + GRACE;
    loop {
        match child.try_wait() {
            Ok(Some(status)) => return how(status),
            Ok(None) if Instant::now() < until => thread::sleep(POLL),
            Ok(None) => {
                let _ = child.kill();
                return "it closed its socket but did not end, so it was killed".to_owned();
            }
            Err(error) => return error.to_string(),
        }
    }
}

fn how(status: ExitStatus) -> String {
    match (status.signal(), status.code()) {
        (Some(signal), _) => format!("signal {signal} ended it"),
        (None, Some(0)) => "it ended by itself".to_owned(),
        (None, code) => format!("it failed with code {}", code.unwrap_or(-1)),
    }
}

fn talk(error: Errno) -> CoreError {
    CoreError::Talk(error.into())
}

fn spawn(program: &Program, socket: OwnedFd) -> Result<Child, CoreError> {
    let mut command = Command::new(&program.path);
    command.args(&program.arguments).env_clear().envs(ENVIRONMENT).current_dir("/");
    command.stdin(Stdio::from(socket)).stdout(Stdio::null());
    // Signals from a terminal, or to the process group, reach only the replica. The core ends with the
    // replica.
    command.process_group(0);
    command.spawn().map_err(CoreError::Start)
}

/// The list of the core, corrected by what only the replica knows.
fn seen_from_outside(inside: Precautions) -> Precautions {
    let mut precautions = Precautions::default();
    for what in inside.taken {
        let holds = match what {
            Precaution::Untraceable if geteuid().is_root() => {
                Err("for root, and the replica runs as root".to_owned())
            }
            _ => Ok(()),
        };
        precautions.note(what, holds);
    }
    precautions.missing.extend(inside.missing);
    precautions
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::proc::cpu_us;
    use crate::trusted::UNDER_WAY_MAX;
    use smr_consensus::trusted_core::{ITEMS_MAX, Item, Operation};
    use smr_crypto::Digest;
    use smr_wire::{Slot, View};

    #[test]
    fn the_processor_time_of_a_process_equals_that_of_the_system() {
        let own = || rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
        let us = |time: rustix::time::Timespec| {
            u64::try_from(time.tv_sec).unwrap() * 1_000_000 + u64::try_from(time.tv_nsec / 1000).unwrap()
        };
        let (pid, busy_until_us) = (std::process::id(), us(own()) + 50_000);
        while us(own()) < busy_until_us {
            std::hint::spin_loop();
        }
        let (before, reported, after) = (us(own()), cpu_us(pid).unwrap(), us(own()));
        // Both times are rounded to a tick of 10 ms.
        assert!(reported + 20_000 >= before && reported <= after + 20_000, "{before} {reported} {after}");
        assert_eq!(cpu_us(u32::MAX), None);
    }

    #[test]
    fn the_socket_has_room_for_all_outstanding_requests() {
        let (ours, _theirs) = pair().unwrap();
        let link = Link(Arc::new(ours));
        let item = |slot| Item { slot: Slot(slot), digest: Digest::default() };
        let items: Vec<Item> = (1..=ITEMS_MAX as u64).map(item).collect();
        let ask = Ask::Attest(Operation::Endorse { view: View(0), items });
        let fit = (0..).take_while(|_| link.send(&ask).is_ok()).take(100 * UNDER_WAY_MAX).count();
        println!("{fit} fit");
        assert!(fit >= UNDER_WAY_MAX, "{fit}");
        assert!(fit < 100 * UNDER_WAY_MAX, "nobody reads, so there is an end");
    }
}
