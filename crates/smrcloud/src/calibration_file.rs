//! `STEM.calibration.json`, the measurements beside a service description.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde_json::Value;
use smr_os::files::{Secrecy, write_atomically};
use smr_plan::{Calibration, Description};
use smr_text::untrusted::one_line;

use crate::input;
use crate::output::Trouble;

/// Of the file's form.
const VERSION: u64 = 1;

/// Enough for the round trips between 300 places.
const BYTES_MAX: usize = 4 << 20;

pub(crate) fn beside(description: &Path) -> PathBuf {
    description.with_extension("calibration.json")
}

/// The measurements that hold for the description in `path`. There are none without a file.
pub(crate) fn read(path: &Path, description: &Description) -> Result<Calibration, Trouble> {
    let file = beside(path);
    if input::is_dash(path) || !file.exists() {
        return Ok(Calibration::default());
    }
    let read = input::text(&file, BYTES_MAX).map_err(|error| error.to_string()).and_then(|text| {
        parse(&text).map_err(|why| format!("{} is no valid calibration: {why}", file.display()))
    });
    let help = format!("`smrcloud calibrate {}` replaces it; or delete it", path.display());
    Ok(read.map_err(|why| Trouble::new(why).help(help))?.still_valid(description, &this_machine()))
}

pub(crate) fn write(file: &Path, calibration: &Calibration) -> Result<(), Trouble> {
    calibration.check().map_err(|why| Trouble::new(format!("a measurement has failed: {why}")))?;
    write_atomically(file, text(calibration).as_bytes(), Secrecy::Public).map_err(Trouble::new)
}

/// For [`Calibration::measured_from`].
pub(crate) fn this_machine() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    format!("{}, {} cores", name.trim(), cores())
}

pub(crate) fn cores() -> u32 {
    u32::try_from(std::thread::available_parallelism().map_or(1, NonZeroUsize::get)).unwrap_or(u32::MAX)
}

fn text(calibration: &Calibration) -> String {
    #[derive(Serialize)]
    struct Stored<'a> {
        version: u64,
        #[serde(flatten)]
        calibration: &'a Calibration,
    }
    serde_json::to_string_pretty(&Stored { version: VERSION, calibration }).expect("plain data") + "\n"
}

fn parse(text: &str) -> Result<Calibration, String> {
    let mut json: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    match json.as_object_mut().and_then(|fields| fields.remove("version")?.as_u64()) {
        Some(VERSION) => {}
        Some(other) => return Err(format!("it has version {other}, and this release reads {VERSION}")),
        None => return Err("it has no `version`".to_owned()),
    }
    let calibration: Calibration =
        serde_json::from_value(json).map_err(|error| one_line(&error.to_string()))?;
    calibration.check().map_err(|why| why.to_string())?;
    Ok(calibration)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use smr_plan::PlaceName;

    use super::*;

    const DESCRIPTION: &str = "name = \"kv\"\n[application]\nbuiltin = \"kv\"\n[wish]\nfaults = 1\n\
        against = \"crash\"\n[[place]]\nname = \"a\"\naddress = \"here.test\"\n\
        [[place]]\nname = \"b\"\nssh = \"b.test\"\n";

    fn stored() -> String {
        let sample = json!({ "alone_ms": 1.5, "slot_ms": 1, "command_ms": 0.25, "commands_per_s": 900 });
        let machine = json!({
            "cores": 4, "memory_bytes": 1u64 << 30, "sync_ms": 2, "durability": "disk",
            "paxos": sample, "pbft": sample,
        });
        let stored = json!({
            "version": 1, "date": "2026-12-31", "measured_from": this_machine(),
            "places": {
                "a": { "kind": "here", "address": "here.test", "machine": machine, "round_trips_ms": { "b": 12 } },
                "b": { "kind": { "ssh": "b.test" }, "address": "b.test", "machine": machine },
            },
            "application": { "described": { "builtin": "kv" }, "command_ms": 3 },
        });
        serde_json::to_string_pretty(&stored).unwrap()
    }

    fn read_with(description: &str, stored: &str) -> Result<Calibration, Trouble> {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("kv.calibration.json"), stored).unwrap();
        read(&dir.path().join("kv.toml"), &Description::parse(description, "", &["kv", "bank"]).unwrap())
    }

    /// Whether these are known: the size of both places, their round trip in both directions, a command.
    fn known(description: &str, stored: &str) -> [bool; 5] {
        let (read, [a, b]) = (read_with(description, stored).unwrap(), ["a", "b"].map(PlaceName::new));
        let (a, b) = (a.unwrap(), b.unwrap());
        let [of_a, of_b] = [&a, &b].map(|place| read.size(Some(place)).map(|size| size.cores));
        [of_a, of_b, read.round_trip_ms(&a, &b), read.round_trip_ms(&b, &a), read.command_ms()]
            .map(|fact| fact.is_some())
    }

    #[test]
    fn a_file_is_read_as_written_also_with_a_byte_order_mark_and_crlf() {
        let clean = read_with(DESCRIPTION, &stored()).unwrap();
        let windows = format!("\u{feff}{}", text(&clean).replace('\n', "\r\n"));
        assert_eq!(read_with(DESCRIPTION, &windows).unwrap(), clean);
        assert_eq!(known(DESCRIPTION, &windows), [true; 5]);
    }

    #[test]
    fn another_machine_or_application_counts_as_not_measured() {
        let changed = |from, to| known(&DESCRIPTION.replace(from, to), &stored());
        assert_eq!(changed("b.test", "c.test"), [true, false, false, false, true]);
        assert_eq!(changed("here.test", "there.test"), [false, true, false, false, true]);
        assert_eq!(changed("builtin = \"kv\"", "builtin = \"bank\""), [true, true, true, true, false]);
        let copied = stored().replace(&this_machine(), "another, 1 cores");
        assert_eq!(known(DESCRIPTION, &copied), [false, true, false, false, true]);
    }

    #[test]
    fn a_damaged_file_is_refused_with_its_name_and_the_reason() {
        let whole = stored();
        for (damaged, reason) in [
            (String::new(), "EOF"),
            (whole[..whole.len() / 2].to_owned(), "EOF"),
            ("[]".to_owned(), "no `version`"),
            (" ".repeat(BYTES_MAX + 1), "more than"),
            (whole.replace("\"version\": 1", "\"version\": 2"), "version 2"),
            (whole.replace("2026-12-31", "yesterday"), "`date`"),
            (whole.replace("\"cores\": 4", "\"cores\": 0"), "`cores` is 0"),
            (whole.replace("0.25", "0"), "`command_ms` is 0"),
            (whole.replace("\"b\": 12", "\"b\": -12"), "`round_trips_ms` is -12"),
            (whole.replace(": 900", ": 1e300"), "`commands_per_s` is 1e300"),
            (whole.replace("sync_ms", "sink_ms"), "unknown field `sink_ms`"),
        ] {
            let error = read_with(DESCRIPTION, &damaged).unwrap_err().to_string();
            assert!(error.contains("kv.calibration.json") && error.contains(reason), "{reason}: {error}");
        }
    }
}
