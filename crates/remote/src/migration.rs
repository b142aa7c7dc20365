//! The runs that are no commands: batches of migrations, and the samples of the trial before a release.
//!
//! The process reports a failure for a whole run. To name the entry, the host repeats each one alone.

use std::sync::{Arc, mpsc};

use smr_app::host::JsonNumbers;
use smr_app::state::{Batch, Converted, Converter, Migration, State, Unconverted, entry_name};
use smr_app::{Context, Place};
use smr_commands::json;
use smr_crypto::{Digest, PublicKey};
use smr_proto::v1::container::Kind;
use smr_proto::v1::migration::Change;
use smr_proto::v1::start::Handler;
use smr_proto::v1::step::End;
use smr_proto::v1::turn::Turn;
use smr_proto::v1::{self, Entry, Sample, Start, Step};
use smr_wire::{ClientId, Slot, Timestamp};
use tokio::runtime::Handle;

use crate::broken::Broken;
use crate::declaration::Declared;
use crate::link::{Link, Progress, RemoteRun};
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

impl Conversion {
    fn converter(self) -> Converter {
        Arc::new(move |batch| Box::pin(self.clone().convert(batch)))
    }

    async fn convert(self, Batch { number, entries }: Batch) -> Converted {
        let entries = decoded(entries)?;
        // The random numbers follow from the name, because another version may omit earlier migrations.
        let name = &self.declared.migrations[self.index as usize].name;
        let ctx = context(number, Digest::of_value("SMRCLOUD-MIGRATION-V1", &(name, self.reverses)));
        let why = match self.run(&ctx, entries.clone()).await {
            Ok(converted) if converted.len() == entries.len() => {
                return entries
                    .into_iter()
                    .zip(converted)
                    .map(|(old, new)| self.encoded(old.key, new.value))
                    .collect();
            }
            Ok(converted) => format!("it gave {} values for {} entries", converted.len(), entries.len()),
            Err(why) => why,
        };
        for entry in entries {
            if self.link.given_up().is_none()
                && let Err(why) = self.run(&ctx, vec![entry.clone()]).await
            {
                return Err(Unconverted { key: Some(entry.key), why });
            }
        }
        Err(Unconverted { key: None, why })
    }

    async fn run(&self, ctx: &Context, entries: Vec<Entry>) -> Result<Vec<Entry>, String> {
        let mut run = Run::writing(&self.containers, &self.declared, ctx);
        let mut remote = self.link.open(ctx.place().clone());
        let batch = v1::Batch { migration: self.index, reverse: self.reverses, entries };
        let mut turn = start(ctx, Handler::Batch(batch));
        loop {
            let step = smr_uds::compute_elsewhere(step(&self.link, &mut remote, ctx, turn)).await?;
            let mut result = None;
            for operation in step.operations {
                result = Some(run.perform(operation).await.map_err(|broken| match broken {
                    Broken::Spawn(_) => "a migration can start no command, and has no timers".to_owned(),
                    broken => broken.to_string(),
                })?);
            }
            turn = match (step.end, result) {
                (None, Some(result)) => Turn::Result(result),
                (Some(End::Converted(converted)), _) => return Ok(converted.entries),
                (Some(End::Failure(why)), _) => return Err(summary(&why)),
                (Some(End::Reply(reply)), _) => return Err(summary(&String::from_utf8_lossy(&reply))),
                _ => return Err(Broken::Unknown.to_string()),
            };
        }
    }

    /// The form in which a table stores `value`.
    fn encoded(&self, key: Vec<u8>, value: Option<Vec<u8>>) -> Result<Option<Vec<u8>>, Unconverted> {
        let Some(mut value) = value else { return Ok(None) };
        if self.is_json {
            let refused = |why| Unconverted { key: Some(key), why: Broken::Json(why).to_string() };
            value =
                json::canonical(&value, JsonNumbers::Exact).map_err(|error| refused(error.to_string()))?;
        }
        Ok(Some(smr_wire::encode(&value)))
    }
}

/// Has the process decode some entries of each table and cell, while no command runs. Blocks meanwhile.
pub(crate) fn read_samples(
    state: &State,
    declared: &Declared,
    link: &Arc<Link>,
    runtime: &Handle,
) -> Result<(), String> {
    let has_values =
        |(_, container): &(u32, &v1::Container)| matches!(container.kind(), Kind::Table | Kind::Cell);
    for (index, container) in (0..).zip(&declared.containers).filter(has_values) {
        let ((answer, answered), link, entries) =
            (mpsc::channel(), link.clone(), state.sample(&container.name));
        runtime.spawn(async move { drop(answer.send(read_sample(&link, index, entries).await)) });
        answered.recv().expect("the runtime never ends").map_err(|Unconverted { key, why }| {
            format!("it cannot read {}: {why}", entry_name(&container.name, &key.unwrap_or_default()))
        })?;
    }
    Ok(())
}

async fn read_sample(
    link: &Link,
    container: u32,
    entries: Vec<(Vec<u8>, Vec<u8>)>,
) -> Result<(), Unconverted> {
    let (ctx, mut entries) = (context(container, Digest::default()), decoded(entries)?);
    entries.sort_by(|one, other| one.key.cmp(&other.key));
    let read = async |entries| {
        let turn = start(&ctx, Handler::Sample(Sample { container, entries }));
        match step(link, &mut link.open(ctx.place().clone()), &ctx, turn).await?.end {
            Some(End::Failure(why)) => Err(summary(&why)),
            Some(_) => Ok(()),
            None => Err(Broken::Unknown.to_string()),
        }
    };
    if entries.is_empty() {
        return Ok(());
    }
    let Err(why) = read(entries.clone()).await else { return Ok(()) };
    for entry in entries.into_iter().take_while(|_| link.given_up().is_none()) {
        read(vec![entry.clone()]).await.map_err(|why| Unconverted { key: Some(entry.key), why })?;
    }
    Err(Unconverted { key: None, why })
}

/// Gives a run its turn. Nothing runs beside it, so previews are of no use, and the log need not settle a run
/// that does not end.
async fn step(link: &Link, remote: &mut RemoteRun<'_>, ctx: &Context, turn: Turn) -> Result<Step, String> {
    let mut answer = remote.send(turn);
    loop {
        tokio::select! {
            progress = remote.progress(answer) => match progress {
                Progress::Step(step) => return Ok(step),
                Progress::Preview(_, rest) => answer = rest,
            },
            () = link.giving_up(ctx.place()) => return Err("it ends its process, or computes without end".to_owned()),
        }
    }
}

/// A context without a client and a time. No command has slot 0.
fn context(position: u32, history: Digest) -> Context {
    let place = Place { slot: Slot(0), position, path: Vec::new(), history };
    Context::new(ClientId(PublicKey([0; 32])), Timestamp(0), place)
}

fn start(ctx: &Context, handler: Handler) -> Turn {
    let mut seed = vec![0; 32];
    ctx.rng().fill(&mut seed);
    Turn::Start(Start { handler: Some(handler), caller: ctx.caller().0.0.to_vec(), seed, ..Start::default() })
}

/// A table stores the length before the bytes of a value. A counter does not.
fn decoded(entries: Vec<(Vec<u8>, Vec<u8>)>) -> Result<Vec<Entry>, Unconverted> {
    let decode = |(key, value): (Vec<u8>, Vec<u8>)| match smr_wire::decode(&value, value.len()) {
        Ok(value) => Ok(Entry { key, value: Some(value) }),
        Err(_) => Err(Unconverted { key: Some(key), why: "it is no table and no cell".to_owned() }),
    };
    entries.into_iter().map(decode).collect()
}

/// A failure in one line, without the indented lines of its stack trace. Python names the error after them.
pub(crate) fn summary(failure: &str) -> String {
    let is_trace = |line: &&str| line.starts_with(char::is_whitespace) || line.starts_with("Traceback ");
    let lines = failure.lines().filter(|line| !line.is_empty() && !is_trace(line));
    lines.collect::<Vec<_>>().join(" ").chars().take(SUMMARY_CHARS_MAX).collect()
}
