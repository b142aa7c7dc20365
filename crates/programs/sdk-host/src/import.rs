//! Lets the process decode the rows of an import, as a part of a command of the log.

use smr_exec::Context;
use smr_proto::v1::container::Kind;
use smr_proto::v1::start::Handler;
use smr_proto::v1::step::End;
use smr_proto::v1::turn::Turn;
use smr_proto::v1::{Container, Entry, Sample, Start, Step};
use smr_schema::json::{self, Json};
use smr_schema::{Arguments, Builds, Call, Meaning, Rules};
use smr_state::import::{Form, Problem, Row, Shape};

use crate::declaration::Declared;
use crate::limits::COUNT_MAX;
use crate::link::{Link, Progress};
use crate::migration::start;

const UNREADABLE: &str = "the program cannot read it";

pub(crate) fn shape(declared: &Declared, table: &str) -> Shape {
    let Some((_, container)) = find(declared, table) else { return Shape::default() };
    let schema = declared.row_schemas.of(table).filter(|_| declared.commands.builds() == Builds::One);
    Shape { is_json: container.json || container.kind() == Kind::Counter, schema: schema.unwrap_or_default() }
}

pub(crate) struct Decoder<'a> {
    pub(crate) declared: &'a Declared,
    pub(crate) link: &'a Link,
    pub(crate) ctx: &'a Context,
}

impl Decoder<'_> {
    /// One result for each row, with the value that a table stores. The good rows keep their order.
    pub(crate) async fn rows(self, table: &str, rows: Vec<Row>, form: Form) -> Vec<Result<Row, Problem>> {
        let (index, container) = find(self.declared, table).expect("the state has this table");
        let rows = rows.into_iter().map(|row| match prepared(container, &row) {
            Ok(value) => Ok(Row { value, ..row }),
            Err(why) => Err(Problem::new(row.line, why)),
        });
        if container.kind() == Kind::Counter {
            return rows.collect();
        }
        let encodes_again = form == Form::Completed && container.json && self.has_one_build();
        let (good, mut results): (Vec<_>, Vec<_>) = rows.partition(Result::is_ok);
        // The process reports a failure for a whole run, so the host bisects it.
        let mut parts = vec![Vec::from_iter(good.into_iter().flatten())];
        while let Some(mut rows) = parts.pop() {
            let entries = rows.iter().map(|row| Entry { key: Vec::new(), value: Some(row.value.clone()) });
            let sample = Sample { container: index, entries: entries.collect(), encodes_again };
            match self.run(start(self.ctx, Handler::Sample(sample))).await {
                Ok(again) => {
                    let mut again = again.into_iter();
                    results.extend(rows.into_iter().map(|row| stored(row, again.next())));
                }
                Err(_) if rows.len() > 1 => parts.extend([rows.split_off(rows.len() / 2), rows]),
                Err(why) => results.extend(rows.iter().map(|row| Err(Problem::new(row.line, &why)))),
            }
        }
        results
    }

    /// Checks the arguments of a client's command.
    pub(crate) async fn command(self, command: &[u8]) -> Result<(), String> {
        let Meaning::Call(Call {
            handler: smr_schema::Handler::Command(index),
            arguments: Arguments::Typed(typed_arguments),
            ..
        }) = self.declared.commands.read(command, Rules::Client)?
        else {
            return Ok(());
        };
        let start = start(self.ctx, Handler::Command(index));
        self.run(Start { typed_arguments, only_decodes: true, ..start }).await.map(drop)
    }

    /// The values that the run has encoded again, if any.
    async fn run(&self, start: Start) -> Result<Vec<Entry>, String> {
        if !self.declared.reads_samples {
            return Ok(Vec::new());
        }
        let mut remote = self.link.open(self.ctx.place().clone());
        let answer = remote.send(Turn::Start(start));
        let why = match smr_scheduler::compute_elsewhere(remote.progress(answer)).await {
            Progress::Step(Step { end: Some(End::Converted(again)), .. }) => return Ok(again.entries),
            Progress::Step(Step { end: Some(End::Reply(reply)), .. }) => {
                match smr_wire::answer::decode(reply).reason() {
                    Some(why) => why,
                    None => return Ok(Vec::new()),
                }
            }
            Progress::Step(Step { end: Some(End::Failure(failure)), .. }) => message(&failure),
            _ => UNREADABLE.to_owned(),
        };
        Err(if self.has_one_build() { why } else { UNREADABLE.to_owned() })
    }

    /// Builds in different languages have different texts and encodings.
    fn has_one_build(&self) -> bool {
        self.declared.commands.builds() == Builds::One
    }
}

fn find<'a>(declared: &'a Declared, table: &str) -> Option<(u32, &'a Container)> {
    (0..).zip(&declared.containers).find(|(_, container)| container.name == table)
}

/// The value that a command would read. Reasons leave out the parser's message, which an update could change.
fn prepared(container: &Container, Row { key, value, .. }: &Row) -> Result<Vec<u8>, &'static str> {
    match container.kind() {
        Kind::Mutex | Kind::Stream => Err("this collection has no rows"),
        Kind::Cell | Kind::Counter if !key.is_empty() => Err("a cell or counter has no keys"),
        Kind::Counter => {
            let count = str::from_utf8(value).ok().and_then(|digits| digits.parse::<u64>().ok());
            let count = count.filter(|count| *count <= COUNT_MAX);
            count.map(|count| smr_wire::encode(&count)).ok_or("a counter takes a number from 0 to 2^53 - 1")
        }
        _ if container.json => {
            json::canonical(value).map_err(|_| "its value is no JSON that a table can store")
        }
        _ => Ok(value.clone()),
    }
}

/// `again` is the value as its type writes it.
fn stored(mut row: Row, again: Option<Entry>) -> Result<Row, Problem> {
    if let Some(again) = again.and_then(|again| again.value) {
        row.value = completed(row.value, &again).map_err(|why| Problem::new(row.line, why))?;
    }
    Ok(Row { value: smr_wire::encode(&row.value), ..row })
}

fn completed(given: Vec<u8>, again: &[u8]) -> Result<Vec<u8>, String> {
    let unwritable = |_| "the program writes it as malformed JSON";
    if again == given || json::canonical(again).map_err(unwritable)? == given {
        return Ok(given);
    }
    let mut again = Json::parse(again).map_err(unwritable)?;
    keep_given(&mut again, Json::parse(&given).map_err(unwritable)?)?;
    Ok(again.to_string().into_bytes())
}

/// Adds the fields that the type has dropped. Fails if it has cut a time, as a `Date` of JavaScript does.
fn keep_given(again: &mut Json, given: Json) -> Result<(), String> {
    match (again, given) {
        (Json::Object(again), Json::Object(given)) => {
            for (name, value) in given {
                match again.get_mut(&name) {
                    Some(known) => keep_given(known, value)?,
                    None => drop(again.insert(name, value)),
                }
            }
        }
        (Json::Array(again), Json::Array(given)) if again.len() == given.len() => {
            again.iter_mut().zip(given).try_for_each(|(again, given)| keep_given(again, given))?;
        }
        (Json::String(again), Json::String(given))
            if fraction(again).zip(fraction(&given)).is_some_and(|(kept, all)| kept.len() < all.len()) =>
        {
            return Err(format!(
                "the program would store the time {given} as {again}; round it in the file, or give the \
                 field a finer type"
            ));
        }
        _ => {}
    }
    Ok(())
}

/// The significant digits after the seconds, if `text` is a time as in RFC 3339.
fn fraction(text: &str) -> Option<&str> {
    let [_, _, _, _, b'-', _, _, b'-', _, _, b'T', _, _, b':', ..] = text.as_bytes() else { return None };
    let after = text.split_once('.').map_or("", |(_, after)| after);
    after.split(|it: char| !it.is_ascii_digit()).next().map(|digits| digits.trim_end_matches('0'))
}

/// A failure without its stack trace, whose paths and addresses differ between replicas. Python names the
/// error after the trace, and the other languages before it.
fn message(failure: &str) -> String {
    let Some((_, trace)) = failure.rsplit_once("Traceback (most recent call last):\n") else {
        return failure.lines().next().unwrap_or(UNREADABLE).to_owned();
    };
    let lines = trace.lines().skip_while(|line| line.starts_with(char::is_whitespace));
    Vec::from_iter(lines.map(str::trim)).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_completed_row_has_the_defaults_of_its_type_and_loses_no_field() {
        let given = br#"{"beds":[{"note":"x","size":"2"}],"old":1}"#;
        let row = completed(given.to_vec(), br#"{"open": true, "beds": [{"size": 2}]}"#).unwrap();
        assert_eq!(row, br#"{"beds":[{"note":"x","size":2}],"old":1,"open":true}"#);
    }

    #[test]
    fn a_time_may_change_its_spelling_but_not_lose_digits() {
        let stored = |given: &str| completed(given.into(), br#""2024-01-02T09:00:00.120Z""#);
        assert!(stored(r#""2024-01-02T10:00:00.120000+01:00""#).is_ok());
        assert!(stored(r#""2024-01-02T09:00:00.120456Z""#).unwrap_err().contains("round it"));
    }

    #[test]
    fn a_reason_has_no_part_of_a_stack_trace() {
        let python = "Traceback (most recent call last):\n  File \"/r/1/a.py\"\nValueError: age\n  too low\n";
        assert_eq!(message(python), "ValueError: age too low");
        assert_eq!(message("panic: age\ngoroutine 17 [running]:\nmain.f(0xc000)"), "panic: age");
    }
}
