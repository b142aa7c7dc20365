//! Progress, repairs and stages as sentences for people.

use std::collections::BTreeSet;

use smr_plan::Choice;
use smr_text::replicas::listed;
use smr_text::words::values;
use smr_wire::ReplicaId;

use super::news::{Progress, Repair};
use super::stages::Stage;

impl Progress {
    #[must_use]
    pub fn words(&self) -> String {
        match self {
        Progress::Chosen(Choice { what, value, because }) => format!("the {what} is `{value}`; {because}"),
        Progress::Preparing { places } => {
            format!(
                "preparing the places {}",
                Vec::from_iter(places.iter().map(ToString::to_string)).join(", ")
            )
        }
        Progress::PlacePrepared { place } => format!("the place {place} is prepared"),
        Progress::NoStartAtBoot { place } => format!(
            "the place {place} is prepared, but after a reboot its replicas wait for a supervisor. To change that, \
             run cron there and let your user write its crontab, or type `loginctl enable-linger` there; it counts \
             from the next start of an agent"
        ),
        Progress::RenewingAgent { replica } => format!("restarting replica {replica} under a new agent"),
        Progress::Prepared { dir } => format!("its files are in {}", dir.display()),
        Progress::Found { dir } => format!("continuing with the data in {}", dir.display()),
        Progress::KeepsClients { listed } => format!(
            "the description has no [access], so the earlier list stays (clients: {listed}); to let in all, write clients = \"all\" \
             below [access]"
        ),
        Progress::KeepsSettings { settings } => format!(
            "the description has no [settings], so the earlier ones stay ({}); to return to the service's own, write an empty [settings]",
            values(settings)
        ),
        Progress::KeepsBackups => {
            "the description has no [backups], so the earlier schedule stays; to end it, write every = \"never\" below [backups]".to_owned()
        }
        Progress::NotStarted { replica, why } => format!("continuing without replica {replica}: {why}"),
        Progress::Copies { replicas } => format!(
            "continuing from copies of stores ({}); commands that were acknowledged after the copies were made are lost",
            listed(replicas)
        ),
        Progress::Returning { ready, of } => format!("{ready} of {of} replicas ready"),
        Progress::LinksDown { report } => report.clone(),
        Progress::Asking { of } => {
            format!("its trusted cores are gone; asking all {of} replicas for the last slot on their disks")
        }
        Progress::Without { replicas } => {
            format!("continuing without commands that only {} may know", listed(replicas))
        }
        Progress::Restarting { configuration, slot } => format!(
            "configuration {configuration} has ended with slot {slot}; the next one begins with the current cores"
        ),
        Progress::Upgrading => "converting the state for this release of SMRCloud; the service stops meanwhile".to_owned(),
        Progress::InPlace { program } => format!(
            "running {} in its own place, because a copy does not run like it. After it is built again, a replica that ends stays down \
             until the next `smrcloud up`",
            program.display()
        ),
        Progress::Rehearsing => "trying the new program with a copy of the state".to_owned(),
        Progress::Rehearsed { line } => line.clone(),
        Progress::Warning { text } => format!("warning: {text}"),
        Progress::Parked { verb } => format!("the timers of `{verb}` are parked; `smrcloud timers` retries or cancels them"),
        Progress::WillPause { ms } => format!(
            "clients will wait about {}.{} s for the migration, and longer if replicas share their cores",
            ms.div_ceil(100) / 10,
            ms.div_ceil(100) % 10
        ),
        Progress::Staging => "starting the new program beside the old one".to_owned(),
        Progress::Converting { rows: 1, .. } => "1 row converted".to_owned(),
        Progress::Converting { percent, rows } => format!("{percent} % of {rows} rows converted"),
        Progress::Rolling { replica } => format!("restarting replica {replica} with the other smrcloud"),
        Progress::Finishing => "finishing under the old program before the new one starts".to_owned(),
        Progress::Reversing { migration } => format!("reversing migration `{migration}` and all later ones"),
        Progress::Changing => "continuing with the new program".to_owned(),
        Progress::Replacing => {
            "continuing with the new program, which executes unfinished commands again".to_owned()
        }
        Progress::GoingBack => "the new program cannot continue; returning to the old one".to_owned(),
        Progress::Released { number, rollback_to: None } => format!("release {number} runs"),
        Progress::Released { number, rollback_to: Some(earlier) } => format!(
            "release {number} runs, with the application of release {earlier}. `up` or `apply` with a description \
             releases its files again"
        ),
        Progress::SameRelease { number } => format!(
            "release {number} stays: the application is the same, and only smrcloud or the interpreter has changed"
        ),
        Progress::ReplayDiffers { difference } => format!("a replay differs: {difference}"),
        Progress::Started { replica, of } => format!("replica {replica} of {of} started"),
        Progress::Listening { replica, address } => {
            format!("replica {replica} has made its keys and listens at {address}")
        }
        Progress::Begun { service } => format!("the service begins as {service}"),
        Progress::Forming { ready, of, ceremony } => {
            format!("{ready} of {of} replicas ready; {ceremony}")
        }
        Progress::Regrouping(stage) => stage.words(),
        Progress::GotCore { replica } => {
            format!("replica {replica} has restarted, with a trusted core in a process of its own")
        }
        Progress::Fetching { replica, percent } => format!("{percent} % of the state fetched for replica {replica}"),
        Progress::Waiting { until } => format!("waiting until {until}"),
        Progress::Unerased { name, replicas } => format!(
            "warning: these replicas may keep earlier shares of the service key: {}. Type `smrcloud refresh {name}` when all work",
            listed(replicas)
        ),
        Progress::MayBeLeft { replica, place, why } => format!(
            "warning: an interrupted start may have left replica {replica} at {place}, which is no member. It was not erased: {why}"
        ),
        Progress::Regrouped { replicas } => format!("the service has the wanted members ({replicas})"),
        Progress::Agreed { replicas, needed } => format!(
            "{replicas} replicas state the same service key under their signatures ({needed} are enough)"
        ),
    }
    }
}

impl Repair {
    #[must_use]
    pub fn words(self) -> String {
        match self {
            Repair::Restart { replica } => format!("replica {replica} is started again"),
            Repair::Renew { replica } => {
                format!("replica {replica} restarts, because a command computes without end in it")
            }
            Repair::Wait { replica, pause_ms } => {
                format!(
                    "replica {replica} ended soon after its start; the next start is in {} s",
                    pause_ms.div_ceil(1000)
                )
            }
            Repair::Readmit(new) => {
                format!("replica {} started without a vote log; admitting it", new.replica)
            }
            Repair::Configure { replica } => {
                format!("replica {replica} has the current clients, settings and addresses")
            }
            Repair::ReplaceSuspect { replica } => {
                format!("replica {replica} is often wrong or lies, and a new one is to take its place")
            }
            Repair::Replace { replica } => format!("a new replica is to take the place of replica {replica}"),
            Repair::Refresh => "the replicas are to deal new shares of the service key".to_owned(),
            Repair::EraseAbandoned { replica } => {
                format!("the former replica {replica} is gone from its machine")
            }
            Repair::StopInherited { replica } => {
                format!("replica {replica} of the old service is stopped; its files stay")
            }
            Repair::Regroup => "the replicas have an order for other members or new shares".to_owned(),
            Repair::RestartCores => {
                "too few trusted cores were left; the service continues with new ones".to_owned()
            }
        }
    }
}

impl Stage {
    /// What an order changes.
    #[must_use]
    pub fn words(&self) -> String {
        let replaced: BTreeSet<ReplicaId> = &self.leave & &self.join;
        let only = |those: &BTreeSet<ReplicaId>| those - &replaced;
        let named = |verb: &str, those: BTreeSet<ReplicaId>| {
            (!those.is_empty()).then(|| format!("{verb} {}", listed(&those)))
        };
        let changes = [
            named("replaces", replaced.clone()),
            named("adds", only(&self.join)),
            named("removes", only(&self.leave)),
        ];
        let changes: Vec<String> = changes.into_iter().flatten().collect();
        if changes.is_empty() {
            return format!("the same {} replicas get new shares ({})", self.replicas, self.protocol);
        }
        let Stage { replicas, faults, protocol, .. } = self;
        format!("{}; then {replicas} replicas, {faults} may fail ({protocol})", changes.join(", "))
    }
}
