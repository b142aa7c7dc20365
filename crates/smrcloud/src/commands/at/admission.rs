//! Lets the client key of this machine into a service that accepts its owners.

use std::thread::sleep;
use std::time::Duration;

use smr_admin::operations::admit::Admit;
use smr_offer::documents::{ClientList, Details};
use smr_text::layout::fitted;

use super::{At, path};
use crate::administration::Administration;
use crate::offer::public_client_key;
use crate::output::{Output, Trouble};

const POLL: Duration = Duration::from_secs(1);

impl At<'_> {
    pub(super) fn admit_owner(&self, service: &str) -> Result<(), Trouble> {
        // A lesser role gets no list, and an earlier server has none. The service itself decides then.
        let Ok(list) = self.offer.get::<ClientList>(&path(service, "/clients")?) else { return Ok(()) };
        let key = public_client_key()?;
        if !list.admits_owners || list.keys.iter().flatten().any(|listed| *listed == key.to_string()) {
            return Ok(());
        }
        let open = || Ok::<_, Trouble>(self.offer.get::<Details>(&path(service, "")?)?.service.operation);
        while let Some(id) = open()? {
            self.output.note(&format!("this machine is let in after the operation {id}"));
            while open()? == Some(id) {
                sleep(POLL);
            }
        }
        // Standard output belongs to the client, so the operation shows no progress.
        self.offer.submit(service, &Admit::new(key), Output { json: true })?;
        self.output.note(&fitted(&format!(
            "{service} accepts its owners, and lets in this machine while its token lasts: {key}"
        )));
        Ok(())
    }
}
