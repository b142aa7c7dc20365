//! `smrcloud operate`: runs the operator of a namespace. Its pod does this.

use std::process::ExitCode;

use clap::Args;
use smr_cloud::provider::kubernetes::Kubectl;

use crate::output::{Output, Trouble};
use crate::services;
use crate::stop::Stop;

#[derive(Args)]
pub(crate) struct Operate {
    /// A context of kubectl.
    #[arg(long)]
    context: String,
    #[arg(long)]
    namespace: String,
}

impl Operate {
    pub(crate) fn run(self, _output: Output) -> Result<ExitCode, Trouble> {
        let (home, Operate { context, namespace }) = (services::home()?, self);
        smr_node::files::private_dir(home.path()).map_err(Trouble::new)?;
        smr_node::log::begin(&home.path().join("operator.log"));
        let operating = smr_operator::operate(home, Kubectl { context, namespace });
        // After a signal the services continue, and the next operator repeats an interrupted change.
        let ended = services::runtime()?.block_on(async { Stop::listen().unless_asked(operating).await });
        ended.transpose().map_err(Trouble::new)?;
        Ok(ExitCode::SUCCESS)
    }
}
