//! The form of log entries: a line of text, or a JSON document in a line. The document is that of
//! `tracing_subscriber`'s own JSON format, which collectors know, with a limit for each field.

use std::env;
use std::fmt;
use std::str::FromStr;

use serde::Serialize;
use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use super::shortened;

/// The environment variable with a [`LogFormat`]. Replicas inherit it from `up`.
const VARIABLE: &str = "SMRCLOUD_LOG";

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum LogFormat {
    #[default]
    Text,
    Json,
}

impl FromStr for LogFormat {
    type Err = BadFormat;

    fn from_str(text: &str) -> Result<LogFormat, BadFormat> {
        match text {
            "" | "text" => Ok(LogFormat::Text),
            "json" => Ok(LogFormat::Json),
            _ => Err(BadFormat(text.to_owned())),
        }
    }
}

impl LogFormat {
    /// Reads `VARIABLE`.
    ///
    /// # Errors
    /// Its value is neither `text` nor `json`.
    pub fn from_env() -> Result<LogFormat, BadFormat> {
        env::var_os(VARIABLE).unwrap_or_default().to_string_lossy().parse()
    }
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{VARIABLE}={0}: expected `text` or `json`")]
pub struct BadFormat(String);

/// Formats entries as JSON.
pub(crate) struct Json;

#[derive(Serialize)]
struct Entry<'a> {
    timestamp: String,
    level: &'a str,
    target: &'a str,
    fields: Map<String, Value>,
}

impl<S, N> FormatEvent<S, N> for Json
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let (mut timestamp, mut fields) = (String::new(), Fields::default());
        SystemTime.format_time(&mut Writer::new(&mut timestamp))?;
        event.record(&mut fields);
        let (level, target) = (event.metadata().level().as_str(), event.metadata().target());
        let entry = Entry { timestamp, level, target, fields: fields.0 };
        writeln!(writer, "{}", serde_json::to_string(&entry).expect("plain data with text keys"))
    }
}

#[derive(Default)]
struct Fields(Map<String, Value>);

impl Fields {
    fn add(&mut self, field: &Field, value: impl Into<Value>) {
        self.0.insert(field.name().to_owned(), value.into());
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add(field, shortened(&format!("{value:?}")));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, shortened(value));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, value);
    }
}
