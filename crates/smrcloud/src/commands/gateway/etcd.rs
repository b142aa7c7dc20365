//! The flags of `smrcloud gateway --etcd`. They have the names that etcd gives them.

use std::time::Duration;

use clap::{Args, ValueEnum};
use smr_etcd_api::{Advertised, Retention, client_url};
use smr_text::units::{DAY_MS, HOUR_MS, Kind, Quantity, SECOND_MS};

use crate::output::Trouble;

const PERIOD: Quantity =
    Quantity { kind: Kind::Duration, bare: Some(HOUR_MS), range: 0..=365 * DAY_MS, example: "30m" };

#[derive(Args)]
#[group(requires = "etcd", conflicts_with_all = ["listen", "public", "keys_for", "keys_bytes"])]
pub(super) struct Upkeep {
    /// With --etcd: the URLs of this gateway in the member list. Without them, it names its own address.
    #[arg(long, value_name = "URL", value_delimiter = ',', value_parser = client_url)]
    advertise_client_urls: Vec<String>,
    /// With --etcd: stay out of the member list of other gateways, and list none of them.
    #[arg(long, conflicts_with = "advertise_client_urls")]
    unlisted: bool,
    /// With --etcd: compact all history but this much, from 1s to 365d. A number alone is hours, or revisions
    /// in that mode. With 0, only callers compact.
    #[arg(long, value_name = "AMOUNT", allow_hyphen_values = true)]
    auto_compaction_retention: Option<String>,
    /// Whether that retention is a time, which is the default, or a number of revisions.
    #[arg(long, value_name = "MODE", ignore_case = true, requires = "auto_compaction_retention")]
    auto_compaction_mode: Option<Mode>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Mode {
    Periodic,
    #[value(alias = "revisions")]
    Revision,
}

impl Upkeep {
    pub(super) fn advertised(&self) -> Advertised {
        match &self.advertise_client_urls[..] {
            _ if self.unlisted => Advertised::Nothing,
            [] => Advertised::Address,
            urls => Advertised::Urls(urls.to_vec()),
        }
    }

    pub(super) fn retention(&self) -> Result<Option<Retention>, Trouble> {
        let Some(text) = &self.auto_compaction_retention else { return Ok(None) };
        let read = self.auto_compaction_mode.unwrap_or(Mode::Periodic).read(text);
        read.map_err(|why| {
            Trouble::new(format!("invalid value {text:?} for --auto-compaction-retention: {why}"))
        })
    }
}

impl Mode {
    fn read(self, text: &str) -> Result<Option<Retention>, String> {
        match self {
            Mode::Periodic => match PERIOD.read(text).map_err(|bad| bad.to_string())? {
                0 => Ok(None),
                1..SECOND_MS => Err("the least is 1 s".to_owned()),
                ms => Ok(Some(Retention::Period(Duration::from_millis(ms)))),
            },
            Mode::Revision => match text.trim().replace('_', "").parse() {
                Ok(0) => Ok(None),
                Ok(count @ 1..) => Ok(Some(Retention::Revisions(count))),
                _ => Err("this mode takes a number of revisions, such as 10000".to_owned()),
            },
        }
    }
}
