//! Metrics in Prometheus' text format, version 0.0.4. It is a line for each value, and all values here are
//! read when the page is asked for, so a library with a registry of its own would only add copies.
//! <https://prometheus.io/docs/instrumenting/exposition_formats/>

use std::fmt::{Display, Write};

/// A page of metrics.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Exposition {
    text: String,
    /// Labels of all values, as they stand between the braces.
    labels: String,
}

impl Exposition {
    /// The media type of a page.
    pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

    /// An empty page. All values get these `labels`.
    #[must_use]
    pub fn new(labels: &[(&str, &str)]) -> Exposition {
        let mut page = Exposition::default();
        labels.iter().for_each(|(name, value)| push_label(&mut page.labels, name, value));
        page
    }

    /// Begins a metric that may rise and fall.
    pub fn gauge(&mut self, name: &'static str, help: &str) -> Metric<'_> {
        self.metric(name, help, "gauge")
    }

    /// Begins a metric that only rises while the process runs.
    pub fn counter(&mut self, name: &'static str, help: &str) -> Metric<'_> {
        self.metric(name, help, "counter")
    }

    /// Begins a histogram. Its values are added by [`Metric::distribution`].
    pub(super) fn histogram(&mut self, name: &'static str, help: &str) -> Metric<'_> {
        self.metric(name, help, "histogram")
    }

    /// Adds the metrics of another page, which may have other labels.
    #[must_use]
    pub fn with(mut self, other: &Exposition) -> Exposition {
        self.text.push_str(&other.text);
        self
    }

    fn metric(&mut self, name: &'static str, help: &str, kind: &str) -> Metric<'_> {
        let help = help.replace('\\', r"\\").replace('\n', r"\n");
        push(&mut self.text, format_args!("# HELP {name} {help}\n# TYPE {name} {kind}\n"));
        Metric { page: self, name }
    }

    /// The page as Prometheus reads it.
    #[must_use]
    pub fn into_text(self) -> String {
        self.text
    }
}

/// A metric of a page, to which values are added.
#[derive(Debug)]
pub struct Metric<'a> {
    page: &'a mut Exposition,
    name: &'static str,
}

impl Metric<'_> {
    /// Adds the only value.
    pub fn is(mut self, value: impl Display) {
        self.value(&[], value);
    }

    /// Adds the value for these labels.
    pub fn value(&mut self, labels: &[(&str, &dyn Display)], value: impl Display) {
        self.line("", labels, value);
    }

    /// Adds the histogram for one label: the count of each bucket, the bounds of all buckets but the last,
    /// and the sum of the observations.
    pub(super) fn distribution(
        &mut self,
        label: (&str, &dyn Display),
        counts: &[u64],
        bounds: &[f64],
        sum: f64,
    ) {
        let mut below = 0;
        for (index, count) in counts.iter().enumerate() {
            below += count;
            let bound = bounds.get(index).map_or("+Inf".to_owned(), f64::to_string);
            self.line("_bucket", &[label, ("le", &bound)], below);
        }
        self.line("_sum", &[label], sum);
        self.line("_count", &[label], below);
    }

    fn line(&mut self, suffix: &str, labels: &[(&str, &dyn Display)], value: impl Display) {
        let mut all = self.page.labels.clone();
        labels.iter().for_each(|(name, value)| push_label(&mut all, name, value));
        let labels = if all.is_empty() { all } else { format!("{{{all}}}") };
        push(&mut self.page.text, format_args!("{}{suffix}{labels} {value}\n", self.name));
    }

    /// Adds 1 for the state that holds, and 0 for each other one.
    pub fn state<T: PartialEq + Display>(&mut self, label: &str, states: &[T], holds: &T) {
        states.iter().for_each(|state| self.value(&[(label, state)], u8::from(state == holds)));
    }
}

fn push_label(labels: &mut String, name: &str, value: &(impl Display + ?Sized)) {
    let comma = if labels.is_empty() { "" } else { "," };
    let value = value.to_string().replace('\\', r"\\").replace('"', r#"\""#).replace('\n', r"\n");
    push(labels, format_args!("{comma}{name}=\"{value}\""));
}

fn push(text: &mut String, more: std::fmt::Arguments) {
    text.write_fmt(more).expect("a string takes all text");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_the_labels_of_their_page_and_their_own() {
        let mut page = Exposition::new(&[("service", "kv"), ("replica", "1")]);
        page.gauge("up", "Whether it is up.").is(1);
        let mut sent = page.counter("sent_total", "Sent\nframes.");
        sent.value(&[("peer", &"a\"b\\c\nd")], 0.5);
        page.gauge("phase", "Phase.").state("phase", &["ready", "halted"], &"ready");
        let page = Exposition::default().with(&page);
        assert_eq!(
            page.into_text(),
            r#"# HELP up Whether it is up.
# TYPE up gauge
up{service="kv",replica="1"} 1
# HELP sent_total Sent\nframes.
# TYPE sent_total counter
sent_total{service="kv",replica="1",peer="a\"b\\c\nd"} 0.5
# HELP phase Phase.
# TYPE phase gauge
phase{service="kv",replica="1",phase="ready"} 1
phase{service="kv",replica="1",phase="halted"} 0
"#
        );
    }
}
