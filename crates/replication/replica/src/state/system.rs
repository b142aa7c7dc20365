//! The replicated state besides that of the application. Only the log changes it, and checkpoints cover it.

pub mod adoption;
pub mod disks;
pub mod erasure;
pub mod purging;
pub mod resharing;
pub mod state_size;
pub(crate) mod stored;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::batch::SYSTEM_ENTRY_BYTES_MAX;
use smr_consensus::trusted_core::{AttestedDealing, Scope};
use smr_consensus::verified::Rules;
use smr_crypto::Digest;
use smr_crypto::dkg::{self, Assurance, Ceremony, Outcome, Progress};
use smr_crypto::threshold::GroupKey;
use smr_exec::host::timers::TimerChange;
use smr_genesis::genesis::Genesis;
use smr_genesis::membership::readmission_certificate::ReadmissionCertificate;
use smr_genesis::membership::reconfiguration::{Misfit, Reconfiguration};
use smr_genesis::membership::zone::ZoneReadmission;
use smr_wire::client::Endpoints;
use smr_wire::reply_keys::ReplyKeys;
use smr_wire::{Epoch, ReplicaId, Slot, Timestamp};

use crate::state::configuration::{Configuration, Configurations};
use crate::state::confirmation::{Confirm, Confirmation, Doubt};
use crate::state::idempotency::IdempotencyKeys;
use crate::state::parked::Parked;
use crate::state::programs::Programs;
use crate::state::reply_keys::{Announcement, Holder};
use crate::state::rights::Rights;
use crate::state::sessions::{LogPosition, Sessions};
use crate::state::staging::{StageVote, Staging};
use crate::state::system::adoption::Adoption;
use crate::state::system::disks::{Disks, Report};
use crate::state::system::erasure::{Erasure, NextKey};
use crate::state::system::purging::{Need, Purging};
use crate::state::system::resharing::ResharingState;
use crate::state::system::state_size::StateSize;
use crate::state::timers::TimerControl;
use crate::state::web::{KeyReport, Web};

/// Equal on all correct replicas that have admitted the same slots. `stored` has the encoding.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SystemState {
    /// The last slot admitted.
    pub slot: Slot,
    /// Agreed time. Only an [order](crate::orders::time) sets it back.
    pub time: Timestamp,
    /// Digest over all admitted batches. Random numbers of the application are derived from it.
    pub history: Digest,
    /// Digest over all batches and replies up to the last executed slot.
    pub results: Digest,
    /// The transcript of key generation. It stays, so that a late replica finds its first share.
    pub ceremony: Ceremony,
    /// Number of attempts at key generation and resharing before the current one.
    pub attempt: u32,
    pub key: Option<GroupKey>,
    /// The current contacts, once there is a key to certify them.
    pub endpoints: Option<Endpoints>,
    pub sessions: Sessions,
    pub idempotency: IdempotencyKeys,
    pub size: StateSize,
    pub parked: Parked,
    pub configurations: Configurations,
    pub programs: Programs,
    pub resharing: ResharingState,
    pub rights: Rights,
    pub erasure: Erasure,
    /// Commands of clients that were admitted for execution.
    pub commands: u64,
    pub adoption: Adoption,
    pub timers: TimerControl,
    pub confirmation: Confirmation,
    pub staging: Staging,
    pub web: Web,
    pub purging: Purging,
    /// Those of the current epoch, from the first announcement on.
    pub reply_keys: Option<ReplyKeys>,
    pub disks: Disks,
}

/// A command of a replica to the replicated system. A signed entry carries it. The numbers that are
/// missing here belong to the administrator's [orders](crate::orders), which such entries carry too.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = true)]
#[repr(u8)]
pub enum SystemCommand {
    /// A message of key generation. Boxed, because dealings are large.
    Ceremony {
        attempt: u32,
        command: Box<dkg::Command>,
    } = 0,
    /// A fill marker: admitted commands no longer wait for later ones; see [`smr_exec::SlotWork::fill`]. A
    /// replica offers it when its application stands still. So a primary cannot delay admitted commands by
    /// withholding others. `end` is the last slot that the author has admitted. It makes each marker
    /// different.
    Fill {
        end: Slot,
    } = 1,
    /// The author has a new incarnation.
    Rejoin(ReadmissionCertificate) = 3,
    /// The dealing of the author's trusted core.
    Attested(Box<AttestedDealing>) = 4,
    /// By the author's clock, the endpoint certificate issued at this time is to be renewed; see
    /// [`SystemState::is_renewal_due`].
    Renew {
        issued: Timestamp,
    } = 5,
    /// The author has a new incarnation, according to the supervisor of its zone.
    RejoinInZone(Box<ZoneReadmission>) = 10,
    /// The author has erased its earlier shares, and has a key for its next one.
    NextKey(NextKey) = 16,
    /// The size of the checkpoint after slot `last` is outdated at the author; see [`crate::state_size`].
    Resized {
        last: Slot,
    } = 18,
    /// Timers are due at the author; see [`crate::timers`]. `end` is as in a fill marker.
    TimerCredit {
        end: Slot,
        total: u64,
    } = 19,
    /// n-f replicas have equal results; see [`crate::confirmation`].
    Confirm(Confirm) = 20,
    Doubt(Doubt) = 21,
    /// The author needs a later checkpoint than that after slot `last`: its results differ from those of the
    /// others, or its state has no certificate.
    Repair {
        last: Slot,
    } = 22,
    /// The author offers its state to all, after the [adoption](crate::adoption) in slot `last`.
    Adopt {
        last: Slot,
    } = 23,
    /// How far the author is with the [release](crate::staging) of this order.
    Staged {
        order: u32,
        vote: StageVote,
    } = 24,
    /// The author has fetched the keys of an OpenID provider.
    ProviderKeys(KeyReport) = 25,
    /// The author needs a checkpoint for a [purge](crate::purging). `end` is as in a fill marker.
    Purge {
        end: Slot,
        need: Need,
    } = 26,
    ReplyKey(Announcement) = 27,
    /// The bytes of state that the [disk](crate::disks) of the author can hold. `end` is as in a fill marker.
    Room {
        end: Slot,
        bytes: Report,
    } = 28,
}

/// Most bytes of a system command, so that its entry has room for author and signature.
pub const SYSTEM_COMMAND_BYTES_MAX: usize = SYSTEM_ENTRY_BYTES_MAX - 128;

impl SystemState {
    /// The first state of a service.
    pub fn new(genesis: &Genesis) -> SystemState {
        let configurations = Configurations::new(genesis);
        // No state precedes the first configuration, so there is no statement about one.
        let opening = Some((configurations.number(), None));
        SystemState {
            slot: Slot(0),
            time: Timestamp(0),
            history: genesis.service().0,
            results: genesis.service().0,
            ceremony: Ceremony::new(genesis.ceremony(0)),
            attempt: 0,
            key: None,
            endpoints: None,
            sessions: Sessions::default(),
            idempotency: IdempotencyKeys::default(),
            size: StateSize::default(),
            parked: Parked::default(),
            configurations,
            programs: Programs::default(),
            resharing: ResharingState { opening, ..ResharingState::default() },
            rights: Rights::default(),
            erasure: Erasure::default(),
            commands: 0,
            adoption: Adoption::default(),
            timers: TimerControl::default(),
            confirmation: Confirmation::default(),
            staging: Staging::default(),
            web: Web::default(),
            purging: Purging::default(),
            reply_keys: None,
            disks: Disks::default(),
        }
    }

    pub fn place(&self) -> LogPosition {
        LogPosition { slot: self.slot, now: self.time }
    }

    /// The next configuration, for an order in the current slot to change.
    pub(crate) fn next_configuration(&mut self, genesis: &Genesis) -> &mut Configuration {
        self.configurations.next_mut(self.place(), genesis)
    }

    /// Admits the next slot.
    pub fn begin_slot(&mut self, slot: Slot, batch: &Digest, proposed: Timestamp) {
        assert!(slot == self.slot.next(), "slot {slot} admitted after {}", self.slot);
        self.slot = slot;
        self.time = self.time.max(proposed);
        self.history = history_after(&self.history, slot, batch);
        self.expire_adoption();
    }

    /// Lowers the agreed time. Returns false if it is not later than `to`.
    pub(crate) fn set_time_back(&mut self, to: Timestamp) -> bool {
        let by_ms @ 1.. = self.time.since(to) else { return false };
        self.time = to;
        self.timers.set_back_ms = self.timers.set_back_ms.saturating_add(by_ms);
        self.sessions.close_all(self.slot);
        self.web.begin_again(to);
        self.confirmation.set_time_back(by_ms, to);
        true
    }

    /// Advances with the agreed time, and never goes back. Idempotency keys and envelopes age by it.
    pub(crate) fn steady_time(&self) -> Timestamp {
        self.steady(self.time)
    }

    /// The steady time at which the agreed time will be `agreed`.
    pub(crate) fn steady(&self, agreed: Timestamp) -> Timestamp {
        agreed.plus_ms(self.timers.set_back_ms)
    }

    /// Adds the replies of an executed slot.
    pub fn end_slot(&mut self, slot: Slot, batch: &Digest, replies: &Digest) {
        let parts: [&[u8]; 4] = [&self.results.0, &slot.0.to_le_bytes(), &batch.0, &replies.0];
        self.results = Digest::of("SMRCLOUD-RESULTS-V1", &parts);
    }

    /// The limit of the state that follows from the disks of the current members.
    pub fn room(&self) -> Option<u64> {
        let current = self.configurations.current();
        self.disks.limit(current.members.len(), current.faults.into())
    }

    /// Applies a command of `author`. `None` if it has no effect now.
    pub fn apply(
        &mut self,
        author: ReplicaId,
        payload: &[u8],
        genesis: &Genesis,
        rules: &Rules<'_>,
    ) -> Option<Applied> {
        let command = match smr_wire::decode(payload, SYSTEM_COMMAND_BYTES_MAX).ok()? {
            SystemCommand::Fill { .. } => return Some(Applied::Fill),
            SystemCommand::TimerCredit { total: 0, .. } => return Some(Applied::TimerLag),
            SystemCommand::TimerCredit { total, .. } => {
                return self.timers.credit(author, total, rules.group).map(Applied::TimerBudget);
            }
            SystemCommand::Rejoin(readmission) => {
                let replaced = self.configurations.readmit(author, &readmission, self.place(), genesis);
                return replaced.then_some(Applied::Configures);
            }
            SystemCommand::RejoinInZone(readmission) => {
                let replaced =
                    self.configurations.readmit_in_zone(author, &readmission, self.place(), genesis);
                return replaced.then_some(Applied::Configures);
            }
            SystemCommand::NextKey(next) => {
                return self.announce(author, next, genesis).then_some(Applied::NextKey);
            }
            SystemCommand::ReplyKey(announced) => return self.add_reply_key(author, announced, rules),
            SystemCommand::Resized { last } => {
                let voters = self.size.vote(author, last);
                return (voters >= rules.group.one_correct()).then_some(Applied::Checkpoint);
            }
            SystemCommand::Room { bytes, .. } => {
                self.disks.note(author, bytes);
                return None;
            }
            SystemCommand::Renew { .. } => {
                // By agreed time: the author's clock may be wrong, or the certificate already renewed.
                let valid_ms = self.configurations.current().config(genesis).endpoints_valid_ms;
                return self.is_renewal_due(self.time, valid_ms).then(|| {
                    self.issue_endpoints(genesis);
                    Applied::EndpointsRenewed
                });
            }
            SystemCommand::Confirm(confirm) => {
                return self.confirmation.confirm(&confirm, rules).map(Applied::Confirmed);
            }
            SystemCommand::Doubt(doubt) => {
                return self
                    .confirmation
                    .doubt(author, doubt, self.time, rules.group)
                    .then_some(Applied::Aborted);
            }
            SystemCommand::Adopt { last } => {
                return self.adopt_offered(author, last, rules.group.model, genesis);
            }
            SystemCommand::Staged { order, vote } => {
                self.staging.vote(author, order, vote);
                return None;
            }
            SystemCommand::ProviderKeys(report) => {
                self.web.report(*rules.group.keys.get(author.index())?, report, self.time, rules.group);
                return None;
            }
            SystemCommand::Purge { end, need } => {
                let config = self.configurations.current().config(genesis);
                return self.grants_checkpoint(end, need, &config).then_some(Applied::Checkpoint);
            }
            SystemCommand::Repair { last } => {
                self.adoption.withdraw(author);
                return (last == self.size.slot() && self.confirmation.repair(author, self.time))
                    .then_some(Applied::Checkpoint);
            }
            SystemCommand::Ceremony { attempt, command } => self.unattested(attempt, *command)?,
            SystemCommand::Attested(dealing) => self.attested(author, *dealing, rules)?,
        };
        let progress = match (&mut self.resharing.pending, &mut self.resharing.shares) {
            (Some(resharing), _) | (None, Some(resharing)) => resharing.apply(author.0, command),
            (None, None) => self.ceremony.apply(author.0, command),
        };
        match progress.ok()? {
            Progress::Closed(Outcome { group, qualified, excluded }) => {
                (self.key, self.reply_keys) = (Some(group), None);
                if let Some(resharing) = self.resharing.pending.take() {
                    self.resharing.shares = Some(resharing);
                    self.resharing.reshared += 1;
                    self.resharing.since = self.slot;
                }
                self.issue_endpoints(genesis);
                Some(Applied::KeyGenerated { qualified, excluded })
            }
            Progress::Failed(reason) => {
                match self.resharing.pending.take() {
                    Some(failed) => {
                        let receivers = failed.ceremony().setup().encryption_keys.clone();
                        self.reshare(failed.barred_next(), receivers, genesis);
                    }
                    None => {
                        self.attempt += 1;
                        let current = self.configurations.current();
                        let setup = current.ceremony(genesis.service(), Epoch(1), self.attempt);
                        self.ceremony = Ceremony::new(setup);
                    }
                }
                Some(Applied::CeremonyFailed(reason.to_string()))
            }
            Progress::Broken { dealers, .. } if !dealers.is_empty() => Some(Applied::CoresBroken(dealers)),
            _ => Some(Applied::CeremonyProgressed),
        }
    }

    /// `member` as the holder of a share, if it may announce a reply key. During a resharing, the shares
    /// belong to the previous members.
    pub fn holder(&self, member: ReplicaId) -> Option<Holder<'_>> {
        let holder = Holder { member, epoch: self.epoch(), shares: self.key.as_ref()? };
        self.resharing.pending.is_none().then_some(holder)
    }

    fn add_reply_key(&mut self, author: ReplicaId, key: Announcement, rules: &Rules<'_>) -> Option<Applied> {
        let group = self.configurations.current().group(rules.group.service);
        let list = key.added_to(self.reply_keys.as_ref(), self.holder(author)?, &group, rules.verifier)?;
        self.reply_keys = Some(list);
        Some(Applied::ReplyKey)
    }

    /// A command in the current attempt. Replicas cannot deal themselves if trusted cores do: f+1 of 2f+1
    /// replicas could not distinguish a bad dealing from receivers that lie.
    fn unattested(&self, attempt: u32, command: dkg::Command) -> Option<dkg::Command> {
        let cores_deal = self.last_ceremony().setup().assurance == Assurance::Attested;
        let deals = matches!(command, dkg::Command::Deal(_));
        (attempt == self.attempt && !(deals && cores_deal)).then_some(command)
    }

    /// The dealing of the core of `author`, if it belongs to the current attempt and is still useful.
    fn attested(
        &self,
        author: ReplicaId,
        dealing: AttestedDealing,
        rules: &Rules<'_>,
    ) -> Option<dkg::Command> {
        let ceremony = self.last_ceremony();
        let setup = ceremony.setup();
        let counts = dealing.attempt == self.attempt
            && setup.assurance == Assurance::Attested
            && ceremony.phase() == dkg::Phase::Dealing;
        let window_slots = rules.config.window_slots;
        let scope = Scope { group: rules.group, window_slots, replica: author };
        let is_valid = counts && dealing.verify(&scope, setup, rules.verifier);
        is_valid.then_some(dkg::Command::Deal(dealing.dealing))
    }

    /// Checks that the next configuration may be the one that `order` asks for.
    ///
    /// # Errors
    /// It may not.
    pub fn may_become(&self, order: &Reconfiguration, genesis: &Genesis) -> Result<(), Misfit> {
        self.configurations.may_become(order, genesis)?;
        if self.key.is_none() || self.resharing.pending.is_some() {
            return Err(Misfit::Resharing);
        }
        let confirmed = self.erasure.announced.len();
        let needed = order.before.keys.len() - usize::from(order.before.faults);
        if confirmed < needed {
            return Err(Misfit::Unerased { confirmed, needed });
        }
        Ok(())
    }

    pub(crate) fn issue_endpoints(&mut self, genesis: &Genesis) {
        let current = self.configurations.current();
        // The date distinguishes two certificates.
        let last = self.endpoints.as_ref().map(|last| last.issued.plus_ms(1));
        let issued = self.time.max(last.unwrap_or_default());
        self.endpoints = Some(current.endpoints(genesis, self.epoch(), issued));
    }

    /// Whether half of the validity of the endpoint certificate has passed at `now`. A new one would be valid
    /// for `valid_ms`.
    pub fn is_renewal_due(&self, now: Timestamp, valid_ms: u64) -> bool {
        self.endpoints.as_ref().is_some_and(|endpoints| {
            let valid_ms = valid_ms.min(endpoints.expires.since(endpoints.issued));
            now.since(endpoints.issued) > valid_ms / 2
        })
    }
}

/// The digest of the log up to `slot`, given that up to the slot before.
pub fn history_after(history: &Digest, slot: Slot, batch: &Digest) -> Digest {
    Digest::of("SMRCLOUD-HISTORY-V1", &[&history.0, &slot.0.to_le_bytes(), &batch.0])
}

/// The effect of a system command or an order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Applied {
    Fill,
    /// So many more timed commands may begin with this slot.
    TimerBudget(u16),
    /// The author has fallen behind with them.
    TimerLag,
    /// The administrator changes timers in this slot.
    TimerChange(TimerChange),
    /// The agreed time goes back to that of the batch, or to this one if it is later.
    SetTime {
        earliest: Timestamp,
    },
    /// The log has decided on the next configuration.
    Configures,
    /// Clients may give other commands.
    Rights,
    /// A member has announced its next decryption key.
    NextKey,
    /// A member has announced its reply key.
    ReplyKey,
    /// The contacts have a new date, and need a new certificate.
    EndpointsRenewed,
    /// These open slots are closed, each with its result.
    Confirmed(Vec<(Slot, Digest)>),
    /// The open slots have no effect.
    Aborted,
    /// Another program executes from the next slot on.
    Released,
    /// A checkpoint follows this slot.
    Checkpoint,
    CeremonyProgressed,
    /// Key generation begins again, for this reason.
    CeremonyFailed(String),
    /// The trusted cores of these replicas made bad dealings, so they are compromised.
    CoresBroken(Vec<u16>),
    KeyGenerated {
        /// Replicas whose dealings count.
        qualified: Vec<u16>,
        excluded: Vec<(u16, dkg::Reason)>,
    },
}
