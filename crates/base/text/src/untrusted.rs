//! Makes text from other programs safe to print, such as stored values, hints of contacts, and panic messages
//! of applications. A terminal executes escape sequences, and a second line of such a text could imitate this
//! program.

use std::borrow::Cow;

use unicode_properties::{GeneralCategory, UnicodeGeneralCategory};

const LINE_CHARS_MAX: usize = 600;

/// Escapes characters that control a terminal, or that reorder or hide other text. Newlines stay. The escapes
/// are those of JSON, so a JSON document stays valid.
#[must_use]
pub fn for_terminal(text: &str) -> Cow<'_, str> {
    if !text.contains(is_control) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 64);
    for character in text.chars() {
        match character {
            '\t' => shown.push_str("\\t"),
            '\r' => shown.push_str("\\r"),
            _ if is_control(character) => {
                let mut units = [0; 2];
                shown.extend(character.encode_utf16(&mut units).iter().map(|unit| format!("\\u{unit:04x}")));
            }
            _ => shown.push(character),
        }
    }
    Cow::Owned(shown)
}

/// Shortens `text` to one line that is safe on a terminal.
#[must_use]
pub fn one_line(text: &str) -> String {
    let words = text.split_whitespace().take(LINE_CHARS_MAX).collect::<Vec<_>>().join(" ");
    let mut line = for_terminal(&words).into_owned();
    if let Some((end, _)) = line.char_indices().nth(LINE_CHARS_MAX) {
        line.truncate(end);
        line.push_str("...");
    }
    line
}

/// Whether a character has an effect instead of a shape.
fn is_control(character: char) -> bool {
    match character {
        // Persian, Indian languages and emoji need the two joiners.
        '\n' | '\u{200c}' | '\u{200d}' => false,
        _ => matches!(
            character.general_category(),
            GeneralCategory::Control
                | GeneralCategory::Format
                | GeneralCategory::LineSeparator
                | GeneralCategory::ParagraphSeparator
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_that_control_reorder_or_hide_are_escaped_and_letters_stay() {
        for (text, shown) in [
            ("a\u{1b}]0;x\u{7}\t\r\n", r"a\u001b]0;x\u0007\t\r".to_owned() + "\n"),
            ("\u{7f}\u{9b}2J", r"\u007f\u009b2J".to_owned()),
            ("\u{202e}\u{2066}\u{feff}\u{2028}", r"\u202e\u2066\ufeff\u2028".to_owned()),
            ("\u{e0041}", r"\udb40\udc41".to_owned()),
        ] {
            assert_eq!(for_terminal(text), shown, "{text:?}");
        }
        for text in ["Müller, Zoë\n", "e\u{301}", "می\u{200c}خواهم", "👩\u{200d}⚕️", "日本"]
        {
            assert!(matches!(for_terminal(text), Cow::Borrowed(same) if same == text), "{text:?}");
        }
    }

    #[test]
    fn a_text_in_a_sentence_is_one_short_line_however_often_it_is_shortened() {
        assert_eq!(one_line(" left: 1\n right:\t2\u{2028}error: none "), "left: 1 right: 2 error: none");
        for long in ["x".repeat(5000), "\u{1b}".repeat(5000), "a b\n".repeat(5000)] {
            let line = one_line(&long);
            assert!(line.chars().count() == LINE_CHARS_MAX + 3 && line.ends_with("..."), "{line}");
            assert_eq!(one_line(&line), line);
        }
    }
}
