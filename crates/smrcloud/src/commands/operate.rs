//! `smrcloud operate`: runs the operator of a namespace. Its pod does this.

use std::process::ExitCode;

use clap::Args;
use smr_machines::kubernetes::Kubectl;
use smr_node::monitoring::MonitoringAddress;

use crate::output::{Output, Trouble};
use crate::services;
use crate::stop::stopped;

#[derive(Args)]
pub(crate) struct Operate {
    /// A context of kubectl.
    #[arg(long)]
    context: String,
    #[arg(long)]
    namespace: String,
    /// Where the probes and metrics of the operator listen.
    #[arg(long, value_name = "ADDRESS", default_value = "off")]
    metrics: MonitoringAddress,
}

impl Operate {
    pub(crate) fn run(self, _output: Output) -> Result<ExitCode, Trouble> {
        let (home, Operate { context, namespace, metrics }) = (services::home()?, self);
        smr_os::files::private_dir(home.path()).map_err(Trouble::new)?;
        smr_node::log::begin(&home.path().join("operator.log"));
        // After a signal the services continue, and the next operator repeats an interrupted change.
        let operating = smr_operator::operate(home, Kubectl { context, namespace }, metrics, stopped());
        services::runtime()?.block_on(operating).map_err(Trouble::new)?;
        Ok(ExitCode::SUCCESS)
    }
}
