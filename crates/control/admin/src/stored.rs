//! Reads a request from the form in which a ledger stores it.

use serde_json::Value;
use smr_offer_state::{ReleaseChoices, Work};

use crate::operation::{AnyRequest, List, Request};
use crate::operations::list;
use crate::operations::replace::{Rejuvenate, Replace};
use crate::operations::rollback::Rollback;

/// The inverse of [`Request::work`]. `None` for other work, and for a request of a later release.
#[must_use]
pub fn request_of(work: &Work) -> Option<Box<dyn AnyRequest>> {
    let (work, ReleaseChoices { accepts_unknown_collections, parks_timers, accepts_data_loss, is_dry_run }) =
        work.parts();
    Some(match work {
        Work::Replace(Some(replicas)) => Box::new(Replace { replicas: replicas.iter().copied().collect() }),
        Work::Replace(None) => Box::new(Rejuvenate {}),
        &Work::Rollback(to) => Box::new(Rollback {
            to,
            accept_unknown_collections: accepts_unknown_collections,
            park_timers: parks_timers,
            accept_data_loss: accepts_data_loss,
            dry_run: is_dry_run,
        }),
        Work::Request { name, arguments } => {
            let mut search = Search { name, arguments, found: None };
            list(&mut search);
            search.found?
        }
        _ => return None,
    })
}

struct Search<'a> {
    name: &'a str,
    arguments: &'a Value,
    found: Option<Box<dyn AnyRequest>>,
}

impl List for Search<'_> {
    fn request<R: Request>(&mut self) {
        if R::NAME == self.name
            && let Ok(request) = R::deserialize(self.arguments)
        {
            self.found = Some(Box::new(request));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operations::rejuvenation::Rejuvenation;

    fn stored<R: Request>(request: &R) -> Value {
        let read = request_of(&request.work()).unwrap();
        assert_eq!((read.name(), read.checked_arguments().unwrap()), (R::NAME, json!(request)));
        json!(request.work())
    }

    #[test]
    fn a_request_of_release_0_3_0_keeps_the_form_that_its_ledger_reads() {
        assert_eq!(stored(&Replace { replicas: vec![0, 2] }), json!({ "Replace": [0, 2] }));
        assert_eq!(stored(&Rejuvenate {}), json!({ "Replace": null }));
        assert_eq!(stored(&Rollback { to: Some(3), ..Rollback::default() }), json!({ "Rollback": 3 }));
        assert!(stored(&Rollback { dry_run: true, ..Rollback::default() })["Release"].is_array());
        let choices = |rollback| stored(&rollback)["Release"][1].get("accepts_data_loss").cloned();
        assert_eq!(choices(Rollback { park_timers: true, ..Rollback::default() }), None);
        assert_eq!(choices(Rollback { accept_data_loss: true, ..Rollback::default() }), Some(json!(true)));
    }

    #[test]
    fn another_request_is_found_by_its_name_unless_a_later_release_wrote_it() {
        assert_eq!(stored(&Rejuvenation { every_ms: Some(60_000) })["Request"]["name"], "rejuvenation");
        for (name, arguments) in [("later", json!({})), ("refresh", json!({ "later": true }))] {
            assert!(request_of(&Work::Request { name: name.to_owned(), arguments }).is_none());
        }
    }
}
