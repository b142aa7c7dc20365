//! `smrcloud completion`: prints the script with which a shell completes commands and flags.

use std::process::ExitCode;

use clap::{Args, Command, ValueEnum};
use clap_complete::aot::{self, generate};
use serde::Serialize;

use super::command_line::Arguments;
use crate::arguments::NAME;
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Completion {
    /// The shell that reads the script.
    #[arg(ignore_case = true)]
    shell: Shell,
}

#[derive(Clone, Copy, Debug, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
enum Shell {
    Bash,
    Zsh,
    Fish,
}

#[derive(Serialize)]
struct Script {
    /// The shell that reads the script.
    shell: Shell,
    /// The text of the script.
    script: String,
}

impl Completion {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let script = Script { shell: self.shell, script: script(self.shell) };
        output.result(&script, |it| it.script.trim_end().to_owned())?;
        Ok(ExitCode::SUCCESS)
    }
}

fn script(shell: Shell) -> String {
    let shell = match shell {
        Shell::Bash => aot::Shell::Bash,
        Shell::Zsh => aot::Shell::Zsh,
        Shell::Fish => aot::Shell::Fish,
    };
    let mut script = Vec::new();
    generate(shell, &mut visible(), NAME, &mut script);
    // With `*::`, zsh would offer no flag after the name in `call NAME`.
    String::from_utf8(script).expect("it is made of text").replace("\n'*::", "\n'*:")
}

/// The command line without hidden commands, which `clap_complete` would offer, too.
fn visible() -> Command {
    let all = Arguments::command();
    let verbs = all.get_subcommands().filter(|verb| !verb.is_hide_set()).cloned();
    Command::new(NAME)
        .version(env!("CARGO_PKG_VERSION"))
        .args(all.get_arguments().cloned())
        .subcommands(verbs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zsh_offers_flags_among_the_words_of_a_command() {
        assert!(script(Shell::Zsh).contains("\n'*:words"));
    }

    #[test]
    fn each_shell_is_offered_commands_and_flags_and_no_hidden_command() {
        for shell in Shell::value_variants() {
            let script = script(*shell);
            for offered in ["rejuvenate", "grant", "completion", "no-supervisor", "json", "version"] {
                assert!(script.contains(offered), "{shell:?} lacks {offered}");
            }
            for hidden in ["trusted-core", "rehearse", "probe"] {
                assert!(!script.contains(hidden), "{shell:?} offers {hidden}");
            }
        }
    }
}
