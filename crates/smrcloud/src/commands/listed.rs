//! The commands that only submit a request: `smrcloud NAME SERVICE` and the flags of the request.

use clap::{Arg, ArgMatches, Args, Command};
use smr_admin::operations::list;
use smr_admin::{AnyRequest, List, Request};

pub(super) struct Listed {
    pub(super) heading: &'static str,
    pub(super) command: Command,
    pub(super) read: fn(&ArgMatches) -> Result<Box<dyn AnyRequest>, clap::Error>,
}

pub(super) fn all() -> Vec<Listed> {
    let mut commands = Commands(Vec::new());
    list(&mut commands);
    commands.0
}

struct Commands(Vec<Listed>);

impl List for Commands {
    fn request<R: Request>(&mut self) {}

    fn command<R: Request + Args>(&mut self, heading: &'static str) {
        let service = Arg::new("service").value_name("SERVICE").required(true).help("The service's name");
        let command = R::augment_args(Command::new(R::NAME).arg(service));
        self.0.push(Listed { heading, command, read: |matches| Ok(Box::new(R::from_arg_matches(matches)?)) });
    }
}
