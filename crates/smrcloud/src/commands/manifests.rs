//! `smrcloud manifests`: prints the objects that install the operator.

use std::process::ExitCode;

use clap::Args;
use serde::Serialize;

use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Manifests {
    /// The image of `smrcloud image --operator`, as the nodes pull it.
    #[arg(long, value_name = "NAME")]
    image: String,
    /// The namespace of the operator and its services. Create it first.
    #[arg(long, value_name = "NAME", default_value = "smrcloud")]
    namespace: String,
    /// For the operator's volume. Default: that of the cluster.
    #[arg(long, value_name = "NAME")]
    storage_class: Option<String>,
    /// Leave out the definition of the resource, which all namespaces share. Use this to remove an operator.
    #[arg(long)]
    without_definition: bool,
}

#[derive(Serialize)]
struct Printed {
    /// The objects, for `kubectl apply`.
    yaml: String,
}

impl Manifests {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (image, namespace, storage_class) = (&self.image, &self.namespace, self.storage_class.as_deref());
        let definition = if self.without_definition { "" } else { smr_operator::DEFINITION };
        let yaml =
            definition.to_owned() + &smr_operator::Manifests { image, namespace, storage_class }.text();
        output.result(&Printed { yaml }, |printed| printed.yaml.trim_end().to_owned())?;
        Ok(ExitCode::SUCCESS)
    }
}
