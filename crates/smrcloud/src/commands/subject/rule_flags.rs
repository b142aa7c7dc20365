//! The rules under which `try`, `fuzz` and the test kits run a program.

use clap::Args;
use clap::builder::BoolishValueParser;
use smr_plan::{Application, StatedRules};
use smr_sdk_host::Rules;

use crate::commands::dev::project::only_description;
use crate::commands::plan;
use crate::output::Trouble;
use crate::services;

#[derive(Args, Clone, Copy)]
pub(crate) struct RuleFlags {
    /// Whether the clock and the random numbers of the language are agreed. By default, as for the next
    /// release of the description in this directory, or else true.
    #[arg(long, value_name = "BOOL", value_parser = BoolishValueParser::new())]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    deterministic: Option<bool>,
    /// Whether a write or a call is refused if a part of it would be lost. It has the same default.
    #[arg(long, value_name = "BOOL", value_parser = BoolishValueParser::new())]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    strict: Option<bool>,
}

impl RuleFlags {
    pub(crate) fn stated(self) -> StatedRules {
        StatedRules { deterministic: self.deterministic, strict: self.strict }
    }

    /// All rules that no flag declines.
    pub(crate) fn rules(self) -> Rules {
        Rules {
            is_deterministic: self.deterministic != Some(false),
            is_strict: self.strict != Some(false),
            ..Rules::ALL
        }
    }

    /// The flags of `trial-replica` for a command, which belongs to the project in the working directory.
    pub(crate) fn in_project(self) -> Result<Vec<String>, Trouble> {
        let (mut rules, mut flags) = (self.rules(), Vec::new());
        // A command is tried also beside a description that is not finished yet.
        if let Ok((_, description)) = only_description().and_then(|file| plan::read(&file))
            && description.application.is_separate()
        {
            let service = services::home()?.service(&description.name);
            rules = smr_cloud::next_rules(&service, self.stated().or(description.rules));
            if let Application::Command(commands) = &description.application {
                flags.extend(commands.env.0.get("TZ").map(|zone| format!("--zone={zone}")));
            }
        }
        flags.push(format!("--deterministic={}", rules.is_deterministic));
        flags.push(format!("--strict={}", rules.is_strict));
        Ok(flags)
    }
}
