//! The part of `smrcloud status` that puts each promise beside its measurement.

use smr_orchestrator::promises::{Promise, Standing};

/// A table, and then each advice once. Empty for a service without wishes.
pub(super) fn render(promises: &[Promise]) -> Vec<String> {
    let row = |[name, promised, measured, verdict]: [&str; 4]| {
        format!("{name:<19} {promised:<15} {measured:<15} {verdict}")
    };
    let head = || format!("\n{}", row(["promise", "promised", "measured", "verdict"]));
    let mut lines: Vec<String> = (!promises.is_empty()).then(head).into_iter().collect();
    for Promise { name, promised, measured, verdict, note, .. } in promises {
        let measured = measured.map_or_else(|| "-".to_owned(), |amount| amount.to_string());
        let verdict = match verdict {
            Standing::Kept => "kept",
            Standing::Broken => "BROKEN",
            Standing::Unmeasured => "not measured",
        };
        lines.push(row([name, &promised.exact(), &measured, verdict]));
        lines.extend((!note.is_empty()).then(|| format!("    {note}")));
    }
    for advice in promises.iter().filter_map(|promise| Some(format!("\n{}", promise.advice.as_ref()?))) {
        if !lines.contains(&advice) {
            lines.push(advice);
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use smr_orchestrator::promises::{Amount, Remedy};

    use super::*;

    #[test]
    fn promises_with_one_remedy_share_their_advice() {
        let broken = |name: &str| Promise {
            name: name.to_owned(),
            promised: Amount::Flag(true),
            measured: Some(Amount::Flag(false)),
            verdict: Standing::Broken,
            note: String::new(),
            remedy: Some(Remedy::RestoreReplicas),
            advice: Some("Start it.".to_owned()),
        };
        assert_eq!(
            render(&[broken("survives_zone"), broken("survives_bit_flips")])[1..],
            [
                "survives_zone       yes             no              BROKEN",
                "survives_bit_flips  yes             no              BROKEN",
                "\nStart it."
            ]
        );
        assert!(render(&[]).is_empty());
    }
}
