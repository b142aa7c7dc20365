//! What the host knows of declared commands. The crate `smr-schema` decides what their bytes mean.
//!
//! Commands and replies with [`MARK`] belong to the host:
//!
//! - A client's command that begins with it is for a declared handler. An application without declarations
//!   never gets it, so a gateway can send it to any service.
//! - A reply of [`raised`] stands for a fault. [`CommandFault`](crate::CommandFault) has no room for the type
//!   of an exception. As a refusal it is undone, compared and stored; the replica turns it into the fault.
//!   The host escapes any other reply with the same beginning, and [`decode`] restores it.

use std::pin::Pin;

use smr_state::import::{Form, Problem, Row, Shape};

use super::{Application, Context, Place};
pub use smr_state::call::MARK;

/// The reply to a marked command, and to that of a visitor, if the application declares no commands.
pub const UNDECLARED: &[u8] = b"error: the application declares no commands";

/// The beginning of a reply of [`raised`].
const RAISED: &[u8] = b"error: \xffsmrcloud\xff";

/// Follows [`RAISED`] in an ordinary reply. No type of an exception contains it.
const ESCAPE: u8 = b' ';

/// The beginning of the text of a fault.
const FAILED: &str = "the application failed at this command: ";

/// Longest type of an exception that a fault names.
const TYPE_BYTES_MAX: usize = 64;

/// The declared commands of the application `A`. `smr::Commands` implements it.
pub trait Declared<A: ?Sized>: Send + Sync {
    /// As [`Application::execute`].
    fn execute<'a>(&'a self, application: &'a A, ctx: &'a Context, command: &'a [u8]) -> Executing<'a>;

    /// As [`Application::only_reads`].
    fn only_reads(&self, ctx: &Context, command: &[u8]) -> bool;

    /// Whether a client's `command` has a verb that only reads. It does not read the arguments.
    #[doc(hidden)]
    fn has_reading_verb(&self, command: &[u8]) -> bool {
        let _ = command;
        false
    }

    /// Whether it checks [`Context::visitor`]. Otherwise the host gives it no command of a visitor.
    #[doc(hidden)]
    fn enforces_allow(&self) -> bool {
        false
    }

    /// What an import may give to a table of the state.
    #[doc(hidden)]
    fn shape(&self, table: &str) -> Shape {
        let _ = table;
        Shape::default()
    }

    /// One result for each imported row, with the encoded value. The table checks its own types afterwards.
    #[doc(hidden)]
    fn encode_rows<'a>(
        &'a self,
        ctx: &'a Context,
        table: &'a str,
        rows: Vec<Row>,
        form: Form,
    ) -> Decoding<'a, Vec<Result<Row, Problem>>> {
        let _ = (ctx, table, form);
        Box::pin(async { rows.into_iter().map(Ok).collect() })
    }

    /// As [`Declared::check`] for a client, in a task that may ask another process.
    #[doc(hidden)]
    fn decode_command<'a>(&'a self, ctx: &'a Context, command: &'a [u8]) -> Decoding<'a, Result<(), String>> {
        let _ = ctx;
        Box::pin(async { self.check(command, Origin::Client) })
    }

    /// As [`Application::frees_space`].
    fn frees_space(&self, ctx: &Context, command: &[u8]) -> bool;

    /// As [`Application::check_command`].
    ///
    /// # Errors
    /// The reason for which the command would be refused.
    fn check(&self, command: &[u8], origin: Origin) -> Result<(), String>;
}

/// A declared command that runs, and then its reply.
pub type Executing<'a> = Pin<Box<dyn Future<Output = Vec<u8>> + Send + 'a>>;

/// A part of an import that the program reads.
pub type Decoding<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The source of a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Origin {
    /// A client has sent it.
    Client,
    /// Another command has started it, at once or by a timer.
    Program,
}

impl Origin {
    /// The source of the command at `place`.
    #[must_use]
    pub fn of(place: &Place) -> Origin {
        if place.path.is_empty() { Origin::Client } else { Origin::Program }
    }
}

/// Notes that the running command has raised an exception of this type, and returns the reply with which it
/// must end. `None` if the type is no plain name.
#[must_use]
pub fn raised(exception: &str) -> Option<Vec<u8>> {
    is_plain(exception.as_bytes()).then(|| {
        smr_state::hosting::note_raised();
        [RAISED, exception.as_bytes()].concat()
    })
}

/// Whether an ordinary `reply` needs [`escape`].
#[inline]
pub(crate) fn looks_raised(reply: &[u8]) -> bool {
    reply.starts_with(RAISED)
}

#[cold]
pub(crate) fn escape(reply: &mut Vec<u8>) {
    reply.insert(RAISED.len(), ESCAPE);
}

/// The bytes of the application in a reply of the host.
///
/// # Errors
/// The text of the fault for which the reply stands.
#[inline]
pub fn decode(reply: Vec<u8>) -> Result<Vec<u8>, String> {
    if looks_raised(&reply) { decode_marked(reply) } else { Ok(reply) }
}

#[cold]
fn decode_marked(mut reply: Vec<u8>) -> Result<Vec<u8>, String> {
    if reply.get(RAISED.len()) == Some(&ESCAPE) {
        reply.remove(RAISED.len());
        return Ok(reply);
    }
    fault_in(&reply).map_or(Ok(reply), Err)
}

/// The text of the fault for which `reply` stands.
#[must_use]
#[inline]
pub fn fault_in(reply: &[u8]) -> Option<String> {
    reply.strip_prefix(RAISED).and_then(fault_of)
}

/// The text of a fault without the beginning that all have.
pub(crate) fn cause_of(fault: &str) -> &str {
    fault.strip_prefix(FAILED).unwrap_or(fault)
}

/// Whether the log of a replica has a traceback for the fault with this text.
#[must_use]
pub fn has_traceback(fault: &str) -> bool {
    fault.strip_prefix(FAILED).is_some_and(|why| why == "it panicked" || why.starts_with("it raised "))
}

#[cold]
fn fault_of(exception: &[u8]) -> Option<String> {
    let name = str::from_utf8(exception).ok().filter(|_| is_plain(exception))?;
    Some(format!("{FAILED}it raised {name}"))
}

fn is_plain(name: &[u8]) -> bool {
    (1..=TYPE_BYTES_MAX).contains(&name.len()) && name.iter().all(u8::is_ascii_graphic)
}

/// Whether the host answers a client's `command` with [`UNDECLARED`].
pub(crate) fn is_undeclared(application: &impl Application, ctx: &Context, command: &[u8]) -> bool {
    if ctx.visitor().is_some() {
        return !application.commands().is_some_and(Declared::enforces_allow);
    }
    application.commands().is_none() && command.starts_with(MARK)
}

/// Declarations take precedence, as in [`only_reads`]. Otherwise a command could pass as one that only reads,
/// and then reach code that writes.
pub(crate) async fn execute(application: &impl Application, ctx: &Context, command: &[u8]) -> Vec<u8> {
    match application.commands() {
        Some(all) => all.execute(application, ctx, command).await,
        None => application.execute(ctx, command).await,
    }
}

pub(crate) fn only_reads(application: &impl Application, ctx: &Context, command: &[u8]) -> bool {
    application.commands().map_or_else(|| application.only_reads(command), |all| all.only_reads(ctx, command))
}

pub(crate) fn frees_space(application: &impl Application, ctx: &Context, command: &[u8]) -> bool {
    let declared = application.commands();
    declared.map_or_else(|| application.frees_space(command), |all| all.frees_space(ctx, command))
}

#[cfg(test)]
mod tests {
    use smr_scheduler::Fault;

    use super::*;
    use crate::CommandFault;

    #[test]
    fn only_a_plain_name_of_an_exception_reaches_the_caller() {
        let reply = raised("java.io.IOException").unwrap();
        assert!(smr_wire::client::is_error(&reply));
        assert!(fault_in(&reply).unwrap().ends_with("this command: it raised java.io.IOException"));
        assert_eq!(["", "a\nb", "a b", &"x".repeat(65)].map(raised), [const { None }; 4]);
        assert_eq!([fault_in(b"error: no"), fault_in(RAISED)], [None, None]);
    }

    #[test]
    fn exceptions_and_panics_have_a_traceback() {
        let faults = [Fault::Panicked, Fault::Deadlock].map(|fault| CommandFault::Task(fault).to_string());
        assert_eq!(faults.map(|fault| has_traceback(&fault)), [true, false]);
        assert!(has_traceback(&fault_in(&raised("E").unwrap()).unwrap()));
    }
}
