//! The file that gives the module `smrcloud/web` the types of a program, and the facts of its service.

use smr_offer::web::SignIn;
use smr_schema::{Catalog, Listed, ListedStream};
use smr_wire::Descriptor;
use smr_wire::web::Allow;

use super::types::{Types, block, comment, key, literal};

pub(super) const MARK: &str = "// Written by `smrcloud client`.";

const HEAD: &str = r#"It has no secret. Generate it again after a
// change of the exposed commands, and after a restore under a new key.

import * as web from "smrcloud/web";
"#;

pub(super) struct Site<'a> {
    pub(super) descriptor: &'a Descriptor,
    pub(super) url: &'a str,
    pub(super) sign_in: Option<&'a SignIn>,
}

pub(super) fn module(site: &Site<'_>, Catalog { commands, streams, schemas }: &Catalog) -> String {
    let mut types = Types::new(schemas);
    let commands: String =
        commands.iter().filter_map(|(verb, listed)| command(verb, listed, &mut types)).collect();
    let streams: String = streams.iter().map(|(name, listed)| stream(name, listed, &mut types)).collect();
    let typed = block(&format!("commands: {},\nstreams: {},", block(&commands), block(&streams)));
    let body = block(&format!(
        "const client = await web.Client.connect(service, options);\nreturn Object.assign(client, {typed});"
    ));
    let (service, declarations) = (service(site), types.declarations());
    format!(
        "{MARK} {HEAD}\n\
         export const service: web.Service = {service};\n\n\
         {declarations}\
         export type Connection = Awaited<ReturnType<typeof connect>>;\n\n\
         export async function connect(options?: web.Options) {body}\n"
    )
}

fn service(Site { descriptor: Descriptor { service, service_key, .. }, url, sign_in }: &Site<'_>) -> String {
    let provider = sign_in.map(|SignIn { issuer, client_id }| {
        format!("provider: {{ issuer: {}, clientId: {} }},", literal(issuer), literal(client_id))
    });
    let (id, key) = (serde_json::json!(service), serde_json::json!(service_key));
    block(&format!("url: {},\nid: {id},\nkey: {key},\n{}", literal(url), provider.unwrap_or_default()))
}

fn command(verb: &str, listed: &Listed, types: &mut Types<'_>) -> Option<String> {
    let comment = comment(&format!("{}\n\n{}", listed.description, audience(listed.allow.as_ref()?)));
    let (method, options) =
        if listed.reads_only { ("read", "ReadOptions") } else { ("write", "WriteOptions") };
    let mark = if listed.arguments["required"][0].is_null() { "?" } else { "" };
    let (input, result) = (types.of(&listed.arguments), types.of(&listed.result));
    let signature = format!("(input{mark}: {input}, options?: web.{options}): Promise<{result}>");
    Some(format!(
        "{comment}{}: {signature} =>\n  client.{method}({}, input, options),\n",
        key(verb),
        literal(verb)
    ))
}

fn stream(name: &str, ListedStream { allow, event }: &ListedStream, types: &mut Types<'_>) -> String {
    let comment = comment(&audience(allow));
    let signature = format!("(options?: web.FollowOptions): Promise<web.Subscription<{}>>", types.of(event));
    format!("{comment}{}: {signature} =>\n  client.follow({}, options),\n", key(name), literal(name))
}

fn audience(allow: &Allow) -> String {
    match allow {
        Allow::Anyone => "For anyone.".to_owned(),
        Allow::Roles(roles) => {
            format!("For the role {}.", roles.iter().cloned().collect::<Vec<_>>().join(" or "))
        }
        _ => "For users.".to_owned(),
    }
}
