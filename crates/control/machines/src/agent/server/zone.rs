//! What an agent does for the supervisor of a zone, whose grant comes with each question: it shows its
//! replica, and starts it again as the administrator last did.

use std::path::Path;
use std::time::Duration;

use smr_crypto::PublicKey;
use smr_node::clock;
use smr_node::serve::{GENESIS_BYTES_MAX, GENESIS_FILE, PublicFile};
use smr_os::files;
use smr_replica::Genesis;
use smr_transport::frame::read_frame;
use smr_transport::tls::ServerStream;
use smr_wire::ServiceId;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{Failure, Shared, send};
use crate::agent::protocol::{Answer, Ask, InZone};
use crate::machine::Request;

/// After this time without a question, a connection ends.
const IDLE: Duration = Duration::from_secs(10);

/// Largest question in bytes. The grant is most of it.
const QUESTION_BYTES_MAX: usize = 64 << 10;

/// Answers the questions of `key`, which is not the administrator's, until the first one that is refused.
pub(super) async fn serve(
    shared: &Shared,
    first_administrator: &PublicKey,
    key: Option<PublicKey>,
    stream: &mut ServerStream<TcpStream>,
) {
    while let Ok(Ok(Some(bytes))) = timeout(IDLE, read_frame(stream, QUESTION_BYTES_MAX)).await {
        // Another key withdraws the grants, also on open connections.
        let administrator = shared.administrators().pop().unwrap_or(*first_administrator);
        let answer = answer(shared, &administrator, key, &bytes).await;
        let is_last = answer.is_err();
        let answer = answer.unwrap_or_else(|error| Answer::Refused(error.to_string()));
        if !matches!(timeout(IDLE, send(stream, &answer)).await, Ok(Ok(()))) || is_last {
            return;
        }
    }
}

async fn answer(
    shared: &Shared,
    administrator: &PublicKey,
    key: Option<PublicKey>,
    question: &[u8],
) -> Result<Answer, Failure> {
    let Ok(Ask::Zone { grant, asks }) = serde_json::from_slice(question) else {
        return Err("this agent obeys another administrator".into());
    };
    if key != Some(grant.key) {
        return Err("the grant is for another key".into());
    }
    let (service, replica) = member(&shared.replica()).ok_or("no replica of a service runs here")?;
    grant.check(service, administrator, &replica, clock())?;
    Ok(match asks {
        InZone::Look => Answer::Machine(Box::new(shared.perform(Request::Look).await?)),
        InZone::Start => Answer::Started(shared.start_again().await?),
    })
}

/// The service of the replica in `dir`, and its identity key.
fn member(dir: &Path) -> Option<(ServiceId, PublicKey)> {
    let genesis = Genesis::read(files::read(&dir.join(GENESIS_FILE), GENESIS_BYTES_MAX).ok()??).ok()?;
    let public = PublicFile::read(dir).ok()??;
    Some((genesis.service(), public.replica.identity))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::TcpListener;
    use std::time::Instant;

    use smr_consensus::ProtocolName;
    use smr_crypto::IdentityKey;
    use smr_node::Identity;
    use smr_node::local::Local;
    use smr_node::trusted::BackingName;
    use smr_replica::programs::Right;
    use smr_replica::{Config, FirstConfiguration, Scheduling, ZoneGrant};
    use smr_transport::tls::ChannelKey;
    use smr_wire::Timestamp;

    use super::*;
    use crate::agent::{Agent, AgentOptions, Client, Start};
    use crate::machine::{Reply, Seen};

    const ADMINISTRATOR: [u8; 32] = [9; 32];
    const ZONE: [u8; 32] = [8; 32];
    const TIMEOUT: Duration = Duration::from_secs(20);

    /// Makes the replica in `dir` the only member of a service. Returns also its identity key.
    fn join(dir: &Path) -> (ServiceId, PublicKey) {
        let identity = Identity::create_or_open(dir).unwrap();
        let replica = identity.public(PublicKey([1; 32]), None, "127.0.0.1:1".to_owned());
        let genesis = Genesis::new(FirstConfiguration {
            name: "kv".to_owned(),
            application: "kv".to_owned(),
            protocol: ProtocolName::Solo,
            faults: 0,
            members: vec![replica.clone().member()],
            administrator: ChannelKey::from_seed(&ADMINISTRATOR).public(),
            durable: false,
            scheduling: Scheduling::sequential(),
            config: Config::default(),
        });
        fs::write(dir.join(GENESIS_FILE), genesis.bytes()).unwrap();
        let public = serde_json::to_vec(&PublicFile {
            replica,
            incarnations: None,
            pid: 1,
            metrics: None,
            begins: smr_replica::FORMAT,
        })
        .unwrap();
        fs::write(dir.join(smr_node::serve::PUBLIC_FILE), public).unwrap();
        // A replica locks this file while it runs.
        fs::write(dir.join("lock"), "").unwrap();
        (genesis.service(), identity.identity().public())
    }

    async fn until_ended(client: &mut Client, grant: &ZoneGrant) {
        let began = Instant::now();
        while client.look_in_zone(grant).await.unwrap().location.runs() {
            assert!(began.elapsed() < TIMEOUT, "it does not end");
        }
    }

    #[tokio::test]
    async fn the_supervisor_of_a_zone_sees_its_replica_and_starts_it_until_the_administrator_stops_it() {
        let home = tempfile::tempdir().unwrap();
        let dir = home.path().join("agent");
        let (service, replica) = join(&dir.join("replica"));
        let (administrator, zone) = (ChannelKey::from_seed(&ADMINISTRATOR), ChannelKey::from_seed(&ZONE));
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let options =
            AgentOptions { dir: dir.clone(), port, administrator: administrator.public(), token: None };
        let agent = Agent::begin(options).await.unwrap();
        let seed = smr_node::identity::seed_file(&dir.join("agent.seed")).unwrap();
        let key = ChannelKey::from_seed(&seed).public();
        let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
        let serving = tokio::spawn(agent.serve(async { drop(stopped.await) }));
        let address = format!("127.0.0.1:{port}");
        let connect = async |own: &ChannelKey| Client::connect(&address, key, own).await.unwrap();

        let grant = |service, replica| {
            let (by, until) = (IdentityKey::from_seed(&ADMINISTRATOR), Timestamp(u64::MAX));
            ZoneGrant::sign(&by, service, zone.public(), [replica].into(), until)
        };
        let good = grant(service, replica);
        for (own, grant, why) in [
            (&zone, grant(ServiceId(smr_crypto::Digest::default()), replica), "did not sign"),
            (&zone, grant(service, PublicKey([1; 32])), "not of the zone"),
            (&ChannelKey::from_seed(&[7; 32]), good.clone(), "for another key"),
        ] {
            let refused = connect(own).await.look_in_zone(&grant).await.unwrap_err().to_string();
            assert!(refused.contains(why), "{refused}");
        }
        let refused = connect(&zone).await.perform(Request::Kill).await.unwrap_err().to_string();
        assert!(refused.contains("another administrator"), "{refused}");

        let mut supervisor = connect(&zone).await;
        let refused = supervisor.start_in_zone(&good).await.unwrap_err().to_string();
        assert!(refused.contains("has not started the replica yet"), "{refused}");

        // A shell script stands for the replica.
        let program = home.path().join("program");
        fs::write(&program, "#!/bin/sh\nexec sleep 600\n").unwrap();
        let digest = smr_node::program::digest(&program).unwrap();
        let mut operator = connect(&administrator).await;
        operator.send_program(&program, digest).await.unwrap();
        let start = Start {
            program: digest,
            address: "127.0.0.1:1".to_owned(),
            workers: None,
            limits: smr_pack::confinement::Limits::default(),
            core: BackingName::InProcess,
            tpm: None,
            local: Local::default(),
            right: Right::Released,
            has_metrics: false,
        };
        let first = operator.start(start).await.unwrap();
        let process = rustix::process::Pid::from_raw(i32::try_from(first.pid()).unwrap()).unwrap();
        rustix::process::kill_process(process, rustix::process::Signal::KILL).unwrap();
        let mut supervisor = connect(&zone).await;
        until_ended(&mut supervisor, &good).await;
        supervisor.start_in_zone(&good).await.unwrap();
        let Seen { pid, location, .. } = supervisor.look_in_zone(&good).await.unwrap();
        assert!(location.runs() && pid != first.pid());

        assert_eq!(operator.perform(Request::AskToEnd).await.unwrap(), Reply::Done);
        until_ended(&mut supervisor, &good).await;
        let refused = supervisor.start_in_zone(&good).await.unwrap_err().to_string();
        assert!(refused.contains("the administrator has stopped"), "{refused}");

        let mut thief = connect(&zone).await;
        thief.look_in_zone(&good).await.unwrap();
        operator.obey(&[PublicKey([9; 32])]).await.unwrap();
        let refused = thief.look_in_zone(&good).await.unwrap_err().to_string();
        assert!(refused.contains("did not sign"), "{refused}");
        drop(stop);
        serving.await.unwrap().unwrap();
    }
}
