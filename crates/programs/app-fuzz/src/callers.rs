//! Chooses the sender of a command. A handler with `allow` may rely on its user, so it gets a fitting one.

use std::collections::{BTreeMap, BTreeSet};

use smr_schema::Catalog;
use smr_state::call::verb_of;
use smr_trial::{Caller, User};
use smr_wire::web::Allow;

use crate::sources::Sources;

const NAMES: [&str; 3] = ["ann", "bob", "eve"];

/// This caller has all roles, so that branches on roles inside a handler run too.
const PRIVILEGED: usize = 1;

/// This caller signs in only where it has to.
const ANONYMOUS: usize = 2;

#[derive(Clone, Default)]
pub(crate) struct Callers {
    /// By verb.
    allows: BTreeMap<String, Allow>,
    /// Claims make scripts longer, so only a program that may read them gets them.
    has_claims: bool,
}

impl Callers {
    pub(crate) fn new(catalog: Option<&Catalog>, sources: &Sources) -> Callers {
        let listed = catalog.into_iter().flat_map(|catalog| &catalog.commands);
        let allows =
            listed.filter_map(|(verb, listed)| Some((verb.clone(), listed.allow.clone()?))).collect();
        let has_claims = sources.text.is_empty() || sources.text.to_ascii_lowercase().contains("claim");
        Callers { allows, has_claims }
    }

    /// The user with one `number` has the same id for all verbs, so it finds what it has created.
    pub(crate) fn fitting(&self, command: &[u8], number: u8) -> Caller {
        let Some(allow) = self.allows.get(&*verb_of(command)) else { return Caller::Client(number) };
        let index = usize::from(number) % NAMES.len();
        let roles: BTreeSet<&str> = match (allow, index) {
            (Allow::Anyone, ANONYMOUS) => return Caller::Anonymous(0),
            (_, PRIVILEGED) => self.allows.values().flat_map(roles_of).collect(),
            (_, ANONYMOUS) => roles_of(allow).next_back().into_iter().collect(),
            _ => roles_of(allow).take(1).collect(),
        };
        let name = NAMES[index];
        let mut user = roles.into_iter().fold(User::new(name), User::role);
        if self.has_claims {
            user = user.claim("name", name).claim("email", format!("{name}@example.com"));
        }
        Caller::User(user)
    }
}

fn roles_of(allow: &Allow) -> impl DoubleEndedIterator<Item = &str> {
    let roles = if let Allow::Roles(roles) = allow { Some(roles) } else { None };
    roles.into_iter().flatten().map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_verb_gets_callers_that_it_allows() {
        let allows =
            [("list", Allow::Anyone), ("book", Allow::Users), ("open", Allow::roles(["boss", "clerk"]))];
        let callers =
            Callers { allows: allows.map(|(verb, allow)| (verb.into(), allow)).into(), has_claims: false };
        let of =
            |command: &str| [0, 1, 2].map(|number| callers.fitting(command.as_bytes(), number).to_string());
        assert_eq!(of("list"), ["!user ann", "!user bob boss clerk", "!anonymous 0"]);
        assert_eq!(of("book 1"), ["!user ann", "!user bob boss clerk", "!user eve"]);
        assert_eq!(of("open 1"), ["!user ann boss", "!user bob boss clerk", "!user eve clerk"]);
        assert_eq!(of("audit"), ["!as 0", "!as 1", "!as 2"]);
    }
}
