//! The sections of the page that need no `--peer`. A new one takes a line here, and marks in the page.

pub(super) mod load;
mod shapes;
mod shop;
mod state;

use super::Options;
use super::table::Table;
use crate::process::Trouble;

pub(super) struct Section {
    pub(super) name: &'static str,
    pub(super) measure: fn(&Options) -> Result<Table, Trouble>,
}

pub(super) const SECTIONS: &[Section] = &[
    Section { name: "shop", measure: shop::shop },
    Section { name: "web", measure: shop::web::web },
    Section { name: "protocols", measure: load::protocols },
    Section { name: "payloads", measure: load::payloads },
    Section { name: "reads", measure: load::reads },
    Section { name: "scheduler", measure: load::scheduler },
    Section { name: "shapes", measure: shapes::shapes },
    Section { name: "start-up", measure: state::start_up },
    Section { name: "checkpoints", measure: state::checkpoints },
    Section { name: "transfer", measure: state::transfer },
    Section { name: "growth", measure: state::growth },
];
