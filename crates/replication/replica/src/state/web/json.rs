//! JSON in tokens and key sets (RFC 8259), without repeated fields, lone surrogates and deep nesting.
//!
//! The verdict on a token is replicated behaviour. A library's would depend on its version, and on the
//! features that the customer's program enables.

use std::collections::BTreeMap;

const DEPTH_MAX: usize = 16;

/// An object, with the text of each field as it was written.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Object(BTreeMap<String, (Value, String)>);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Value {
    Text(String),
    List(Vec<Value>),
    Object(Object),
    /// A number, `true`, `false` or `null`.
    Literal(String),
}

impl Object {
    pub(super) fn parse(bytes: &[u8]) -> Option<Object> {
        let mut reader = Reader(str::from_utf8(bytes).ok()?);
        let Value::Object(object) = reader.value(0)? else { return None };
        reader.rest().is_empty().then_some(object)
    }

    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        self.0.get(name).map(|(value, _)| value)
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.text()
    }

    /// The text of an object that has only these fields.
    pub(super) fn only<'a>(&self, names: impl IntoIterator<Item = &'a String>) -> String {
        let fields = names.into_iter().filter_map(|name| self.0.get(name)).map(|(_, field)| field.as_str());
        format!("{{{}}}", fields.collect::<Vec<_>>().join(","))
    }
}

impl Value {
    pub(super) fn text(&self) -> Option<&str> {
        if let Value::Text(text) = self { Some(text) } else { None }
    }

    pub(super) fn object(&self) -> Option<&Object> {
        if let Value::Object(object) = self { Some(object) } else { None }
    }

    /// The whole part of a number without sign and exponent.
    pub(super) fn whole(&self) -> Option<u64> {
        let Value::Literal(number) = self else { return None };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
        whole.parse().ok().filter(|_| is_digits(fraction))
    }
}

struct Reader<'a>(&'a str);

impl<'a> Reader<'a> {
    fn rest(&mut self) -> &'a str {
        self.0 = self.0.trim_start_matches([' ', '\t', '\n', '\r']);
        self.0
    }

    fn skip(&mut self, mark: char) -> Option<()> {
        self.0 = self.rest().strip_prefix(mark)?;
        Some(())
    }

    fn value(&mut self, depth: usize) -> Option<Value> {
        match self.rest().chars().next().filter(|_| depth <= DEPTH_MAX)? {
            '"' => self.string().map(Value::Text),
            '[' => {
                let mut list = Vec::new();
                self.items(['[', ']'], |reader| reader.value(depth + 1).map(|item| list.push(item)))?;
                Some(Value::List(list))
            }
            '{' => {
                let mut object = Object::default();
                self.items(['{', '}'], |reader| reader.field(&mut object, depth + 1))?;
                Some(Value::Object(object))
            }
            _ => self.literal().map(|literal| Value::Literal(literal.to_owned())),
        }
    }

    fn items(
        &mut self,
        [open, close]: [char; 2],
        mut item: impl FnMut(&mut Self) -> Option<()>,
    ) -> Option<()> {
        self.skip(open)?;
        if !self.rest().starts_with(close) {
            item(self)?;
            while self.skip(',').is_some() {
                item(self)?;
            }
        }
        self.skip(close)
    }

    fn field(&mut self, object: &mut Object, depth: usize) -> Option<()> {
        let (start, name) = (self.rest(), self.string()?);
        self.skip(':')?;
        let value = self.value(depth)?;
        let text = start[..start.len() - self.0.len()].to_owned();
        object.0.insert(name, (value, text)).is_none().then_some(())
    }

    fn string(&mut self) -> Option<String> {
        self.skip('"')?;
        let (mut rest, mut units) = (self.0.chars(), Vec::new());
        loop {
            match rest.next()? {
                '"' => break,
                '\\' => units.push(escaped(&mut rest)?),
                ..' ' => return None,
                plain => units.extend_from_slice(plain.encode_utf16(&mut [0; 2])),
            }
        }
        self.0 = rest.as_str();
        String::from_utf16(&units).ok()
    }

    fn literal(&mut self) -> Option<&'a str> {
        let end = self.0.find(|it: char| !it.is_ascii_alphanumeric() && !"+-.".contains(it))?;
        let literal;
        (literal, self.0) = self.0.split_at(end);
        (["true", "false", "null"].contains(&literal) || is_number(literal)).then_some(literal)
    }
}

/// The UTF-16 unit that follows a backslash.
fn escaped(rest: &mut impl Iterator<Item = char>) -> Option<u16> {
    let unit = match rest.next()? {
        'u' => (0..4).try_fold(0, |unit, _| Some(unit * 16 + rest.next()?.to_digit(16)?))?,
        same @ ('"' | '\\' | '/') => same.into(),
        'b' => 8,
        't' => 9,
        'n' => 10,
        'f' => 12,
        'r' => 13,
        _ => return None,
    };
    unit.try_into().ok()
}

fn is_number(text: &str) -> bool {
    let text = text.strip_prefix('-').unwrap_or(text);
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
    let exponent = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
    [whole, fraction, exponent].into_iter().all(is_digits) && (whole == "0" || !whole.starts_with('0'))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
