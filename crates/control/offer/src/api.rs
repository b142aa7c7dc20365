//! The HTTP API. Its routes are those of the table here, and one for each request of `admin`. The OpenAPI
//! document follows from them.

mod accounts;
mod archives;
mod backend;
mod call;
mod fleet;
mod input;
pub(crate) mod listener;
pub(crate) mod local;
mod openapi;
mod operations;
mod pages;
mod prices;
mod reach;
mod replicas;
mod reply;
mod requests;
mod route;
mod router;
mod services;
mod submissions;
pub(crate) mod tokens;
mod transfers;
mod trial_calls;
mod usage;
mod web;

use std::sync::Arc;

use smr_offer_state::Role::{Deploy, Gateway, Own, Provider, View};

use crate::server::Server;
use listener::Listener;
use route::{Route, routes};
use router::Router;

pub(crate) async fn serve(listener: Listener, server: Arc<Server>) {
    listener.serve(Router::new(server, all_routes())).await;
}

fn all_routes() -> Vec<Route<Server>> {
    let own = routes! {
        "GET /v1/account" View accounts::get_account
            "The token of the request, and the quota of its customer"
        "POST /v1/uploads" Deploy transfers::upload
            "Stores an application for an hour, or as long as a service has it"
        "POST /v1/plans" Deploy submissions::plan
            "Plans a service or its change, with predictions, and changes nothing"
        "GET /v1/services" View services::list_services
            "The services of the customer"
        "GET /v1/services/{service}" View services::get_service
            "The status and the releases of a service"
        "PUT /v1/services/{service}" Deploy submissions::apply
            "Creates a service, changes it, or releases a program"
        "DELETE /v1/services/{service}" Own operations::remove
            "Deletes a service with its state and its keys"
        "GET /v1/services/{service}/submission" Deploy submissions::get_submission
            "The submission that was last applied, as it was written"
        "GET /v1/services/{service}/descriptor" View services::get_descriptor
            "The service key and the endpoints, for clients"
        "GET /v1/services/{service}/logs" Deploy replicas::get_logs
            "The last lines in the logs of the replicas"
        "GET /v1/services/{service}/data" Own replicas::get_data
            "The containers and timers of a service, or the entries of a container"
        "GET /v1/services/{service}/clients" Own trial_calls::get_clients
            "The clients that a service lets in now"
        "GET /v1/services/{service}/webhooks" Own web::list_webhooks
            "The webhooks of a service, with their secrets"
        "GET /v1/services/{service}/commands" Deploy trial_calls::get_commands
            "The commands that the application declares, as the client of trial calls learns them"
        "POST /v1/services/{service}/call" Deploy trial_calls::call
            "Sends a command as the client of trial calls, and returns the answer with its proof"
        "POST /v1/services/{service}/start" Deploy operations::start
            "Continues a stopped service"
        "POST /v1/services/{service}/stop" Own operations::stop
            "Stops a service, which keeps its state and its room"
        "POST /v1/services/{service}/backup" Own operations::back_up
            "Takes a backup, without keys"
        "POST /v1/services/{service}/brief-backup" Own operations::back_up_briefly
            "Takes a backup that stays for an hour and displaces no other, as for an export"
        "POST /v1/services/{service}/backup-and-remove" Own operations::back_up_and_remove
            "Takes a backup that stays for seven days, and deletes the service unless that fails"
        "POST /v1/services/{service}/restore" Own operations::restore
            "Creates a service from a backup, with a new service key"
        "POST /v1/services/{service}/restore-archive" Own archives::restore_archive
            "Creates a service from a point in an archive, or continues a stopped one that has lost all replicas"
        "POST /v1/services/{service}/rescue" Own operations::rescue
            "Examines a stopped service that has lost too many replicas, or continues it"
        "GET /v1/operations" View operations::list_operations
            "The last operations, without their progress"
        "GET /v1/operations/{operation}" View operations::get_operation
            "The progress and the outcome of an operation"
        "POST /v1/operations/{operation}/cancel" Own operations::cancel
            "Asks an operation to stop at its next safe point; it may still succeed"
        "GET /v1/archives" View archives::list_archives
            "The archives of the customer, with the times that can be restored"
        "GET /v1/backups" Own transfers::list_backups
            "The backups of the customer"
        "GET /v1/backups/{backup}" Own transfers::download_backup
            "The file of a backup, which `smrcloud restore` takes anywhere"
        "DELETE /v1/backups/{backup}" Own transfers::remove_backup
            "Deletes a backup"
        "GET /v1/tokens" Own tokens::list_tokens
            "The tokens of a customer, without their secrets"
        "POST /v1/tokens" Own tokens::add_token
            "Makes a token"
        "DELETE /v1/tokens/{token}" Own tokens::revoke_token
            "Revokes a token"
        "GET /v1/audit" Own accounts::get_audit
            "The audit log of a customer"
        "GET /v1/usage" View usage::get_usage
            "The usage of each service and customer; the provider sees all"
        "GET /v1/usage.csv" View usage::get_usage_csv
            "The same as CSV; a row without a service is the sum of its customer"
        "GET /v1/prices" View prices::get_prices
            "The prices of cores, memory and state, if the offer has any"
        "PUT /v1/prices" Provider prices::set_prices
            "Sets the prices from now on"
        "POST /v1/sites" Gateway web::fetch_sites
            "Notes the zone of a public gateway, and returns what it serves; null if it has that version"
        "GET /v1/fleet" View fleet::get_fleet
            "The places, the services of all customers, and the alerts; only for the customer `provider`"
        "GET /metrics" View fleet::get_metrics
            "The same for Prometheus"
        "POST /v1/customers/{customer}/upgrade" Provider fleet::upgrade_for_customer
            "Gives a service of a customer the smrcloud of the leading server"
        "GET /v1/customers" Provider accounts::list_customers
            "All customers, with their quotas"
        "PUT /v1/customers/{customer}" Provider accounts::set_customer
            "Adds a customer, or changes its quota"
        "DELETE /v1/customers/{customer}" Provider accounts::remove_customer
            "Removes a customer without services, with its tokens, usage and audit log"
        "GET /v1/places" Provider accounts::list_places
            "The room of each place"
        "PUT /v1/places/{place}" Provider accounts::drain_place
            "Drains a place, or opens it again"
    };
    own.into_iter().chain(requests::all()).collect()
}

#[cfg(test)]
mod tests {
    /// The types of the console are generated from that file. `RECORD=1` writes it.
    #[test]
    fn the_manual_has_the_current_document() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/offer/openapi.json");
        let document = format!("{:#}\n", super::openapi::document(&super::all_routes()));
        if std::env::var_os("RECORD").is_some() {
            std::fs::write(path, &document).unwrap();
        }
        assert!(std::fs::read_to_string(path).unwrap() == document, "{path} is outdated; RECORD=1 writes it");
    }
}
