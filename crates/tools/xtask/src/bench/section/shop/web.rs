//! The mix of the Python shop as signed calls through the public gateway, beside plain ones through the
//! private gateway of the same service.

use std::process::Command;

use serde_json::json;

use super::callers::{Callers, provider};
use super::server::Server;
use super::{ITEMS, Rates, WARM_SECONDS, build};
use crate::bench::Options;
use crate::bench::service::Service;
use crate::bench::table::Table;
use crate::process::{Scratch, Trouble, output};

/// All callers have one address, and each is quicker than a person.
const RAISED_LIMITS: [&str; 6] =
    ["address-rate", "user-rate", "service-rate", "sign-ins", "address-calls", "connections"];

pub(in crate::bench) fn web(options: &Options) -> Result<Table, Trouble> {
    let (program, folder) = (build("Python")?.join("shop"), Scratch::new("key")?);
    let key = folder.0.join("client.key");
    let client = output(Command::new(options.program()).arg("key").arg(&key))?;
    let mut table = Table::new(options.method(), &["protocol", "answers with a proof", "signed : private"]);
    for (protocol, against, shares) in [("paxos", "crash", &[100, 1][..]), ("pbft", "byzantine", &[1])] {
        let description = format!(
            "application.command = ['{}']\nwish = {{ faults = 1, against = '{against}' }}\n\
             protocol.name = '{protocol}'\naccess.clients = ['{}']\n[web]\n{}",
            program.display(),
            client.trim(),
            provider(),
        );
        let service = Service::described(&description, options)?;
        let private = Server::start(service.gateway().arg("--key").arg(&key))?;
        let limits = RAISED_LIMITS.map(|name| format!("--limit={name}=100000"));
        let public = Server::start(service.gateway().arg("--public").args(limits))?;
        private.fill(ITEMS)?;
        for &one_in in shares {
            let sides = [Callers::signed_in(public.port, one_in)?, Callers::plain(private.port)];
            let round = |seconds| Ok([sides[0].rate(seconds)?, sides[1].rate(seconds)?]);
            round(WARM_SECONDS)?;
            let rates = Rates::median(&options.each_round(|| round(options.seconds))?);
            eprintln!("  {protocol}, a proof for 1 in {one_in}  {rates}");
            let proven = if one_in == 1 { "all".to_owned() } else { format!("1 in {one_in}") };
            table.add_line(&[format!("`{protocol}`"), proven, rates.to_string()]);
            table.add_json(json!({
                "protocol": protocol, "proof_for_one_in": one_in,
                "signed": rates.ours, "private": rates.theirs, "ratio": rates.ratio,
            }));
        }
    }
    Ok(table)
}
