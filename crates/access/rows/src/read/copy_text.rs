//! The text format of PostgreSQL's `COPY`, which MySQL's `INTO OUTFILE` resembles.

use super::options::Error;
use super::record::{Record, Written};
use super::text::{LINE_BYTES_MAX, Text};

pub(super) const NULL: &str = "\\N";

const END: &str = "\\.";

pub(super) fn record(text: &mut Text<'_>, separator: u8, null: &str) -> Result<Option<Record>, Error> {
    let Some((line, raw)) = joined(text)? else { return Ok(None) };
    if raw == END {
        return match text.line()? {
            None => Ok(None),
            Some(_) => Err(Error::new(
                format!("line {line} ends the data of COPY, but more lines follow"),
                format!("--last-line {line} leaves them out"),
            )),
        };
    }
    let mut record = Record { line, ..Record::default() };
    let mut is_escaped = false;
    let ends_cell = |char: char| {
        let is_literal = std::mem::replace(&mut is_escaped, false);
        is_escaped = !is_literal && char == '\\';
        !is_literal && char == char::from(separator)
    };
    for cell in raw.split(ends_cell) {
        let value = if cell == null { Some(String::new()) } else { unescaped(cell.as_bytes()) };
        record.cells.push(value.ok_or_else(|| {
            let why = format!("line {line}: the escapes in cell {} give no UTF-8", record.written.len() + 1);
            Error::new(why, "export it again with ENCODING 'UTF8'")
        })?);
        record.written.push(if cell == null { Written::Null } else { Written::Escaped });
    }
    Ok(Some(record))
}

/// The next line without its end. An end after a backslash is data, and the line continues.
fn joined(text: &mut Text<'_>) -> Result<Option<(u64, String)>, Error> {
    let (mut first, mut raw) = (None, String::new());
    while raw.len() <= LINE_BYTES_MAX
        && let Some((number, line)) = text.line()?
    {
        let (first, content) = (*first.get_or_insert(number), line.trim_end_matches(['\r', '\n']));
        if content.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 0 {
            return Ok(Some((first, raw + content)));
        }
        raw.push_str(line);
    }
    first.map_or(Ok(None), |line| {
        Err(Error::new(
            format!("line {line} ends with a backslash, and its row has no end"),
            "export it again",
        ))
    })
}

fn unescaped(mut rest: &[u8]) -> Option<String> {
    let mut bytes = Vec::with_capacity(rest.len());
    while let Some(byte) = rest.split_off_first() {
        bytes.push(match (byte, rest) {
            (b'\\', [b'0'..=b'7', ..]) => code(&mut rest, 8, 3),
            (b'\\', [b'x', digit, ..]) if digit.is_ascii_hexdigit() => {
                rest = &rest[1..];
                code(&mut rest, 16, 2)
            }
            (b'\\', _) => match rest.split_off_first()? {
                b'b' => 8,
                b'f' => 12,
                b'n' => b'\n',
                b'r' => b'\r',
                b't' => b'\t',
                b'v' => 11,
                other => *other,
            },
            (other, _) => *other,
        });
    }
    String::from_utf8(bytes).ok()
}

fn code(rest: &mut &[u8], radix: u32, digits_max: usize) -> u8 {
    let digits = rest.iter().take(digits_max).map_while(|digit| char::from(*digit).to_digit(radix));
    let (count, value) = digits.fold((0, 0), |(count, value), digit| (count + 1, value * radix + digit));
    *rest = &rest[count..];
    value.to_le_bytes()[0]
}
