//! Reads the part of YAML that the files of this repository use: blocks, texts after `>-` and `|`, and values
//! in one line. No crate of the workspace needs a parser of YAML, and this one reads no foreign input.

use std::collections::VecDeque;

use serde_json::{Map, Value};

use crate::process::Trouble;

/// The lines that are still to be read, each with its indent.
type Lines<'a> = VecDeque<(usize, &'a str)>;

/// `file` is for errors.
pub(super) fn document(file: &str, text: &str) -> Result<Value, Trouble> {
    parse(text).map_err(|line| Trouble::Lacks {
        place: file.to_owned(),
        expected: format!("simple YAML at `{line}`"),
    })
}

/// The error is the line that cannot be read.
fn parse(text: &str) -> Result<Value, &str> {
    let lines = text.lines().map(|line| (line.len() - line.trim_start().len(), line.trim()));
    let mut lines = Lines::from_iter(lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')));
    let value = block(&mut lines)?;
    lines.front().map_or(Ok(value), |(_, line)| Err(*line))
}

fn block<'a>(lines: &mut Lines<'a>) -> Result<Value, &'a str> {
    let (indent, first) = *lines.front().ok_or("the end")?;
    if first.starts_with("- ") {
        let mut items = Vec::new();
        while let Some((_, line)) = lines.pop_front_if(|(at, line)| *at == indent && line.starts_with("- ")) {
            lines.push_front((indent + 2, &line[2..]));
            items.push(block(lines)?);
        }
        return Ok(items.into());
    }
    if pair(first).is_none() {
        lines.pop_front();
        return inline(first).ok_or(first);
    }
    let mut members = Map::new();
    while let Some((_, line)) = lines.pop_front_if(|(at, _)| *at == indent) {
        let (key, rest) = pair(line).ok_or(line)?;
        let value = match rest {
            "" => block(lines)?,
            ">-" | "|" => {
                let deeper = std::iter::from_fn(|| lines.pop_front_if(|(at, _)| *at > indent));
                Vec::from_iter(deeper.map(|(_, line)| line)).join(if rest == "|" { "\n" } else { " " }).into()
            }
            _ => inline(rest).ok_or(line)?,
        };
        members.insert(key.to_owned(), value);
    }
    Ok(members.into())
}

/// The key at the start of `text`, and the rest.
fn pair(text: &str) -> Option<(&str, &str)> {
    let (key, rest) = text.split_once(':').filter(|_| !text.starts_with(['{', '[']))?;
    (rest.is_empty() || rest.starts_with(' ') || key.ends_with('"'))
        .then(|| (key.trim_matches('"'), rest.trim()))
}

fn inline(text: &str) -> Option<Value> {
    if !text.starts_with(['{', '[', '"', '\'']) {
        return Some(plain(text));
    }
    flow(text).filter(|(_, rest)| rest.is_empty()).map(|(value, _)| value)
}

/// The value at the start of `text`, and what follows its comma.
fn flow(text: &str) -> Option<(Value, &str)> {
    let (value, rest) = if let Some(mut rest) = text.strip_prefix('{').map(str::trim_start) {
        let mut members = Map::new();
        while !rest.starts_with('}') {
            let (key, after) = pair(rest)?;
            let (value, after) = flow(after)?;
            members.insert(key.to_owned(), value);
            rest = after;
        }
        (members.into(), &rest[1..])
    } else if let Some(mut rest) = text.strip_prefix('[').map(str::trim_start) {
        let mut items = Vec::new();
        while !rest.starts_with(']') {
            let (item, after) = flow(rest)?;
            items.push(item);
            rest = after;
        }
        (items.into(), &rest[1..])
    } else if text.starts_with('"') {
        let mut strings = serde_json::Deserializer::from_str(text).into_iter::<Value>();
        (strings.next()?.ok()?, &text[strings.byte_offset()..])
    } else if let Some(quoted) = text.strip_prefix('\'') {
        quoted.split_once('\'').map(|(text, rest)| (Value::from(text), rest))?
    } else {
        let (word, rest) = text.split_at(text.find([',', ']', '}']).filter(|end| *end > 0)?);
        (plain(word.trim()), rest)
    };
    Some((value, rest.trim_start().trim_start_matches(',').trim_start()))
}

fn plain(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| text.into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn blocks_texts_and_values_in_one_line_are_read_and_other_yaml_is_refused() {
        let text = "a:\n  - b: 3.1.0\n    \"200\": { c: [d e, \"f, g\"], h: 1 }\n  - {\"i\":true}\nj: >-\n  k\n  l: m\n";
        let first = json!({ "b": "3.1.0", "200": { "c": ["d e", "f, g"], "h": 1 } });
        assert_eq!(parse(text), Ok(json!({ "a": [first, { "i": true }], "j": "k l: m" })));
        assert_eq!(parse("a: [b,\n  c]"), Err("a: [b,"));
        assert_eq!(parse("a: b\n  c"), Err("c"));
    }
}
