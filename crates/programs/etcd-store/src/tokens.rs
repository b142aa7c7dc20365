//! Tokens end when they are not used. A read cannot record a use, so a timer marks all tokens as idle, and
//! deletes those that are still idle at its next turn. A gateway refreshes an idle token when it meets one.

use borsh::{BorshDeserialize, BorshSerialize};

use crate::Step;
use crate::auth::{Auth, Denial, require};
use crate::command::Command;

/// An unused token lasts at least this time, as in etcd, and at most twice as long.
pub(crate) const TURN_MS: u64 = 300_000;

/// Most tokens. A further login ends one of them, whose holder logs in again.
pub(crate) const TOKENS_MAX: u64 = 65_536;

#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Token {
    pub(crate) user: String,
    pub(crate) is_idle: bool,
}

impl Step<'_> {
    pub(crate) async fn log_in(&self, user: String, hash: Vec<u8>, digest: [u8; 32]) -> Result<(), Denial> {
        require(self.head.extension.auth.is_enabled, Denial::NotEnabled)?;
        require(self.etcd.users.get(&user).await.and_then(|it| it.hash) == Some(hash), Denial::LoginFailed)?;
        let mut tokens = self.etcd.tokens.lock_all().await;
        let count = tokens.load().entries;
        if count >= self.etcd.tokens_max {
            // Digests are random, and so is the neighbour.
            let (neighbour, _) = tokens.range(digest..).chain(tokens.iter()).next().expect("they are many");
            tokens.remove(&neighbour);
        }
        tokens.insert(&digest, &Token { user, is_idle: false });
        if count == 0 {
            self.age_later().await;
        }
        Ok(())
    }

    pub(crate) async fn refresh_token(&self, digest: [u8; 32]) {
        if let Some(token) = self.etcd.tokens.get(&digest).await {
            self.etcd.tokens.insert(&digest, &Token { is_idle: false, ..token }).await;
        }
    }

    pub(crate) async fn age_tokens(&self) {
        let mut tokens = self.etcd.tokens.lock_all().await;
        for (digest, token) in Vec::from_iter(tokens.iter()) {
            if token.is_idle {
                tokens.remove(&digest);
            } else {
                tokens.insert(&digest, &Token { is_idle: true, ..token });
            }
        }
        if tokens.load().entries > 0 {
            self.age_later().await;
        }
    }

    pub(crate) async fn end_tokens(&self, of_user: impl Fn(&str) -> bool) {
        let mut tokens = self.etcd.tokens.lock_all().await;
        for (digest, _) in Vec::from_iter(tokens.iter().filter(|(_, token)| of_user(&token.user))) {
            tokens.remove(&digest);
        }
    }

    async fn age_later(&self) {
        self.after("tokens", TURN_MS, &Command::Auth(Auth::Age)).await;
    }
}
