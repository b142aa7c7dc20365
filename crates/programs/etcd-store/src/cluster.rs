//! The member list and the alarms. Both are small and bounded, so a full store accepts their commands.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_state::{State, Table, View};
use smr_wire::Timestamp;

use crate::command::{Command, Op};
use crate::reply::Refusal;
use crate::upkeep::{Alarm, AlarmKind, Member, Overview, Upkeep};
use crate::{Encoded, Step, encoded};

/// Most gateways, and most alarms. All of them fit into a reply.
const ROWS_MAX: u64 = 256;

const MEMBER_BYTES_MAX: usize = 1 << 10;

#[derive(Debug)]
pub(crate) struct Cluster {
    members: Table<u64, Listed>,
    alarms: Table<(u64, u8), Alarm>,
}

#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
struct Listed {
    since: Timestamp,
    member: Member,
}

impl Cluster {
    pub(crate) fn new(state: &mut State) -> Cluster {
        Cluster { members: state.optional_table("members"), alarms: state.optional_table("alarms") }
    }

    pub(crate) fn overview_at_rest(&self) -> Overview {
        overview(&self.members.view_at_rest(), &self.alarms.view_at_rest())
    }
}

impl Step<'_> {
    /// Gateways also come and go during an import.
    pub(crate) async fn upkeep(&mut self, command: Upkeep) -> Encoded {
        let Cluster { members, alarms } = &self.etcd.cluster;
        match command {
            Upkeep::Attend(member) => encoded(self.attend(member).await),
            Upkeep::Leave(id) => {
                members.remove(&id).await;
                self.ctx.cancel_timer(&timer_of(id)).await.expect("the name is short");
                Ok(Vec::new())
            }
            _ if self.head.is_open().is_err() => Err(Refusal::Importing),
            Upkeep::Overview => encoded(Ok(overview(&members.view().await, &alarms.view().await))),
            Upkeep::Activate(alarm) => encoded(self.activate(alarm).await),
            Upkeep::Disarm(alarm) => encoded(Ok(self.disarm(alarm).await)),
            Upkeep::Room => Ok(Vec::new()),
            Upkeep::Hold(revision) => encoded(self.hold(revision).await),
        }
    }

    /// As in etcd, a write counts also in a branch that is not taken.
    pub(crate) fn check_alarms(&self, command: &Command) -> Result<(), Refusal> {
        let Some(active) = self.head.extension.alarm else { return Ok(()) };
        let refused_from = match command {
            Command::Txn(ops) if ops.iter().any(|op| matches!(op, Op::Put(_))) => AlarmKind::NoSpace,
            Command::Grant(_) => AlarmKind::NoSpace,
            Command::Txn(ops) if ops.iter().any(Op::writes) => AlarmKind::Corrupt,
            Command::Revoke(_) | Command::Compact(_) => AlarmKind::Corrupt,
            _ => return Ok(()),
        };
        match active {
            _ if active < refused_from => Ok(()),
            AlarmKind::NoSpace => Err(Refusal::NoSpace),
            AlarmKind::Corrupt => Err(Refusal::Corrupt),
        }
    }

    async fn attend(&self, member: Member) -> Result<(), Refusal> {
        let (members, id) = (&self.etcd.cluster.members, member.id);
        let is_full = members.view().await.load().entries >= ROWS_MAX;
        let since = members.get(&id).await.map(|listed| listed.since);
        if (is_full && since.is_none()) || smr_wire::encoded_len(&member) > MEMBER_BYTES_MAX {
            return Err(Refusal::TooLarge);
        }
        members.insert(&id, &Listed { since: since.unwrap_or(self.ctx.now()), member }).await;
        self.after(&timer_of(id), Member::LISTED_MS, &Command::Upkeep(Upkeep::Leave(id))).await;
        Ok(())
    }

    async fn activate(&mut self, alarm: Alarm) -> Result<bool, Refusal> {
        let alarms = &self.etcd.cluster.alarms;
        let was_active = alarms.contains(&key_of(alarm)).await;
        if !was_active && alarms.view().await.load().entries >= ROWS_MAX {
            return Err(Refusal::TooLarge);
        }
        alarms.insert(&key_of(alarm), &alarm).await;
        self.head.extension.alarm = self.head.extension.alarm.max(Some(alarm.kind));
        Ok(was_active)
    }

    async fn disarm(&mut self, alarm: Alarm) -> bool {
        let alarms = &self.etcd.cluster.alarms;
        let was_active = alarms.remove(&key_of(alarm)).await;
        self.head.extension.alarm = alarms.view().await.iter().map(|(_, alarm)| alarm.kind).max();
        was_active
    }
}

fn overview(members: &View<u64, Listed>, alarms: &View<(u64, u8), Alarm>) -> Overview {
    let mut members = Vec::from_iter(members.iter().map(|(_, listed)| listed));
    members.sort_by_key(|listed| listed.since);
    Overview {
        members: members.into_iter().map(|listed| listed.member).collect(),
        alarms: alarms.iter().map(|(_, alarm)| alarm).collect(),
    }
}

fn key_of(alarm: Alarm) -> (u64, u8) {
    (alarm.member, alarm.kind as u8)
}

fn timer_of(id: u64) -> String {
    format!("member/{id:x}")
}
