//! `smrcloud users`: the API keys of a service, and its revoked users.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use serde_json::json;
use smr_admin::operations::users::{IssueKey, ListUsers, RevokeKey, RevokeUser, UnblockUser, UserName};
use smr_admin::{Answer, Mode};
use smr_crypto::{IdentityKey, PublicKey};
use smr_node::identity::fresh_seed;
use smr_wire::ClientId;

use crate::administration::{Administration, Anywhere, show, with_fields};
use crate::output::{Code, Output, Trouble};

/// Begins the text of an API key, so that scanners for secrets find it.
const PREFIX: &str = "smrk_";

#[derive(Args)]
pub(crate) struct Users {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// List the API keys, and the users that are revoked or blocked.
    List {
        /// The service's name.
        service: String,
    },
    /// Make an API key, and print it once.
    Issue {
        /// The service's name.
        service: String,
        /// Names its user. A further key with this name is the same user, so it can replace this one.
        name: String,
        /// A role of the key. Repeat the flag for more.
        #[arg(long = "role", value_name = "ROLE", value_delimiter = ',')]
        roles: Vec<String>,
    },
    /// Revoke one API key, or all with a name.
    RevokeKey {
        /// The service's name.
        service: String,
        /// A name, the digits that `list` shows, or the key itself.
        key: String,
    },
    /// End the logins of a user, and refuse its present tokens.
    Revoke {
        #[command(flatten)]
        user: User,
        /// Refuse later tokens too, until `unblock`.
        #[arg(long)]
        block: bool,
    },
    /// Let a blocked user sign in again.
    Unblock(User),
}

#[derive(Args)]
struct User {
    /// The service's name.
    service: String,
    /// The claim `sub` of the user's tokens. Most providers do not use the mail address.
    #[arg(required_unless_present = "id")]
    subject: Option<String>,
    /// Instead: the id that handlers get, as 64 hexadecimal digits.
    #[arg(long, conflicts_with = "subject")]
    id: Option<PublicKey>,
}

impl Anywhere for Users {
    fn run_with(self, at: &dyn Administration, output: Output) -> Result<ExitCode, Trouble> {
        match self.verb {
            Verb::List { service } => at.run(&service, &ListUsers {}, output),
            Verb::Issue { service, name, roles } => {
                let seed = fresh_seed().map_err(Trouble::new)?;
                let roles = roles.iter().map(|role| role.trim().to_owned()).collect();
                let request = IssueKey { key: IdentityKey::from_seed(&seed).public(), name, roles };
                show_secret(at.submit(&service, &request, output)?, &seed, output)
            }
            Verb::RevokeKey { service, key } => {
                at.run(&service, &RevokeKey { key: without_secret(key.trim())? }, output)
            }
            Verb::Revoke { user, block } => {
                at.run(&user.service, &RevokeUser { user: user.name()?, block }, output)
            }
            Verb::Unblock(user) => at.run(&user.service, &UnblockUser { user: user.name()? }, output),
        }
    }
}

impl User {
    fn name(&self) -> Result<UserName, Trouble> {
        let subject = self.subject.as_deref().unwrap_or_default().trim();
        if subject.starts_with(PREFIX) {
            let trouble = Trouble::new("this is an API key, and no subject").code(Code::Arguments);
            return Err(trouble.help("`smrcloud users revoke-key` revokes it"));
        }
        Ok(self.id.map_or_else(|| UserName::Subject(subject.to_owned()), |id| UserName::Id(ClientId(id))))
    }
}

/// Standard output has only the key, so that a shell can capture it.
fn show_secret(answer: Answer, seed: &[u8; 32], output: Output) -> Result<ExitCode, Trouble> {
    let secret = format!("{PREFIX}{}", hex::encode(seed));
    output.note(&format!("{}\nIt is shown only now. Send it as `Authorization: Bearer KEY`.", answer.text));
    let answer = with_fields(answer, &json!({ "secret": secret }));
    // After a failed write, the error of a change would quote the text.
    show(&Answer { text: secret, ..answer }, Mode::View, output)
}

/// Replaces the text of an API key by its public key, because an offer stores each request.
fn without_secret(key: &str) -> Result<String, Trouble> {
    let Some(digits) = key.strip_prefix(PREFIX) else { return Ok(key.to_owned()) };
    let mut seed = [0; 32];
    let bad =
        |_| Trouble::new(format!("an API key is `{PREFIX}` and 64 hexadecimal digits")).code(Code::Arguments);
    hex::decode_to_slice(digits, &mut seed).map_err(bad)?;
    Ok(IdentityKey::from_seed(&seed).public().to_string())
}
