//! The routes that show a service.

use smr_cloud::logs::Line;
use smr_cloud::{Home, Places};
use smr_ledger::Reason;
use smr_ledger::commands::{ListServices, Note, Summary};
use smr_wire::ReplicaId;

use super::call::Call;
use super::input::{Query, within};
use super::reply::{Json, Versioned, internal};
use crate::documents::{Descriptor, DescriptorQuery, Details, Error, LOG_LINES_MAX, LogLine, LogQuery, Logs};
use crate::files::internal_name;
use crate::server::runs_here;

const LOG_LINES: u64 = 100;

pub(super) async fn list_services(call: Call, (): ()) -> Result<Json<Vec<Summary>>, Error> {
    call.ask(ListServices { customer: call.customer() }).await.map(Json)
}

pub(super) async fn get_service(call: Call, (): ()) -> Result<Versioned<Details>, Error> {
    let service = call.service().await?;
    let (summary, releases) = (Summary::of(&service), service.stored.map(|stored| stored.releases));
    Ok(Versioned(
        service.version,
        Details { service: summary, status: service.status, releases: releases.unwrap_or_default() },
    ))
}

pub(super) async fn get_descriptor(
    call: Call,
    Query(query): Query<DescriptorQuery>,
) -> Result<Json<Descriptor>, Error> {
    let service = call.service().await?;
    let descriptor = service
        .stored
        .and_then(|stored| stored.descriptor?.as_object().cloned())
        .filter(|_| service.is_created);
    let mut descriptor =
        descriptor.ok_or_else(|| Reason::Conflict.because(format!("{} has no key yet", service.name)))?;
    descriptor
        .retain(|field, _| query.full || !["application", "command_bytes_max"].contains(&field.as_str()));
    Ok(Json(Descriptor(descriptor)))
}

/// Any server asks the agents, with a temporary copy of the files.
pub(super) async fn get_logs(call: Call, Query(query): Query<LogQuery>) -> Result<Json<Logs>, Error> {
    within("lines", query.lines, &(0..=LOG_LINES_MAX))?;
    let (server, service) = (&call.server, call.service().await?);
    let Some(files) = server.files_of(&service)? else {
        return Ok(Json(Logs { lines: Vec::new(), out_of_reach: Vec::new() }));
    };
    if let Some(replica) =
        query.replica.filter(|replica| usize::from(*replica) >= files.record.replicas.len())
    {
        return Err(Reason::NotFound.because(format!("{} has no replica {replica}", service.name)).into());
    }
    call.act(Note(format!("read the logs of {}", service.name))).await?;
    let (scratch, name) = (server.scratch().map_err(internal)?, internal_name(&service));
    let home = if runs_here(&files) { server.home.clone() } else { Home::at(scratch.path().to_owned()) };
    if home != server.home {
        files.write(&home.service(&name)).map_err(internal)?;
    }
    let mut logs = smr_cloud::logs::Logs::new(home.service(&name), query.replica.map(ReplicaId));
    let lines_max = usize::try_from(query.lines.unwrap_or(LOG_LINES)).expect("it is small");
    let lines = logs.read(&Places::new(home), lines_max).await.map_err(internal)?;
    let line = |it: Line| LogLine {
        timestamp: it.time,
        replica: it.replica.0,
        line: server.for_customer(&service, &it.text),
    };
    let out_of_reach = logs.out_of_reach.iter().map(|replica| replica.0).collect();
    Ok(Json(Logs { lines: lines.into_iter().map(line).collect(), out_of_reach }))
}
