//! Finds the handler of a command.

use std::collections::{BTreeMap, BTreeSet};

use smr_exec::Context;
use smr_exec::declared::Origin;
use smr_state::text::Words;
use smr_wire::client::ERROR_PREFIX;

use crate::catalog::Exposed;
use crate::declaration::{Builds, Declaration, Others};
use crate::form::{ARGUMENTS_EXCEED, Form, NO_SUCH_VERB, WRONG_ARGUMENTS};
use crate::json::{Json, exceeded_limit};
use crate::rules::Rules;
use crate::schema::Schemas;
use crate::verb::{Arguments, Read, Verb};
use crate::{catalog, help, invariants};

/// The commands that a program has declared.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Commands {
    verbs: BTreeMap<String, Verb>,
    streams: Vec<Exposed>,
    schemas: Schemas,
    others: Others,
    builds: Builds,
    is_strict: bool,
}

/// What a command means, unless it is refused.
#[derive(PartialEq, Eq, Debug)]
pub enum Meaning {
    /// The program executes it.
    Call(Call),
    /// The host answers it.
    Reply(String),
}

/// A command that the program takes.
#[derive(PartialEq, Eq, Debug)]
pub struct Call {
    /// The code that executes it.
    pub handler: Handler,
    /// They fit the declaration.
    pub arguments: Arguments,
    /// Names a field within the arguments that their types do not know, in the words of a refusal.
    pub unknown_field: Option<String>,
    /// It decides the form of the reply.
    pub form: Form,
    /// As declared.
    pub reads_only: bool,
    /// As declared.
    pub frees_space: bool,
}

/// A handler of a program.
#[derive(PartialEq, Eq, Debug)]
pub enum Handler {
    /// An index into [`Declaration::commands`].
    Command(u32),
    /// The fallback, with the whole command.
    Fallback(Vec<u8>),
}

impl Commands {
    /// Checks a declaration.
    ///
    /// # Errors
    /// The reason, for the author of the program.
    pub fn new(
        Declaration { commands, streams, schemas, others, builds }: Declaration,
    ) -> Result<Commands, String> {
        let (schemas, mut verbs) = (Schemas::new(&schemas)?, BTreeMap::new());
        for (index, command) in (0..).zip(commands) {
            let name = command.usage.split_whitespace().next().ok_or("a command has no verb")?.to_owned();
            if verbs.insert(name.clone(), Verb::new(index, command, &schemas)?).is_some() {
                return Err(format!("two commands have the verb `{name}`"));
            }
        }
        let streams =
            streams.into_iter().map(|stream| Exposed::new(stream, &schemas)).collect::<Result<_, _>>()?;
        Ok(Commands { verbs, streams, schemas, others, builds, is_strict: false })
    }

    /// A strict program refuses a client's command with an [unknown field](Call::unknown_field).
    #[must_use]
    pub fn with_strictness(self, is_strict: bool) -> Commands {
        Commands { is_strict, ..self }
    }

    /// As declared.
    #[must_use]
    pub fn builds(&self) -> Builds {
        self.builds
    }

    /// What `command` means.
    ///
    /// # Errors
    /// The reason for which it is refused.
    pub fn read(&self, command: &[u8], rules: Rules<'_>) -> Result<Meaning, String> {
        match self.meaning(command, rules)? {
            // A timer has no caller who could correct it, and a later release may have set it.
            Meaning::Call(Call { unknown_field: Some(why), .. })
                if self.is_strict && rules != Rules::Program =>
            {
                Err(why)
            }
            meaning => Ok(meaning),
        }
    }

    fn meaning(&self, command: &[u8], rules: Rules<'_>) -> Result<Meaning, String> {
        if rules == Rules::Checker && command == invariants::LIST {
            return Ok(Meaning::Reply(invariants::list(&self.verbs)));
        }
        let marked = rules.marked(command);
        if marked.is_some_and(<[u8]>::is_empty) {
            return Ok(Meaning::Reply(catalog::write(
                self.shown(rules),
                &self.streams,
                &self.schemas,
                self.builds,
            )));
        }
        let has_all_forms = marked.is_some() || rules == Rules::Client;
        let command = marked.unwrap_or(command);
        if has_all_forms && let Some((verb, object)) = self.named(command, rules) {
            rules.permit(verb)?;
            return Ok(call(verb, verb.read_named(fields(object)?, &self.schemas)?, Form::Named));
        }
        let mut words = Words::new(command);
        let first = words.word().ok().flatten().map(|word| word.bytes).unwrap_or_default();
        match self.verb(&first, rules) {
            Some(verb) => {
                rules.permit(verb)?;
                Ok(call(verb, verb.read_words(texts(words)?, &self.schemas)?, Form::Words))
            }
            None if has_all_forms && first == b"help" => self.help(&texts(words)?, rules).map(Meaning::Reply),
            None if marked.is_some() => Err(NO_SUCH_VERB.to_owned()),
            None if self.others == Others::Refused => Err(self.unknown(rules)),
            None => Ok(Meaning::Call(Call {
                handler: Handler::Fallback(command.to_vec()),
                arguments: Arguments::Words(Vec::new()),
                unknown_field: None,
                form: Form::Words,
                reads_only: false,
                frees_space: false,
            })),
        }
    }

    /// The call that `command` means in `ctx`.
    ///
    /// # Errors
    /// The reply, if the command reaches no handler.
    pub fn call(&self, ctx: &Context, command: &[u8]) -> Result<Call, Vec<u8>> {
        match self.read(command, Rules::of(ctx)) {
            Ok(Meaning::Call(call)) => Ok(call),
            Ok(Meaning::Reply(reply)) => Err(reply.into_bytes()),
            Err(why) => Err([ERROR_PREFIX, why.as_bytes()].concat()),
        }
    }

    /// Whether `command` changes nothing. That holds for each command that reaches no handler.
    #[must_use]
    pub fn only_reads(&self, ctx: &Context, command: &[u8]) -> bool {
        self.call(ctx, command).ok().is_none_or(|call| call.reads_only)
    }

    /// Whether a client's `command` begins with a verb that only reads, whatever its arguments are.
    #[must_use]
    pub fn has_reading_verb(&self, command: &[u8]) -> bool {
        self.verb(smr_state::call::verb_of(command).as_bytes(), Rules::Client)
            .is_some_and(|verb| verb.declared.reads_only)
    }

    /// Whether a client's `command` is declared to free space.
    #[must_use]
    pub fn frees_space(&self, ctx: &Context, command: &[u8]) -> bool {
        self.call(ctx, command).is_ok_and(|call| call.frees_space)
    }

    /// Checks a command without executing it.
    ///
    /// # Errors
    /// The reason for which it would be refused.
    pub fn check(&self, command: &[u8], origin: Origin) -> Result<(), String> {
        self.read(command, origin.into()).map(drop)
    }

    /// Keeps the texts of a further command from being read as JSON, such as `null` for a parameter that
    /// takes text or null. All of its `words` are texts, except those with the indexes `json_words`.
    pub fn quote_texts(&self, words: &mut [String], json_words: &[u32]) {
        let Some((name, arguments)) = words.split_first_mut() else { return };
        let Some(verb) = self.verbs.get(name).filter(|verb| verb.is_typed()) else { return };
        let values: BTreeSet<usize> = json_words.iter().map(|index| *index as usize).collect();
        let texts =
            arguments.iter_mut().enumerate().filter(|(position, _)| !values.contains(&(position + 1)));
        verb.quote_texts(texts, &self.schemas);
    }

    fn verb(&self, name: &[u8], rules: Rules<'_>) -> Option<&Verb> {
        self.verbs.get(str::from_utf8(name).ok()?).filter(|verb| rules.show(verb))
    }

    /// The verb and the text of the arguments, if `command` has the named form.
    fn named<'a>(&self, command: &'a [u8], rules: Rules<'_>) -> Option<(&Verb, &'a [u8])> {
        let (name, rest) = command.split_at(command.iter().position(u8::is_ascii_whitespace)?);
        Some((self.verb(name, rules)?, rest.strip_prefix(b"\n")?))
    }

    fn shown(&self, rules: Rules<'_>) -> impl Iterator<Item = (&str, &Verb)> {
        self.verbs.iter().map(|(name, verb)| (name.as_str(), verb)).filter(move |(_, verb)| rules.show(verb))
    }

    fn help(&self, words: &[String], rules: Rules<'_>) -> Result<String, String> {
        match words {
            [] => Ok(help::list(self.shown(rules).map(|(_, verb)| verb), self.builds)),
            [name] => {
                let verb = self.verb(name.as_bytes(), rules).ok_or_else(|| self.unknown(rules))?;
                Ok(help::page(verb, &self.schemas, self.builds))
            }
            _ => Err("say `help [VERB]`".to_owned()),
        }
    }

    fn unknown(&self, rules: Rules<'_>) -> String {
        if matches!(rules, Rules::Visitor(_)) {
            return NO_SUCH_VERB.to_owned();
        }
        let usages = Vec::from_iter(self.shown(Rules::Client).map(|(_, verb)| verb.declared.usage.as_str()));
        format!("unknown command; there are: {}", usages.join(", "))
    }
}

fn call(Verb { index, declared, .. }: &Verb, Read { arguments, unknown_field }: Read, form: Form) -> Meaning {
    let (reads_only, frees_space) = (declared.reads_only, declared.frees_space);
    Meaning::Call(Call {
        handler: Handler::Command(*index),
        arguments,
        unknown_field,
        form,
        reads_only,
        frees_space,
    })
}

fn texts(mut words: Words<'_>) -> Result<Vec<String>, String> {
    let mut texts = Vec::new();
    while let Some(word) = words.word().map_err(|error| error.to_string())? {
        texts.push(String::from_utf8(word.bytes).map_err(|_| "an argument is not UTF-8")?);
    }
    Ok(texts)
}

/// The refusal leaves out the parser's message, which an update of the parser could change.
fn fields(object: &[u8]) -> Result<BTreeMap<String, Json>, String> {
    match Json::parse(object) {
        Ok(Json::Object(fields)) => Ok(fields),
        _ => Err(exceeded_limit(object)
            .map_or_else(|| WRONG_ARGUMENTS.to_owned(), |limit| format!("{ARGUMENTS_EXCEED}: {limit}"))),
    }
}

#[cfg(test)]
mod tests;
