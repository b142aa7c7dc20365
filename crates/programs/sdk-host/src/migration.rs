//! The runs that are no commands, and among them the batches of migrations.
//!
//! The process reports a failure for a whole run. To name the entry, the host repeats each one alone.

use std::sync::Arc;

use smr_crypto::{Digest, PublicKey};
use smr_exec::Context;
use smr_proto::v1::migration::Change;
use smr_proto::v1::start::Handler;
use smr_proto::v1::step::End;
use smr_proto::v1::turn::Turn;
use smr_proto::v1::{self, Entry, Start, Step};
use smr_schema::json;
use smr_state::hosting::NOT_ONLINE;
use smr_state::{Batch, Converted, Converter, Migration, Place, State, Unconverted};
use smr_wire::{ClientId, Timestamp};

use crate::broken::Broken;
use crate::declaration::Declared;
use crate::dispatcher::NO_SLOT;
use crate::link::{Link, RemoteRun};
use crate::run::{Container, Run};

/// Longest summary of a failure.
const SUMMARY_CHARS_MAX: usize = 400;

/// Adds the declared migrations to `state`.
pub(crate) fn declare(
    state: &mut State,
    declared: &Arc<Declared>,
    containers: &Arc<[Container]>,
    link: &Arc<Link>,
) {
    for (index, v1::Migration { name, change }) in (0..).zip(&declared.migrations) {
        state.migrate(match change.as_ref().expect("the declaration was checked") {
            Change::Drop(container) => Migration::drop(name, container),
            Change::Rename(rename) => Migration::rename(name, &rename.from, &rename.to),
            Change::Convert(convert) => {
                let (declared, containers, link) = (declared.clone(), containers.clone(), link.clone());
                let forward =
                    Conversion { declared, containers, link, index, is_json: convert.json, reverses: false };
                let back =
                    convert.has_reverse.then(|| Conversion { reverses: true, ..forward.clone() }.converter());
                Migration::convert_batches(name, &convert.container, forward.converter(), back)
            }
        });
    }
}

/// One direction of a migration that converts.
#[derive(Clone)]
struct Conversion {
    declared: Arc<Declared>,
    containers: Arc<[Container]>,
    link: Arc<Link>,
    index: u32,
    is_json: bool,
    reverses: bool,
}

/// All that the runs of one batch share.
struct Circumstances {
    ctx: Context,
    /// Makes the random numbers of a row independent of its batch.
    row_seed: Digest,
    is_online: bool,
}

impl Conversion {
    fn converter(self) -> Converter {
        Arc::new(move |batch| Box::pin(self.clone().convert(batch)))
    }

    async fn convert(self, Batch { number, time, entries, is_online }: Batch) -> Converted {
        let entries = decoded(entries)?;
        let name = &self.declared.migrations[self.index as usize].name;
        // After a rollback, the migration meets other rows, which must not get the earlier ids.
        let seed = Digest::of_value("SMRCLOUD-MIGRATION-V2", &(name, self.reverses, time));
        let circumstances = Circumstances { ctx: context(number, time, seed), row_seed: seed, is_online };
        let failure = match self.run(&circumstances, entries.clone()).await {
            Ok(converted) if converted.len() == entries.len() => {
                return entries
                    .into_iter()
                    .zip(converted)
                    .map(|(old, new)| self.encoded(old.key, new.value))
                    .collect();
            }
            Ok(converted) => {
                failed(format!("it gave {} values for {} entries", converted.len(), entries.len()))
            }
            Err(failure) => failure,
        };
        Err(at_its_entry(failure, entries, |entry| self.run(&circumstances, vec![entry])).await)
    }

    async fn run(
        &self,
        circumstances: &Circumstances,
        entries: Vec<Entry>,
    ) -> Result<Vec<Entry>, Unconverted> {
        let Circumstances { ctx, row_seed, is_online } = circumstances;
        let row_seed = row_seed.0.to_vec();
        let mut run = Run::writing(&self.containers, &self.declared, ctx);
        let mut remote = self.link.open(ctx.place().clone());
        let batch = v1::Batch { migration: self.index, reverse: self.reverses, entries, row_seed };
        let mut turn = Turn::Start(start(ctx, Handler::Batch(batch)));
        loop {
            let step = smr_scheduler::compute_elsewhere(step(&mut remote, turn)).await?;
            if *is_online && !step.operations.is_empty() {
                return Err(failed(NOT_ONLINE));
            }
            let mut result = None;
            for operation in step.operations {
                result = Some(run.perform(operation).await.map_err(|broken| match broken {
                    Broken::Spawn(_) => failed("a migration can start no command, and has no timers"),
                    broken => failed(broken),
                })?);
            }
            turn = match (step.end, result) {
                (None, Some(result)) => Turn::Result(result),
                (Some(End::Converted(converted)), _) => return Ok(converted.entries),
                (Some(End::Failure(why)), _) => return Err(failed(summary(&why))),
                (Some(End::Reply(reply)), _) => {
                    return Err(failed(summary(&String::from_utf8_lossy(&reply))));
                }
                _ => return Err(failed(Broken::Unknown)),
            };
        }
    }

    /// The form in which a table stores `value`.
    fn encoded(&self, key: Vec<u8>, value: Option<Vec<u8>>) -> Result<Option<Vec<u8>>, Unconverted> {
        let Some(mut value) = value else { return Ok(None) };
        if self.is_json {
            let refused = |why| Unconverted::new(Some(key), Broken::Json(why).to_string());
            value = json::canonical(&value).map_err(|error| refused(error.to_string()))?;
        }
        Ok(Some(smr_wire::encode(&value)))
    }
}

/// Finds the entry at which a run has failed, unless that run was given up.
async fn at_its_entry<T, F: Future<Output = Result<T, Unconverted>>>(
    failure: Unconverted,
    entries: Vec<Entry>,
    alone: impl Fn(Entry) -> F,
) -> Unconverted {
    if failure.is_local {
        return failure;
    }
    for entry in entries {
        let key = Some(entry.key.clone());
        if let Err(failure) = alone(entry).await {
            return Unconverted { key, ..failure };
        }
    }
    failure
}

pub(crate) fn failed(why: impl std::fmt::Display) -> Unconverted {
    Unconverted::new(None, why.to_string())
}

/// Gives a run its turn. The log need not decide on one that does not end.
pub(crate) async fn step(remote: &mut RemoteRun<'_>, turn: Turn) -> Result<Step, Unconverted> {
    let given_up =
        |_| Unconverted { is_local: true, ..failed("it ends its process, or computes without end") };
    remote.step(turn).await.map_err(given_up)
}

/// A context without a client.
pub(crate) fn context(position: u32, time: Timestamp, history: Digest) -> Context {
    let place = Place { slot: NO_SLOT, position, path: Vec::new(), history };
    Context::new(ClientId(PublicKey([0; 32])), time, place)
}

pub(crate) fn start(ctx: &Context, handler: Handler) -> Start {
    let mut seed = vec![0; 32];
    ctx.rng().fill(&mut seed);
    let (caller, now_ms) = (ctx.caller().0.0.to_vec(), ctx.now().0);
    Start { handler: Some(handler), caller, now_ms, decided_ms: now_ms, seed, ..Start::default() }
}

/// A table stores the length before the bytes of a value. A counter does not.
pub(crate) fn decoded(entries: Vec<(Vec<u8>, Vec<u8>)>) -> Result<Vec<Entry>, Unconverted> {
    let decode = |(key, value): (Vec<u8>, Vec<u8>)| match smr_wire::decode(&value, value.len()) {
        Ok(value) => Ok(Entry { key, value: Some(value) }),
        Err(_) => Err(Unconverted::new(Some(key), "it is no table and no cell".to_owned())),
    };
    entries.into_iter().map(decode).collect()
}

/// A failure in one line, without the indented lines of its stack trace. Python names the error after them.
#[must_use]
pub fn summary(failure: &str) -> String {
    let is_trace = |line: &&str| line.starts_with(char::is_whitespace) || line.starts_with("Traceback ");
    let lines = failure.lines().filter(|line| !line.is_empty() && !is_trace(line));
    lines.collect::<Vec<_>>().join(" ").chars().take(SUMMARY_CHARS_MAX).collect()
}
