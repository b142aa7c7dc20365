//! Selects replicas, clients and messages by their names in a script.

use smr_sim::event::Party;
use smr_sim::words::KINDS;
use smr_sim::world::World;

/// The replicas and clients that these names currently denote.
pub(crate) fn parties(names: &[&str], world: &World) -> Result<Vec<Party>, String> {
    let found: Result<Vec<Vec<Party>>, String> = names.iter().map(|name| named(name, world)).collect();
    found.map(|parties| parties.concat())
}

fn named(name: &str, world: &World) -> Result<Vec<Party>, String> {
    let replicas = || (0..world.size()).map(Party::Replica);
    let clients = world.setting().clients;
    // The next proposer in the highest view that has begun at a correct replica.
    let primary = Party::Replica(world.proposes_next());
    let numbered = |prefix| name.strip_prefix(prefix).and_then(|number: &str| number.parse::<usize>().ok());
    match (name, numbered('r'), numbered('c')) {
        ("primary", ..) => Ok(vec![primary]),
        ("next", ..) => Ok(vec![Party::Replica(world.begins(world.view().next()))]),
        ("backups", ..) => Ok(replicas().filter(|party| *party != primary).collect()),
        ("all", ..) => Ok(replicas().collect()),
        ("clients", ..) => Ok((0..clients).map(Party::Client).collect()),
        (_, Some(replica), _) if replica < world.size() => Ok(vec![Party::Replica(replica)]),
        (_, _, Some(client)) if client < clients => Ok(vec![Party::Client(client)]),
        (_, None, None) => {
            Err(format!("{name:?} is nobody; say r0, c0, primary, next, backups, all or clients"))
        }
        _ => Err(format!("there is no {name}")),
    }
}

/// The replicas that these names currently denote.
pub(crate) fn replicas(names: &[&str], world: &World) -> Result<Vec<usize>, String> {
    let index = |party: Party| match party {
        Party::Replica(index) => Ok(index),
        Party::Client(_) => Err(format!("{party} is no replica")),
    };
    parties(names, world)?.into_iter().map(index).collect()
}

pub(crate) fn client(name: &str, world: &World) -> Result<usize, String> {
    match parties(&[name], world)?[..] {
        [Party::Client(client)] => Ok(client),
        _ => Err(format!("{name} is no client; say c0, c1 and so on")),
    }
}

/// Selects waiting messages. A message must match all given parts.
#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct Filter<'a> {
    count: Option<usize>,
    kinds: Vec<&'a str>,
    /// The text must contain all these words.
    about: Vec<&'a str>,
    from: Vec<&'a str>,
    to: Vec<&'a str>,
    /// Takes the latest message first.
    backwards: bool,
    /// Records only a summary.
    pub(crate) quietly: bool,
}

impl<'a> Filter<'a> {
    /// Parses `[COUNT] [KIND...] [about WORD...] [from WHO...] [to WHO...] [backwards] [quietly]`.
    pub(crate) fn read(words: &[&'a str]) -> Result<Filter<'a>, String> {
        let mut filter = Filter::default();
        let mut part = "";
        for word in words {
            match (*word, part) {
                ("from" | "to" | "about", _) => part = word,
                ("backwards", _) => filter.backwards = true,
                ("quietly", _) => filter.quietly = true,
                (who, "from") => filter.from.push(who),
                (who, "to") => filter.to.push(who),
                (word, "about") => filter.about.push(word),
                ("all", _) => {}
                (kind, _) if KINDS.contains(&kind) => filter.kinds.push(kind),
                (count, _) => {
                    let count = count.parse().ok().filter(|count| *count > 0).ok_or_else(|| {
                        format!("{count:?} is no kind of letter; there are {}", KINDS.join(", "))
                    });
                    filter.count = Some(count?);
                }
            }
        }
        Ok(filter)
    }

    /// The positions of the selected messages, in the order in which the step takes them.
    pub(crate) fn places(&self, world: &mut World) -> Result<Vec<usize>, String> {
        let from = parties(&self.from, world)?;
        let to = parties(&self.to, world)?;
        let waiting: Vec<_> = world.waiting().iter().cloned().enumerate().collect();
        let mut places = Vec::new();
        for (place, letter) in waiting {
            let (sender, receiver) = letter.ends();
            let ends =
                (from.is_empty() || from.contains(&sender)) && (to.is_empty() || to.contains(&receiver));
            if ends && self.says(&world.words_of(&letter)) {
                places.push(place);
            }
        }
        if self.backwards {
            places.reverse();
        }
        places.truncate(self.count.unwrap_or(usize::MAX));
        Ok(places)
    }

    fn says(&self, text: &str) -> bool {
        let words = || text.split([' ', ',', ':', '|']).filter(|word| !word.is_empty());
        let kind = words().next().unwrap_or_default();
        (self.kinds.is_empty() || self.kinds.contains(&kind))
            && self.about.iter().all(|wanted| words().any(|word| word == *wanted))
    }
}
