//! The numbered configuration: everything besides the log on which all replicas of a service agree. The state
//! contains the current one and, once the log has decided on it, the next one.
//!
//! ```text
//!   slot r: a Rejoin is ordered
//!   slot q = r + backlog + window: the last requests of clients    checkpoint of q
//!   slot e = q + window: the last slot                             checkpoint of e
//!   ... configuration g .......... q | ...... reserved ....... e | configuration g+1 from e+1
//! ```
//!
//! - No replica proposes or votes above e in the old configuration, so no quorum mixes two configurations.
//! - A replica that lost its votes counts as one of the f faulty ones. It does not vote until a configuration
//!   names its new incarnation. The lost votes belong to an earlier configuration, so it cannot contradict
//!   them.
//! - The next configuration begins with a certified state. It has only confirmed results, so the reserved
//!   slots have room for the [confirmation](crate::confirmation) of the last requests.
//!
//! Source: Lamport, Malkhi and Zhou, "Reconfiguring a State Machine", SIGACT News 41(1), 2010, with its
//! method of stopping commands. Deviation: one barrier replaces the commands that fill a window.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::{Barrier, Group, ProtocolName};
use smr_crypto::PublicKey;
use smr_crypto::dkg::Setup;
use smr_genesis::genesis::{Genesis, Member, ceremony_among};
use smr_genesis::membership::readmission_certificate::ReadmissionCertificate;
use smr_genesis::membership::reconfiguration::{Membership, Misfit, Reconfiguration};
use smr_genesis::membership::restart_certificate::RestartCertificate;
use smr_genesis::membership::zone::ZoneReadmission;
use smr_genesis::parameters::config::Config;
use smr_genesis::parameters::scheduling::Scheduling;
use smr_genesis::parameters::settings::{AgreedSettings, CERTIFIED_REPLIES, CONFIRM};
use smr_wire::client::{Contact, Endpoints, FaultModel};
use smr_wire::{ConfigurationNumber, Epoch, ReplicaId, ServiceId, Slot, Timestamp};

use crate::state::sessions::LogPosition;

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Configuration {
    pub number: ConfigurationNumber,
    pub protocol: ProtocolName,
    /// Number of replicas that may be faulty at the same time (f).
    pub faults: u16,
    /// By number.
    pub members: BTreeMap<ReplicaId, Member>,
    /// The number of the next member if the group grows.
    pub next_member: ReplicaId,
    /// Signs the certificates that change the configuration.
    pub administrator: PublicKey,
    pub scheduling: Scheduling,
    pub agreed: AgreedSettings,
}

impl Configuration {
    /// The configuration with which a service begins.
    pub fn first(genesis: &Genesis) -> Configuration {
        let members: BTreeMap<ReplicaId, Member> =
            (0..).map(ReplicaId::at).zip(genesis.members.iter().cloned()).collect();
        Configuration {
            number: ConfigurationNumber(0),
            protocol: genesis.protocol,
            faults: genesis.faults,
            next_member: ReplicaId::at(members.len()),
            members,
            administrator: genesis.administrator,
            scheduling: genesis.scheduling.clone(),
            agreed: AgreedSettings::default(),
        }
    }

    /// The voters.
    pub fn group(&self, service: ServiceId) -> Group {
        Group {
            service,
            configuration: self.number,
            model: self.protocol.profile().model,
            faults: self.faults,
            keys: self.members.values().map(|member| member.identity).collect(),
            incarnations: self.incarnations().collect(),
            opening: None,
        }
    }

    fn incarnations(&self) -> impl Iterator<Item = PublicKey> {
        self.members.values().map(|member| member.incarnation)
    }

    /// The rules for making the key shares of `epoch`, in `attempt`.
    pub fn ceremony(&self, service: ServiceId, epoch: Epoch, attempt: u32) -> Setup {
        ceremony_among(&self.group(service), self.members.values(), epoch, attempt)
    }

    /// Whether `replica`, with this identity key, is a member.
    pub fn names(&self, replica: ReplicaId, identity: &PublicKey) -> bool {
        self.members.get(&replica).is_some_and(|member| member.identity == *identity)
    }

    /// Where the members are, by replica.
    pub fn contacts(&self) -> Vec<Contact> {
        self.members.values().map(Member::contact).collect()
    }

    /// Whether clients need the signature of the service for each reply.
    fn certifies_replies(&self, genesis: &Genesis) -> bool {
        self.protocol.profile().model != FaultModel::Crash || self.config(genesis).certified_replies > 0
    }

    /// The faults that clients have to expect. Replies of machines that only crash need no proof.
    pub(crate) fn model_for_clients(&self, genesis: &Genesis) -> FaultModel {
        match self.protocol.profile().model {
            FaultModel::Crash if self.certifies_replies(genesis) => FaultModel::Byzantine,
            model => model,
        }
    }

    /// The contacts of an epoch, issued at an agreed time.
    pub fn endpoints(&self, genesis: &Genesis, epoch: Epoch, issued: Timestamp) -> Endpoints {
        Endpoints {
            service: genesis.service(),
            epoch,
            contacts: self.contacts(),
            model: self.model_for_clients(genesis),
            issued,
            expires: issued.plus_ms(self.config(genesis).endpoints_valid_ms),
        }
    }

    /// Whether `certificate` may end this configuration: the protocol uses trusted cores, each member gets
    /// one of its own, and the administrator signed it.
    pub fn may_restart(&self, certificate: &RestartCertificate, service: ServiceId) -> bool {
        let cores = &certificate.cores;
        self.protocol.profile().model == FaultModel::Hybrid
            && cores.len() == self.members.len()
            && cores.iter().enumerate().all(|(place, core)| !cores[..place].contains(core))
            && certificate.verify(service, &self.administrator)
    }

    /// The members, as an order for another group names them.
    pub fn membership(&self) -> Membership {
        let members = self.members.values().cloned().collect();
        Membership { protocol: self.protocol, faults: self.faults, members }
    }

    /// The settings on which the replicas agree.
    pub fn config(&self, genesis: &Genesis) -> Config {
        genesis.config.in_configuration(&self.agreed.settings)
    }
}

/// Equal on all correct replicas that have admitted the same slots.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Configurations {
    current: Configuration,
    /// The end of the current configuration, and the next one.
    next: Option<(Barrier, Configuration)>,
}

impl Configurations {
    pub fn new(genesis: &Genesis) -> Configurations {
        Configurations { current: Configuration::first(genesis), next: None }
    }

    /// `next` has the end of the `current` configuration, and the one after it.
    pub fn of(current: Configuration, next: Option<(Barrier, Configuration)>) -> Configurations {
        Configurations { current, next }
    }

    /// The configuration after the last admitted slot.
    pub fn current(&self) -> &Configuration {
        &self.current
    }

    pub fn number(&self) -> ConfigurationNumber {
        self.current.number
    }

    /// The end of this configuration, once it is known.
    pub fn barrier(&self) -> Option<Barrier> {
        self.next.as_ref().map(|(barrier, _)| *barrier)
    }

    /// Whether requests of clients have no effect in `slot`.
    pub fn reserves(&self, slot: Slot) -> bool {
        self.barrier().is_some_and(|barrier| barrier.reserves(slot))
    }

    /// Whether the next configuration will name this incarnation.
    pub fn will_name(&self, incarnation: &PublicKey) -> bool {
        self.next.as_ref().is_some_and(|(_, next)| next.incarnations().any(|named| named == *incarnation))
    }

    /// Applies a readmission certificate that `author` had ordered at `place`. Returns whether the next
    /// configuration will name the new incarnation. Several certificates in one configuration share the
    /// barrier of the first.
    pub fn readmit(
        &mut self,
        author: ReplicaId,
        readmission: &ReadmissionCertificate,
        place: LogPosition,
        genesis: &Genesis,
    ) -> bool {
        let administrator = self.current.administrator;
        self.replace_incarnation(author, readmission, &administrator, place, genesis)
    }

    /// As [`Configurations::readmit`], for a certificate that the supervisor of a zone has signed.
    pub fn readmit_in_zone(
        &mut self,
        author: ReplicaId,
        ZoneReadmission { readmission, grant }: &ZoneReadmission,
        place: LogPosition,
        genesis: &Genesis,
    ) -> bool {
        let (service, administrator) = (genesis.service(), self.current.administrator);
        let member = self.current.members.get(&author);
        let is_granted = member
            .is_some_and(|member| grant.check(service, &administrator, &member.identity, place.now).is_ok());
        is_granted && self.replace_incarnation(author, readmission, &grant.key, place, genesis)
    }

    fn replace_incarnation(
        &mut self,
        author: ReplicaId,
        readmission: &ReadmissionCertificate,
        signer: &PublicKey,
        place: LogPosition,
        genesis: &Genesis,
    ) -> bool {
        let ReadmissionCertificate { replica, configuration, incarnation, .. } = *readmission;
        let fits = replica == author
            && configuration == self.current.number
            && readmission.verify(genesis.service(), signer);
        let is_used = self.current.incarnations().any(|used| used == incarnation);
        if !fits || is_used || self.will_name(&incarnation) {
            return false;
        }
        let (barrier, mut next) = self.next.clone().unwrap_or_else(|| self.end_after(place, genesis));
        // The key of a core must not replace that of a store, nor the reverse: the replica could not vote.
        let has_cores = |it: &Configuration| it.protocol.profile().model == FaultModel::Hybrid;
        if has_cores(&self.current) != has_cores(&next) {
            return false;
        }
        let identity = self.current.members.get(&author).map(|member| member.identity);
        // Another member may take its place.
        let stays = next.members.get_mut(&author).filter(|member| Some(member.identity) == identity);
        let Some(member) = stays else { return false };
        member.incarnation = incarnation;
        self.next = Some((barrier, next));
        true
    }

    /// The last configuration that is known.
    pub fn last(&self) -> &Configuration {
        self.next.as_ref().map_or(&self.current, |(_, next)| next)
    }

    /// The next configuration, for an order at `place` to change. The first order sets the barrier.
    pub(crate) fn next_mut(&mut self, place: LogPosition, genesis: &Genesis) -> &mut Configuration {
        let next = self.next.take().unwrap_or_else(|| self.end_after(place, genesis));
        &mut self.next.insert(next).1
    }

    /// Switches confirmation on without a barrier, in a state that is computed outside the log.
    pub fn confirm_at_once(&mut self, genesis: &Genesis) {
        for configuration in self.next.iter_mut().map(|(_, next)| next).chain([&mut self.current]) {
            let settings = &mut configuration.agreed.settings;
            settings.insert(CONFIRM.to_owned(), 1);
            *settings = genesis.config.differing(settings);
        }
    }

    /// Checks that the next configuration may be the one that `order` asks for.
    ///
    /// # Errors
    /// It may not.
    pub fn may_become(&self, order: &Reconfiguration, genesis: &Genesis) -> Result<(), Misfit> {
        let (ordered, here) = (order.configuration, self.current.number);
        if ordered != here {
            return Err(Misfit::OtherConfiguration { ordered, here });
        }
        if self.next.is_some() {
            return Err(Misfit::Pending);
        }
        if order.before != self.current.membership().voters() {
            return Err(Misfit::OtherMembers);
        }
        order.before.lead_to(&order.next)?;
        let [here, then] =
            [order.before.protocol, order.next.protocol].map(|protocol| protocol.profile().model);
        if here == FaultModel::Crash && then != here && !self.current.certifies_replies(genesis) {
            return Err(Misfit::Believed);
        }
        let is_signed = order.verify(genesis.service(), &self.current.administrator);
        if is_signed { Ok(()) } else { Err(Misfit::Unsigned) }
    }

    /// Ends this configuration for the one that `order` asks for. The caller has checked the order.
    pub fn become_next(&mut self, order: &Reconfiguration, place: LogPosition, genesis: &Genesis) {
        let (barrier, next) = self.end_after(place, genesis);
        let Membership { protocol, faults, members } = order.next.clone();
        let next_member = ReplicaId::at(members.len());
        let members = (0..).map(ReplicaId::at).zip(members).collect();
        let mut agreed = next.agreed.clone();
        let may_lie = |protocol: ProtocolName| protocol.profile().model != FaultModel::Crash;
        if may_lie(protocol) {
            // All replies are certified there.
            agreed.settings.remove(CERTIFIED_REPLIES);
        } else if may_lie(self.current.protocol) && genesis.config.certified_replies == 0 {
            // Earlier clients continue to ask for the signature of the service.
            agreed.settings.insert(CERTIFIED_REPLIES.to_owned(), 1);
        }
        self.next = Some((barrier, Configuration { protocol, faults, members, next_member, agreed, ..next }));
    }

    /// The end of this configuration if it is decided at `place`, and the next one without changes.
    fn end_after(&self, place: LogPosition, genesis: &Genesis) -> (Barrier, Configuration) {
        let window_slots = genesis.config.consensus.window_slots;
        let requests = place.slot.plus(drain_slots(genesis));
        let next = Configuration { number: self.current.number.next(), ..self.current.clone() };
        (Barrier { slot: requests.plus(window_slots), requests }, next)
    }

    /// Ends this configuration by a restart certificate, which replaces a pending barrier.
    pub fn restart(&mut self, certificate: &RestartCertificate) {
        let (ended, here) = (certificate.configuration, self.current.number);
        assert!(ended == here, "a restart certificate for configuration {ended} in {here}");
        self.next = None;
        self.current.number = here.next();
        for (member, core) in self.current.members.values_mut().zip(&certificate.cores) {
            member.incarnation = *core;
        }
    }

    /// Notes that all commands of `slot` are admitted. Returns whether the configuration ends with it.
    pub fn end_slot(&mut self, slot: Slot) -> bool {
        let ended = self.next.take_if(|(barrier, _)| barrier.slot == slot);
        let ends = ended.is_some();
        ended.into_iter().for_each(|(_, next)| self.current = next);
        ends
    }
}

/// Distance from the slot that ends a configuration to the last request in it. A replica that has not
/// admitted that slot has executed less. Its decided prefix ends at most a backlog above, and its votes at
/// most a window above that. So no vote for a request lies above.
fn drain_slots(genesis: &Genesis) -> u64 {
    let config = &genesis.config.consensus;
    config.backlog_slots_max + config.window_slots
}

#[cfg(test)]
pub(crate) mod tests {
    use smr_genesis::membership::zone::ZoneGrant;

    use super::*;
    use crate::common::{genesis, key};

    /// A readmission certificate, signed by `by`, for the incarnation with the key of `seed`.
    pub(crate) fn readmission(
        genesis: &Genesis,
        by: u8,
        replica: u16,
        configuration: u32,
        seed: u8,
    ) -> ReadmissionCertificate {
        let incarnation = key(seed).public();
        ReadmissionCertificate::sign(
            &key(by),
            genesis.service(),
            ReplicaId(replica),
            ConfigurationNumber(configuration),
            incarnation,
        )
    }

    pub(crate) fn at(slot: u64) -> LogPosition {
        LogPosition { slot: Slot(slot), now: Timestamp(0) }
    }

    fn incarnations(configurations: &Configurations) -> Vec<PublicKey> {
        configurations.current().incarnations().collect()
    }

    #[test]
    fn a_configuration_ends_above_all_votes_and_the_next_one_names_the_new_incarnation() {
        let genesis = genesis(ProtocolName::Ebawa, 1);
        let mut configurations = Configurations::new(&genesis);
        let consensus = &genesis.config.consensus;
        let requests = Slot(10 + consensus.backlog_slots_max + consensus.window_slots);
        let end = Barrier { slot: requests.plus(consensus.window_slots), requests };
        let admit = |configurations: &mut Configurations, replica, seed, slot| {
            let word = readmission(&genesis, 99, replica, 0, seed);
            configurations.readmit(ReplicaId(replica), &word, at(slot), &genesis)
        };
        assert!(admit(&mut configurations, 1, 50, 10));
        assert_eq!(configurations.barrier(), Some(end));
        assert!(!configurations.end_slot(Slot(10)) && configurations.number() == ConfigurationNumber(0));
        assert_eq!(incarnations(&configurations)[1], key(21).public(), "until the barrier");

        assert!(admit(&mut configurations, 2, 51, 12));
        assert_eq!(configurations.barrier(), Some(end), "both together, where the first one says");
        assert!(!configurations.reserves(requests) && configurations.reserves(requests.next()));
        assert!(configurations.end_slot(end.slot));
        assert_eq!((configurations.number(), configurations.barrier()), (ConfigurationNumber(1), None));
        assert_eq!(incarnations(&configurations), [20, 50, 51].map(|seed| key(seed).public()));
        let group = configurations.current().group(genesis.service());
        assert_eq!((group.configuration, group.keys), (ConfigurationNumber(1), genesis.group().keys));
    }

    #[test]
    fn a_signature_of_the_service_needs_the_share_of_a_correct_member() {
        for (protocol, faults) in [(ProtocolName::Pbft, 1), (ProtocolName::Pbft, 2), (ProtocolName::Ebawa, 1)]
        {
            let genesis = genesis(protocol, faults);
            let later = Configurations::new(&genesis).current().ceremony(genesis.service(), Epoch(2), 0);
            assert_eq!([genesis.ceremony(0).threshold, later.threshold], [faults + 1; 2]);
        }
    }

    #[test]
    fn a_new_core_is_not_named_by_a_next_configuration_that_counts_on_stores() {
        let genesis = genesis(ProtocolName::Minbft, 1);
        let admits = |protocol| {
            let mut configurations = Configurations::new(&genesis);
            configurations.next_mut(at(10), &genesis).protocol = protocol;
            configurations.readmit(ReplicaId(1), &readmission(&genesis, 99, 1, 0, 50), at(11), &genesis)
        };
        assert!(!admits(ProtocolName::Paxos));
        assert!(admits(ProtocolName::Ebawa));
    }

    #[test]
    fn a_readmission_certificate_is_signed_for_its_author_and_configuration_and_names_a_new_key() {
        let genesis = genesis(ProtocolName::Minbft, 1);
        let mut configurations = Configurations::new(&genesis);
        let mut admit = |author, word: &ReadmissionCertificate, slot| {
            let admitted = configurations.readmit(ReplicaId(author), word, at(slot), &genesis);
            (admitted, configurations.clone())
        };
        for (author, bad, why) in [
            (1, readmission(&genesis, 1, 1, 0, 50), "signed by the replica itself"),
            (2, readmission(&genesis, 99, 1, 0, 50), "for another replica"),
            (1, readmission(&genesis, 99, 1, 1, 50), "for another configuration"),
            (1, readmission(&genesis, 99, 1, 0, 21), "its present incarnation"),
            (1, readmission(&genesis, 99, 1, 0, 20), "the incarnation of another replica"),
            (9, readmission(&genesis, 99, 9, 0, 50), "for an unknown replica"),
        ] {
            assert_eq!(admit(author, &bad, 1), (false, Configurations::new(&genesis)), "{why}");
        }
        let word = readmission(&genesis, 99, 1, 0, 50);
        assert!(admit(1, &word, 1).0);
        let end = configurations.barrier().expect("just admitted");
        assert!(configurations.end_slot(end.slot));
        let again = at(200);
        assert!(!configurations.readmit(ReplicaId(1), &word, again, &genesis), "used up");
    }

    #[test]
    fn the_supervisor_of_a_zone_readmits_replicas_of_its_zone_only() {
        let genesis = genesis(ProtocolName::Minbft, 1);
        let admits = |replica, signer, granted: &[usize], place: LogPosition| {
            let replicas = granted.iter().map(|member| genesis.members[*member].identity).collect();
            let zone = key(60).public();
            let grant = ZoneGrant::sign(&key(99), genesis.service(), zone, replicas, Timestamp(100));
            let readmission = readmission(&genesis, signer, replica, 0, 50);
            let mut configurations = Configurations::new(&genesis);
            let word = ZoneReadmission { readmission, grant };
            let admitted = configurations.readmit_in_zone(ReplicaId(replica), &word, place, &genesis);
            assert_eq!(admitted, configurations.will_name(&key(50).public()));
            admitted
        };
        let now = at(1);
        assert!(admits(1, 60, &[1, 2], now));
        assert!(!admits(0, 60, &[1, 2], now), "of another zone");
        assert!(!admits(1, 61, &[1, 2], now), "signed with another key than the granted one");
        assert!(!admits(1, 60, &[1], LogPosition { now: Timestamp(101), ..now }), "the grant has ended");
    }

    #[test]
    fn a_restart_names_a_core_for_each_member() {
        let genesis = genesis(ProtocolName::Minbft, 1);
        let mut configurations = Configurations::new(&genesis);
        let word = readmission(&genesis, 99, 1, 0, 50);
        assert!(configurations.readmit(ReplicaId(1), &word, at(1), &genesis));
        let cores: Vec<PublicKey> = [60, 61, 62].map(|seed| key(seed).public()).into();
        let certificate = RestartCertificate::sign(
            &key(99),
            genesis.service(),
            ConfigurationNumber(0),
            Slot(7),
            cores.clone(),
        );
        let other = Configuration::first(&crate::common::genesis(ProtocolName::Paxos, 1));
        assert!(!other.may_restart(&certificate, genesis.service()), "there are no cores");
        let fewer = RestartCertificate { cores: cores[..2].to_vec(), ..certificate.clone() };
        assert!(!configurations.current().may_restart(&fewer, genesis.service()), "one replica has none");
        assert!(configurations.current().may_restart(&certificate, genesis.service()));
        configurations.restart(&certificate);
        assert_eq!((configurations.number(), configurations.barrier()), (ConfigurationNumber(1), None));
        assert_eq!(incarnations(&configurations), cores);
    }

    #[test]
    fn a_restart_certificate_is_signed_by_the_administrator_and_names_each_core_once() {
        let genesis = genesis(ProtocolName::Ebawa, 1);
        let counts = |by, seeds: &[u8]| {
            let cores = seeds.iter().map(|seed| key(*seed).public()).collect();
            let certificate =
                RestartCertificate::sign(&key(by), genesis.service(), ConfigurationNumber(0), Slot(7), cores);
            let other = RestartCertificate { slot: Slot(8), ..certificate.clone() };
            assert!(
                !other.verify(genesis.service(), &genesis.administrator),
                "it was signed for another slot"
            );
            Configuration::first(&genesis).may_restart(&certificate, genesis.service())
        };
        assert!(counts(99, &[50, 21, 52]));
        assert!(!counts(1, &[50, 21, 52]), "signed by a replica");
        assert!(!counts(99, &[50, 21, 50]), "two replicas have the same");
    }
}
