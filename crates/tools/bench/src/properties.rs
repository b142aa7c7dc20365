//! Java properties, the format of YCSB's workload files. Source: the documentation of
//! `java.util.Properties::load`. We differ in: spaces at the end of a line do not belong to its value. A `\u`
//! without four hexadecimal digits is a u.

use std::ops::Range;

/// A property without its escapes, with the positions of key and value in the text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Property {
    pub(super) key: String,
    pub(super) key_span: Range<usize>,
    pub(super) value: String,
    pub(super) value_span: Range<usize>,
}

/// Parses a text whose lines end with a newline.
pub(super) fn read(text: &str) -> Vec<Property> {
    let mut left = Left { text, at: 0 };
    let mut properties = Vec::new();
    loop {
        left.pass(|character| is_blank(character) || character == '\n');
        match left.peek() {
            None => return properties,
            Some('#' | '!') => left.pass(|character| character != '\n'),
            Some(_) => properties.push(left.property()),
        }
    }
}

fn is_blank(character: char) -> bool {
    matches!(character, ' ' | '\t' | '\x0c' | '\r')
}

/// The rest of the text.
struct Left<'a> {
    text: &'a str,
    at: usize,
}

impl Left<'_> {
    fn property(&mut self) -> Property {
        let start = self.at;
        let separates = |character: char| is_blank(character) || matches!(character, '=' | ':');
        let (key, end) = self.word(separates);
        let key_span = start..end;
        self.pass(is_blank);
        if matches!(self.peek(), Some('=' | ':')) {
            self.at += 1;
            self.pass(is_blank);
        }
        let start = self.at;
        let (value, end) = self.word(|_| false);
        Property { key, key_span, value, value_span: start..end }
    }

    /// The characters before one for which `ends` is true, or before the end of the line, without spaces at
    /// the end. Also returns their end position.
    fn word(&mut self, ends: impl Fn(char) -> bool) -> (String, usize) {
        let (mut word, mut length, mut end) = (String::new(), 0, self.at);
        while let Some(character) = self.peek().filter(|character| *character != '\n' && !ends(*character)) {
            self.at += character.len_utf8();
            let escaped = if character == '\\' { self.escaped() } else { Some(character) };
            word.extend(escaped);
            if !is_blank(character) {
                (length, end) = (word.len(), self.at);
            }
        }
        word.truncate(length);
        (word, end)
    }

    /// The character after a backslash. `None` if the value continues in the next line.
    fn escaped(&mut self) -> Option<char> {
        let escaped = self.peek()?;
        self.at += escaped.len_utf8();
        match escaped {
            '\n' => {
                self.pass(is_blank);
                None
            }
            't' => Some('\t'),
            'n' => Some('\n'),
            'r' => Some('\r'),
            'f' => Some('\x0c'),
            'u' => Some(self.unicode().unwrap_or('u')),
            other => Some(other),
        }
    }

    fn unicode(&mut self) -> Option<char> {
        let digits = self.text.get(self.at..self.at + 4)?;
        let digits = digits.bytes().all(|digit| digit.is_ascii_hexdigit()).then_some(digits)?;
        let number = u32::from_str_radix(digits, 16).ok()?;
        self.at += 4;
        Some(char::from_u32(number).unwrap_or(char::REPLACEMENT_CHARACTER))
    }

    fn pass(&mut self, passes: impl Fn(char) -> bool) {
        let rest = &self.text[self.at..];
        self.at += rest.find(|character| !passes(character)).unwrap_or(rest.len());
    }

    fn peek(&self) -> Option<char> {
        self.text[self.at..].chars().next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_write_a_property_is_read_as_java_reads_it() {
        for (text, expected) in [
            ("a=1", &[("a", "1")][..]),
            ("  a = 1  \r\nb:2\nc 3\n\n", &[("a", "1"), ("b", "2"), ("c", "3")]),
            ("# a=1\n! b=2\n#\\\nc==3", &[("c", "=3")]),
            ("a=\nb", &[("a", ""), ("b", "")]),
            ("=5", &[("", "5")]),
            ("a=1,\\\n   2,\\\n\t3\nb=4", &[("a", "1,2,3"), ("b", "4")]),
            (r"a\:b\=c\ d = C\:\\tmp\t\u00e9", &[("a:b=c d", "C:\\tmp\té")]),
            (r"a=\users", &[("a", "users")]),
            ("a=b\\", &[("a", "b")]),
            ("é=ä", &[("é", "ä")]),
            ("a=1\\ ", &[("a", "1 ")]),
        ] {
            let read = read(text);
            let read: Vec<_> = read.iter().map(|found| (&found.key[..], &found.value[..])).collect();
            assert_eq!(read, expected, "{text:?}");
        }
    }

    #[test]
    fn a_property_shows_where_it_stands() {
        let text = "#\n  key = a\\tb  \n";
        let property = &read(text)[0];
        assert_eq!(&text[property.key_span.clone()], "key");
        assert_eq!(&text[property.value_span.clone()], "a\\tb");
    }
}
