//! Refuses an SDK that does not speak this protocol.
//!
//! The version in a declaration does not suffice: an SDK may name the lowest one that its program needs.

use smr_proto::v1::start::Handler;
use smr_proto::v1::step::End;
use smr_proto::v1::{Declaration, FromHost, Sample, Start, Turn, turn};
use tokio::time::timeout;
use tokio_stream::StreamExt;

use super::socket::Stream;
use crate::limits::ANSWER_TIMEOUT;

const VERSION: u32 = 6;

/// The first version that implies all that this host needs.
const COMPLETE: u32 = 5;

/// Why a program with an SDK of an earlier protocol does not start.
pub const OUTDATED_SDK: &str = "its SDK is too old for this smrcloud: install the current SDK, build the program with \
                                it, and release it again";

pub(super) async fn check(declaration: &Declaration, stream: &mut Stream) -> Result<(), String> {
    let &Declaration { version, keeps_fields, reads_samples, .. } = declaration;
    if !(1..=VERSION).contains(&version) {
        return Err(format!(
            "its SDK speaks version {version} of the protocol, and smrcloud {VERSION}: use the SDK that comes \
             with this smrcloud"
        ));
    }
    let is_current = version >= COMPLETE || keeps_fields || reads_samples && encodes_again(stream).await?;
    if is_current { Ok(()) } else { Err(OUTDATED_SDK.to_owned()) }
}

/// Whether the process knows `Sample.encodes_again`. A sample without entries runs no code of the program.
async fn encodes_again(stream: &mut Stream) -> Result<bool, String> {
    let handler = Some(Handler::Sample(Sample { encodes_again: true, ..Sample::default() }));
    let start = Start { handler, caller: vec![0; 32], seed: vec![0; 32], ..Start::default() };
    // The runs of the link begin with 1.
    let turns = vec![Turn { run: 0, turn: Some(turn::Turn::Start(start)) }];
    let _ = stream.outgoing.send(FromHost { turns, ..FromHost::default() });
    let answer = timeout(ANSWER_TIMEOUT, stream.incoming.next()).await.ok().flatten();
    let steps = answer.ok_or("it has declared itself, but does not answer")?.steps;
    // An SDK that knows the field may also fail here, if the program has no container.
    Ok(!steps.iter().any(|step| matches!(step.end, Some(End::Reply(_)))))
}

#[cfg(test)]
mod tests {
    use smr_proto::v1::{Converted, FromApplication, Step};
    use tokio::sync::mpsc;

    use super::*;

    /// The verdict on a process that ends a run with `end`, or that exits.
    async fn checked(declaration: Declaration, end: Option<End>) -> Result<(), String> {
        let steps = end.map(|end| vec![Step { end: Some(end), ..Step::default() }]);
        let answer = steps.map(|steps| FromApplication { steps, ..FromApplication::default() });
        let mut stream = Stream::new(Box::pin(tokio_stream::iter(answer)), mpsc::unbounded_channel().0);
        check(&declaration, &mut stream).await
    }

    #[tokio::test]
    async fn an_sdk_with_a_low_version_passes_only_if_it_shows_that_it_knows_the_protocol() {
        let of = |version| Declaration { version, ..Declaration::default() };
        let sampling = || Declaration { reads_samples: true, ..of(3) };
        assert_eq!(checked(of(VERSION), None).await, Ok(()));
        assert_eq!(checked(Declaration { keeps_fields: true, ..of(1) }, None).await, Ok(()));
        assert_eq!(checked(sampling(), Some(End::Converted(Converted::default()))).await, Ok(()));
        assert_eq!(checked(sampling(), Some(End::Reply(b"ok".to_vec()))).await.unwrap_err(), OUTDATED_SDK);
        assert_eq!(checked(sampling(), Some(End::Failure("no container".to_owned()))).await, Ok(()));
        assert_eq!(checked(of(2), None).await.unwrap_err(), OUTDATED_SDK);
        assert!(checked(sampling(), None).await.unwrap_err().contains("does not answer"));
        assert!(checked(of(7), None).await.unwrap_err().contains("version 7"));
    }
}
