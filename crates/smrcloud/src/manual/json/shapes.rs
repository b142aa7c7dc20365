//! The JSON that `derive(Serialize)` gives a type, read from its definition. A type or an attribute whose
//! effect is not known here fails the test.

use std::collections::BTreeMap;

use syn::punctuated::Punctuated;
use syn::{Attribute, Expr, Fields, GenericArgument, Item, Lit, LitStr, Meta, PathArguments, Token, Type};

use super::sources::{Name, Sources};

/// Types without a definition to read, or with a `Serialize` of their own.
const PLAIN: &[(&str, &[&str])] = &[
    ("boolean", &["bool"]),
    ("number", &["u8", "u16", "u32", "u64", "usize", "i32", "i64", "f64", "Slot", "View", "ReplicaId"]),
    ("number", &["ConfigurationNumber", "Epoch", "RequestNumber", "SessionId"]),
    ("number or string", &["Cores"]),
    ("time", &["Timestamp"]),
    ("string", &["str", "String", "PathBuf", "SocketAddr"]),
    ("hex", &["Digest", "PublicKey", "Signature", "ServiceKey", "ServiceSignature", "hexadecimal"]),
    ("hex", &["AttestationKey", "EcdsaSignature"]),
    ("any JSON", &["Value"]),
    ("object", &["Map"]),
];

/// The attributes of serde that this file follows, and those without an effect on the output.
const ATTRIBUTES: &str = "rename rename_all tag content untagged flatten into skip skip_serializing_if \
                          serialize_with transparent default deny_unknown_fields deserialize_with try_from \
                          alias remote";

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Shape {
    Plain(&'static str),
    Nullable(Box<Shape>),
    List(Box<Shape>),
    Map(Box<Shape>),
    Named(Named),
}

/// A struct with fields, or an enum.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Named {
    pub(super) name: Name,
    /// For its type parameters.
    pub(super) arguments: Vec<Shape>,
}

pub(super) enum Body {
    Object(Vec<Field>),
    /// `tag` is the field that names the variant.
    Choice {
        tag: Option<String>,
        variants: Vec<Variant>,
    },
}

pub(super) struct Field {
    /// `None` if the fields of its value stand in its place.
    pub(super) name: Option<String>,
    pub(super) shape: Shape,
    /// Whether it may be left out. It is never null then.
    pub(super) is_optional: bool,
    pub(super) comment: String,
}

pub(super) struct Variant {
    pub(super) name: String,
    pub(super) is_untagged: bool,
    pub(super) fields: Vec<Field>,
    pub(super) comment: String,
}

/// Where a type is written.
#[derive(Clone, Copy)]
struct Scope<'a> {
    module: &'a [String],
    parameters: &'a BTreeMap<String, Shape>,
}

impl Sources {
    /// The shape of a type, as the root of this crate would write it.
    pub(super) fn shape_of(&mut self, text: &str) -> Shape {
        let written = syn::parse_str(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        self.shape(&written, Scope { module: &["smrcloud".to_owned()], parameters: &BTreeMap::new() })
    }

    pub(super) fn body(&mut self, Named { name, arguments }: &Named) -> Body {
        let (module, last) = name.split_at(name.len() - 1);
        match self.find(module, last).expect("it was found before").1 {
            Item::Struct(it) => {
                assert!(
                    serde(&it.attrs).get("rename_all").is_none_or(|case| case == "snake_case"),
                    "{name:?}"
                );
                let parameters = it.generics.type_params().map(|parameter| parameter.ident.to_string());
                let parameters = &parameters.zip(arguments.iter().cloned()).collect();
                Body::Object(self.fields(&it.fields, Scope { module, parameters }))
            }
            Item::Enum(it) => {
                let (outer, scope) = (serde(&it.attrs), Scope { module, parameters: &BTreeMap::new() });
                let variant = |variant: &syn::Variant| {
                    let (own, mut fields) = (serde(&variant.attrs), self.fields(&variant.fields, scope));
                    if let ([only], Some(content)) = (&mut fields[..], outer.get("content")) {
                        only.name = Some(content.clone());
                    }
                    let usual = || in_case(&variant.ident.to_string(), outer.get("rename_all"));
                    Variant {
                        name: own.get("rename").cloned().unwrap_or_else(usual),
                        is_untagged: own.contains_key("untagged") || outer.contains_key("untagged"),
                        fields,
                        comment: comment(&variant.attrs),
                    }
                };
                Body::Choice {
                    tag: outer.get("tag").cloned(),
                    variants: it.variants.iter().map(variant).collect(),
                }
            }
            _ => unreachable!("an alias is never named"),
        }
    }

    fn fields(&mut self, fields: &Fields, scope: Scope<'_>) -> Vec<Field> {
        let field = |field: &syn::Field| {
            let own = Some(serde(&field.attrs)).filter(|own| !own.contains_key("skip"))?;
            let is_optional = own.contains_key("skip_serializing_if");
            let shape =
                own.get("serialize_with").map_or_else(|| self.shape(&field.ty, scope), |it| plain(it));
            let name = own.get("rename").cloned().or(field.ident.as_ref().map(ToString::to_string));
            Some(Field {
                name: name.filter(|_| !own.contains_key("flatten")),
                shape: match shape {
                    Shape::Nullable(inner) if is_optional => *inner,
                    other => other,
                },
                is_optional,
                comment: comment(&field.attrs),
            })
        };
        fields.iter().filter_map(field).collect()
    }

    fn shape(&mut self, written: &Type, scope: Scope<'_>) -> Shape {
        let path = match written {
            Type::Reference(it) => return self.shape(&it.elem, scope),
            Type::Slice(it) => return Shape::List(self.shape(&it.elem, scope).into()),
            Type::Array(it) => return Shape::List(self.shape(&it.elem, scope).into()),
            Type::Path(it) => &it.path,
            _ => panic!("a type in {:?} has an unknown form", scope.module),
        };
        let mut arguments = Vec::new();
        if let Some(PathArguments::AngleBracketed(list)) = path.segments.last().map(|it| &it.arguments) {
            for argument in &list.args {
                if let GenericArgument::Type(argument) = argument {
                    arguments.push(self.shape(argument, scope));
                }
            }
        }
        let path = Vec::from_iter(path.segments.iter().map(|segment| segment.ident.to_string()));
        match (path[path.len() - 1].as_str(), &arguments[..]) {
            ("Option", [inner]) => Shape::Nullable(inner.clone().into()),
            ("Box", [inner]) => inner.clone(),
            ("Vec" | "BTreeSet", [item]) => Shape::List(item.clone().into()),
            ("BTreeMap", [_, value]) => Shape::Map(value.clone().into()),
            (last, _) if scope.parameters.contains_key(last) => scope.parameters[last].clone(),
            (last, _) => match self.find(scope.module, &path) {
                Some((name, item)) => self.defined(Named { name, arguments }, &item),
                None => plain(last),
            },
        }
    }

    fn defined(&mut self, named: Named, item: &Item) -> Shape {
        let (last, module) = named.name.split_last().expect("a name");
        let scope = Scope { module, parameters: &BTreeMap::new() };
        let (attributes, fields) = match item {
            Item::Type(it) => return self.shape(&it.ty, scope),
            Item::Struct(it) => (&it.attrs, Some(&it.fields)),
            Item::Enum(it) => (&it.attrs, None),
            _ => unreachable!("only types are found"),
        };
        match (serde(attributes).get("into").map(String::as_str), fields) {
            _ if last == "Shown" && !derives_serialize(attributes) => {
                self.shape_of("manual::json::untyped::Data")
            }
            (Some(other @ ("String" | "bool" | "f64")), _) => plain(other),
            (Some(_), _) => plain(last),
            _ if !derives_serialize(attributes) => plain(last),
            (None, Some(Fields::Unnamed(tuple))) => match self.shape(&tuple.unnamed[0].ty, scope) {
                only if tuple.unnamed.len() == 1 => only,
                first => Shape::List(first.into()),
            },
            _ => Shape::Named(named),
        }
    }
}

fn plain(name: &str) -> Shape {
    let known = PLAIN.iter().find(|(_, names)| names.contains(&name));
    Shape::Plain(known.unwrap_or_else(|| panic!("the JSON of `{name}` is unknown; add it to PLAIN")).0)
}

fn derives_serialize(attributes: &[Attribute]) -> bool {
    let derives = attributes.iter().filter(|attribute| attribute.path().is_ident("derive"));
    let lists = derives.map(|it| it.parse_args_with(Punctuated::<syn::Path, Token![,]>::parse_terminated));
    lists.flatten().flatten().any(|path| path.segments.last().is_some_and(|it| it.ident == "Serialize"))
}

/// The keys in `#[serde(...)]`, each with its value or an empty text.
fn serde(attributes: &[Attribute]) -> BTreeMap<String, String> {
    let mut keys = BTreeMap::new();
    for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("serde")) {
        let parsed = attribute.parse_nested_meta(|meta| {
            let key = meta.path.require_ident()?.to_string();
            assert!(ATTRIBUTES.split(' ').any(|known| known == key), "the effect of serde({key}) is unknown");
            let value = meta.input.peek(Token![=]).then(|| meta.value()?.parse::<LitStr>()).transpose()?;
            keys.insert(key, value.map(|text| text.value()).unwrap_or_default());
            Ok(())
        });
        parsed.expect("each value is a text");
    }
    keys
}

/// The doc comment in one line.
fn comment(attributes: &[Attribute]) -> String {
    let line = |attribute: &Attribute| match &attribute.meta {
        Meta::NameValue(pair)
            if let (true, Expr::Lit(value)) = (pair.path.is_ident("doc"), &pair.value)
                && let Lit::Str(text) = &value.lit =>
        {
            text.value()
        }
        _ => String::new(),
    };
    let text: String = attributes.iter().map(line).collect();
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// The words of a name in camel case, in small letters and with this sign between them.
pub(super) fn words(name: &str, between: &str) -> String {
    let letter = |(index, c): (usize, char)| {
        format!("{}{}", if index > 0 && c.is_uppercase() { between } else { "" }, c.to_ascii_lowercase())
    };
    name.char_indices().map(letter).collect()
}

fn in_case(variant: &str, case: Option<&String>) -> String {
    match case.map(String::as_str) {
        None => variant.to_owned(),
        Some("lowercase") => words(variant, ""),
        Some("snake_case") => words(variant, "_"),
        Some("kebab-case") => words(variant, "-"),
        Some(other) => panic!("the case {other} is unknown"),
    }
}
