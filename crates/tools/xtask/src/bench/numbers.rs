//! Figures as tables and plots show them.

/// A figure with about three digits. Empty if it is unknown.
pub(super) fn number(value: impl Into<Option<f64>>) -> String {
    match value.into().filter(|value| value.is_finite()) {
        None => String::new(),
        Some(value @ ..1.0) => format!("{value:.3}"),
        Some(value @ ..10.0) => format!("{value:.2}"),
        Some(value @ ..100.0) => format!("{value:.1}"),
        Some(value) => whole(value),
    }
}

/// A whole number with commas between thousands.
pub(super) fn whole(value: impl Into<f64>) -> String {
    let mut digits = format!("{:.0}", value.into());
    (1..digits.len()).rev().skip(2).step_by(3).for_each(|place| digits.insert(place, ','));
    digits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_rounded_and_grouped() {
        let shown = [0.0421, 2.5, 31.26, 999.0, 999.9, 1_234_567.0, f64::NAN].map(number);
        assert_eq!(shown, ["0.042", "2.50", "31.3", "999", "1,000", "1,234,567", ""]);
    }
}
