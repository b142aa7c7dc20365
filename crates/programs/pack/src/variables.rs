//! The environment of an application that has no sandbox. The shell that starts a replica may hold secrets,
//! and differs from one start to the next. So only a fixed list of its variables passes.

use std::ffi::OsString;

/// From the host: how the SDK reaches it.
const OF_HOST: [&str; 3] = ["SMRCLOUD_HOST", "SMRCLOUD_TOKEN", "SMRCLOUD_FRAMES"];

/// They find the software that is installed on the machine, and its folders.
const OF_MACHINE: [&str; 9] = [
    "PATH",
    "HOME",
    "TMPDIR",
    "LD_LIBRARY_PATH",
    "PYTHONPATH",
    "PYENV_ROOT",
    "PYENV_VERSION",
    "NODE_PATH",
    "JAVA_HOME",
];

/// The environment before the variables of the release, for a replica that has the variables `own`.
pub(crate) fn inherited(own: impl Iterator<Item = (OsString, OsString)>) -> Vec<(OsString, OsString)> {
    let passes = |name: &OsString| OF_HOST.iter().chain(&OF_MACHINE).any(|it| name == it);
    own.filter(|(name, _)| passes(name)).chain([("LANG".into(), "C.UTF-8".into())]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_options_of_runtimes_and_the_locale_stay_with_the_shell() {
        let pairs =
            |pairs: &[(&str, &str)]| Vec::from_iter(pairs.iter().map(|it| (it.0.into(), it.1.into())));
        let shell = pairs(&[
            ("DEPLOY_TOKEN", "secret"),
            ("PATH", "/bin"),
            ("JAVA_TOOL_OPTIONS", "-Duser.language=tr"),
            ("LANG", "tr_TR.UTF-8"),
            ("LC_ALL", "tr_TR.UTF-8"),
            ("SMRCLOUD_HOME", "/srv"),
            ("SMRCLOUD_HOST", "unix:/a"),
        ]);
        let passed = pairs(&[("PATH", "/bin"), ("SMRCLOUD_HOST", "unix:/a"), ("LANG", "C.UTF-8")]);
        assert_eq!(inherited(shell.into_iter()), passed);
    }
}
