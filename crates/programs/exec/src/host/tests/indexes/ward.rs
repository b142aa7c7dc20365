//! A program with indexes in several versions, and a replica of it.

use std::ops::{Bound, RangeBounds};

use smr_state::hosting::Needs;
use smr_state::{Counter, Index, Migration, Page, Paging, Query, Table};

use super::*;
use crate::declared::{Declared, Executing, Origin};

/// A name and a bed. Bed 0 is in no index.
type Patient = (String, u8);
type Rows = Vec<(u8, Patient)>;

pub(super) const NAMES: [&str; 6] = ["", "a", "a\0", "an", "ann", "b"];

/// `visit` converts another container, and writes a patient meanwhile.
pub(super) const MIGRATIONS: [&str; 4] = ["rename", "shift", "visit", "drop"];

#[derive(Clone, Copy, Debug)]
pub(super) struct Version {
    /// The number of its [`MIGRATIONS`].
    pub(super) migrations: usize,
    pub(super) has_names: bool,
    /// Whether the index of beds is unique, if it has one.
    pub(super) beds: Option<bool>,
    /// The default of a field of its [`Notes`].
    pub(super) floor: Option<u8>,
}

pub(super) struct Ward {
    pub(super) state: State,
    pub(super) patients: Table<u8, Patient>,
    pub(super) by_bed: Option<Index<u8, u8, Patient>>,
    by_name: Option<Index<Patient, u8, Patient>>,
    visits: Counter,
    notes: Notes,
    version: Version,
}

impl Ward {
    pub(super) fn new(version: Version) -> Ward {
        let mut state = State::new();
        let patients: Table<u8, Patient> =
            state.table(if version.migrations > 0 { "patients" } else { "old" });
        for name in &MIGRATIONS[..version.migrations] {
            let patients = patients.clone();
            let visit = move |(), count: u64| {
                let patients = patients.clone();
                async move {
                    patients.remove(&3_u8).await;
                    Some(count)
                }
            };
            let shift = async |key: u8, (name, bed): Patient| (key > 0).then_some((name, bed ^ (bed >> 1)));
            state.migrate(match *name {
                "rename" => Migration::rename(name, "old", "patients"),
                "shift" => Migration::convert_reversibly(name, "patients", shift, shift),
                "visit" => Migration::convert_reversibly(name, "visits", visit.clone(), visit),
                _ => Migration::drop(name, "patients"),
            });
        }
        let bed = |_, (_, bed): Patient| (bed > 0).then_some(bed);
        let by_bed = version.beds.map(|is_unique| match is_unique {
            true => state.unique_index(&patients, "bed", bed),
            false => state.index(&patients, "bed", bed),
        });
        let by_name =
            version.has_names.then(|| state.index(&patients, "name", |_, it| (it.1 > 0).then_some(it)));
        let notes = Notes::new(&mut state, version.floor);
        Ward { visits: state.counter("visits"), notes, state, patients, by_bed, by_name, version }
    }

    async fn step(&self, ctx: &Context, step: &str) -> String {
        let number = |word: &str| word.parse::<u8>().unwrap();
        match step.split(' ').collect::<Vec<_>>()[..] {
            ["put", key, name, bed] => {
                self.patients.insert(&number(key), &(name.to_owned(), number(bed))).await;
            }
            ["note", key, row] => _ = self.notes.table.insert(key.as_bytes(), &row.as_bytes().to_vec()).await,
            ["remove", key] => _ = self.patients.remove(&number(key)).await,
            ["swap", one, other] => self.patients.lock_each([&number(one), &number(other)]).await.swap(0, 1),
            ["visit"] => _ = self.visits.add(1).await,
            ["later", ..] => ctx.after(1, step.as_bytes()["later ".len()..].to_vec()).await.unwrap(),
            ["find", bed] => {
                let Some(index) = &self.by_bed else { return String::new() };
                let found = index.range(number(bed)..number(bed) + 8).rows().await;
                self.patients.get(&number(bed)).await;
                assert_eq!(found, index.range(number(bed)..number(bed) + 8).rows().await, "a phantom");
                return format!("{found:?}");
            }
            ["guarded"] => {
                let _guard = self.patients.lock(&0_u8).await;
                self.by_bed.as_ref().unwrap().all().first().await;
            }
            ["check", seed] => self.compare_with_scans(&mut Chance(seed.parse().unwrap())).await,
            ["unique"] => {
                let beds = self.scan(|(_, bed)| Some(*bed)).await;
                let is_unique = beds.is_sorted_by(|one, next| one.1.1 < next.1.1);
                assert!(is_unique || self.version.beds != Some(true));
                return is_unique.to_string();
            }
            _ => return "error: on purpose".to_owned(),
        }
        String::new()
    }

    async fn compare_with_scans(&self, chance: &mut Chance) {
        self.notes.compare_with_scans(chance).await;
        let mut bound = || {
            let bed = chance.below(64);
            chance.pick(&[Bound::Included(bed), Bound::Excluded(bed), Bound::Unbounded])
        };
        let (range, bed, name) = ((bound(), bound()), chance.below(64), chance.pick(&NAMES));
        let paging = Paging::new().limit(usize::from(chance.below(9)) + 1).bytes_max(chance.below(99).into());
        if let Some(index) = &self.by_bed {
            assert_eq!(index.all().rows().await, self.scan(|it| Some(it.1)).await);
            assert_eq!(index.get(&bed).rows().await, self.scan(|it| (it.1 == bed).then_some(())).await);
            same_pages(
                || index.range(range),
                paging,
                self.scan(|it| range.contains(&it.1).then_some(it.1)).await,
            )
            .await;
        }
        if let Some(index) = &self.by_name {
            assert_eq!(index.all().rows().await, self.scan(|it| Some(it.clone())).await);
            same_pages(
                || index.prefix(&(name,)),
                paging,
                self.scan(|it| (it.0 == name).then_some(it.1)).await,
            )
            .await;
        }
    }

    /// The patients with a bed and with `fields`, sorted by those.
    async fn scan<F: Ord>(&self, fields: impl Fn(&Patient) -> Option<F>) -> Rows {
        let mut rows = Vec::from_iter(self.patients.view().await.iter());
        rows.retain(|(_, patient)| patient.1 > 0 && fields(patient).is_some());
        rows.sort_by_key(|(_, patient)| fields(patient));
        rows
    }
}

async fn same_pages<'a>(query: impl Fn() -> Query<'a, u8, Patient>, paging: Paging<'_>, mut expected: Rows) {
    for paging in [paging, paging.backwards()] {
        let Page { mut rows, mut cursor, .. } = query().page(paging).await.unwrap();
        while cursor.is_some() {
            let next = query().page(paging.after(cursor.as_deref())).await.unwrap();
            assert!(!next.rows.is_empty());
            rows.extend(next.rows);
            cursor = next.cursor;
        }
        assert_eq!(rows, expected);
        expected.reverse();
    }
}

/// A command is several steps with `;` between them.
impl Declared<Ward> for Ward {
    fn execute<'a>(&'a self, _: &'a Ward, ctx: &'a Context, command: &'a [u8]) -> Executing<'a> {
        Box::pin(async move {
            let mut reply = String::new();
            for step in str::from_utf8(command).unwrap().split(';') {
                reply = self.step(ctx, step).await + &reply;
            }
            reply.into()
        })
    }

    fn only_reads(&self, _: &Context, command: &[u8]) -> bool {
        command.starts_with(b"find") && !command.contains(&b';')
    }

    fn frees_space(&self, _: &Context, _: &[u8]) -> bool {
        false
    }

    fn check(&self, _: &[u8], _: Origin) -> Result<(), String> {
        Ok(())
    }
}

impl Application for Ward {
    fn commands(&self) -> Option<&dyn Declared<Ward>> {
        Some(self)
    }

    fn atomic(&self) -> bool {
        true
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

pub(super) struct Chance(pub(super) u64);

impl Chance {
    pub(super) fn below(&mut self, end: u8) -> u8 {
        self.0 = self.0.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(0x1405_7b7e_f767_814f);
        u8::try_from((self.0 >> 33) % u64::from(end)).unwrap()
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[usize::from(self.below(all.len().try_into().unwrap()))]
    }
}

pub(super) struct Node {
    pub(super) host: Arc<dyn AnyHost>,
    events: Receiver<HostEvent>,
    executor: Seeded,
    pub(super) slot: Slot,
    /// That of the last slot.
    pub(super) end: Option<SlotEnd>,
}

impl Node {
    pub(super) fn new(ward: Ward, seed: u8) -> Node {
        let (sink, events) = collect();
        let scheduler = smr_scheduler::Config { primaries: 6, tasks_max: 6, ..preset::auto() };
        let host = Arc::new(Host::new(ward, HostConfig::new(scheduler), sink).unwrap());
        Node { host, events, executor: Seeded::new(seed.into()), slot: Slot(0), end: None }
    }

    /// The replies of a slot, in which no command may fail.
    pub(super) fn call(&mut self, commands: &[&str]) -> Vec<String> {
        let outcomes = self.execute(commands, under(SlotMode::Tentative));
        assert!(
            outcomes.iter().all(|it| matches!(it, CommandOutcome::Answer(_))),
            "{commands:?}: {outcomes:?}"
        );
        outcomes.into_iter().map(text).collect()
    }

    pub(super) fn execute(&mut self, commands: &[&str], rules: SlotRules) -> Vec<CommandOutcome> {
        self.run(work(0, commands).commands, rules)
    }

    pub(super) fn run(&mut self, commands: Vec<HostCommand>, rules: SlotRules) -> Vec<CommandOutcome> {
        self.slot = self.slot.next();
        let work = SlotWork { commands, fill: true, timers: true, rules, ..work(self.slot.0, &[]) };
        self.host.execute(work).unwrap();
        let Ok(Some(HostEvent::Executed(SlotResult { outcomes, end, .. }))) = self.event() else {
            panic!("not executed")
        };
        self.end = end;
        outcomes.into_iter().flatten().collect()
    }

    pub(super) fn checkpoint(&mut self) -> Vec<Chunk> {
        self.host.checkpoint(self.slot, Strategy::Rolling).unwrap();
        taken(&self.event().unwrap().unwrap()).1
    }

    pub(super) fn restore(&mut self, slot: Slot, chunks: Vec<Chunk>) {
        self.slot = slot;
        self.host.restore(slot, chunks);
        assert_eq!(self.event(), Ok(Some(HostEvent::Restored { slot, result: Ok(()) })));
    }

    /// The state with which `next` begins after a release at rest.
    pub(super) fn rehearse(&mut self, current: Version, next: Ward) -> Result<Vec<Chunk>, String> {
        let (slot, chunks) = (self.slot, self.checkpoint());
        let rehearsal = Rehearsal { slot, chunks, time: Timestamp(0), seed: Digest::default() };
        let mut current = Node::new(Ward::new(current), 1);
        rehearsal.whole(&mut current, &mut Node::new(next, 1))
    }
}

impl Driven for Node {
    fn host(&self) -> &dyn AnyHost {
        &*self.host
    }

    fn event(&mut self) -> Result<Option<HostEvent>, String> {
        self.executor.run(self.host.scheduler());
        Ok(self.events.try_recv().ok())
    }
}

/// A staged release on one replica.
pub(super) struct Standby {
    next: Node,
    transition: Transition,
}

impl Standby {
    pub(super) fn new([current, next]: [Version; 2], seed: u8) -> Standby {
        let [low, high] = [usize::min, usize::max].map(|it| it(current.migrations, next.migrations));
        let reverses = (low < current.migrations).then(|| MIGRATIONS[low].to_owned());
        let reverser = reverses.as_ref().map(|_| Node::new(Ward::new(current), seed).host);
        let migrating = Migrating { reverses, is_online: !MIGRATIONS[low..high].contains(&"visit") };
        let next = Node::new(Ward::new(next), seed);
        Standby {
            transition: Transition::new(Arc::clone(&next.host), reverser, migrating, Timestamp(0)),
            next,
        }
    }

    pub(super) fn pass(&mut self, current: &Node) {
        self.transition.glance(current.host());
        self.transition.catch_up(&run_batch).unwrap();
    }

    /// As [`Standby::pass`] in another process, which has only some tables. Its results go to `successor`.
    pub(super) fn pass_apart(&mut self, current: &mut Node, successor: &mut Standby) -> bool {
        let rows = Roots::read(&current.checkpoint()).unwrap().into_tables().unwrap();
        let Some(part) = Needs::of(self.next.host().observe().containers().unwrap()).part_of(&rows) else {
            return false;
        };
        self.transition.see(part);
        self.transition.catch_up(&run_batch).unwrap();
        let results = self.transition.results().map(|it| borsh::from_slice(&smr_wire::encode(&it)).unwrap());
        results.map(|results| successor.transition.offer(results)).is_ok()
    }

    /// Returns the vote of the replica.
    pub(super) fn switch(mut self, current: &mut Node, has_restarted: bool) -> Result<Digest, String> {
        let (chunks, (to, exported)) = (current.checkpoint(), channel());
        current.host().swap().export(to);
        current.event()?;
        let roots =
            if has_restarted { Roots::read(&chunks).unwrap() } else { exported.try_recv().unwrap()? };
        let end = self.transition.take_over(roots, &run_batch)?;
        self.next.host().swap().continue_after(current.slot);
        *current = Node { slot: current.slot, ..self.next };
        current.checkpoint();
        Ok(end.changes)
    }
}

pub(super) fn run_batch(host: &dyn AnyHost, seed: u64) -> Result<(), String> {
    Seeded::new(seed).run(host.scheduler());
    Ok(())
}
