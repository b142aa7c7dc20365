//! The page of metrics. Name, type, labels and help come from the calls of `Exposition` in the code.

use smr_replica::vitals::RiskKind;

use super::markdown::{code_list, table};
use super::source::{Source, doc_before, literal, tails, until};
use super::template::{self, Facts};
use crate::process::Trouble;

/// The modules that define the metrics of each component.
const COMPONENTS: [(&str, &[&str]); 5] = [
    ("replica", &["node::admin::monitoring::replica", "node::metrics"]),
    ("supervisor", &["orchestrator::supervisor::monitor", "orchestrator::supervisor::promises"]),
    ("offer", &["offer::fleet::metrics"]),
    ("operator", &["operator::monitor"]),
    ("process", &["node::admin::monitoring::process"]),
];

/// The methods of `Exposition` that begin a metric.
const TYPES: [&str; 3] = ["gauge", "counter", "histogram"];

pub(super) fn page() -> Result<String, Trouble> {
    let mut facts = Facts::new();
    for (component, modules) in COMPONENTS {
        let mut rows = Vec::new();
        for module in modules {
            rows.extend(metrics(&Source::of(module)?)?);
        }
        rows.sort_by_key(|[name, ..]| name.replace('`', ""));
        facts.insert(component.to_owned(), table(["metric", "type", "labels", "meaning"], rows));
    }
    facts.extend(RiskKind::ALL.iter().map(|risk| (format!("risk {risk}"), format!("`{risk}`"))));
    template::page("metrics", &facts)
}

/// A row for each name of a metric in the file.
fn metrics(source: &Source) -> Result<Vec<[String; 4]>, Trouble> {
    let (tokens, mut rows) = (source.tokens(), Vec::new());
    for (at, token) in tokens.iter().enumerate() {
        if let Some(name) = literal(token).filter(|text| is_name(text)) {
            let lacks = || source.lacks(format!("a type and a help for {name}, in a form that xtask knows"));
            let [kind, labels, help] = metric(&tokens, at).ok_or_else(lacks)?;
            rows.push([format!("`{name}`"), kind, labels, help]);
        }
    }
    Ok(rows)
}

fn is_name(text: &str) -> bool {
    text.starts_with("smrcloud_") || text.starts_with("process_")
}

/// Type, labels and help of the metric whose name is the token `at`.
fn metric(tokens: &[&str], at: usize) -> Option<[String; 3]> {
    let is_call = |tail: &&[&str]| matches!(tail, [".", kind, "(", ..] if TYPES.contains(kind));
    let call = match tokens[..at] {
        // An entry of the macro `counters!`.
        [.., ":"] => return Some(["counter".to_owned(), String::new(), doc_before(&tokens[..at - 2])]),
        [.., ".", kind, "("] if TYPES.contains(&kind) => &tokens[at - 3..],
        // A call of a closure, which begins the metric.
        [.., closure, "("] if closure.starts_with(char::is_lowercase) => {
            tails(last(&tokens[..at], &["let", "mut", closure, "="])?).find(is_call)?
        }
        // A row of a table, over which a loop follows.
        _ => tails(&tokens[at..]).find(is_call)?,
    };
    let of_variable = || literal(last(&tokens[..at], &["let", "help", "="])?.first()?);
    let help = literal(tokens[at + 2]).or_else(|| literal(call[5])).or_else(of_variable)?;
    let values = tails(&call[1..]).take_while(|tail| !is_call(tail));
    Some([call[1].to_owned(), code_list(values.flat_map(labels)), help.to_owned()])
}

/// The tokens after the last occurrence of `pattern`.
fn last<'t, 's>(tokens: &'t [&'s str], pattern: &[&str]) -> Option<&'t [&'s str]> {
    let at = tokens.windows(pattern.len()).rposition(|window| window == pattern)?;
    Some(&tokens[at + pattern.len()..])
}

/// The names of labels, if `tokens` begin with a call that adds values.
fn labels<'s>(tokens: &[&'s str]) -> Vec<&'s str> {
    match tokens {
        [".", "value" | "state" | "distribution", "(", arguments @ ..] => {
            until(arguments, &[","]).iter().copied().filter_map(literal).collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::PathBuf;

    use super::*;
    use crate::process::read;
    use crate::reference::source::files;
    use crate::root;

    #[test]
    fn a_metric_is_read_from_a_call_a_closure_and_a_table() {
        let text = r#"
            let help = "A.";
            page.counter("smrcloud_a", help).state("phase", &PHASES, &phase);
            let mut each = |name, help| page.gauge(name, help).value(&[("stream", a), ("consumer", b)], 1);
            each("smrcloud_b", "B.");
            for (name, help) in [("smrcloud_c", "C.")] { page.histogram(name, help).is(1); }"#;
        let rows = metrics(&Source { path: PathBuf::new(), text: text.to_owned() }).unwrap();
        assert_eq!(
            Vec::from_iter(rows.iter().map(|row| row.join(" "))),
            [
                "`smrcloud_a` counter `phase` A.",
                "`smrcloud_b` gauge `stream`, `consumer` B.",
                "`smrcloud_c` histogram  C."
            ]
        );
    }

    #[test]
    fn the_page_has_each_metric_that_the_code_or_a_guide_names() {
        let (page, mut names) = (page().unwrap(), BTreeSet::new());
        let code = files(&root().join("crates"), ".rs").into_iter().map(|file| Source::at(file).unwrap());
        for source in code.filter(|source| source.text.contains("Exposition")) {
            let literals = source.tokens().into_iter().filter_map(literal);
            names.extend(literals.filter(|text| is_name(text)).map(str::to_owned));
        }
        for guide in
            ["operating", "offer"].iter().flat_map(|part| files(&root().join("docs").join(part), ".md"))
        {
            names.extend(read(guide).unwrap().split('`').filter(|text| is_name(text)).map(str::to_owned));
        }
        names.retain(|name| name.chars().all(|c| c.is_ascii_lowercase() || c == '_') && !name.ends_with('_'));
        assert!(names.len() > 80, "the check looks in the wrong place");
        names.retain(|name| !page.contains(&format!("| `{name}` |")));
        assert!(names.is_empty(), "{names:?}");
    }
}
