//! Evidence of three boots, recorded from a software TPM (swtpm 0.7.1), so that the tests need no TPM.

use smr_crypto::Digest;
use smr_crypto::boot::Evidence;
use smr_wire_fuzz::{Dice, Encoding, runs};

/// The statement of boot `number`, in the form of `node::trusted::tpm`. The replica's key consists of ones,
/// and the key of the trusted core of bytes with that number.
fn statement(number: usize) -> Digest {
    let core = [u8::try_from(number).expect("small"); 32];
    Digest::of("SMRCLOUD-CORE-BOOT-V1", &[&[1; 32], &core])
}

fn recorded() -> Vec<Evidence> {
    serde_json::from_str(include_str!("boots.json")).expect("as it was recorded")
}

#[test]
fn a_certificate_of_a_tpm_proves_only_its_own_statement() {
    let boots = recorded();
    assert_eq!(boots.len(), 3);
    for (said, boot) in boots.iter().enumerate() {
        for other in 0..boots.len() {
            assert_eq!(boot.certifies(&statement(other)), other == said, "boot {said} of statement {other}");
        }
    }
    assert!(boots.windows(2).all(|pair| pair[0].key == pair[1].key && pair[0].counter < pair[1].counter));
}

#[test]
fn no_number_of_a_certificate_can_be_changed() {
    let boots = recorded();
    let good: Vec<Encoding> = boots.iter().map(Encoding::of).collect();
    let mut dice = Dice::new(runs::seed());
    let reads = |bytes: &[u8]| borsh::from_slice::<Evidence>(bytes).is_ok();
    let mut changed = 0u64;
    let mut counted = runs::Counted::new("evidence of boots");
    for _ in 0..runs::executions(2_000) {
        counted.one();
        let which = dice.below(boots.len());
        let bytes = good[which].wild(&good, &mut dice, reads);
        let Ok(boot) = borsh::from_slice::<Evidence>(&bytes) else { continue };
        let same = boot == boots[which];
        assert_eq!(boot.certifies(&statement(which)), same, "{boot:?}");
        changed += u64::from(!same);
    }
    assert!(changed > 100, "{changed}");
}
