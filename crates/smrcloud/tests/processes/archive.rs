//! The archive of a service, in a folder and at a real S3 server.

mod restoring;
pub(crate) mod s3_server;
mod writing;
