//! `smrcloud webhooks`: the webhooks that an offer delivers for a service.

use std::process::ExitCode;

use clap::Args;
use smr_offer::web::Webhook;
use smr_text::untrusted::one_line;

use crate::administration::path;
use crate::offer::Offer;
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Webhooks {
    /// The service's name.
    service: String,
}

impl Webhooks {
    pub(super) fn run_at(self, offer: &Offer, output: Output) -> Result<ExitCode, Trouble> {
        let all: Vec<Webhook> = offer.get(&path(&self.service, "/webhooks")?)?;
        output.result(&all, |all| match &all[..] {
            [] => "its description has no [[webhook]]".to_owned(),
            all => Vec::from_iter(all.iter().map(words)).join("\n\n"),
        })?;
        Ok(ExitCode::SUCCESS)
    }
}

fn words(Webhook { name, stream, url, secret }: &Webhook) -> String {
    let [name, stream, url] = [name, stream, url].map(|text| one_line(text));
    format!("name    {name}\nstream  {stream}\nurl     {url}\nsecret  {secret}")
}
