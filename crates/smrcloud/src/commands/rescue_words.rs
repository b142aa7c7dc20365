//! The report of a rescue, for people.

use smr_cloud::rescue::statement::Statement;
use smr_cloud::rescue::{Key, Report, Rescued};
use smr_text::layout::fitted;

pub(crate) fn report(report: &Report) -> String {
    fitted(&smr_cloud::rescue::words::of_report(report))
}

pub(crate) fn done(rescued: &Rescued) -> String {
    let name = &rescued.deployed.name;
    let key = match &rescued.statement {
        None if rescued.key == Key::Kept => {
            "It has its old service key, so clients keep their descriptor.".to_owned()
        }
        None => format!(
            "It has a new service key: clients need {}. Give it to them in a way that they trust. There is no signed statement, \
             because clients know only the first key of the administrator.",
            rescued.deployed.descriptor_file.display()
        ),
        Some(statement) => format!(
            "It has a new service key: clients need {}. {} proves to them that this service continues the old one.",
            rescued.deployed.descriptor_file.display(),
            statement.display()
        ),
    };
    let left =
        rescued.left.iter().map(|left| format!("\n{} still has {}: remove that.", left.place, left.what));
    let left = left.collect::<Vec<_>>().concat();
    fitted(&format!(
        "\n{name} is up again.\n{key}\nThe previous files and the report are in {}. Never start these replicas \
         again. The files have data and keys, and stay until you delete them.{left}",
        rescued.aside.display()
    ))
}

pub(crate) fn statement(statement: &Statement, name: &str) -> String {
    fitted(&format!(
        "The administrator of {name} has signed this: the service ended after slot {}, because {}.\nIts state continues under the \
         service key {}",
        statement.slot, statement.reason, statement.next.service_key
    ))
}
