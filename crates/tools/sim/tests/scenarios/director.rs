//! Executes the steps of a script on a simulated system.

use smr_consensus::EngineTimer;
use smr_replica::{Phase, Timer};
use smr_sim::adversary::{self, Adversary};
use smr_sim::check::kv::check_kv;
use smr_sim::event::{Letter, Note, Party};
use smr_sim::history::{Ask, BankOp, Record};
use smr_sim::words;
use smr_sim::world::World;
use smr_wire::{Slot, View};

use crate::scenarios::options::Options;
use crate::scenarios::record;
use crate::scenarios::select::{Filter, client, parties, replicas};

/// Maximum number of deliveries in a step. It ends exchanges that would continue for ever.
const DELIVERIES_MAX: usize = 20_000;

/// Maximum number of undelivered messages after a step.
const WAITING_MAX: usize = 20_000;

/// Maximum time until a service is ready, and the interval of the check, in microseconds.
const READY_US: u64 = 10_000_000;
const READY_LOOK_US: u64 = 10_000;

/// The lines below a step, or the reason why it is impossible.
type Done = Result<Vec<String>, String>;

#[derive(Default)]
pub(crate) struct Director {
    world: Option<World>,
}

impl Director {
    /// Executes a step and returns its record.
    pub(crate) fn does(&mut self, step: &str) -> Done {
        let words: Vec<&str> = step.split(' ').collect();
        let (verb, rest) = words.split_first().expect("a line is not empty");
        if *verb == "service" {
            return self.founds(Options::read(rest)?);
        }
        if self.world.is_none() {
            self.founds(Options::default())?;
        }
        let world = self.world.as_mut().expect("made just now");
        let lines = does(world, verb, rest)?;
        if let Some(violation) = world.take_violation() {
            return Err(format!("{violation}\n{}", lines.join("\n")));
        }
        let waiting = world.waiting().len();
        if waiting > WAITING_MAX {
            return Err(format!("{waiting} letters wait, and {WAITING_MAX} may"));
        }
        Ok(lines)
    }

    fn founds(&mut self, options: Options) -> Done {
        if self.world.is_some() {
            return Err("`service` is the first step".into());
        }
        let seed = options.seed;
        let world = World::directed(options.setting(), seed);
        let scripted: Vec<String> = world
            .setting()
            .misdeeds
            .iter()
            .map(|(who, misdeed)| format!("; r{who}: {}", misdeed.name()))
            .collect();
        let lines = vec![format!("{} replicas{}", world.size(), scripted.concat())];
        self.world = Some(world);
        Ok(lines)
    }

    /// Checks at the end of the script that the clients' history is linearizable.
    pub(crate) fn ends(&self) -> Result<(), String> {
        match &self.world {
            Some(world) if world.setting().application == "kv" => {
                check_kv(world.clients().history()).map_err(|why| format!("linearizability: {why}"))
            }
            Some(_) => Ok(()),
            None => Err("the script has no step".into()),
        }
    }
}

fn does(world: &mut World, verb: &str, rest: &[&str]) -> Done {
    match (verb, rest) {
        ("begin", []) => {
            world.start();
            Ok(transcript(world))
        }
        ("begin", ["ready"]) => begin_ready(world),
        ("begin", _) => Err("say `begin` or `begin ready`".into()),
        ("connect", [name, "to", contacts @ ..]) if !contacts.is_empty() => {
            let (client, contacts) = (client(name, world)?, replicas(contacts, world)?);
            let names: Vec<String> = contacts.iter().map(|contact| format!("r{contact}")).collect();
            world.remark(Note::says(Party::Client(client), format!("knows {}", names.join(" "))));
            world.connect(client, &contacts);
            Ok(transcript(world))
        }
        ("connect", _) => Err("say `connect c0 to r1 r2`".into()),
        ("ask", [name, command @ ..]) if !command.is_empty() => {
            let client = client(name, world)?;
            ask(world, client, &command.join(" "))
        }
        ("ask", _) => Err("say `ask c0 put k v`".into()),
        ("deliver" | "stabilize" | "drop" | "copy" | "alter", _) => mail(world, verb, &Filter::read(rest)?),
        ("mail", _) => {
            let filter = Filter::read(rest)?;
            let places = filter.places(world)?;
            let letters = copies(world, &places);
            Ok(listed(world, &letters, filter.quietly))
        }
        ("tick", _) => tick(world, rest),
        ("pass", _) => pass(world, rest),
        ("isolate", [_, ..]) => {
            let island = parties(rest, world)?;
            let lost = world.isolate(&island);
            let names: Vec<String> = island.iter().map(Party::to_string).collect();
            Ok(vec![format!("{} cut off, {lost} letters lost", names.join(" "))])
        }
        ("heal", []) => {
            world.reconnect();
            Ok(vec!["no cuts".into()])
        }
        ("forge", _) => forge(world, rest),
        ("miscompute", [_, ..]) => {
            for machine in replicas(rest, world)? {
                adversary(world, machine)?;
                world.miscompute(machine);
                let words = "computes something else from now on".into();
                world.remark(Note::says(Party::Replica(machine), words));
            }
            Ok(transcript(world))
        }
        ("spoil", [_, ..]) => {
            for machine in replicas(rest, world)? {
                if !world.spoil(machine) {
                    return Err(format!(
                        "the memory of r{machine} does not fail; begin with `service r{machine}=fail-memory`"
                    ));
                }
            }
            Ok(transcript(world))
        }
        ("status", []) => status(world, &["all"]),
        ("status", _) => status(world, rest),
        ("timers", []) => timers(world, &["all"]),
        ("timers", _) => timers(world, rest),
        _ => Err(format!("{verb:?} is no step, or lacks something; see README.md beside the scenarios")),
    }
}

fn transcript(world: &mut World) -> Vec<String> {
    record::transcript(world.take_notes(), world.size())
}

/// The record of a step; with `quietly`, only a summary.
fn ended(world: &mut World, quietly: bool) -> Vec<String> {
    world.hush(false);
    if quietly { record::tallied(world.take_notes()) } else { transcript(world) }
}

/// The adversary on a machine, if a script demands its misdeeds.
fn adversary(world: &World, machine: usize) -> Result<&Adversary, String> {
    let adversary = world.adversary(machine).filter(|adversary| adversary.follows_script());
    adversary.ok_or_else(|| format!("r{machine} does not lie; begin with `service r{machine}=follow-script`"))
}

fn begin_ready(world: &mut World) -> Done {
    world.hush(true);
    world.start();
    let until_us = world.now_us() + READY_US;
    loop {
        stabilize(world, &Filter::default())?;
        let correct = world.survivors();
        let stands: Vec<_> = correct.iter().map(|machine| world.status(*machine)).collect();
        let is_ready = stands.iter().all(|s| s.phase == Phase::Ready && s.executed == stands[0].executed);
        if is_ready {
            let mut lines = vec![format!("all are ready at s{}", stands[0].executed)];
            lines.extend(ended(world, true).into_iter().filter(|line| line.starts_with("delivered")));
            return Ok(lines);
        }
        if world.now_us() >= until_us {
            return Err("the service does not become ready by itself".into());
        }
        world.pass(READY_LOOK_US);
    }
}

fn ask(world: &mut World, client: usize, command: &str) -> Done {
    let ask = match world.setting().application.as_str() {
        "kv" => {
            Ask::of_store(command).ok_or("say get K, put K V, delete K or cas K OLD NEW, in single words")?
        }
        _ => Ask::Bank(BankOp::Neutral(command.into())),
    };
    let is_write =
        command.starts_with("put ") || command.starts_with("cas ") || command.starts_with("deposit ");
    let is_known = |record: &Record| record.client == client && record.ask == ask;
    if is_write && world.clients().history().iter().any(is_known) {
        return Err(
            "a client writes each value once, as otherwise a command executed twice could not be detected"
                .into(),
        );
    }
    world.ask(client, ask);
    Ok(transcript(world))
}

/// Acts on waiting messages.
fn mail(world: &mut World, verb: &str, filter: &Filter<'_>) -> Done {
    world.hush(true);
    let places = filter.places(world)?;
    if places.is_empty() {
        let waiting: Vec<Letter> = world.waiting().iter().cloned().collect();
        let waiting = listed(world, &waiting, false);
        return Err(format!("no letter is meant; there wait:\n{}", waiting.join("\n")));
    }
    world.hush(filter.quietly);
    match verb {
        "deliver" => taken(world, &places).into_iter().for_each(|letter| world.arrives(letter)),
        "copy" => copies(world, &places).into_iter().for_each(|letter| world.arrives(letter)),
        "stabilize" => stabilize(world, filter)?,
        "alter" => places.iter().try_for_each(|place| alter(world, *place))?,
        _ => {
            let letters = taken(world, &places);
            return Ok(listed(world, &letters, filter.quietly));
        }
    }
    Ok(ended(world, filter.quietly))
}

fn copies(world: &World, places: &[usize]) -> Vec<Letter> {
    places.iter().map(|place| world.waiting()[*place].clone()).collect()
}

/// Removes the messages at `places`, in that order.
fn taken(world: &mut World, places: &[usize]) -> Vec<Letter> {
    let mut left = places.to_vec();
    let mut letters = Vec::new();
    for index in 0..left.len() {
        let place = left[index];
        letters.push(world.take_letter(place));
        left[index + 1..].iter_mut().filter(|later| **later > place).for_each(|later| *later -= 1);
    }
    letters
}

/// Delivers messages that match the filter until none waits.
fn stabilize(world: &mut World, filter: &Filter<'_>) -> Result<(), String> {
    for _ in 0..DELIVERIES_MAX {
        let Some(place) = filter.places(world)?.first().copied() else { return Ok(()) };
        let letter = world.take_letter(place);
        world.arrives(letter);
    }
    Err(format!("it does not end within {DELIVERIES_MAX} deliveries"))
}

/// Replaces the message at `place` by a changed one of its sender.
fn alter(world: &mut World, place: usize) -> Result<(), String> {
    let letter = world.take_letter(place);
    let (from, to) = letter.ends();
    let before = world.words_of(&letter);
    let Party::Replica(machine) = from else { return Err(format!("{from} does not lie")) };
    adversary(world, machine)?;
    let no_lie = || format!("no lie is known for {before}");
    let letter = match letter {
        Letter::Peer { from, to, configuration, message } => {
            let message = world.twist(machine, message).ok_or_else(no_lie)?;
            Letter::Peer { from, to, configuration, message }
        }
        Letter::Reply { client, contact, mut reply } => {
            adversary::lie(&mut reply);
            Letter::Reply { client, contact, reply }
        }
        Letter::ToClient { .. } | Letter::ToContact { .. } => return Err(no_lie()),
    };
    let after = world.words_of(&letter);
    let words = if after == before {
        format!("{before} becomes a bad one")
    } else {
        format!("{before} becomes {after}")
    };
    world.put_letter(place, letter);
    world.remark(Note::Arrives { from, to, words });
    Ok(())
}

/// Lists messages without delivering them.
fn listed(world: &mut World, letters: &[Letter], quietly: bool) -> Vec<String> {
    world.hush(quietly);
    for letter in letters {
        let (from, to) = letter.ends();
        let words = world.words_of(letter);
        world.remark(Note::Arrives { from, to, words });
    }
    world.hush(false);
    let lines = ended(world, quietly);
    lines.into_iter().map(|line| line.replacen("delivered ", "", 1)).collect()
}

fn quietly<'a, 'b>(words: &'b [&'a str]) -> (&'b [&'a str], bool) {
    match words {
        [before @ .., "quietly"] => (before, true),
        all => (all, false),
    }
}

/// Lets a timer of replicas expire, or the next one of clients.
fn tick(world: &mut World, words: &[&str]) -> Done {
    const HOW: &str = "say `tick status r1` or `tick c0`; timers are status, request, new-view, repeat, shares, \
         ceremony, transfer";
    let (words, quietly) = quietly(words);
    let (first, who) = words.split_first().ok_or(HOW)?;
    let timer = match *first {
        "status" => Timer::Consensus(EngineTimer::Status),
        "request" => Timer::Consensus(EngineTimer::Request),
        "new-view" => Timer::Consensus(EngineTimer::NewView),
        "repeat" => Timer::Repeat,
        "shares" => Timer::Shares,
        "ceremony" => Timer::Ceremony,
        "transfer" => Timer::Transfer,
        "at-hand" => Timer::AtHand,
        _ => return look(world, &parties(words, world).map_err(|_| HOW)?, quietly),
    };
    if who.is_empty() {
        return Err(HOW.into());
    }
    world.hush(quietly);
    for machine in replicas(who, world)? {
        if !world.run_out(machine, timer) {
            let armed = timers(world, &[&format!("r{machine}")])?;
            return Err(format!("that timer of r{machine} is not armed; {}", armed.join("; ")));
        }
    }
    Ok(ended(world, quietly))
}

fn look(world: &mut World, who: &[Party], quietly: bool) -> Done {
    world.hush(quietly);
    for party in who {
        let Party::Client(client) = party else { return Err(format!("say which timer of {party} runs out")) };
        if !world.run_out_client(*client) {
            return Err(format!("{party} waits for nothing"));
        }
    }
    Ok(ended(world, quietly))
}

fn pass(world: &mut World, words: &[&str]) -> Done {
    let (words, quietly) = quietly(words);
    let ms =
        words.first().filter(|_| words.len() == 1).and_then(|span| span.strip_suffix("ms")?.parse().ok());
    let ms: u64 = ms.filter(|ms| (1..=3_600_000).contains(ms)).ok_or("say `pass 100ms`")?;
    world.hush(quietly);
    world.pass(ms * 1000);
    Ok(ended(world, quietly))
}

fn forge(world: &mut World, words: &[&str]) -> Done {
    const HOW: &str =
        "say `forge Pruned s9 from r3 to r2`, `forge Status v0 s9 ...` or `forge Suspects v1 ...`";
    let slot = |word: &str| word.strip_prefix('s').and_then(|n| n.parse().ok()).map(Slot).ok_or(HOW);
    let view = |word: &str| word.strip_prefix('v').and_then(|n| n.parse().ok()).map(View).ok_or(HOW);
    let from = words.iter().position(|word| *word == "from").ok_or(HOW)?;
    let to = words.iter().position(|word| *word == "to").filter(|to| *to > from + 1).ok_or(HOW)?;
    let receivers = replicas(&words[to + 1..], world)?;
    for machine in replicas(&words[from + 1..to], world)? {
        let adversary = adversary(world, machine)?;
        let message = match words[..from] {
            ["Pruned", base] => adversary.pruned(slot(base)?),
            ["Status", in_view, decided] => adversary.claim(view(in_view)?, slot(decided)?),
            ["Suspects", wants] => adversary.view_vote(view(wants)?),
            _ => return Err(HOW.into()),
        };
        let configuration = world.replica(machine).group().configuration;
        for to in receivers.iter().copied().filter(|to| *to != machine) {
            let message = message.clone();
            world.send(&Letter::Peer { from: machine, to, configuration, message });
        }
    }
    Ok(transcript(world))
}

fn status(world: &mut World, who: &[&str]) -> Done {
    for machine in replicas(who, world)? {
        let status = world.status(machine);
        let waits = if status.waiting == 0 { String::new() } else { format!(", {} waiting", status.waiting) };
        let words = format!(
            "{:?} v{} decided s{} executed s{} stable s{}{waits}",
            status.phase, status.view, status.decided, status.executed, status.stable
        );
        world.remark(Note::RunsOut { who: Party::Replica(machine), words });
    }
    Ok(transcript(world))
}

fn timers(world: &mut World, who: &[&str]) -> Done {
    for machine in replicas(who, world)? {
        let armed: Vec<String> = world
            .armed(machine)
            .iter()
            .map(|(timer, ms)| format!("{} in {ms} ms", words::timer(*timer)))
            .collect();
        let words = if armed.is_empty() { "no timer".into() } else { armed.join(", ") };
        world.remark(Note::RunsOut { who: Party::Replica(machine), words });
    }
    Ok(transcript(world))
}
