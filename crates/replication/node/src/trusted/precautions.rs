//! The rights that the process of a trusted core gives up, step by step, and those that it could not give up.
//! It starts with one end of a socket pair and the replica's log. In the end it may make only a few system
//! calls, and may read and write only these two descriptors.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use landlock::{ABI, Access, AccessFs, AccessNet, Ruleset, RulesetAttr, RulesetStatus, Scope};
use rustix::io::Errno;
use rustix::mm::{MlockAllFlags, mlockall};
use rustix::process::{
    DumpableBehavior, Gid, Resource, Rlimit, Uid, geteuid, set_dumpable_behavior, setrlimit,
};
use rustix::thread::{set_no_new_privs, set_thread_groups, set_thread_res_gid, set_thread_res_uid};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter, SeccompRule,
};
use serde::{Deserialize, Serialize};

/// A step that isolates the process of a trusted core.
#[derive(
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Debug,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Precaution {
    /// The process runs as a user of its own.
    OwnUser,
    /// Only root can read the memory of the process while it runs.
    Untraceable,
    /// A crash writes no core dump.
    NoCoreDump,
    /// Memory is never written to swap space.
    MemoryLocked,
    /// A program that it started could not gain rights.
    NoNewPrivileges,
    /// Landlock denies files, connections, and signals to other processes.
    Landlock,
    /// Seccomp allows only system calls that read requests, write answers, and manage memory.
    Seccomp,
}

impl std::fmt::Display for Precaution {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Precaution::OwnUser => "own user",
            Precaution::Untraceable => "untraceable",
            Precaution::NoCoreDump => "no core dump",
            Precaution::MemoryLocked => "memory locked",
            Precaution::NoNewPrivileges => "no new privileges",
            Precaution::Landlock => "landlock",
            Precaution::Seccomp => "seccomp",
        })
    }
}

/// The precautions that hold, and those that do not.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct Precautions {
    pub taken: Vec<Precaution>,
    /// With the reason for each.
    pub missing: BTreeMap<Precaution, String>,
}

/// Maximum length of a reason in bytes. One for each precaution fits into a packet.
const REASON_BYTES_MAX: usize = 300;

impl Precautions {
    pub fn note(&mut self, what: Precaution, result: Result<(), String>) {
        match result {
            Ok(()) => self.taken.push(what),
            Err(mut why) => {
                why.truncate(why.floor_char_boundary(REASON_BYTES_MAX));
                self.missing.insert(what, why);
            }
        }
    }

    #[must_use]
    pub fn has(&self, what: Precaution) -> bool {
        self.taken.contains(&what)
    }
}

impl std::fmt::Display for Precautions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let taken: Vec<String> = self.taken.iter().map(Precaution::to_string).collect();
        f.write_str(if taken.is_empty() { "no precautions" } else { "" })?;
        f.write_str(&taken.join(", "))?;
        for (number, (what, why)) in self.missing.iter().enumerate() {
            write!(f, "{} {what} ({why})", if number == 0 { "; missing:" } else { "," })?;
        }
        Ok(())
    }
}

/// Takes one precaution, or returns why it is not available.
type Step = fn() -> Result<(), String>;

/// Takes the precautions that come before the secrets are made. Tests leave out those in `but`.
#[must_use]
pub(super) fn before_the_key(but: &[Precaution]) -> Precautions {
    let steps: [(Precaution, Step); 5] = [
        // First, because a change of the user resets whether the process can be traced.
        (Precaution::OwnUser, leave_root),
        (Precaution::Untraceable, || set_dumpable_behavior(DumpableBehavior::NotDumpable).map_err(words)),
        (Precaution::NoCoreDump, || {
            setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) }).map_err(words)
        }),
        (Precaution::MemoryLocked, lock_memory),
        (Precaution::NoNewPrivileges, || set_no_new_privs(true).map_err(words)),
    ];
    let mut precautions = Precautions::default();
    take(&steps, but, &mut precautions);
    precautions
}

fn take(steps: &[(Precaution, Step)], but: &[Precaution], precautions: &mut Precautions) {
    for (what, step) in steps.iter().filter(|(what, _)| !but.contains(what)) {
        precautions.note(*what, step());
    }
}

fn words(error: Errno) -> String {
    error.to_string()
}

/// User ids that systems reserve for services without an account, so no account has one of them. Source:
/// systemd, "Users, Groups, UIDs and GIDs".
const USERS: std::ops::Range<u32> = 61_184..65_520;

/// Changes the user of the one thread of this process. The replica cannot start the process as that user,
/// because only the owner may execute the program of a service.
fn leave_root() -> Result<(), String> {
    if !geteuid().is_root() {
        return Err("only a replica that runs as root may choose another user".to_owned());
    }
    // Most other cores on the machine get another user. Those that share one still cannot trace each other.
    let id = USERS.start + std::process::id() % (USERS.end - USERS.start);
    let (user, group) = (Uid::from_raw(id), Gid::from_raw(id));
    set_thread_groups(&[])
        .and_then(|()| set_thread_res_gid(group, group, group))
        .and_then(|()| set_thread_res_uid(user, user, user))
        .map_err(|error| format!("{error}: root may not become user {id} here; run the replica without root"))
}

/// Locks present and future memory, since both may contain secrets.
fn lock_memory() -> Result<(), String> {
    mlockall(MlockAllFlags::CURRENT | MlockAllFlags::FUTURE).map_err(|error| match error {
        Errno::NOMEM | Errno::PERM | Errno::AGAIN => {
            format!("{error}: `ulimit -l` is too small, and this replica may not raise it")
        }
        _ => error.to_string(),
    })
}

/// Takes the last precautions. After them, the process can neither take others nor make a key.
pub(super) fn after_the_key(precautions: &mut Precautions, but: &[Precaution]) {
    let steps: [(Precaution, Step); 2] = [
        // Not before the key: linked statically with glibc, `getrandom` opens /dev/urandom.
        (Precaution::Landlock, landlock),
        (Precaution::Seccomp, || seccomp().map_err(|error| error.to_string())),
    ];
    take(&steps, but, precautions);
}

/// Denies everything that Landlock can deny. Older kernels support less of it.
fn landlock() -> Result<(), String> {
    let abi = ABI::V6;
    let restrict = || {
        let rules = Ruleset::default().handle_access(AccessFs::from_all(abi))?;
        let rules = rules.handle_access(AccessNet::from_all(abi))?.scope(Scope::from_all(abi))?;
        rules.create()?.restrict_self()
    };
    match restrict().map(|status| status.ruleset) {
        Ok(RulesetStatus::FullyEnforced) => Ok(()),
        Ok(RulesetStatus::PartiallyEnforced) => Err("this kernel knows only a part of it".to_owned()),
        Ok(RulesetStatus::NotEnforced) => Err("this kernel does not have it".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// The descriptor of the socket.
const PACKETS: u64 = 0;

/// The descriptor for panic messages.
const LAST_WORDS: u64 = 2;

/// Ends the process at any other system call. Memory may be allocated, but not made executable.
fn seccomp() -> Result<(), seccompiler::Error> {
    let eq =
        |argument, value| SeccompCondition::new(argument, SeccompCmpArgLen::Dword, SeccompCmpOp::Eq, value);
    let no_code = || {
        let executable = u64::from(libc::PROT_EXEC.unsigned_abs());
        SeccompCondition::new(2, SeccompCmpArgLen::Dword, SeccompCmpOp::MaskedEq(executable), 0)
    };
    let at = |descriptor| SeccompRule::new(vec![eq(0, descriptor)?]);
    let mut rules: BTreeMap<i64, Vec<SeccompRule>> = BTreeMap::new();
    rules.insert(libc::SYS_read, vec![at(PACKETS)?]);
    rules.insert(libc::SYS_write, vec![at(PACKETS)?, at(LAST_WORDS)?]);
    rules.insert(libc::SYS_mmap, vec![SeccompRule::new(vec![no_code()?])?]);
    rules.insert(libc::SYS_mprotect, vec![SeccompRule::new(vec![no_code()?])?]);
    // The allocator reads the clock to return memory later, and names its memory regions in /proc. Other
    // clocks stay forbidden, because they reveal what other processes do.
    rules.insert(
        libc::SYS_clock_gettime,
        vec![SeccompRule::new(vec![eq(0, u64::from(libc::CLOCK_MONOTONIC.unsigned_abs()))?])?],
    );
    rules.insert(
        libc::SYS_prctl,
        vec![SeccompRule::new(vec![eq(0, u64::from(libc::PR_SET_VMA.unsigned_abs()))?])?],
    );
    // Calls for memory, for the end of the process and its signal stack, and for locks of the standard
    // library.
    let plain = [
        libc::SYS_brk,
        libc::SYS_munmap,
        libc::SYS_mremap,
        libc::SYS_madvise,
        libc::SYS_futex,
        libc::SYS_sigaltstack,
        libc::SYS_rt_sigreturn,
        libc::SYS_restart_syscall,
        libc::SYS_exit,
        libc::SYS_exit_group,
    ];
    rules.extend(plain.map(|call| (call, Vec::new())));
    let arch = std::env::consts::ARCH.try_into()?;
    let filter = SeccompFilter::new(rules, SeccompAction::KillProcess, SeccompAction::Allow, arch)?;
    let program: BpfProgram = filter.try_into()?;
    seccompiler::apply_filter(&program)
}
