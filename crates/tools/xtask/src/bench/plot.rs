//! Draws groups of horizontal bars as SVG. Each bar has its label and its value, so no legend is needed.

use std::fmt;

use super::numbers::number;

const WIDTH: usize = 720;
const LINE: usize = 18;
const GAP: usize = 12;
const TOP: usize = 44;
const BAR_LEFT: f64 = 250.0;
const BAR_MAX: f64 = 400.0;

/// From the palette of Okabe and Ito, which suits colour-blind readers.
const COLOURS: [&str; 5] = ["#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9"];

pub(super) struct Plot {
    pub(super) title: &'static str,
    groups: Vec<(String, Vec<Bar>)>,
}

pub(super) struct Bar {
    pub(super) label: String,
    pub(super) value: f64,
}

impl Plot {
    pub(super) fn new(title: &'static str) -> Plot {
        Plot { title, groups: Vec::new() }
    }

    pub(super) fn add(&mut self, group: String, bar: Bar) {
        match self.groups.iter_mut().find(|(name, _)| *name == group) {
            Some((_, bars)) => bars.push(bar),
            None => self.groups.push((group, vec![bar])),
        }
    }
}

impl fmt::Display for Plot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let values = || self.groups.iter().flat_map(|(_, bars)| bars).map(|bar| bar.value);
        let largest = values().fold(f64::MIN_POSITIVE, f64::max);
        let height = TOP + values().count() * LINE + self.groups.len() * GAP;
        write!(f, r#"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" "#)?;
        writeln!(f, r#"viewBox="0 0 {WIDTH} {height}" font-family="sans-serif" font-size="12">"#)?;
        writeln!(f, r#"<rect width="100%" height="100%" fill="white"/>"#)?;
        writeln!(f, r#"<text x="12" y="24" font-size="15">{}</text>"#, self.title)?;
        let mut top = TOP;
        for (group, bars) in &self.groups {
            writeln!(f, r#"<text x="12" y="{}" font-weight="bold">{group}</text>"#, top + 12)?;
            for (Bar { label, value }, colour) in bars.iter().zip(COLOURS.iter().cycle()) {
                let (width, y) = (value / largest * BAR_MAX, top + 12);
                writeln!(f, r#"<text x="{}" y="{y}" text-anchor="end">{label}</text>"#, BAR_LEFT - 6.0)?;
                writeln!(f, r#"<path d="M{BAR_LEFT} {top}h{width:.1}v15H{BAR_LEFT}z" fill="{colour}"/>"#)?;
                writeln!(f, r#"<text x="{:.1}" y="{y}">{}</text>"#, BAR_LEFT + width + 6.0, number(*value))?;
                top += LINE;
            }
            top += GAP;
        }
        writeln!(f, "</svg>")
    }
}
