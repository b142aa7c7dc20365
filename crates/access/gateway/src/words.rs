//! Builds a command from words. The content of a word never adds or removes a word.

use smr_builtins::usage::{Part, Usage};
use smr_state::text::write_word;

/// The command that an application reads as these `words`. Where its `usages` say that it takes the rest of
/// the line as it is, quotes would become data, so there are none.
#[must_use]
pub fn command_of(words: &[impl AsRef<[u8]>], usages: &[Usage]) -> Vec<u8> {
    let verb = words.first().map(AsRef::as_ref);
    let usage = usages.iter().find(|usage| Some(usage.verb.as_bytes()) == verb);
    let text = usage.and_then(|usage| usage.parts.iter().position(|part| *part == Part::Text));
    let mut command = Vec::new();
    for (index, word) in words.iter().enumerate() {
        if text.is_some_and(|text| index > text) {
            command.extend(word.as_ref());
        } else {
            write_word(&mut command, word.as_ref());
        }
        command.push(b' ');
    }
    command.pop();
    command
}

/// As [`command_of`], if the command is the same for each application.
pub(crate) fn for_any_application(words: &[String]) -> Option<Vec<u8>> {
    let command = command_of(words, &[]);
    smr_builtins::registry().iter().all(|it| command_of(words, it.usages) == command).then_some(command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_word_is_quoted_unless_the_application_reads_it_as_text() {
        let usages = [Usage { verb: "put", parts: &[Part::Word, Part::Text] }];
        assert_eq!(command_of(&["book", "mon 9", "", "\"x\""], &usages), br#"book "mon 9" "" "\"x\"""#);
        assert_eq!(command_of(&["put", "a b", "c \"d"], &usages), br#"put "a b" c "d"#);
        assert_eq!(command_of(&["put", "a b"], &usages), br#"put "a b""#);
    }

    #[test]
    fn without_the_application_no_text_gets_quotes_that_it_might_store() {
        let command = |words: [&str; 3]| for_any_application(&words.map(str::to_owned));
        assert_eq!(command(["put", "a b", "c"]), Some(br#"put "a b" c"#.to_vec()));
        assert_eq!(command(["book", "a", "b c"]), Some(br#"book a "b c""#.to_vec()));
        assert_eq!(command(["put", "name", "Ann Lee"]), None);
    }
}
