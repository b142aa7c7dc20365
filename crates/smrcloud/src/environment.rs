//! The variables that a service was deployed with. They stand in its record.
//!
//! A command for a service first executes itself again with them, if its shell has other values. So they
//! reach every library that reads one, and every process that the command starts. An empty value stands for
//! an unset variable.

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use smr_admin::operations::supervise::renewal::started_with;
use smr_plan::{Application, BackupSchedule, BackupTarget, Blueprint, PlaceKind};
use smr_records::options::DeployOptions;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceDir;

use crate::output::Trouble;
use crate::services::{self, TPM};

pub(crate) type Variables = BTreeMap<String, String>;

/// Variables of every service. No variable that is stored holds a secret.
const COMMON: [&str; 4] = ["SMRCLOUD_METRICS", "SMRCLOUD_LOG", "RUST_BACKTRACE", TPM];

const PATH: &str = "PATH";

/// Lists the files with the contexts of `kubectl`.
const KUBECONFIG: &str = "KUBECONFIG";

/// The authorities that replicas trust when they fetch the keys of a provider.
const SSL_CERT_FILE: &str = "SSL_CERT_FILE";

/// They find the bucket of an archive, and the file with its credentials.
const OF_BUCKET: [&str; 6] = [
    "AWS_ENDPOINT_URL_S3",
    "AWS_ENDPOINT_URL",
    "AWS_REGION",
    "AWS_DEFAULT_REGION",
    "AWS_PROFILE",
    CREDENTIALS_FILE,
];

const CREDENTIALS_FILE: &str = "AWS_SHARED_CREDENTIALS_FILE";

/// Gives this process the variables of the service `name`, if there is one.
pub(crate) fn enter(name: &str, unset: Unset) -> Result<(), Trouble> {
    // The command itself reports a record that it cannot read.
    let record = || services::home().ok()?.service(&services::name(name).ok()?).record().ok()?;
    let mut stored = record().map(|record| record.environment).unwrap_or_default();
    stored.retain(|_, value| unset == Unset::Removed || !value.is_empty());
    execute_with(&stored)
}

/// What happens to a variable of this process that the service was deployed without.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unset {
    Removed,
    /// The unit of a supervisor may set it.
    Kept,
}

/// As [`enter`] for `up` and `apply`, whose shell may set new values. `known` are those of the service, and
/// `description` is `None` if the command names the service.
pub(crate) fn enter_changing(
    blueprint: &Blueprint,
    known: &Variables,
    description: Option<&Path>,
) -> Result<(), Trouble> {
    // Every shell has a `PATH`. It counts when it has found the programs of a description.
    let is_kept = |name: &str| name == PATH && description.is_none() && known.contains_key(PATH);
    let wanted = chosen(blueprint, known, |name| of_shell(name).filter(|_| !is_kept(name)));
    let is_readable_again =
        |path: &Path| path.is_file() && !path.starts_with("/dev/fd") && !crate::input::is_dash(path);
    if description.is_none_or(is_readable_again) {
        return execute_with(&wanted);
    }
    match known.iter().find(|(name, value)| !value.is_empty() && of_shell(name).is_none()) {
        Some((name, value)) => {
            Err(Trouble::new(format!("{} was deployed with {name}={value}", blueprint.name))
                .help("set that variable, or name the description as a regular file"))
        }
        None => Ok(()),
    }
}

/// The variables of this process that a service needs again.
pub(crate) fn current(blueprint: &Blueprint, record: Option<&Record>) -> Variables {
    let names = record.into_iter().flat_map(|record| record.environment.keys());
    chosen(blueprint, &names.map(|name| (name.clone(), String::new())).collect(), of_shell)
}

/// The variables for `blueprint`: those that are `given`, and otherwise those that are `known`.
fn chosen(blueprint: &Blueprint, known: &Variables, given: impl Fn(&str) -> Option<String>) -> Variables {
    let is_image = matches!(blueprint.application, Application::Image(_));
    let has_engine =
        is_image || blueprint.places.iter().any(|place| matches!(place.kind, PlaceKind::Docker(_)));
    let has_command = blueprint.application.is_separate()
        || matches!(
            blueprint.backup_schedule(),
            Some(BackupSchedule { to: BackupTarget::Command { .. }, .. })
        );
    let has_cluster = blueprint.places.iter().any(|place| place.cluster().is_some());
    let has_bucket = blueprint.archive().is_some_and(|policy| policy.folder().is_none());
    let is_needed = |name: &&str| match *name {
        PATH => has_command || has_cluster,
        KUBECONFIG => has_cluster,
        name if OF_BUCKET.contains(&name) => has_bucket,
        SSL_CERT_FILE => has_bucket || blueprint.web.as_ref().is_some_and(|web| web.provider.is_some()),
        name => has_engine || COMMON.contains(&name),
    };
    let value = |name: &str| given(name).or_else(|| known.get(name).cloned()).unwrap_or_default();
    let names = names().filter(|name| is_needed(name) || known.contains_key(*name));
    let mut chosen: Variables = names.map(|name| (name.to_owned(), value(name))).collect();
    // Background processes have another working directory.
    for name in ["DOCKER_CONFIG", "DOCKER_CERT_PATH", SSL_CERT_FILE, CREDENTIALS_FILE] {
        if let Some(Ok(path)) = chosen.get(name).map(std::path::absolute) {
            chosen.insert(name.to_owned(), path.display().to_string());
        }
    }
    if let Some(list) = chosen.get_mut(KUBECONFIG) {
        let files = list.split(':').filter_map(|file| std::path::absolute(file).ok());
        *list = Vec::from_iter(files.map(|file| file.display().to_string())).join(":");
    }
    // Otherwise `docker context use` would change the engine of the service.
    if has_engine && ["DOCKER_HOST", "DOCKER_CONTEXT"].iter().all(|name| chosen[*name].is_empty()) {
        chosen.extend(smr_docker::Context::name_in_use().map(|name| ("DOCKER_CONTEXT".to_owned(), name)));
    }
    chosen
}

/// All variables that may be stored. A record sets no others.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    COMMON.into_iter().chain([PATH, KUBECONFIG, SSL_CERT_FILE]).chain(OF_BUCKET).chain(smr_docker::VARIABLES)
}

/// The variables of the running supervisor. Earlier releases keep them nowhere else.
pub(crate) fn of_supervisor(service: &ServiceDir) -> Variables {
    let (mut variables, tpm) = started_with(service).unwrap_or_default();
    variables.retain(|name, _| names().any(|known| known == name));
    // A supervisor in the background always has the flag.
    let usual = DeployOptions::new(PathBuf::new(), PathBuf::new()).machine.tpm.to_string();
    variables.extend(tpm.filter(|device| *device != usual).map(|device| (TPM.to_owned(), device)));
    variables
}

fn of_shell(name: &str) -> Option<String> {
    std::env::var_os(name).map(|value| value.to_string_lossy().into_owned())
}

/// Returns if this process has these values. Otherwise it is replaced by one that has them.
fn execute_with(variables: &Variables) -> Result<(), Trouble> {
    let stated = names().filter_map(|name| Some((name, variables.get(name)?)));
    let differing: Vec<_> =
        stated.filter(|(name, value)| of_shell(name).unwrap_or_default() != **value).collect();
    if differing.is_empty() {
        return Ok(());
    }
    // An installation may have replaced the file. Only the path gives the process its usual name, though.
    let program =
        std::env::current_exe().ok().filter(|path| path.exists()).unwrap_or("/proc/self/exe".into());
    let (mut command, mut words) = (Command::new(program), std::env::args_os());
    command.arg0(words.next().unwrap_or_default()).args(words);
    for (name, value) in differing {
        if value.is_empty() {
            command.env_remove(name)
        } else {
            command.env(name, value)
        };
    }
    Err(Trouble::new(format!(
        "cannot execute this program with the variables of the service: {}",
        command.exec()
    )))
}

#[cfg(test)]
mod tests {
    use smr_plan::{Description, Facts, plan};

    use super::*;

    fn variables(pairs: &[(&str, &str)]) -> Variables {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    /// The variables with a value, for a description with `more` lines.
    fn set(more: &str, known: &[(&str, &str)], given: &[(&str, &str)]) -> Variables {
        let text =
            "name = \"kv\"\n[application]\nbuiltin = \"kv\"\n[wish]\nfaults = 0\nagainst = \"crash\"\n";
        let description = Description::parse(&format!("{text}{more}"), "kv.toml", &["kv"]).expect("no error");
        let protocols = smr_consensus::registry::PROTOCOLS.iter().map(|name| name.profile()).collect();
        let blueprint =
            plan(&description, &Facts { protocols, cores: 1, ..Facts::default() }).expect("a plan");
        let mut chosen = chosen(&blueprint, &variables(known), |name| variables(given).remove(name));
        chosen.retain(|_, value| !value.is_empty());
        chosen
    }

    #[test]
    fn a_stored_value_stays_until_another_or_an_empty_one_is_given() {
        let known = [("SMRCLOUD_METRICS", "off"), ("SMRCLOUD_LOG", "json"), (TPM, "/dev/a")];
        let stored = set("", &known, &[("SMRCLOUD_LOG", ""), (TPM, "/dev/b")]);
        assert_eq!(stored, variables(&[("SMRCLOUD_METRICS", "off"), (TPM, "/dev/b")]));
    }

    #[test]
    fn only_the_variables_that_a_service_needs_are_stored() {
        let given =
            [(PATH, "/opt"), ("DOCKER_CONTEXT", "rack"), ("DOCKER_CERT_PATH", "certs"), ("TOKEN", "x")];
        assert_eq!(set("", &[("LD_PRELOAD", "x")], &given), variables(&[]));
        let command = "[backups]\nevery = \"1 h\"\ncommand = [\"upload\"]";
        assert_eq!(set(command, &[], &given), variables(&[(PATH, "/opt")]));
        let (cluster, here) =
            ("[[place]]\nname = 'a'\nkubernetes = 'a'\nimage = 'a'", std::env::current_dir().expect("it"));
        let files = format!("/a:{}", here.join("b").display());
        assert_eq!(
            set(cluster, &[], &[(PATH, "/opt"), (KUBECONFIG, "/a:b")]),
            variables(&[(PATH, "/opt"), (KUBECONFIG, &files)])
        );
        let certificates = std::env::current_dir().expect("a directory").join("certs").display().to_string();
        assert_eq!(
            set("[[place]]\nname = \"a\"\ndocker = \"tcp://rack:2376\"", &[], &given),
            variables(&[("DOCKER_CONTEXT", "rack"), ("DOCKER_CERT_PATH", &certificates)])
        );
    }
}
