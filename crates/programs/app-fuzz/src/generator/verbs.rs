//! The verbs of a program. Most are declared. If a program parses commands itself, they come from the usages
//! in its help, and from probing the words of its help and its files.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use serde_json::Value;
use smr_exec::CommandOutcome;
use smr_schema::{Argument, Catalog, Listed, arguments_of};

use crate::history::{command_of, tokens};
use crate::lab::{NO_VERB, ONLY_DECLARED, answer, success};
use crate::report::Tally;
use crate::sources::distinct;

/// For a program without help whose files are elsewhere.
const COMMON: &str = "get put set add remove delete create open list count inc";

const PROBED_MAX: usize = 200;

/// Most arguments of a probe.
const ARGUMENTS_MAX: usize = 4;

pub(crate) struct Verbs {
    pub(super) known: BTreeMap<String, Verb>,
    pub(super) schemas: BTreeMap<String, Value>,
    /// Words that may be verbs, each with a number of arguments. The next one is the last.
    probes: Vec<(String, usize)>,
    candidates: BTreeSet<String>,
    /// The reply to [`NO_VERB`], unless the program has only declared commands.
    unknown: Option<Vec<String>>,
}

#[derive(Default)]
pub(super) struct Verb {
    pub(super) tally: Tally,
    /// One, unless it is guessed.
    forms: Vec<Form>,
    is_guessed: bool,
}

struct Form {
    parameters: Vec<Parameter>,
    has_succeeded: bool,
}

pub(super) struct Parameter {
    pub(super) name: String,
    pub(super) is_optional: bool,
    pub(super) repeats: bool,
    /// Of one item, if it repeats. Null if it is unknown.
    pub(super) schema: Value,
}

impl Verbs {
    /// `help` and `unknown` are the replies to `help` and to [`NO_VERB`].
    pub(crate) fn new(catalog: Option<Catalog>, help: &[u8], unknown: Vec<u8>, words: &[String]) -> Verbs {
        let takes_others = catalog.is_none() || !unknown.starts_with(ONLY_DECLARED.as_bytes());
        let Catalog { commands, schemas, .. } = catalog.unwrap_or_default();
        let known =
            commands.into_iter().map(|(name, listed)| (name, Verb::with(declared(&listed)))).collect();
        let mut verbs =
            Verbs { known, schemas, probes: Vec::new(), candidates: BTreeSet::new(), unknown: None };
        if takes_others {
            verbs.unknown = Some(without(&unknown, NO_VERB));
            verbs.guess(&String::from_utf8_lossy(&[help.to_vec(), unknown].join(&b'\n')), words);
        }
        verbs
    }

    fn guess(&mut self, help: &str, words: &[String]) {
        let mut candidates = Vec::new();
        for phrase in help
            .lines()
            .flat_map(|line| line.trim().split("  ").take(1))
            .flat_map(|it| it.split(['`', ',', ';', ':']))
        {
            let (names, arguments) = phrase.trim().split_once(' ').unwrap_or((phrase.trim(), ""));
            let is_usage = arguments.contains(char::is_uppercase) && !arguments.contains(char::is_lowercase);
            for name in names.split('|').filter(|name| is_usage && is_verb(name)) {
                self.known.entry(name.to_owned()).or_insert_with(|| Verb::with(untyped(phrase)));
            }
            candidates.extend(phrase.split([' ', '|']));
        }
        candidates.extend(words.iter().map(String::as_str).chain(COMMON.split(' ')));
        let new =
            distinct(candidates.into_iter().filter(|word| is_verb(word) && !self.known.contains_key(*word)));
        let probes = |word: &&str| std::iter::repeat((*word).to_owned()).zip(0..=ARGUMENTS_MAX);
        self.probes = new.iter().take(PROBED_MAX).flat_map(probes).collect();
        self.probes.reverse();
        self.candidates = new.into_iter().map(str::to_owned).collect();
    }

    /// Takes `verb` as one if its reply shows that.
    pub(super) fn suspect(&mut self, verb: String) {
        self.candidates.insert(verb);
    }

    /// Whether commands without a declared verb reach the program.
    pub(super) fn takes_others(&self) -> bool {
        self.unknown.is_some()
    }

    pub(super) fn next_probe(&mut self, avoided: &BTreeSet<String>) -> Option<Vec<u8>> {
        let (word, count) =
            std::iter::from_fn(|| self.probes.pop()).find(|(word, _)| !avoided.contains(word))?;
        Some(command_of(&word, &vec![b"1".to_vec(); count]))
    }

    /// Counts a command with this many arguments. Returns its parameters, unless the program has no such
    /// verb.
    pub(super) fn observe(
        &mut self,
        name: &str,
        count: usize,
        outcome: Option<&CommandOutcome>,
    ) -> Option<&[Parameter]> {
        let reply = outcome.and_then(answer).unwrap_or_default();
        if self.candidates.contains(name)
            && self
                .unknown
                .as_ref()
                .is_some_and(|unknown| !unknown.iter().filter(|word| *word != name).eq(&without(reply, name)))
        {
            let verb =
                self.known.entry(name.to_owned()).or_insert(Verb { is_guessed: true, ..Verb::default() });
            if verb.is_guessed && verb.forms.iter().all(|form| form.parameters.len() != count) {
                verb.forms
                    .push(Form { parameters: untyped(&" WORD".repeat(count + 1)), has_succeeded: false });
            }
        }
        let (verb, has_succeeded) = (self.known.get_mut(name)?, outcome.and_then(success).is_some());
        verb.tally.commands += 1;
        verb.tally.succeeded += u64::from(has_succeeded);
        let form = verb.forms.iter_mut().find(|form| !verb.is_guessed || form.parameters.len() == count)?;
        form.has_succeeded |= has_succeeded;
        Some(&form.parameters)
    }
}

impl Verb {
    fn with(parameters: Vec<Parameter>) -> Verb {
        Verb { forms: vec![Form { parameters, has_succeeded: false }], ..Verb::default() }
    }

    pub(super) fn choose_form(&self, rng: &mut Rng) -> Option<&[Parameter]> {
        let takes_any = self.forms.iter().all(|form| !form.has_succeeded) || rng.u8(..10) == 0;
        let forms: Vec<&Form> = self.forms.iter().filter(|form| takes_any || form.has_succeeded).collect();
        Some(&rng.choice(forms)?.parameters)
    }
}

fn untyped(usage: &str) -> Vec<Parameter> {
    let parameter = |Argument { name, is_optional, repeats }| Parameter {
        name,
        is_optional,
        repeats,
        schema: Value::Null,
    };
    arguments_of(usage).into_iter().map(parameter).collect()
}

/// A field may be named unlike its word in the usage. The required ones are listed in their order.
fn declared(Listed { usage, arguments, .. }: &Listed) -> Vec<Parameter> {
    let mut fields = arguments["properties"].as_object().cloned().unwrap_or_default();
    let plain = |name: &str| name.to_lowercase().replace(['_', '-'], "");
    let mut parameters = untyped(usage);
    for (position, parameter) in parameters.iter_mut().enumerate() {
        let similar =
            fields.keys().find(|field| plain(field) == plain(&parameter.name)).or(fields.keys().next());
        let field = arguments["required"][position].as_str().map(str::to_owned).or(similar.cloned());
        let schema = field.and_then(|field| fields.remove(&field)).unwrap_or_default();
        parameter.schema = if parameter.repeats { schema["items"].clone() } else { schema };
    }
    parameters
}

fn is_verb(word: &str) -> bool {
    word.starts_with(char::is_alphabetic)
        && word != NO_VERB
        && word.chars().all(|c| c.is_alphanumeric() || "-_".contains(c))
}

/// The first words of a reply, without those that repeat a probe.
fn without(reply: &[u8], verb: &str) -> Vec<String> {
    tokens(reply).into_iter().filter(|word| word != verb && word != "1").collect()
}
