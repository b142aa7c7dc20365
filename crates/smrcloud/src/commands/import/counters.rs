//! Keeps a later command from overwriting an imported row, with a key that a counter gives out again.
//!
//! A program does not declare which counter numbers which table. To advance each one would make a gap in the
//! numbers of invoices because another table has postal codes as keys. So the operator has to say it.

use smr_rows::read::Numbered;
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
    By(&'a str),
}

impl Numbering<'_> {
    /// The counter that must advance before the commit, with its new number.
    pub(super) fn plan(self, all: &[Count], highest: Option<Numbered>) -> Result<Option<Count>, Trouble> {
        let Numbered { number, line } = highest.unwrap_or(Numbered { number: 0, line: 0 });
        let behind = Vec::from_iter(all.iter().filter(|it| it.number < number));
        match (self, &behind[..]) {
            (Numbering::By(name), _) if all.iter().all(|it| it.name != name) => {
                let help = match all {
                    [] => "it has none; leave out --counter".to_owned(),
                    _ => format!("it has {}", states(all.iter())),
                };
                Err(Trouble::new(format!("the program has no counter or sequence `{name}`")).help(help))
            }
            (Numbering::By(name), _) => {
                Ok(behind.iter().any(|it| it.name == name).then(|| Count { name: name.to_owned(), number }))
            }
            (Numbering::None, _) | (Numbering::Unknown, []) => Ok(None),
            (Numbering::Unknown, [first, others @ ..]) => {
                let name =
                    if others.is_empty() { one_line(&first.name).to_string() } else { "NAME".to_owned() };
                Err(Trouble::new(format!(
                    "the key in line {line} has the number {number}, and a counter or sequence is behind \
                     it: {}. A later command could get that number, and overwrite the row",
                    states(behind.iter().copied())
                ))
                .help(format!(
                    "nothing was imported. Add --counter {} to advance the one that numbers these keys, or \
                     --no-counter if none does",
                    shell::quoted(&name)
                )))
            }
        }
    }
}

fn states<'a>(counters: impl Iterator<Item = &'a Count>) -> String {
    enumeration(&Vec::from_iter(counters.map(|it| format!("`{}` at {}", one_line(&it.name), it.number))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_named_counter_advances_and_one_that_may_be_behind_refuses_the_import() {
        let count = |name: &str, number| Count { name: name.to_owned(), number };
        let all = [count("invoices", 2), count("orders", 5)];
        let plan = |it: Numbering<'_>, number| it.plan(&all, Some(Numbered { number, line: 1 })).ok();
        assert_eq!([2, 3].map(|number| plan(Numbering::Unknown, number)), [Some(None), None]);
        assert_eq!(plan(Numbering::By("orders"), 9), Some(Some(count("orders", 9))));
        assert_eq!([plan(Numbering::By("orders"), 5), plan(Numbering::None, 9)], [Some(None), Some(None)]);
        assert_eq!(plan(Numbering::By("order"), 0), None);
    }
}
