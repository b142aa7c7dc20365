//! What differs for the ledger of an offer: it has no description, and the servers supervise it.

use std::path::Path;

use smr_offer_state::NAME;
use smr_plan::description::{DESCRIPTION_BYTES_MAX, name_in, parse_places};
use smr_plan::{Application, Blueprint, Description};

use crate::input;
use crate::output::Trouble;

pub(super) const NEXT: &str =
    "\nStart the server of this directory first, and then the others with a new copy of its offer.key.";

pub(super) fn is_it(blueprint: &Blueprint) -> bool {
    matches!(&blueprint.application, Application::Builtin(name) if name == NAME)
}

/// `file` is a file of places, or a description of which only the places count.
pub(super) fn at_places(file: &Path, old: &Blueprint) -> Result<Blueprint, Trouble> {
    let (text, shown) =
        (input::text(file, DESCRIPTION_BYTES_MAX).map_err(Trouble::new)?, file.display().to_string());
    let places = match name_in(&text) {
        Some(_) => Description::parse(&text, &shown, &[NAME]).map(|description| description.places),
        None => parse_places(&text, &shown),
    };
    smr_offer::ledger_at(old, &places.map_err(Trouble::in_file)?)
        .map_err(|why| Trouble::new(format!("the ledger cannot run at the places of {shown}: {why}")))
}
