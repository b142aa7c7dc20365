//! Gives the homes of tests one copy of `smrcloud`. Otherwise each would copy and hash its own.

use std::fs;
use std::path::Path;

use smr_records::engines::Engines;

/// Makes `home` as after a deployment with this build. No test may write into that engine.
pub(crate) fn with_engine(home: &Path) {
    let shared =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("home-{}", rustix::process::geteuid().as_raw()));
    let engines = Engines::in_home(&shared);
    engines
        .place(env!("CARGO_BIN_EXE_smrcloud").as_ref(), &home.join("engines"))
        .expect("room for an engine");
    engines.remove_unused();
    let note = "engines/installed.known";
    fs::copy(shared.join(note), home.join(note)).expect("the note of its digest");
}
