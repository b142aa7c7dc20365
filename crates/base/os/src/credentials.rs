//! The credentials of an archive's store are for the archiver alone.

use std::process::Command;

/// The id, the secret and the session token.
pub const VARIABLES: [&str; 3] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];

/// Keeps them from a replica or a customer's program.
pub fn withhold(command: &mut Command) -> &mut Command {
    VARIABLES.iter().fold(command, Command::env_remove)
}
