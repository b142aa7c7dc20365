//! The usage of a period, as JSON and as CSV.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use smr_offer_state::commands::ListUsage;
use smr_offer_state::{DAY_MS, DAYS_KEPT, Name, Refusal, Role, Usage};
use smr_text::time::utc;
use smr_wire::Timestamp;

use super::call::Call;
use super::input::{Query, malformed};
use super::prices::amount;
use super::reply::{Csv, Json};
use crate::documents::{Error, Period, UsageReport, UsageRow};

const HEADER: &str = "from,to,customer,service,reserved_core_seconds,used_core_seconds,reserved_memory_mib_seconds,state_bytes,commands";

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

pub(super) async fn get_usage(call: Call, Query(period): Query<Period>) -> Result<Json<UsageReport>, Error> {
    let today = smr_node::clock().0 / DAY_MS;
    let (from, to) = (
        period.from.unwrap_or_else(|| format!("{}01", &date(today)[..8])),
        period.to.unwrap_or_else(|| date(today)),
    );
    let (days, customer) =
        (days(&from, &to, today)?, (call.token.role != Role::Provider).then(|| call.customer()));
    let mut rows: Vec<(Name, Name, Usage)> = Vec::new();
    loop {
        let after = rows.last().map(|(customer, service, _)| (customer.clone(), service.clone()));
        match call.ask(ListUsage { customer: customer.clone(), days: days.clone(), after }).await? {
            page if page.is_empty() => break,
            page => rows.extend(page),
        }
    }
    let rows = call.reached(rows, |(_, service, _)| service);
    let mut sums = BTreeMap::<Name, Usage>::new();
    for (customer, _, usage) in &rows {
        sums.entry(customer.clone()).and_modify(|sum| *sum = sum.and(*usage)).or_insert(*usage);
    }
    let services =
        rows.into_iter().map(|(customer, service, usage)| row(customer, Some(service), usage)).collect();
    let customers = sums.into_iter().map(|(customer, usage)| row(customer, None, usage)).collect();
    let currency = call.prices().await?.map(|prices| prices.currency);
    Ok(Json(UsageReport { from, to, currency, services, customers }))
}

pub(super) async fn get_usage_csv(call: Call, period: Query<Period>) -> Result<Csv, Error> {
    let Json(UsageReport { from, to, currency, services, customers }) = get_usage(call, period).await?;
    let line = |row: &UsageRow| {
        let (customer, service) = (cell(&row.customer), row.service.as_ref().map(cell).unwrap_or_default());
        let UsageRow {
            reserved_core_seconds,
            used_core_seconds,
            reserved_memory_mib_seconds,
            state_bytes,
            commands,
            ..
        } = row;
        let price = |currency| format!(",{:.6},{currency}", row.price.unwrap_or_default());
        let price = currency.as_ref().map(price).unwrap_or_default();
        format!(
            "{from},{to},{customer},{service},{reserved_core_seconds:.3},{used_core_seconds:.3},\
             {reserved_memory_mib_seconds},{state_bytes},{commands}{price}\r\n"
        )
    };
    let price = if currency.is_some() { ",price,currency" } else { "" };
    Ok(Csv(format!("{HEADER}{price}\r\n{}", services.iter().chain(&customers).map(line).collect::<String>())))
}

fn row(customer: Name, service: Option<Name>, usage: Usage) -> UsageRow {
    let seconds = |us: u64| (us / 1000) as f64 / 1000.0;
    UsageRow {
        customer,
        service,
        reserved_core_seconds: seconds(usage.reserved_core_us),
        used_core_seconds: seconds(usage.used_core_us),
        reserved_memory_mib_seconds: usage.reserved_memory_mib_ms / 1000,
        state_bytes: usage.state_bytes,
        commands: usage.commands,
        price: usage.price_micros.map(amount),
    }
}

/// A name has no comma or quote, and cannot begin a formula. But a spreadsheet takes `mar-2` for a date, and
/// `true` for a value. An apostrophe keeps such a name text.
fn cell(name: &Name) -> String {
    let name = name.as_str();
    let is_date =
        MONTHS.iter().any(|month| name.starts_with(month)) && name.ends_with(|c: char| c.is_ascii_digit());
    format!("{}{name}", if is_date || ["true", "false"].contains(&name) { "'" } else { "" })
}

/// The kept days of a period. Dates of this form compare as texts, so the 31st ends any month.
fn days(from: &str, to: &str, today: u64) -> Result<RangeInclusive<u64>, Refusal> {
    let is_date = |text: &str| {
        let is_in = |part: &str, digits, range: RangeInclusive<u16>| {
            part.len() == digits
                && part.bytes().all(|it| it.is_ascii_digit())
                && part.parse().is_ok_and(|it| range.contains(&it))
        };
        matches!(text.split('-').collect::<Vec<_>>()[..], [y, m, d] if is_in(y, 4, 0..=9999) && is_in(m, 2, 1..=12) && is_in(d, 2, 1..=31))
    };
    if !is_date(from) || !is_date(to) {
        return Err(malformed("query", "`from` and `to` are days such as 2026-12-01"));
    }
    let kept = Vec::from_iter(today.saturating_sub(DAYS_KEPT)..=today + 1);
    let first = kept[0] + kept.partition_point(|day| date(*day).as_str() < from) as u64;
    let end = kept[0] + kept.partition_point(|day| date(*day).as_str() <= to) as u64;
    Ok(first..=end.saturating_sub(1))
}

fn date(day: u64) -> String {
    utc(Timestamp(day * DAY_MS))[..10].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_has_both_its_days() {
        let today = 20_815;
        assert_eq!(date(today), "2026-12-28");
        assert_eq!(days("2026-12-27", "2026-12-28", today), Ok(today - 1..=today));
        assert_eq!(days("2026-11-01", "2026-11-31", today).unwrap().count(), 30);
        assert!(days("2020-01-01", "2020-12-31", today).unwrap().is_empty());
        assert!(
            ["2026-13-01", "2026-1-1", "28.12.2026", "+026-01-01"]
                .iter()
                .all(|day| days(day, day, today).is_err())
        );
    }

    #[test]
    fn a_name_stays_text_in_a_spreadsheet() {
        let cells =
            ["mar-2", "december2", "true", "market", "clinic-2"].map(|name| cell(&name.parse().unwrap()));
        assert_eq!(cells, ["'mar-2", "'december2", "'true", "market", "clinic-2"]);
    }
}
