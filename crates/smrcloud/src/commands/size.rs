//! The flags for cores and memory at an offer, and these amounts in words.

use clap::Args;
use smr_offer::documents::MEMORY_BYTES;
use smr_plan::{Cores, Millicores};
use smr_text::units::{Kind, Quantity};

use crate::output::Trouble;

#[derive(Args, Default)]
pub(crate) struct Size {
    /// With --at: the processor limit of each replica, such as 0.5 or 2. A service keeps its last one.
    #[arg(long, value_parser = millicores)]
    pub(super) cores: Option<u64>,
    /// With --at: the memory limit of each replica, such as 1GiB. A service keeps its last one.
    #[arg(long, value_name = "SIZE", value_parser = |text: &str| MEMORY.read(text))]
    pub(super) memory: Option<u64>,
}

const MEMORY: Quantity = Quantity { kind: Kind::Size, bare: None, range: MEMORY_BYTES, example: "1GiB" };

impl Size {
    pub(super) fn is_stated(&self) -> bool {
        self.cores.or(self.memory).is_some()
    }

    pub(super) fn check_unused(&self) -> Result<(), Trouble> {
        let needless =
            || Trouble::new("--cores and --memory need --at").help("here, each [[place]] has these keys");
        (!self.is_stated()).then_some(()).ok_or_else(needless)
    }
}

pub(super) fn millicores(text: &str) -> Result<u64, String> {
    let cores = text.parse::<Cores>().map_err(|error| error.to_string())?;
    (!cores.is_range())
        .then_some(cores.bounds().1.0.into())
        .ok_or_else(|| "name one number, not a range".to_owned())
}

pub(super) fn cores_in_words(millicores: u64) -> String {
    u32::try_from(millicores).map_or_else(|_| "any".to_owned(), |it| Millicores(it).to_string())
}

pub(super) fn bytes_in_words(bytes: u64) -> String {
    let units = [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)];
    match units.into_iter().find(|(_, shift)| bytes >> shift > 0) {
        _ if bytes >> 50 > 0 => "any".to_owned(),
        Some((unit, shift)) => format!("{} {unit}", ((bytes * 10) >> shift) as f64 / 10.0),
        None => format!("{bytes} B"),
    }
}
