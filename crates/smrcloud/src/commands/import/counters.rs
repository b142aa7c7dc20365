//! Keeps a later command from overwriting an imported row, with a key that a counter gives out again.
//!
//! A program does not declare which counter numbers which table. To advance each one would make a gap in the
//! numbers of invoices because another table has postal codes as keys. So the operator has to say it.

use std::str::FromStr;

use smr_rows::read::{COUNT_MAX, Numbered};
use smr_state::import::Count;
use smr_text::shell;
use smr_text::untrusted::one_line;
use smr_text::words::enumeration;

use crate::output::Trouble;

/// The counter or sequence from which the program makes the keys of the table.
#[derive(Clone, Copy)]
pub(super) enum Numbering<'a> {
    Unknown,
    None,
    By(&'a Named),
}

/// The value of `--counter`.
#[derive(Clone)]
pub(super) struct Named {
    name: String,
    /// The last number that the old system gave out.
    last: Option<u64>,
}

impl Numbering<'_> {
    /// The counter that must advance before the commit, with its new number.
    pub(super) fn plan(self, all: &[Count], highest: Option<Numbered>) -> Result<Option<Count>, Trouble> {
        match (self, highest) {
            (Numbering::By(named), _) => named.plan(all, highest),
            (Numbering::Unknown, Some(highest)) => refuse_if_behind(all, highest).map(|()| None),
            _ => Ok(None),
        }
    }
}

impl Named {
    fn plan(&self, all: &[Count], highest: Option<Numbered>) -> Result<Option<Count>, Trouble> {
        let Named { name, last } = self;
        let Some(counter) = all.iter().find(|it| it.name == *name) else {
            let help = if all.is_empty() { "none".to_owned() } else { states(all) };
            return Err(Trouble::new(format!("the program has no counter or sequence `{name}`"))
                .help(format!("it has {help}")));
        };
        let number = match (highest, last) {
            (Some(Numbered { number, has_others: false, .. }), _) => number.max(last.unwrap_or(0)),
            (Some(Numbered { number, line, .. }), None) if number > counter.number => {
                return Err(Trouble::new(format!("the key in line {line} has several numbers")).help(
                    format!(
                        "nothing was imported. State the last number that was given out: --counter {}",
                        shell::quoted(&format!("{name}=NUMBER"))
                    ),
                ));
            }
            _ => last.unwrap_or(0),
        };
        Ok((number > counter.number).then(|| Count { name: name.clone(), number }))
    }
}

impl FromStr for Named {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Named, &'static str> {
        let Some((name, last)) = text.rsplit_once('=') else {
            return Ok(Named { name: text.to_owned(), last: None });
        };
        let last = last.trim().parse().ok().filter(|last| *last <= COUNT_MAX);
        Ok(Named { name: name.to_owned(), last: Some(last.ok_or("say a number below 2^53 after `=`")?) })
    }
}

fn refuse_if_behind(all: &[Count], Numbered { number, line, .. }: Numbered) -> Result<(), Trouble> {
    let behind = Vec::from_iter(all.iter().filter(|it| it.number < number).cloned());
    let name = match &behind[..] {
        [] => return Ok(()),
        [only] => shell::quoted(&one_line(&only.name)).to_string(),
        _ => "NAME".to_owned(),
    };
    Err(Trouble::new(format!(
        "the key in line {line} has the number {number}, and a counter or sequence is behind it: {}. A later \
         command could get that number, and overwrite the row",
        states(&behind)
    ))
    .help(format!(
        "nothing was imported. Add --counter {name} to advance the one that numbers these keys, or \
         --no-counter if none does"
    )))
}

fn states(counters: &[Count]) -> String {
    enumeration(&Vec::from_iter(
        counters.iter().map(|it| format!("`{}` at {}", one_line(&it.name), it.number)),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_named_counter_advances_and_one_that_may_be_behind_refuses_the_import() {
        let count = |name: &str, number| Count { name: name.to_owned(), number };
        let all = [count("invoices", 2), count("orders", 5)];
        for (flag, number, has_others, expected) in [
            (None, 2, false, Ok(None)),
            (None, 3, false, Err(())),
            (Some("orders"), 5, false, Ok(None)),
            (Some("orders"), 9, false, Ok(Some(9))),
            (Some("orders=7"), 9, false, Ok(Some(9))),
            (Some("orders"), 2024, true, Err(())),
            (Some("orders=17"), 2024, true, Ok(Some(17))),
            (Some("order"), 0, false, Err(())),
        ] {
            let named = flag.map(|flag| flag.parse().unwrap());
            let numbering = named.as_ref().map_or(Numbering::Unknown, Numbering::By);
            let planned = numbering.plan(&all, Some(Numbered { number, line: 1, has_others }));
            assert_eq!(planned.map(|it| it.map(|it| it.number)).map_err(drop), expected, "{flag:?} {number}");
        }
    }
}
