//! The part of the trial before a release in which the process decodes the arguments of pending commands.
//!
//! The host checks only a subset of JSON Schema. A type of the program may refuse more, such as a text that
//! is no UUID.

use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};

use smr_app::Origin;
use smr_app::host::HostState;
use smr_app::state::Chunk;
use smr_commands::{Arguments, Call, Handler, Meaning};
use smr_crypto::Digest;
use smr_proto::v1::step::End;
use smr_proto::v1::turn::Turn;
use smr_proto::v1::{Start, start};
use tokio::runtime::Handle;

use crate::broken::Broken;
use crate::declaration::Declared;
use crate::link::Link;
use crate::migration::{self, summary};

/// Most commands of one verb that the process decodes. Each is a run, and there may be a million timers.
const SAMPLE_COMMANDS_MAX: usize = 256;

/// Longest part of a command that a refusal shows.
const SHOWN_CHARS_MAX: usize = 80;

/// Has the process decode a sample of the waiting and delayed commands of each verb. Blocks meanwhile.
pub(crate) fn decode_samples(
    chunks: &[Chunk],
    declared: &Declared,
    link: &Arc<Link>,
    runtime: &Handle,
) -> Result<(), String> {
    let (state, _) = HostState::read(chunks).map_err(|error| error.to_string())?;
    let waiting = state.waiting().map(|waiting| (Origin::Client, waiting.command.to_vec()));
    let delayed = state.timers().map(|timer| (Origin::Program, timer.command));
    let mut samples = BTreeMap::<u32, Sample<Pending>>::new();
    for (origin, command) in waiting.chain(delayed) {
        if let Meaning::Call(Call {
            handler: Handler::Command(index),
            arguments: Arguments::Typed(arguments),
            ..
        }) = declared.commands.read(&command, origin.into())?
        {
            samples.entry(index).or_insert_with(Sample::new).offer(Pending {
                origin,
                command,
                index,
                arguments,
            });
        }
    }
    let ((answer, answered), link) = (mpsc::channel(), link.clone());
    let decode_all = async move {
        for pending in samples.into_values().flat_map(|sample| sample.kept) {
            pending.decode(&link).await.map_err(|why| pending.refusal(&why))?;
        }
        Ok(())
    };
    runtime.spawn(async move { drop(answer.send(decode_all.await)) });
    answered.recv().expect("the runtime never ends")
}

/// A waiting or delayed command with typed arguments.
struct Pending {
    origin: Origin,
    command: Vec<u8>,
    /// Of its verb, among the declared commands.
    index: u32,
    arguments: String,
}

impl Pending {
    async fn decode(&self, link: &Link) -> Result<(), String> {
        let ctx = migration::context(self.index, Digest::default());
        let turn = Turn::Start(Start {
            typed_arguments: self.arguments.clone(),
            only_decodes: true,
            ..migration::start(&ctx, start::Handler::Command(self.index))
        });
        let step = migration::step(&mut link.open(ctx.place().clone()), turn).await;
        match step.map_err(|failure| failure.why)?.end {
            Some(End::Reply(reply)) => {
                String::from_utf8_lossy(&reply).strip_prefix("error: ").map(summary).map_or(Ok(()), Err)
            }
            Some(End::Failure(why)) => Err(summary(&why)),
            _ => Err(Broken::Unknown.to_string()),
        }
    }

    fn refusal(&self, why: &str) -> String {
        let kind = if self.origin == Origin::Client { "waiting" } else { "delayed" };
        let text = String::from_utf8_lossy(&self.command).replace(char::is_control, " ");
        let mut chars = text.trim().chars();
        let shown: String = chars.by_ref().take(SHOWN_CHARS_MAX).collect();
        let rest = if chars.next().is_some() { "..." } else { "" };
        format!("it does not take the {kind} command `{shown}{rest}`: {why}")
    }
}

/// Up to [`SAMPLE_COMMANDS_MAX`] items, at equal distances in a sequence of unknown length.
struct Sample<T> {
    kept: Vec<T>,
    offered: usize,
    distance: usize,
}

impl<T> Sample<T> {
    fn new() -> Sample<T> {
        Sample { kept: Vec::new(), offered: 0, distance: 1 }
    }

    fn offer(&mut self, item: T) {
        if self.offered.is_multiple_of(self.distance) {
            self.kept.push(item);
        }
        self.offered += 1;
        if self.kept.len() > SAMPLE_COMMANDS_MAX {
            self.kept = self.kept.drain(..).step_by(2).collect();
            self.distance *= 2;
        }
    }
}
