//! The work of a benchmark, read from a YCSB core workload file (Java properties). Source: Cooper et al.,
//! Benchmarking Cloud Serving Systems with YCSB, SoCC 2010. Keys and defaults are those of YCSB's
//! `CoreWorkload` and `Client`. We differ in: proportions must add up to 1, and duplicate or misspelt keys
//! are errors.

mod field_lengths;
mod reader;

use std::ffi::OsStr;

use smr_plan::planner::LIMITS;
use smr_text::problem::Problems;
use smr_text::words::quoted;

use super::chance::Lengths;
use super::record::Layout;
use reader::Reader;

/// A valid workload. Only [`Workload::parse`] creates it.
#[derive(Clone, PartialEq, Debug)]
pub struct Workload {
    /// Records to load before the measurement. 1..=100,000,000.
    pub records: u64,
    /// Most operations to measure. 1..=10^12.
    pub operations: Option<u64>,
    /// Longest duration of the measurement, in seconds. 1..=86,400.
    pub seconds: Option<u64>,
    pub(crate) mix: Mix,
    pub(crate) distribution: Distribution,
    pub(crate) keys: KeyOrder,
    /// Fields of a record. 1..=1000.
    fields: u32,
    /// Length of a field. All fields together have at most [`RECORD_BYTES_MAX`].
    pub(super) field_bytes: Lengths,
    /// Whether an update writes all fields instead of one.
    pub(crate) writes_all_fields: bool,
    /// Number of records in a scan. Within 1..=10,000.
    pub(super) scan_records: Lengths,
    /// Keys of the file that have no effect, in its order.
    pub ignored: Vec<String>,
}

/// The share of each kind of operation, 0 to 1. The shares add up to 1.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Mix {
    pub(crate) read: f64,
    pub(crate) update: f64,
    pub(crate) insert: f64,
    pub(crate) scan: f64,
    pub(crate) read_modify_write: f64,
}

/// The records that operations access.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Distribution {
    /// All records with equal probability.
    Uniform,
    /// Mostly a few records, which are spread over the key space.
    Zipfian,
    /// Mostly the newest records.
    Latest,
    /// The first loaded records (hot) more often than the others. Within both parts, all records have equal
    /// probability.
    Hotspot {
        /// Share of hot records, 0 to 1.
        of_records: f64,
        /// Share of operations on hot records, 0 to 1.
        of_operations: f64,
    },
    /// The probability falls with the age of a record.
    Exponential {
        /// Percentage of operations on the newest records. More than 0, less than 100.
        percentile: f64,
        /// Share of the newest records in the loaded ones. More than 0, at most 1.
        of_records: f64,
    },
    /// All loaded records in sequence, repeatedly.
    Sequential,
}

/// The relation between record numbers and keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum KeyOrder {
    /// Consecutive records have distant keys.
    Hashed,
    /// Keys have the order of insertion.
    Ordered,
}

/// The standard workloads, by the names of their files.
const STANDARD: [(&str, &str); 6] = [
    ("workload_a", include_str!("../../../../examples/ycsb/workload_a")),
    ("workload_b", include_str!("../../../../examples/ycsb/workload_b")),
    ("workload_c", include_str!("../../../../examples/ycsb/workload_c")),
    ("workload_d", include_str!("../../../../examples/ycsb/workload_d")),
    ("workload_e", include_str!("../../../../examples/ycsb/workload_e")),
    ("workload_f", include_str!("../../../../examples/ycsb/workload_f")),
];

/// The text of a standard workload.
pub fn standard(mix: &OsStr) -> Option<&'static str> {
    STANDARD.iter().find(|(name, _)| *name == mix).map(|(_, text)| *text)
}

/// Most bytes of a workload file, and of a file that it names.
pub const WORKLOAD_BYTES_MAX: usize = 64 << 10;

/// Largest record, so that a command has room for it beside its verb and key.
const RECORD_BYTES_MAX: u64 = LIMITS.command_bytes_max as u64 - 32;

impl Workload {
    /// Parses a workload file. `file_name` is only used in errors. `other_file` reads a file that the text
    /// names.
    ///
    /// # Errors
    /// All errors of the text, in its order.
    pub fn parse(
        text: &str,
        file_name: &str,
        other_file: &dyn Fn(&str) -> Result<String, String>,
    ) -> Result<Workload, Problems> {
        let mut reader = Reader::new(file_name, text);
        if let Some(class) = reader.text("workload").filter(|class| !CORE_WORKLOADS.contains(class)) {
            let message = format!("there is no workload class {} here", quoted(class));
            reader.wrong(&["workload"], message, format!("bench runs {}", CORE_WORKLOADS[0]));
        }
        let workload = Workload {
            records: reader.number("recordcount", None, 1..=100_000_000),
            operations: limit(reader.number("operationcount", Some(0), 0..=1_000_000_000_000)),
            seconds: limit(reader.number("maxexecutiontime", Some(0), 0..=86_400)),
            mix: reader.mix(),
            distribution: distribution(&mut reader),
            keys: reader.choice("insertorder", &KEY_ORDERS),
            fields: reader.length("fieldcount", 10, 1..=1000),
            field_bytes: field_lengths::read(&mut reader, other_file),
            writes_all_fields: reader.choice("writeallfields", &[("false", false), ("true", true)]),
            scan_records: scan_lengths(&mut reader),
            ignored: reader.take_ignored(),
        };
        let bytes = workload.layout().record_bytes_max();
        if bytes > RECORD_BYTES_MAX {
            let help = format!("`fieldcount` times `fieldlength` is at most {RECORD_BYTES_MAX}");
            let keys = ["fieldlength", "fieldcount"];
            reader.wrong(&keys, format!("a record of {bytes} bytes is too large"), help);
        }
        reader.finish(workload)
    }

    pub(super) fn layout(&self) -> Layout {
        let field_bytes_max = self.field_bytes.longest();
        let is_fixed = self.field_bytes == Lengths::Uniform(field_bytes_max..=field_bytes_max);
        Layout { fields: self.fields, field_bytes_max, is_fixed }
    }
}

fn limit(number: u64) -> Option<u64> {
    (number > 0).then_some(number)
}

fn distribution(reader: &mut Reader<'_>) -> Distribution {
    let (of_records, of_operations) = (
        reader.real("hotspotdatafraction", 0.2, 0.0..=1.0),
        reader.real("hotspotopnfraction", 0.8, 0.0..=1.0),
    );
    let percentile = reader.real("exponential.percentile", 95.0, 0.001..=99.999);
    let newest = reader.real("exponential.frac", 0.857_142_857_1, 0.001..=1.0);
    reader.choice(
        "requestdistribution",
        &[
            ("uniform", Distribution::Uniform),
            ("zipfian", Distribution::Zipfian),
            ("latest", Distribution::Latest),
            ("hotspot", Distribution::Hotspot { of_records, of_operations }),
            ("exponential", Distribution::Exponential { percentile, of_records: newest }),
            ("sequential", Distribution::Sequential),
        ],
    )
}

fn scan_lengths(reader: &mut Reader<'_>) -> Lengths {
    let longest = reader.length("maxscanlength", 1000, 1..=10_000);
    let shortest = reader.length("minscanlength", 1, 1..=longest);
    reader.lengths("scanlengthdistribution", shortest..=longest)
}

const KEY_ORDERS: [(&str, KeyOrder); 2] = [("hashed", KeyOrder::Hashed), ("ordered", KeyOrder::Ordered)];

/// Names of the only supported workload class, in present and earlier releases of YCSB.
const CORE_WORKLOADS: [&str; 2] =
    ["site.ycsb.workloads.CoreWorkload", "com.yahoo.ycsb.workloads.CoreWorkload"];

#[cfg(test)]
mod tests;
