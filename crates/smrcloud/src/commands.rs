//! The verbs. Each one has a file with its arguments and its code, a `mod` line, and a line in the list.
//! Those that only pass their arguments on share `entry_points`, and those that only submit a request come
//! from [`smr_admin::operations::list`]. Each visible one has examples in `help/examples.txt`.

mod administrator;
mod adopt;
mod agent;
mod apply;
mod archive;
mod archived_commands;
mod archiver;
mod at;
mod atomicity;
mod audit;
mod backup;
mod backups;
mod bench;
mod builds;
mod calibrate;
mod call;
mod change_words;
mod client;
pub(crate) mod command_line;
mod completion;
mod console;
mod consumers;
mod cost;
mod customers;
mod deliver;
mod deployment_words;
mod descriptor;
mod dev;
mod down;
mod drain;
mod entry_points;
mod export;
mod fleet;
mod fuzz;
mod gateway;
pub(crate) mod help;
mod image;
mod import;
mod init;
mod inspect;
mod key;
mod listed;
mod login;
mod logs;
mod manifests;
mod measure;
mod operate;
mod operations;
mod places;
mod plan;
mod pod;
mod prices;
mod probe;
mod rehearsal;
mod rejuvenate;
mod releases;
mod rescue;
mod restore;
mod rollback;
mod scheduled_backup;
mod scratch_service;
mod self_test;
mod serve;
mod serve_web;
mod service;
mod simulate;
mod size;
mod status;
mod stored_state;
mod subject;
mod supervise;
mod timers;
mod tokens;
mod transfer_words;
mod trial;
mod trial_replica;
mod up;
mod usage;
mod users;
mod watch;
mod webhooks;
mod zone;

use std::process::ExitCode;

use clap::Subcommand;

use crate::administration::{Administration, Anywhere};
use crate::output::{Output, Trouble};

/// Creates the list from one line for each verb, below the heading of its group in the help. The modules are
/// declared outside of it, where `cargo fmt` finds them. `at` marks a verb that takes `--at`.
macro_rules! verbs {
    (@takes) => { false };
    (@takes at) => { true };
    (@run $verb:ident $administration:ident $output:ident) => { $verb.run($output) };
    (@run $verb:ident $administration:ident $output:ident at) => { $verb.run_with($administration, $output) };
    ($($heading:literal { $($(#[$meta:meta])* $name:ident: $module:ident $($at:ident)?;)+ })+) => {
        #[derive(Subcommand)]
        pub(crate) enum Verb {
            $($($(#[$meta])* $name($module::$name),)+)+
        }

        impl Verb {
            /// Each heading, and for each of its verbs whether that takes `--at`.
            const GROUPS: &[(&str, &[bool])] = &[$(($heading, &[$(verbs!(@takes $($at)?)),+])),+];

            fn run(self, administration: &dyn Administration, output: Output) -> Result<ExitCode, Trouble> {
                match self { $($(Verb::$name(verb) => verbs!(@run verb administration output $($at)?),)+)+ }
            }
        }
    };
}

verbs! {
    "Run a service" {
        /// Deploy a service, and show its health until Ctrl-C.
        ///
        /// When the replicas are ready, the owner opens a session and verifies the answer, unless the
        /// service lists its clients. The application gets no command from this test, and `up` does not fail
        /// if 5 s pass without the answer. It also succeeds while up to f replicas do not start; `status
        /// --check` tests for that.
        ///
        /// The exit code is 1 if the service runs, but keeps its old program, settings, list of clients or
        /// members. Without --detach, `up` warns of that at once, and supervises the service.
        Up: up at;
        /// Send one command to a service and check the answer's proof.
        ///
        /// Other users of this machine see the arguments of a running command. With --stdin they do not.
        ///
        /// Exit code 1 also stands for an answer that begins with `error: `, by which applications refuse a
        /// command. A stored value may begin so, too. Only `get` of the built-in kv distinguishes it. For
        /// other reads of arbitrary values, use --json or --out and check the answer yourself.
        Call: call at;
        /// Show the replicas of a service, or list all services.
        ///
        /// Without --check, the exit code is 1 for a service that does not answer, and 4 if its replicas
        /// report different histories.
        Status: status at;
        /// Show the services in a browser.
        ///
        /// It listens on loopback, and prints an address with a token. `serve` has the same pages for an
        /// offer.
        Console: console;
        /// Print the logs of a service's replicas, in the order of time.
        ///
        /// The exit code is 1 if a machine is out of reach, unless --follow is given.
        Logs: logs at;
        /// Show the collections, entries, timers and waiting commands.
        ///
        /// They come from a certified state with everything that was acknowledged before the command began,
        /// or from a backup. The service takes a checkpoint, and sends the parts with the selected entries.
        /// It needs the administrator's key.
        Inspect: inspect at;
        /// List, retry, cancel or park timers.
        ///
        /// A timer that meets a full stream or state waits for room. One that ends with a fault is parked
        /// until it is retried or cancelled, and so is a spawned command. An action applies to the timers
        /// that meet all the given conditions. It needs the administrator's key.
        Timers: timers at;
        /// Stop a service.
        ///
        /// Its state and keys stay on disk, unless --erase is given. The exit code is 1 if a machine is out
        /// of reach, unless --abandon is given.
        Down: down at;
    }
    "Describe and test" {
        /// Write a project in your language, or only a description.
        ///
        /// With --language, it writes a small application with a test and a description. Without, it asks
        /// what a service needs, and writes its description. It replaces no file.
        Init: init;
        /// Run a project with a gateway, and release each saved change.
        ///
        /// The service has one replica on this machine, and the name of the description with `-dev` at its
        /// end. `call`, `inspect` and `logs` take that name. Its state stays for the next run.
        Dev: dev;
        /// Show what `up` would build, and what it will deliver.
        Plan: plan at;
        /// Measure the places of a description, for a better plan.
        ///
        /// Runs temporary services at each place, which take its cores for about 15 s. The result is stored
        /// beside the description, where `plan`, `up` and `apply` find it. Existing services are not changed.
        Calibrate: calibrate;
        /// Test an application of any language for determinism.
        ///
        /// Runs each command in two processes, without a service, and reports what differs. Commands come
        /// from standard input, one a line. `!pass TIME` lets agreed time pass; a number alone is
        /// milliseconds. `!as N` changes the client, and `!restore` continues from a checkpoint in new
        /// processes. `& COMMAND` runs side by side with the next command. `!user NAME [ROLE...]` and
        /// `!anonymous` act as a visitor from the web.
        ///
        /// The exit code is 1 if the processes differ, or a script expects other results. With --interleave
        /// or `!interleave`, it is also 1 after a lost update or a deadlock.
        Try: trial;
        /// Generate commands for an application, and find its mistakes.
        ///
        /// Runs them in two processes that differ as machines do. Finds results that differ, crashes, stalls,
        /// lost updates, deadlocks and broken invariants, and shrinks each to a script for `try`. The exit
        /// code is 1 after a finding.
        Fuzz: fuzz;
        /// Load a service with your commands or a YCSB workload.
        ///
        /// With --commands, the commands have their real effects, and `bench` sends nothing else. The report
        /// has the rate, the latency, the refusals and the faults, in all and for each of the first 64 verbs.
        /// Rates and latencies include refusals and faults. The exit code is 1 if all commands were refused,
        /// or if one had a fault, or still has no answer 5 s after the end.
        ///
        /// A YCSB workload needs the built-in `kv`, and loads its records first. `kv` stores whole values, so
        /// an update of one field reads the record first, unless the workload has `writeallfields=true`.
        Bench: bench at;
        /// Run replicas in the simulator, with faults and adversaries.
        Simulate: simulate;
    }
    "Connect clients" {
        /// Let programs call a service over HTTP with JSON, and over gRPC.
        ///
        /// The gateway verifies each answer, and its callers trust it. It serves the user that has started
        /// it, on loopback. Other callers need a token or a client certificate. With --etcd, it serves the
        /// clients of etcd instead. With --public, it serves browsers and the web instead, with users, TLS
        /// and limits.
        Gateway: gateway at;
        /// Write a typed client for web pages.
        ///
        /// The file has a method for each command and stream with `allow`, the URL, and the service key. The
        /// client signs in, signs each call, and verifies each answer.
        Client: client at;
        /// Print the facts that a client needs about a service, as JSON.
        ///
        /// The file has no secret. A client also needs a key that the service admits: that of the owner, or
        /// one that the section `[access]` of the description lists.
        ///
        /// `name` is for people. `service` distinguishes services of the same name. `service_key` never
        /// changes. `endpoints` are addresses, and a client may use any one that answers. At a URL among
        /// them, it finds the current ones. `application` and `command_bytes_max` say how a gateway writes
        /// commands.
        ///
        /// `proofs` are the ways in which the service proves answers to clients. "certified" is a signature
        /// of the service key over the answer itself. "channel" is an answer over an encrypted connection to
        /// a replica that the service key has certified. It does not protect from a replica that lies, so
        /// only services with against = "crash" offer it.
        Descriptor: descriptor at;
        /// Make a client key if there is none, and print its public key.
        ///
        /// `call --key FILE` uses this key. The section `[access]` of a description lists public keys.
        Key: key;
        /// Issue and revoke API keys, and revoke or block users.
        ///
        /// The description needs `[web]`. Each change is in force when the command ends.
        Users: users at;
        /// Print the events of a stream as they happen, verified.
        Watch: watch at;
        /// Post the events of a stream as signed webhooks.
        ///
        /// Events arrive in order, each at least once, by the convention Standard Webhooks. The service keeps
        /// the cursor. Of several such commands for one consumer, one delivers, and another takes over when
        /// it ends.
        Deliver: deliver at;
        /// Show how far the consumers of a stream are behind.
        Consumers: consumers at;
        /// Import JSON Lines, CSV, or the keys of an etcd.
        ///
        /// All rows of a file are checked first. After an interruption, the same command continues, and
        /// doubles no row. With --via, a changed file that still has rows which have run is refused.
        ///
        /// For --from-snapshot and --from-etcd, the service has `builtin = "etcd"`, and no client has written
        /// to it. It gets the keys of one revision with their leases, and continues above that revision. etcd
        /// is only read.
        Import: import at;
    }
    "Change a running service" {
        /// Create a service, or change it to what its description asks for.
        ///
        /// A script may repeat this. In a change, clients keep the service key, and notice nothing. A new
        /// service gets a supervisor in the background. Only `up` starts a stopped service. The exit code is
        /// 1 if the service runs, but keeps its old program, settings, list of clients or members.
        Apply: apply at;
        /// List the last releases of a service.
        Releases: releases at;
        /// Return to an earlier release, and keep the state.
        ///
        /// The service answers meanwhile. A migration without a reverse step forbids it. A second rollback
        /// goes further back. A stopped service is started in the background. The exit code is 1 if no such
        /// release is kept, or the service keeps its current one.
        Rollback: rollback at;
        /// Replace all replicas in turn by new ones with new keys.
        Rejuvenate: rejuvenate at;
        /// Move the replicas off a place, for example to shut it down.
        ///
        /// The service answers meanwhile. The place gets no replicas until `drain --undo`.
        Drain: drain;
        /// Change the administrator's key, or divide it among people.
        Administrator: administrator;
    }
    "Back up and recover" {
        /// Write the state of a running service into one file.
        ///
        /// The file has everything that was acknowledged before the command began. The service keeps running.
        Backup: backup at;
        /// List the times that an archive can restore, or verify it.
        Archive: archive;
        /// Write the rows of a service as JSON Lines, CSV or SQL.
        ///
        /// They come in the order of their keys, from one certified state with everything that was
        /// acknowledged before the command began, or from a backup. It needs the administrator's key.
        Export: export at;
        /// Make a service from a backup, and start it in the background.
        Restore: restore at;
        /// Take over a running service on another machine.
        ///
        /// This fetches the current record and the program from the agents, and starts a supervisor here. The
        /// service continues meanwhile. The previous machine changes nothing from then on.
        Adopt: adopt;
        /// Continue a service that lost too many replicas, or has stalled.
        ///
        /// It first shows what is left, which changes nothing. The service continues only after a
        /// confirmation: under its key if enough replicas still have their keys, or else under a new one.
        /// With --json and without --yes, it only prints the report. Without a confirmation, --adopt and
        /// --stalled change nothing, and exit with 1.
        Rescue: rescue at;
    }
    "Use an offer" {
        /// Store the token for a provider's offer.
        ///
        /// Then `plan`, `up`, `apply`, `call`, `status` and each other command whose help lists --at can act
        /// at the offer. The token comes from the terminal or from standard input.
        Login: login;
        /// List the last operations, or follow or cancel one.
        Operations: operations at;
        /// List or remove the backups that an offer keeps.
        Backups: backups at;
        /// Show the webhooks of a service, with their secrets.
        Webhooks: webhooks at;
        /// List, add or revoke tokens.
        Tokens: tokens at;
        /// Show the core-seconds, memory, state and commands of services.
        Usage: usage at;
        /// Show who has changed what.
        Audit: audit at;
    }
    "Make an offer" {
        /// Run the programs of customers on your machines.
        ///
        /// Without --places, replicas run on this machine. The first start prints the provider's token. The
        /// services continue when the server ends.
        Serve: serve;
        /// Serve the URLs of all services of an offer, in one zone.
        ///
        /// Run it in two zones, behind the name `*.DOMAIN`. It holds only relay keys, and continues with the
        /// services that it knows while no server of the offer answers.
        ServeWeb: serve_web;
        /// List, add or remove customers, and set their quotas.
        Customers: customers at;
        /// Show the room of the places, or drain one.
        Places: places at;
        /// Show what needs attention, or upgrade all services.
        Fleet: fleet at;
        /// Show or set the prices of cores, memory and state.
        ///
        /// New prices hold from now on. A price that no flag names stays.
        Prices: prices at;
    }
    "Set up machines" {
        /// Have systemd start a service with this machine.
        Service: service;
        /// Keep a service running without a terminal.
        ///
        /// `up --detach` and systemd do this.
        Supervise: supervise;
        /// Give a zone a supervisor that needs no administrator's key.
        Zone: zone;
        /// Make a container image from a program.
        Image: image;
        /// Print the manifests of the Kubernetes operator.
        Manifests: manifests;
        /// Print the completion script for bash, zsh or fish.
        Completion: completion;
    }
    "Internal" {
        /// Run a replica on this machine for an administrator elsewhere; `up` does this.
        #[command(hide = true)]
        Agent: agent;
        /// Run the operator of a namespace; its pod does this.
        #[command(hide = true)]
        Operate: operate;
        /// Try or hand over a program in a short-lived pod; `up` does this.
        #[command(hide = true)]
        Pod: pod;
        /// Take the backup that is due; the supervisor does this.
        #[command(hide = true)]
        ScheduledBackup: scheduled_backup;
        /// Write the archive of a service; the supervisor does this.
        #[command(hide = true)]
        Archiver: archiver;
        /// Whether a replica works; the health check of its container asks this.
        #[command(hide = true)]
        Probe: probe;
        /// Measure this machine; `calibrate` does this.
        #[command(hide = true)]
        Measure: measure;
        /// Run one replica; `up` does this.
        #[command(hide = true)]
        Replica: entry_points;
        /// Try this program on the state of a service; `up` does this.
        #[command(hide = true)]
        Rehearse: entry_points;
        /// Run the recent commands of a service; `fuzz --against` does this.
        #[command(hide = true)]
        Compare: entry_points;
        /// Execute the log of a stopped service; `rescue` does this.
        #[command(hide = true)]
        Replay: entry_points;
        /// Run one replica of a trial; `try` and `fuzz` do this.
        #[command(hide = true)]
        TrialReplica: trial_replica;
        /// Run the trusted core of a replica; the replica does this.
        #[command(hide = true)]
        TrustedCore: entry_points;
    }
}
