//! Timers with names, which commands can replace, cancel and list.

use std::ops::Bound;
use std::sync::Arc;

use smr_state::hosting::{TimerChanges, TimerPages, Transaction, note_timer};
use smr_state::{TIMER_COMMAND_BYTES_MAX, Timer};

use super::Context;
use crate::timers::{TIMER_NAME_BYTES_MAX, Timers};

impl Context {
    /// Like [`Context::after`], under a name that all commands of the service share. Replaces the timer with
    /// that name, if there is one. A command may set any number of them.
    ///
    /// An atomic command locks the name like a key, and the change takes effect at its commit.
    ///
    /// # Errors
    /// [`TimerError`]; nothing has changed then.
    pub async fn set_timer(&self, name: &str, delay_ms: u64, command: Vec<u8>) -> Result<(), TimerError> {
        let timers = self.timers_for(name)?;
        if command.len() > TIMER_COMMAND_BYTES_MAX {
            return Err(TimerError::CommandTooLong { bytes: command.len() });
        }
        let due = self.now.plus_ms(delay_ms);
        let timer = self.new_timer(name, due, command);
        match Transaction::current() {
            Some(transaction) => _ = transaction.change_timer(name, Some(timer)).await,
            None => {
                note_timer(name, Some((due, &timer.command)));
                timers.change(name, Some(&timer)).await;
            }
        }
        Ok(())
    }

    /// Removes the timer with this name. Returns whether there was one; its command never starts then.
    ///
    /// A timer is gone when its command starts, and that command may still run after this one. It
    /// returns under its name if it has to [wait or is parked](smr_state::TimerState).
    ///
    /// # Errors
    /// [`TimerError`]; nothing has changed then.
    pub async fn cancel_timer(&self, name: &str) -> Result<bool, TimerError> {
        let timers = self.timers_for(name)?;
        let Some(transaction) = Transaction::current() else {
            note_timer(name, None);
            return Ok(timers.change(name, None).await);
        };
        Ok(match transaction.change_timer(name, None).await {
            Some(own) => own.is_some(),
            None => timers.pages().await.contains(name),
        })
    }

    /// A consistent view of the timers whose names begin with `prefix`. An atomic command locks these names,
    /// also the absent ones, and sees its own changes.
    ///
    /// # Errors
    /// [`TimerError`].
    pub async fn timers(&self, prefix: &str) -> Result<TimerView, TimerError> {
        let timers = self.named_timers()?;
        let own = match Transaction::current() {
            Some(transaction) => transaction.lock_timers(prefix).await,
            None => Arc::default(),
        };
        Ok(TimerView { pages: timers.pages().await, own, prefix: prefix.to_owned() })
    }

    fn timers_for(&self, name: &str) -> Result<Arc<Timers>, TimerError> {
        match name.len() {
            1..=TIMER_NAME_BYTES_MAX => self.named_timers(),
            bytes => Err(TimerError::Name { bytes }),
        }
    }

    fn named_timers(&self) -> Result<Arc<Timers>, TimerError> {
        self.host_timers().ok_or(TimerError::NoHost)
    }
}

/// The timers whose names have a prefix. Later changes do not change the view.
#[derive(Debug)]
pub struct TimerView {
    pages: TimerPages,
    /// The earlier changes of an atomic command, which the pages do not have yet.
    own: Arc<TimerChanges>,
    prefix: String,
}

impl TimerView {
    /// The timers, sorted by name. The cost follows the number of those that are read.
    pub fn iter(&self) -> impl Iterator<Item = Timer> {
        let mut stored = self.pages.named(&self.prefix).peekable();
        let own = self.own.range::<str, _>((Bound::Included(&*self.prefix), Bound::Unbounded));
        let mut own = own.take_while(|(name, _)| name.starts_with(&self.prefix)).peekable();
        std::iter::from_fn(move || {
            while let Some((name, timer)) =
                own.next_if(|(name, _)| stored.peek().is_none_or(|next| **name <= next.name))
            {
                stored.next_if(|replaced| replaced.name == *name);
                if timer.is_some() {
                    return timer.clone();
                }
            }
            stored.next()
        })
    }
}

/// The reason why a command cannot use a timer with a name.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TimerError {
    /// The name is empty or too long.
    #[error("the name of a timer has {bytes} bytes, but must have 1 to {TIMER_NAME_BYTES_MAX}")]
    Name {
        /// Bytes of the name.
        bytes: usize,
    },
    /// The command is too long.
    #[error("the command of a timer has {bytes} bytes, but at most {TIMER_COMMAND_BYTES_MAX} are allowed")]
    CommandTooLong {
        /// Bytes of the command.
        bytes: usize,
    },
    /// The context was made by [`Context::new`], not by a host.
    #[error("this command has no host that keeps timers")]
    NoHost,
}
