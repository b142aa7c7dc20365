//! The indexes that an application declares.

use smr_proto::v1::container::Kind;
use smr_proto::v1::index::Order;
use smr_proto::v1::{self, Container, Declaration, Index};
use smr_schema::json::Json;
use smr_state::{FieldDefault, INDEXES_NEED_ATOMIC, IndexDefinition, JsonField, TextOrder};

use super::check_name;
use crate::limits::{INDEX_FIELDS_MAX, INDEXES_MAX, POINTER_BYTES_MAX};

/// Fails unless the host can maintain all indexes.
pub(crate) fn check(declaration: &Declaration) -> Result<(), String> {
    for table in &declaration.containers {
        if let Some(index) = definitions(table)?.first().filter(|_| !declaration.atomic) {
            return Err(format!("{index}: {INDEXES_NEED_ATOMIC}"));
        }
    }
    Ok(())
}

pub(crate) fn definitions(table: &Container) -> Result<Vec<IndexDefinition>, String> {
    let named = |index: &Index| {
        definition(table, index).map_err(|why| format!("index `{}` of `{}`: {why}", index.name, table.name))
    };
    table.indexes.iter().map(named).collect()
}

fn definition(
    table: &Container,
    Index { name, fields, unique, orders, defaults }: &Index,
) -> Result<IndexDefinition, String> {
    check_name(name)?;
    if table.kind() != Kind::Table || !table.json {
        return Err("only a table of JSON values can have indexes".to_owned());
    }
    if table.indexes.len() > INDEXES_MAX {
        return Err(format!("a table can have at most {INDEXES_MAX} indexes"));
    }
    if table.indexes.iter().filter(|other| other.name == *name).count() > 1 {
        return Err("it is declared twice".to_owned());
    }
    if !(1..=INDEX_FIELDS_MAX).contains(&fields.len()) {
        return Err(format!("it needs 1 to {INDEX_FIELDS_MAX} fields"));
    }
    if ![0, fields.len()].contains(&orders.len()) {
        return Err("it needs one order for each field, or none".to_owned());
    }
    let orders = orders.iter().copied().chain(std::iter::repeat(Order::Bytes.into()));
    let fields = fields.iter().zip(orders).map(|(pointer, order)| field(pointer, order));
    let mut fields = fields.collect::<Result<Vec<_>, _>>()?;
    defaults.iter().try_for_each(|default| add_default(&mut fields, default))?;
    Ok(IndexDefinition { table: table.name.clone(), name: name.clone(), is_unique: *unique, fields })
}

fn field(pointer: &str, order: i32) -> Result<JsonField, String> {
    let is_pointer = (pointer.is_empty() || pointer.starts_with('/'))
        && pointer.split('~').skip(1).all(|rest| rest.starts_with(['0', '1']));
    if !is_pointer || pointer.len() > POINTER_BYTES_MAX {
        return Err(format!(
            "a field needs a JSON pointer of at most {POINTER_BYTES_MAX} bytes, such as `/name`"
        ));
    }
    let order = match Order::try_from(order)
        .map_err(|_| format!("smrcloud does not know the order of `{pointer}`"))?
    {
        Order::Bytes => TextOrder::Bytes,
        Order::Time => TextOrder::Time,
        Order::Number => TextOrder::Number,
    };
    Ok(JsonField { pointer: pointer.to_owned(), order, defaults: Vec::new() })
}

/// All builds of a program must get the same definition, so it has the stored form of the value.
fn add_default(fields: &mut [JsonField], declared: &v1::Default) -> Result<(), String> {
    let JsonField { pointer, defaults, .. } =
        fields.get_mut(declared.field as usize).ok_or("a default belongs to no field")?;
    let (depth, replaces_null) = (declared.depth as usize, declared.replaces_null);
    let place = defaults.binary_search_by_key(&depth, |default| default.depth).err();
    let place = place.filter(|_| depth < pointer.matches('/').count());
    let place = place.ok_or_else(|| format!("`{pointer}` takes one default for each of its tokens"))?;
    let value = declared.value.as_ref().map(|value| Json::parse(value.as_bytes())).transpose();
    let value = value.map_err(|why| format!("the default of `{pointer}` is no JSON: {why}"))?;
    if value != Some(Json::Null) {
        defaults.insert(place, FieldDefault { depth, replaces_null, value: value.map(|it| it.to_string()) });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_that_the_host_cannot_maintain_is_refused_with_the_reason() {
        let index = Index { name: "i".to_owned(), fields: vec!["/a~1b".to_owned()], ..Index::default() };
        let good =
            Container { name: "t".to_owned(), json: true, indexes: vec![index], ..Container::default() };
        let refusal = |change: fn(&mut Container)| {
            let mut table = good.clone();
            change(&mut table);
            check(&Declaration { containers: vec![table], ..Declaration::default() }).unwrap_err()
        };
        assert_eq!(refusal(|_| {}), "index `i` of `t`: only an atomic application can have indexes");
        assert!(refusal(|it| it.json = false).contains("a table of JSON values"));
        assert!(refusal(|it| it.set_kind(Kind::Cell)).contains("a table of JSON values"));
        assert!(refusal(|it| it.indexes.extend_from_within(..)).contains("twice"));
        assert!(refusal(|it| it.indexes[0].fields.clear()).contains("1 to 8 fields"));
        assert!(refusal(|it| it.indexes[0].fields[0].push('~')).contains("JSON pointer"));
        assert!(refusal(|it| it.indexes[0].orders = vec![0, 0]).contains("one order for each"));
        assert!(refusal(|it| it.indexes[0].orders = vec![9]).contains("does not know the order"));
    }
}
