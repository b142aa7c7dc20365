//! The service that a command calls. It is given by the name of a service that was deployed from here, or by
//! a descriptor file.

use std::path::Path;

use serde::{Deserialize, Deserializer, Serialize};
use smr_builtins::Builtin;
use smr_machines::ProviderError;
use smr_orchestrator::needs_help;
use smr_plan::planner::LIMITS;
use smr_plan::{Application, ServiceName};
use smr_records::record::Record;
use smr_records::service::ServiceError;
use smr_text::untrusted::one_line;
use smr_wire::Descriptor;

use crate::input;
use crate::output::Trouble;
use crate::services::{self, ASK_TIMEOUT};

const DESCRIPTOR_BYTES_MAX: usize = 1 << 20;

/// The facts about a service that a caller needs. `smrcloud descriptor` prints them.
#[derive(Serialize, Deserialize)]
pub(crate) struct Callee {
    #[serde(flatten)]
    pub(crate) descriptor: Descriptor,
    /// `None` if the descriptor does not name the application, or names it in the form of a later release.
    #[serde(default, deserialize_with = "if_known")]
    pub(crate) application: Option<Application>,
    /// The size of the largest command.
    #[serde(default = "usual_command_bytes_max")]
    pub(crate) command_bytes_max: u32,
    /// The quota of a store for the clients of etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) state_bytes_max: Option<u64>,
}

impl Callee {
    /// Finds a service. Fails at once if it was deployed from here and cannot answer now.
    pub(crate) fn that_answers(name_or_file: &str) -> Result<Callee, Trouble> {
        if services::is_file(name_or_file) {
            let mut callee = Callee::read(name_or_file)?;
            // Error messages contain commands with the name to copy, and a name from a file is untrusted.
            if ServiceName::new(&callee.descriptor.name).is_err() {
                callee.descriptor.name = "NAME".to_owned();
            }
            return Ok(callee);
        }
        let (dir, record) = services::service(name_or_file)?;
        let callee = Callee::deployed(&record)?;
        let provider = services::places()?;
        let looked = needs_help(&dir, &record, &provider, ASK_TIMEOUT);
        match services::runtime()?.block_on(looked) {
            // The administrator's key may be offline, and a client does not need it.
            Ok(None) | Err(ServiceError::Provider(ProviderError::NoKey { .. })) => Ok(callee),
            Ok(Some(health)) => {
                Err(Trouble::new(format!("{}: {}", health.name, health.summary))
                    .help(health.advice.join(" ")))
            }
            Err(error) => Err(Trouble::new(error)),
        }
    }

    /// Finds a service, whether it answers or not.
    pub(crate) fn find(name_or_file: &str) -> Result<Callee, Trouble> {
        if services::is_file(name_or_file) {
            return Callee::read(name_or_file);
        }
        Callee::deployed(&services::service(name_or_file)?.1)
    }

    fn deployed(record: &Record) -> Result<Callee, Trouble> {
        let document = record.descriptor_document().ok_or_else(|| {
            Trouble::new(format!("{} has no key yet", record.blueprint.name))
                .help("wait until `smrcloud up` says that it is ready")
        })?;
        serde_json::from_value(document).map_err(Trouble::new)
    }

    fn read(file: &str) -> Result<Callee, Trouble> {
        services::no_description(file)?;
        let help = "`smrcloud descriptor NAME` prints such a file";
        let text = input::text(Path::new(file), DESCRIPTOR_BYTES_MAX);
        let text = text.map_err(|error| Trouble::new(error).help(help))?;
        let bad = |error: serde_json::Error| format!("{file}: {}", one_line(&error.to_string()));
        serde_json::from_str(&text).map_err(|error| Trouble::new(bad(error)).help(help))
    }

    /// The built-in application of the service, if it is known.
    pub(crate) fn builtin(&self) -> Option<&'static Builtin> {
        match &self.application {
            Some(Application::Builtin(name)) => smr_builtins::find(name),
            _ => None,
        }
    }
}

fn if_known<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Application>, D::Error> {
    let value = serde_json::Value::deserialize(input)?;
    Ok(serde_json::from_value(value).ok())
}

fn usual_command_bytes_max() -> u32 {
    LIMITS.command_bytes_max
}
