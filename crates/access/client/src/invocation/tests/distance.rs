//! The choice among contacts at various distances.

use super::*;

const FRANKFURT: usize = 0;
const VIRGINIA: usize = 1;

/// For each contact, its round trip and the time of a reply, in ms.
type Distances = [(u64, u64); 3];

const CONTINENTS: Distances = [(1, 100), (95, 194), (235, 474)];

/// A command that gets no reply.
const WAITS: u8 = 1;

#[derive(Clone, Copy, PartialEq)]
enum State {
    Runs,
    Down,
    Mute,
    /// It answers only the third copy of a request.
    Stalls,
}

/// A client, and contacts that answer after fixed times.
struct Scene {
    bench: Bench,
    distances: Distances,
    states: [State; 3],
    arrivals: BTreeMap<u64, Vec<Event>>,
    channels: BTreeSet<ContactId>,
    dials: usize,
    requests: [usize; 3],
    answers: usize,
}

impl Scene {
    /// One for each first contact, after the first command.
    fn all(distances: Distances) -> [Scene; 3] {
        [0, 1, 2].map(|first| Scene::new(distances, Some(first), 0))
    }

    fn new(distances: Distances, first: Option<u64>, seed: u8) -> Scene {
        let mut bench = Bench::new(Config::default(), 0);
        (bench.client.contacts.first, bench.client.chance) = (first, Chance::new(&[seed; 32]));
        let (arrivals, channels, dials, requests, answers) = Default::default();
        let states = [State::Runs; 3];
        let mut scene = Scene { bench, distances, states, arrivals, channels, dials, requests, answers };
        scene.step(Event::Contacts((0..3).map(ContactId).collect()));
        scene.times_ms(1);
        scene
    }

    fn step(&mut self, event: Event) {
        if let Event::Connected(contact, _) = event {
            let (round_trip_ms, _) = self.distances[contact.0 as usize];
            self.bench.client.measured(Timestamp(self.bench.clock), contact, round_trip_ms);
            self.bench.step([Event::KnowsChannel { contact, channel: Some(Digest::default()) }]);
            self.act();
            self.channels.insert(contact);
        }
        self.bench.step([event]);
        self.act();
    }

    fn act(&mut self) {
        for (contact, request) in self.bench.requests() {
            self.serve(contact, &request);
        }
        for effect in std::mem::take(&mut self.bench.effects) {
            match effect {
                Effect::Connect(contact) => self.greet(contact),
                Effect::Disconnect(contact) => drop(self.channels.remove(&contact)),
                Effect::Done { result: Ok(_), .. } => self.answers += 1,
                _ => {}
            }
        }
    }

    fn greet(&mut self, contact: ContactId) {
        self.dials += 1;
        let event = match self.states[contact.0 as usize] {
            State::Down => Event::Disconnected { contact, why: "refused".into() },
            _ => Event::Connected(contact, ProofKind::Channel),
        };
        self.after(3 * self.distances[contact.0 as usize].0, event);
    }

    fn serve(&mut self, contact: ContactId, request: &Request) {
        let index = contact.0 as usize;
        self.requests[index] += 1;
        let (about, outcome) = match request.call.commands().next() {
            None => (opening(request), Outcome::Opened(SESSION)),
            Some((_, command)) if command.bytes == [WAITS] => return,
            Some((_, command)) => (at(command.number.0), answer("ok")),
        };
        let frame = match self.states[index] {
            State::Down | State::Mute => return,
            State::Stalls if !self.requests[index].is_multiple_of(3) => {
                FromContact::Hint { about: Some(about), hint: Hint::Busy }
            }
            _ => FromContact::Reply(Reply { about, outcome, proof: ReplyProof::Channel { slot: Slot(1) } }),
        };
        self.after(self.distances[index].1, Event::Frame { contact, frame: frame.into() });
    }

    fn after(&mut self, ms: u64, event: Event) {
        self.arrivals.entry(self.bench.clock + ms).or_default().push(event);
    }

    /// Proceeds to the next arrival or timer.
    fn advance(&mut self) {
        let now = self.arrivals.keys().copied().chain(self.bench.armed).min().unwrap();
        self.bench.clock = self.bench.clock.max(now);
        self.arrivals.remove(&now).into_iter().flatten().for_each(|event| self.step(event));
        if self.bench.armed.take_if(|armed| *armed <= now).is_some() {
            self.step(Event::Timer);
        }
    }

    fn idle(&mut self, ms: u64) {
        let end = self.bench.clock + ms;
        self.arrivals.entry(end).or_default();
        while self.bench.clock < end {
            self.advance();
        }
    }

    /// Sends one command after the other.
    fn times_ms(&mut self, commands: usize) -> Vec<u64> {
        let time_ms = |_| {
            let (began, answers) = (self.bench.clock, self.answers);
            self.step(call(0));
            while self.answers == answers {
                self.advance();
            }
            self.bench.clock - began
        };
        (0..commands).map(time_ms).collect()
    }

    /// How many of the next commands take longer than `limit_ms`.
    fn slower_than(&mut self, limit_ms: u64, commands: usize) -> usize {
        self.times_ms(commands).into_iter().filter(|ms| *ms > limit_ms).count()
    }

    fn stop_frankfurt(&mut self) {
        self.states[FRANKFURT] = State::Down;
        self.step(Event::Disconnected { contact: A, why: "closed".into() });
    }

    fn busiest(&self) -> usize {
        (0..3).max_by_key(|contact| self.requests[*contact]).unwrap()
    }
}

#[test]
fn a_client_finds_its_nearest_contact_and_keeps_only_that_channel() {
    for mut scene in Scene::all(CONTINENTS) {
        assert_eq!(scene.slower_than(100, 500), 0);
        assert!(scene.dials <= 3);
        assert_eq!(scene.channels, [A].into());
    }
}

#[test]
fn a_client_uses_the_second_nearest_contact_until_the_nearest_is_back() {
    for mut scene in Scene::all(CONTINENTS) {
        scene.times_ms(200);
        scene.stop_frankfurt();
        scene.times_ms(4);
        assert_eq!(scene.slower_than(194, 500), 0);
        scene.states[FRANKFURT] = State::Runs;
        scene.idle(11_000);
        assert_eq!(scene.slower_than(100, 50), 0);
    }
}

#[test]
fn a_contact_that_vanishes_without_closing_its_channel_gets_one_command() {
    for mut scene in Scene::all(CONTINENTS) {
        scene.times_ms(200);
        let requests = scene.requests[FRANKFURT];
        scene.states[FRANKFURT] = State::Down;
        scene.times_ms(200);
        assert_eq!(scene.requests[FRANKFURT], requests + 1);
        scene.states[FRANKFURT] = State::Runs;
        scene.idle(11_000);
        assert_eq!(scene.slower_than(100, 50), 0);
    }
}

#[test]
fn an_idle_client_dials_nothing_and_then_returns_to_its_contact() {
    for mut scene in Scene::all(CONTINENTS) {
        scene.times_ms(200);
        scene.idle(600_000);
        let dials = scene.dials;
        scene.stop_frankfurt();
        scene.states[FRANKFURT] = State::Runs;
        scene.idle(30_000);
        assert_eq!((scene.dials, scene.times_ms(2)), (dials, vec![103, 100]));
    }
}

#[test]
fn a_contact_that_turns_slow_is_left_until_it_is_quick_again() {
    for mut scene in Scene::all(CONTINENTS) {
        scene.times_ms(20);
        scene.distances[FRANKFURT].1 = 350;
        scene.times_ms(15);
        assert_eq!(scene.slower_than(194, 25), 0);
        scene.distances = CONTINENTS;
        scene.times_ms(20);
        assert_eq!(scene.slower_than(100, 200), 0);
    }
}

#[test]
fn a_contact_that_only_greets_quickly_gets_few_commands() {
    for (state, reply_ms) in [(State::Runs, 350), (State::Mute, 100), (State::Stalls, 100)] {
        let mut scene = Scene::new(CONTINENTS, Some(VIRGINIA as u64), 0);
        (scene.states[FRANKFURT], scene.distances[FRANKFURT].1) = (state, reply_ms);
        scene.times_ms(300);
        assert!(scene.slower_than(194, 1000) <= 25);
    }
}

#[test]
fn a_farther_contact_takes_over_only_if_it_gains_a_fifth() {
    for (reply_ms, chosen) in [(165, FRANKFURT), (155, VIRGINIA)] {
        for mut scene in Scene::all([(20, 200), (40, reply_ms), (235, 474)]) {
            scene.times_ms(1000);
            assert!(scene.requests[chosen] > 920, "{:?}", scene.requests);
        }
    }
}

#[test]
fn commands_that_wait_do_not_drive_the_others_from_their_contact() {
    for mut scene in Scene::all(CONTINENTS) {
        for _ in 0..5 {
            scene.step(call(WAITS.into()));
            assert_eq!(scene.slower_than(100, 10), 0);
        }
    }
}

#[test]
fn repeats_reach_all_contacts_while_other_commands_stay_with_the_nearest() {
    for mut scene in Scene::all(CONTINENTS) {
        scene.times_ms(10);
        scene.requests = [0; 3];
        scene.step(call(WAITS.into()));
        scene.times_ms(30);
        assert!(!scene.requests.contains(&0), "{:?}", scene.requests);
    }
}

#[test]
fn equally_near_contacts_share_the_clients() {
    for (distances, shared) in [([(0, 9), (4, 13), (95, 194)], 2), ([(80, 90), (84, 94), (88, 98)], 3)] {
        let mut clients = [0; 3];
        for seed in 0..60 {
            let mut scene = Scene::new(distances, None, seed);
            scene.times_ms(20);
            clients[scene.busiest()] += 1;
        }
        assert!(clients[..shared].iter().all(|count| *count >= 36 / shared), "{clients:?}");
    }
}

#[test]
fn near_clients_keep_their_one_channel_under_saturation() {
    // The service is idle at first, or saturated already.
    for first_ms in [2, 120] {
        for (first, mut scene) in Scene::all([(1, first_ms); 3]).into_iter().enumerate() {
            let mut chance = Chance::new(&[3; 32]);
            for queue_ms in 100..300 {
                scene.distances = [(1, queue_ms + chance.below(queue_ms / 3)); 3];
                scene.times_ms(1);
            }
            assert_eq!((scene.dials, scene.busiest()), (1, first));
        }
    }
}
