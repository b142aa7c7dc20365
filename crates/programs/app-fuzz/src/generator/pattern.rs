//! Generates a text that matches a regular expression.

use fastrand::Rng;
use regex_syntax::hir::{Class, Hir, HirKind};

/// Most parts of an expression that are visited. Nested repetitions multiply.
const PARTS_MAX: u32 = 1000;

pub(super) fn matching(pattern: &Hir, rng: &mut Rng) -> String {
    let (mut text, mut open) = (String::new(), vec![pattern]);
    for _ in 0..PARTS_MAX {
        let Some(part) = open.pop() else { break };
        match part.kind() {
            HirKind::Literal(literal) => text += &String::from_utf8_lossy(&literal.0),
            HirKind::Class(Class::Unicode(class)) => {
                let has = |c: &char| {
                    class.iter().take_while(|range| range.start() <= *c).any(|range| *c <= range.end())
                };
                let plain =
                    rng.choice("abAB12".chars().filter(has).collect::<Vec<_>>()).filter(|_| rng.u8(..16) > 0);
                text.extend(
                    plain.or_else(|| rng.choice(class.ranges()).map(|it| rng.char(it.start()..=it.end()))),
                );
            }
            HirKind::Repetition(repetition) => {
                let count =
                    repetition.min.saturating_add(rng.u32(..3)).min(repetition.max.unwrap_or(u32::MAX));
                open.extend((0..count.min(PARTS_MAX)).map(|_| &*repetition.sub));
            }
            HirKind::Capture(capture) => open.push(&capture.sub),
            HirKind::Concat(parts) => open.extend(parts.iter().rev()),
            HirKind::Alternation(choices) => open.extend(rng.choice(choices)),
            HirKind::Empty | HirKind::Look(_) | HirKind::Class(Class::Bytes(_)) => {}
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_follows_its_pattern_and_stays_short() {
        let text = |pattern| matching(&regex_syntax::parse(pattern).unwrap(), &mut Rng::with_seed(1));
        assert!(text("^(DE|FR)-[0-9]{4}$").split_once('-').is_some_and(|(land, number)| {
            ["DE", "FR"].contains(&land) && number.len() == 4 && number.parse::<u16>().is_ok()
        }));
        assert!(text("((a{999}){999}){999}").len() < 1000);
    }
}
