//! The one-time token, by which a new agent proves its channel key.

use std::str::FromStr;

use smr_crypto::{Digest, PublicKey};
use smr_node::identity::{IdentityError, fresh_seed};

/// The environment variable with the token of an agent that starts for the first time. Arguments would be
/// visible to all users of the machine.
pub const TOKEN_VARIABLE: &str = "SMRCLOUD_TOKEN";

/// A secret that an agent and its administrator share until the agent has proven its key.
#[derive(Clone, PartialEq, Eq)]
pub struct Token(Digest);

impl Token {
    pub(crate) fn random() -> Result<Token, IdentityError> {
        Ok(Token(Digest(*fresh_seed()?)))
    }

    /// Shows that the owner of the channel key `agent` knows the token. It is useless without that key, which
    /// the connection proves.
    pub(crate) fn proof(&self, agent: &PublicKey, administrator: &PublicKey) -> Digest {
        Digest::of("SMRCLOUD-AGENT-V1", &[&self.0.0, &agent.0, &administrator.0])
    }

    /// The text for [`TOKEN_VARIABLE`].
    pub(crate) fn reveal(&self) -> String {
        self.0.to_string()
    }
}

impl FromStr for Token {
    type Err = BadToken;

    fn from_str(text: &str) -> Result<Token, BadToken> {
        text.trim().parse().map(Token).map_err(|_| BadToken)
    }
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Token(..)")
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{TOKEN_VARIABLE} is no token: 64 hexadecimal digits")]
pub struct BadToken;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_holds_for_one_token_one_agent_and_one_administrator() {
        let (token, keys) = (Token::random().unwrap(), [1, 2].map(|seed| PublicKey([seed; 32])));
        let proof = token.proof(&keys[0], &keys[1]);
        assert_eq!(token.reveal().parse::<Token>().unwrap().proof(&keys[0], &keys[1]), proof);
        assert_ne!(token.proof(&keys[1], &keys[0]), proof);
        assert_ne!(Token::random().unwrap().proof(&keys[0], &keys[1]), proof);
        assert!(!format!("{token:?}").contains(&token.reveal()));
        assert!("abc".parse::<Token>().is_err());
    }
}
