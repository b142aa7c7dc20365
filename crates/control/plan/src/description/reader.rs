//! Reads typed values from a parsed service description and collects errors: unknown and missing sections and
//! keys, and values of the wrong type. The parser above it interprets the values.

use std::fmt::Display;
use std::sync::LazyLock;

use smr_replica::settings::{CHANGEABLE, CONFIRM, FIXED};
use smr_text::problem::{Problem, Problems};
use smr_text::units::Quantity;
use smr_text::words::{enumeration, nearest, quoted};
use toml::de::{DeTable, DeValue};

use super::Span;
use crate::RemovedMode;

/// The only fixed setting that a description may state.
pub(super) const CLIENT_SESSIONS_MAX: &str = "client_sessions_max";

static SETTINGS: LazyLock<Vec<&str>> = LazyLock::new(|| changeable().chain([CLIENT_SESSIONS_MAX]).collect());

/// The keys of `[settings]` that may change. `confirm` follows from the application.
pub(super) fn changeable() -> impl Iterator<Item = &'static str> {
    CHANGEABLE.iter().copied().filter(|key| *key != CONFIRM)
}

pub(super) struct Reader<'a> {
    file: &'a str,
    text: &'a str,
    tables: Vec<(Section, Span, &'a DeTable<'a>)>,
    /// Missing keys that need no error, because a misspelt or misplaced key was already reported for each.
    excused: Vec<(Section, &'static str)>,
    problems: Problems,
}

/// A value and its position.
pub(super) struct Found<T> {
    pub(super) value: T,
    pub(super) span: Span,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Section {
    /// The lines above all sections.
    Root,
    /// `[application]`
    Application,
    /// `[wish]`
    Wish,
    /// `[scheduler]`, optional.
    Scheduler,
    /// `[protocol]`, optional.
    Protocol,
    /// `[access]`, optional.
    Access,
    /// A client in `[access.clients]`, any number of times.
    Client,
    /// `[settings]`, optional.
    Settings,
    /// `[[place]]`, any number of times.
    Place,
    /// `[backups]`, optional.
    Backups,
    /// `[dev]`, optional.
    Dev,
    /// `[web]`, optional.
    Web,
    /// `[[webhook]]`, any number of times.
    Webhook,
}

impl Section {
    pub(super) const ALL: [Section; 13] = [
        Section::Root,
        Section::Application,
        Section::Wish,
        Section::Scheduler,
        Section::Protocol,
        Section::Access,
        Section::Client,
        Section::Settings,
        Section::Place,
        Section::Backups,
        Section::Dev,
        Section::Web,
        Section::Webhook,
    ];

    pub(super) fn keys(self) -> &'static [&'static str] {
        match self {
            Section::Root => &[
                "name",
                "application",
                "wish",
                "scheduler",
                "protocol",
                "access",
                "settings",
                "place",
                "backups",
                "dev",
                "web",
                "webhook",
            ],
            Section::Application => &[
                "builtin",
                "program",
                "programs",
                "command",
                "commands",
                "files",
                "transport",
                "env",
                "image",
                "confine",
                "fuzz",
            ],
            Section::Wish => &[
                "survives",
                "availability",
                "answers_within",
                "clients_in",
                "load",
                "command_takes",
                "data",
                "back_within",
                "lose_at_most",
                "faults",
                "against",
                "durability",
                "checkpoints",
                "trusted_hardware",
            ],
            Section::Scheduler => &["preset", "primaries", "steps", "order"],
            Section::Protocol => &["name"],
            Section::Access => &["clients"],
            Section::Client => &["key", "may"],
            Section::Settings => &SETTINGS,
            Section::Backups => &[
                "every",
                "keep",
                "folder",
                "command",
                "passphrase_file",
                "timeout",
                "to",
                "keep_for",
                "endpoint",
                "region",
                "credentials_file",
            ],
            Section::Dev => &["build", "ignore"],
            Section::Web => &[
                "origins",
                "issuer",
                "client_id",
                "roles_claim",
                "claims",
                "login",
                "bearer_audience",
                "bearer_despite_byzantine",
                "keys",
                "gateways",
            ],
            Section::Webhook => &["stream", "url", "name"],
            Section::Place => &[
                "name",
                "zone",
                "docker",
                "ssh",
                "image",
                "address",
                "ports",
                "cores",
                "memory",
                "replicas",
                "region",
                "price",
                "platform",
                "failures",
                "repair",
                "kubernetes",
                "namespace",
                "zone_label",
                "storage_class",
                "storage",
                "pod",
            ],
        }
    }

    /// The section that begins with `key`. `None` if `key` holds a value instead.
    fn begun_by(key: &str) -> Option<Section> {
        Section::ALL.into_iter().find(|section| section.title().trim_matches(['[', ']']) == key)
    }

    /// A valid line of the section.
    fn example(self) -> &'static str {
        example(self, self.keys()[0])
    }

    /// Name of the section in errors.
    pub(super) const fn title(self) -> &'static str {
        match self {
            Section::Root => "the description",
            Section::Application => "[application]",
            Section::Wish => "[wish]",
            Section::Scheduler => "[scheduler]",
            Section::Protocol => "[protocol]",
            Section::Access => "[access]",
            Section::Client => "[access.clients.NAME]",
            Section::Settings => "[settings]",
            Section::Place => "[[place]]",
            Section::Backups => "[backups]",
            Section::Dev => "[dev]",
            Section::Web => "[web]",
            Section::Webhook => "[[webhook]]",
        }
    }
}

/// Parses TOML. Reports only the first syntax error, since a parser can only guess after it.
pub(super) fn parse<'a>(file: &str, text: &'a str) -> Result<DeTable<'a>, Problems> {
    let document = DeTable::parse(text).map_err(|error| {
        let span = error.span().unwrap_or(text.len()..text.len());
        let message = format!("this is not TOML: {}", error.message());
        let help = if error.message().contains("duplicate key") {
            "say it once"
        } else {
            "a line is `key = value`, `[section]` or `# comment`; texts stand in double quotes"
        };
        Problem::at(file, text, span, message, help)
    })?;
    Ok(document.into_inner())
}

impl<'a> Reader<'a> {
    /// For a file that has only sections `[[place]]`. Reports all others.
    pub(super) fn of_places(file: &'a str, text: &'a str, document: &'a DeTable<'a>) -> Reader<'a> {
        let mut reader = Reader::of_root(file, text, document);
        for (key, _) in document.iter().filter(|(key, _)| key.get_ref() != "place") {
            let message = format!("{} does not belong into a file of places", quoted(key.get_ref()));
            reader.problem(key.span(), message, "the file has only sections [[place]]");
        }
        reader
    }

    /// For a file that has only the section `[backups]`. Reports all others.
    pub(super) fn of_backups(file: &'a str, text: &'a str, document: &'a DeTable<'a>) -> Reader<'a> {
        let mut reader = Reader::of_root(file, text, document);
        for (key, _) in document.iter().filter(|(key, _)| key.get_ref() != "backups") {
            let message = format!("{} does not belong here", quoted(key.get_ref()));
            reader.problem(key.span(), message, "the file has only the section [backups]");
        }
        reader.open(Section::Backups, "backups");
        reader
    }

    fn of_root(file: &'a str, text: &'a str, document: &'a DeTable<'a>) -> Reader<'a> {
        let tables = vec![(Section::Root, 0..0, document)];
        Reader { file, text, tables, excused: Vec::new(), problems: Problems::default() }
    }

    /// Finds the sections of `document`, and reports unknown keys and missing sections.
    pub(super) fn new(file: &'a str, text: &'a str, document: &'a DeTable<'a>) -> Reader<'a> {
        let mut reader = Reader::of_root(file, text, document);
        reader.refuse_unknown(Section::Root);
        reader.open(Section::Application, "application");
        for key in ["wish", "scheduler", "protocol", "access", "settings", "backups", "dev", "web"] {
            if let Some(section) = reader.stated(Section::Root, key).and(Section::begun_by(key)) {
                reader.open(section, key);
            }
        }
        reader
    }

    /// The results of `read` for each `section` in double brackets, which is open meanwhile.
    pub(super) fn each<T>(&mut self, section: Section, read: fn(&mut Reader<'a>) -> Option<T>) -> Vec<T> {
        let root = self.table(Section::Root).expect("the root is always there");
        let key = section.title().trim_matches(['[', ']']);
        let Some((name, value)) = root.iter().find(|(name, _)| name.get_ref() == key) else {
            return Vec::new();
        };
        let items = match value.get_ref() {
            DeValue::Array(items) => &items[..],
            _ => std::slice::from_ref(value),
        };
        let mut found = Vec::new();
        for item in items {
            let (DeValue::Table(table), DeValue::Array(_)) = (item.get_ref(), value.get_ref()) else {
                let message =
                    format!("`{key}` must be a section in double brackets, as there may be several");
                self.problem(name.span(), message, as_section(section, item.get_ref()));
                break;
            };
            self.reopen(section, item.span(), table);
            found.extend(read(self));
        }
        found
    }

    /// The results of `read` for the name of each client in `[access.clients]`, which is the section
    /// [`Section::Client`] meanwhile. `None` if there is no such section.
    pub(super) fn each_client<T>(
        &mut self,
        read: fn(&mut Reader<'a>, &Found<&'a str>) -> Option<T>,
    ) -> Option<Vec<T>> {
        let mut access = self.table(Section::Access)?.iter();
        let (_, clients) = access.find(|(name, _)| name.get_ref() == "clients")?;
        let DeValue::Table(clients) = clients.get_ref() else { return None };
        let mut found = Vec::new();
        for (name, client) in clients {
            let name = Found { value: &**name.get_ref(), span: name.span() };
            let DeValue::Table(table) = client.get_ref() else {
                let message = format!("{} needs a key and what the client may do", quoted(name.value));
                self.problem(name.span, message, format!("for example: {CLIENT}"));
                continue;
            };
            self.reopen(Section::Client, name.span.clone(), table);
            found.extend(read(self, &name));
        }
        Some(found)
    }

    /// Opens another section of this kind in the place of the last one.
    fn reopen(&mut self, section: Section, span: Span, table: &'a DeTable<'a>) {
        self.tables.retain(|(other, ..)| *other != section);
        self.excused.retain(|(other, _)| *other != section);
        self.tables.push((section, span, table));
        self.refuse_unknown(section);
    }

    pub(super) fn finish(self) -> Problems {
        self.problems
    }

    pub(super) fn problem(&mut self, span: Span, message: impl Into<String>, help: impl Into<String>) {
        self.problems.push(Problem::at(self.file, self.text, span, message, help));
    }

    /// Position of the section. `None` if it is missing, which was already reported.
    pub(super) fn section(&self, section: Section) -> Option<Span> {
        self.tables.iter().find(|(found, ..)| *found == section).map(|(_, span, _)| span.clone())
    }

    /// Position of `key` in the section.
    pub(super) fn stated(&self, section: Section, key: &str) -> Option<Span> {
        let table = self.table(section)?;
        table.iter().find(|(name, _)| name.get_ref() == key).map(|(name, _)| name.span())
    }

    /// Whether an error about one of `keys` was reported already, so that a second one is needless.
    pub(super) fn excused(&self, section: Section, keys: &[&str]) -> bool {
        self.excused.iter().any(|(found, key)| *found == section && keys.contains(key))
    }

    /// The text under `key`. Reports an error if there is none.
    pub(super) fn text(&mut self, section: Section, key: &'static str) -> Option<Found<&'a str>> {
        let (value, span) = self.value(section, key)?;
        if let DeValue::String(text) = value {
            return Some(Found { value: text, span });
        }
        self.wrong_type(section, key, "a text in double quotes", value, span);
        None
    }

    /// Whether `wanted` is the text under `key`.
    pub(super) fn says(&self, section: Section, key: &str, wanted: &str) -> bool {
        let mut stated = self.table(section).into_iter().flatten().filter(|(name, _)| name.get_ref() == key);
        stated.any(|(_, value)| matches!(value.get_ref(), DeValue::String(text) if text == wanted))
    }

    /// The texts in the list under `key`. Reports an error if there is no list, or if it contains another
    /// type.
    pub(super) fn texts(&mut self, section: Section, key: &'static str) -> Option<Vec<Found<&'a str>>> {
        let (value, span) = self.value(section, key)?;
        self.texts_in(section, key, "a list of texts in double quotes", Found { value, span })
    }

    /// As [`Reader::texts`], but a single text needs no brackets. Empty if `key` is left out or wrong.
    pub(super) fn one_or_more(&mut self, section: Section, key: &'static str) -> Vec<Found<&'a str>> {
        match self.stated(section, key).and_then(|_| self.value(section, key)) {
            None => Vec::new(),
            Some((DeValue::String(text), span)) => vec![Found { value: text, span }],
            Some(_) => self.texts(section, key).unwrap_or_default(),
        }
    }

    /// The names and texts in the table under `key`, which may be left out. Reports values of other types.
    pub(super) fn named_texts(
        &mut self,
        section: Section,
        key: &'static str,
    ) -> Vec<(Found<&'a str>, &'a str)> {
        let wanted = "a table of texts in double quotes";
        let mut texts = Vec::new();
        match self.stated(section, key).and_then(|_| self.value(section, key)) {
            Some((DeValue::Table(table), _)) => {
                for (name, value) in table {
                    match value.get_ref() {
                        DeValue::String(text) => {
                            texts.push((Found { value: &**name.get_ref(), span: name.span() }, &**text));
                        }
                        other => self.wrong_type(section, key, wanted, other, value.span()),
                    }
                }
            }
            Some((other, span)) => self.wrong_type(section, key, wanted, other, span),
            None => {}
        }
        texts
    }

    /// The table under `key`, which may be left out, with keys of any name.
    pub(super) fn any_table(
        &mut self,
        section: Section,
        key: &'static str,
    ) -> Option<Found<&'a DeValue<'a>>> {
        self.stated(section, key)?;
        let (value, span) = self.value(section, key)?;
        if let DeValue::Table(_) = value {
            return Some(Found { value, span });
        }
        self.wrong_type(section, key, "a table", value, span);
        None
    }

    /// The result of `read` for the text or number under `key`, which may be left out. Reports its error.
    pub(super) fn typed<T, E: Display>(
        &mut self,
        section: Section,
        key: &'static str,
        read: impl Fn(&str) -> Result<T, E>,
    ) -> Option<T> {
        self.stated(section, key)?;
        let (value, span) = self.value(section, key)?;
        let text = match value {
            DeValue::String(text) => text.to_string(),
            DeValue::Integer(_) => self.number(section, key)?.value.to_string(),
            DeValue::Float(number) => number.as_str().to_owned(),
            _ => {
                self.wrong_type(section, key, "a text in double quotes", value, span);
                return None;
            }
        };
        let read = read(&text);
        if let Err(bad) = &read {
            self.problem(span, format!("`{key}` cannot be {}", quoted(&text)), bad.to_string());
        }
        read.ok()
    }

    /// As [`Reader::texts`], for a list of such lists.
    pub(super) fn lists(
        &mut self,
        section: Section,
        key: &'static str,
    ) -> Option<Vec<Found<Vec<Found<&'a str>>>>> {
        let wanted = "a list of lists of texts";
        let (value, span) = self.value(section, key)?;
        let DeValue::Array(lists) = value else {
            self.wrong_type(section, key, wanted, value, span);
            return None;
        };
        let lists = lists.iter().map(|list| {
            let found = Found { value: list.get_ref(), span: list.span() };
            Some(Found { value: self.texts_in(section, key, wanted, found)?, span: list.span() })
        });
        lists.collect()
    }

    /// The value of a key that may be left out.
    pub(super) fn flag(&mut self, section: Section, key: &'static str) -> Option<Found<bool>> {
        self.stated(section, key)?;
        let (value, span) = self.value(section, key)?;
        if let DeValue::Boolean(flag) = value {
            return Some(Found { value: *flag, span });
        }
        self.wrong_type(section, key, "true or false", value, span);
        None
    }

    fn texts_in(
        &mut self,
        section: Section,
        key: &str,
        wanted: &str,
        list: Found<&'a DeValue<'a>>,
    ) -> Option<Vec<Found<&'a str>>> {
        let DeValue::Array(values) = list.value else {
            self.wrong_type(section, key, wanted, list.value, list.span);
            return None;
        };
        let mut texts = Vec::new();
        for value in values {
            if let DeValue::String(text) = value.get_ref() {
                texts.push(Found { value: &**text, span: value.span() });
            } else {
                self.wrong_type(section, key, wanted, value.get_ref(), value.span());
            }
        }
        (texts.len() == values.len()).then_some(texts)
    }

    /// The whole number under `key`, limited to the range of `i128`. Reports an error if there is none.
    pub(super) fn number(&mut self, section: Section, key: &'static str) -> Option<Found<i128>> {
        let (value, span) = self.value(section, key)?;
        if let DeValue::Integer(number) = value {
            let last = if number.as_str().starts_with('-') { i128::MIN } else { i128::MAX };
            return Some(Found {
                value: i128::from_str_radix(number.as_str(), number.radix()).unwrap_or(last),
                span,
            });
        }
        self.wrong_type(section, key, "a whole number", value, span);
        None
    }

    /// The milliseconds or bytes under `key`, which has a whole number or a text. Reports an error if
    /// `quantity` does not accept it.
    pub(super) fn quantity(
        &mut self,
        section: Section,
        key: &'static str,
        quantity: &Quantity,
    ) -> Option<Found<u64>> {
        let (value, span) = self.value(section, key)?;
        let (read, shown) = match value {
            DeValue::String(text) => (quantity.read(text), quoted(text)),
            DeValue::Integer(_) => {
                let number = self.number(section, key)?.value.to_string();
                (quantity.read(&number), number)
            }
            _ => {
                let wanted = format!("a whole number, or a {} in double quotes", quantity.kind.noun());
                let help = format!("for example: {key} = {:?}", quantity.example);
                self.problem(span, format!("`{key}` must be {wanted}, not {}", type_of(value)), help);
                return None;
            }
        };
        if let Err(bad) = &read {
            self.problem(span.clone(), format!("`{key}` cannot be {shown}"), bad.to_string());
        }
        Some(Found { value: read.ok()?, span })
    }

    fn table(&self, section: Section) -> Option<&'a DeTable<'a>> {
        self.tables.iter().find(|(found, ..)| *found == section).map(|(.., table)| *table)
    }

    fn open(&mut self, section: Section, key: &'static str) {
        let root = self.table(Section::Root).expect("the root is always there");
        let Some((name, value)) = root.iter().find(|(name, _)| name.get_ref() == key) else {
            if !self.excused(Section::Root, &[key]) {
                let end = self.text.trim_end().len();
                let help = format!("add a line `[{key}]`, and below it for example: {}", section.example());
                self.problem(end..end, format!("the section [{key}] is missing"), help);
            }
            return;
        };
        if let DeValue::Table(table) = value.get_ref() {
            self.tables.push((section, name.span(), table));
            self.refuse_unknown(section);
        } else {
            self.problem(
                name.span(),
                format!("`{key}` must be a section"),
                as_section(section, value.get_ref()),
            );
        }
    }

    fn refuse_unknown(&mut self, section: Section) {
        let table = self.table(section).expect("opened by the caller");
        for (name, value) in table {
            let key: &str = name.get_ref();
            let is_of_removed_mode = RemovedMode::ALL.iter().any(|mode| mode.key() == key);
            if section.keys().contains(&key) || section == Section::Application && is_of_removed_mode {
                continue;
            }
            // `replicas` in another section asks for a number of replicas, which follows from `faults`.
            let others = Section::ALL.into_iter().filter(|_| key != "replicas");
            let elsewhere = others.into_iter().find_map(|other| {
                let known = other.keys().iter().find(|known| **known == key)?;
                Some((other, *known))
            });
            if section == Section::Settings && FIXED.contains(&key) {
                let help = match key {
                    "checkpoints" => "`checkpoints` in [wish] chooses it for a new service",
                    _ => "it never changes",
                };
                self.problem(name.span(), format!("`{key}` cannot be set here"), help);
                continue;
            }
            let help = if let Some((other, known)) = elsewhere {
                self.excused.push((other, known));
                match (other, Section::begun_by(key)) {
                    (Section::Root, Some(begun)) => as_section(begun, value.get_ref()),
                    (Section::Root, None) => format!("`{key}` stands above all sections"),
                    _ => format!("`{key}` stands below {}", other.title()),
                }
            } else if let Some(meant) = nearest(key, section.keys()) {
                self.excused.push((section, meant));
                format!("did you mean `{meant}`?")
            } else {
                let known: Vec<String> = section.keys().iter().map(|key| format!("`{key}`")).collect();
                format!("{} has {}", section.title(), enumeration(&known))
            };
            let message = format!("{} has no {}", section.title(), quoted(key).replace('"', "`"));
            self.problem(name.span(), message, help);
        }
    }

    /// The value under `key`. Reports a missing key, unless its whole section is missing, which was already
    /// reported.
    fn value(&mut self, section: Section, key: &'static str) -> Option<(&'a DeValue<'a>, Span)> {
        let table = self.table(section)?;
        let Some((_, value)) = table.iter().find(|(name, _)| name.get_ref() == key) else {
            if !self.excused(section, &[key]) {
                let message = format!("{} does not say `{key}`", section.title());
                let span = self.section(section).expect("its table is there");
                self.problem(span, message, format!("for example: {}", example(section, key)));
            }
            return None;
        };
        Some((value.get_ref(), value.span()))
    }

    fn wrong_type(&mut self, section: Section, key: &str, wanted: &str, value: &DeValue<'_>, span: Span) {
        let message = format!("`{key}` must be {wanted}, not {}", type_of(value));
        self.problem(span, message, format!("for example: {}", example(section, key)));
    }
}

fn type_of(value: &DeValue<'_>) -> &'static str {
    match value {
        DeValue::String(_) => "a text",
        DeValue::Integer(_) => "a number",
        DeValue::Float(_) => "a number with a point",
        DeValue::Boolean(_) => "true or false",
        DeValue::Datetime(_) => "a date",
        DeValue::Array(_) => "a list",
        DeValue::Table(_) => "a section",
    }
}

/// Help for a description that gives a value in place of the section. It repeats that value if the section
/// has a single key for it.
fn as_section(section: Section, given: &DeValue<'_>) -> String {
    let (title, example) = (section.title(), section.example());
    match (section, given) {
        (Section::Protocol, DeValue::String(name)) => {
            format!("write a line `{title}`, and below it: name = {}", quoted(name))
        }
        _ => format!("write a line `{title}`, and below it for example: {example}"),
    }
}

/// A valid line of `[access.clients]`.
const CLIENT: &str = "alice = { key = \"the public key of the client\", may = \"read\" }";

/// A valid line with `key`.
fn example(section: Section, key: &str) -> &'static str {
    match key {
        _ if section == Section::Settings => "checkpoint_slots = 256",
        "name" if section == Section::Protocol => "name = \"ebawa\"",
        "name" if section == Section::Place => "name = \"berlin-1\"",
        "name" => "name = \"kv\"",
        "builtin" => "builtin = \"kv\"",
        "program" => "program = \"target/release/my-service\"",
        "programs" => "programs = [\"build-a/my-service\", \"build-b/my-service\"]",
        "to" => "to = \"s3://bucket/prefix\"",
        "keep_for" => "keep_for = \"7 days\"",
        "endpoint" => "endpoint = \"https://s3.example.org\"",
        "region" if section == Section::Backups => "region = \"eu-central-1\"",
        "credentials_file" => "credentials_file = \"s3-credentials\"",
        "command" if section == Section::Backups => "command = [\"./upload.sh\"]",
        "command" => "command = [\"python3\", \"clinic.py\"]",
        "commands" => "commands = [[\"python3\", \"clinic.py\"], [\"./clinic\"]]",
        "files" => "files = [\"lib\", \"prices.json\"]",
        "env" => "env = { TZ = \"UTC\" }",
        "transport" => "transport = \"tcp\"",
        "image" => "image = \"clinic:1.4\"",
        "confirm" => "confirm = true",
        "deterministic" => "deterministic = true",
        "strict" => "strict = true",
        "confine" => "confine = true",
        "fuzz" => "fuzz = \"required\"",
        "survives" => "survives = [\"machine\"]",
        "availability" => "availability = \"99.99%\"",
        "answers_within" => "answers_within = \"50 ms\"",
        "clients_in" => "clients_in = [\"frankfurt\"]",
        "load" => "load = \"2000/s\"",
        "command_takes" => "command_takes = \"2 ms\"",
        "data" => "data = \"5 GB\"",
        "back_within" => "back_within = \"10 s\"",
        "lose_at_most" => "lose_at_most = \"1 h\"",
        "region" => "region = \"frankfurt\"",
        "price" => "price = 40",
        "platform" => "platform = \"debian 13\"",
        "failures" => "failures = \"3/year\"",
        "repair" => "repair = \"15 min\"",
        "faults" => "faults = 1",
        "against" => "against = \"byzantine\"",
        "preset" => "preset = \"mat\"",
        "primaries" => "primaries = 4",
        "steps" => "steps = 2",
        "order" => "order = \"round-robin\"",
        "durability" => "durability = \"disk\"",
        "checkpoints" => "checkpoints = \"rolling\"",
        "trusted_hardware" => "trusted_hardware = \"software\"",
        "zone" => "zone = \"berlin\"",
        "docker" => "docker = \"ssh://user@host\"",
        "ssh" => "ssh = \"user@host\"",
        "kubernetes" => "kubernetes = \"production\"",
        "namespace" => "namespace = \"shop\"",
        "zone_label" => "zone_label = \"eu-central-1a\"",
        "storage_class" => "storage_class = \"fast\"",
        "storage" => "storage = \"10 GiB\"",
        "pod" => "pod.spec.priorityClassName = \"high\"",
        "address" => "address = \"db1.example.org\"",
        "ports" => "ports = \"7000-7099\"",
        "cores" => "cores = 2",
        "memory" => "memory = \"2 GiB\"",
        "replicas" => "replicas = 1",
        "clients" => "clients = [\"the public key of a client\"]",
        "build" => "build = [\"go\", \"build\"]",
        "ignore" => "ignore = [\"generated\"]",
        "every" => "every = \"1 h\"",
        "keep" => "keep = 24",
        "folder" => "folder = \"backups\"",
        "passphrase_file" => "passphrase_file = \"passphrase.txt\"",
        "origins" => "origins = [\"https://shop.example.org\"]",
        "issuer" => "issuer = \"https://id.example.org\"",
        "client_id" => "client_id = \"shop\"",
        "roles_claim" => "roles_claim = \"realm_access.roles\"",
        "claims" => "claims = [\"email\"]",
        "bearer_audience" => "bearer_audience = \"shop-api\"",
        "bearer_despite_byzantine" => "bearer_despite_byzantine = true",
        "keys" => "keys = '''{\"keys\": [...]}'''",
        "gateways" => "gateways = [\"the public key of a gateway\"]",
        "stream" => "stream = \"orders\"",
        "url" => "url = \"https://example.org/hook\"",
        "key" | "may" => CLIENT,
        other => unreachable!("{other} is asked for by the code, never by a file"),
    }
}
