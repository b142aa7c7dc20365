//! `smrcloud operate`: runs the operator of a namespace. Its pod does this.

use std::process::ExitCode;

use clap::Args;
use smr_cloud::provider::kubernetes::Kubectl;

use crate::output::{Output, Trouble};
use crate::services;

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
        services::runtime()?.block_on(async {
            tokio::select! {
                ended = smr_operator::operate(home, Kubectl { context, namespace }) => ended.map_err(Trouble::new),
                // The services continue, and the next operator repeats an interrupted change.
                () = services::stopped() => Ok(()),
            }
        })?;
        Ok(ExitCode::SUCCESS)
    }
}
