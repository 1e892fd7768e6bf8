//! The files were written by PyTorch itself; see `tests/oracle/checkpoints.py`.

use super::*;
use safetensors::SafeTensors;

fn golden(name: &str) -> Vec<u8> {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/pytorch");
    std::fs::read(format!("{folder}/{name}")).unwrap()
}

#[test]
fn every_form_gives_the_tensors_that_python_writes_as_safetensors() {
    let expected = golden("expected.safetensors");
    assert_eq!(as_safetensors(expected.clone()).unwrap(), expected);
    let expected = SafeTensors::deserialize(&expected).unwrap();
    let inner = "model.state_dict.";
    for (name, prefix) in [
        ("plain.pth", ""),
        ("old.pth", ""),
        ("checkpoint.pth", inner),
        ("protocol_5.pth", inner),
    ] {
        let found = as_safetensors(golden(name)).unwrap();
        let found = SafeTensors::deserialize(&found).unwrap();
        assert_eq!(found.len(), expected.len(), "{name}");
        for (array, view) in expected.iter() {
            assert_eq!(
                found.tensor(&format!("{prefix}{array}")).unwrap(),
                view,
                "{name}: {array}"
            );
        }
    }
}

#[test]
fn files_without_a_usable_state_dict_are_refused() {
    for (name, reason) in [
        ("module.pth", "torch.save(net.state_dict(), FILE)"),
        ("../scripts/flat.pt", "use export_net.py"),
        // One stored value, repeated to fill four terabytes.
        ("expanded.pth", "damaged"),
    ] {
        let error = as_safetensors(golden(name)).unwrap_err().to_string();
        assert!(error.contains(reason), "{name}: {error}");
    }
}

#[test]
fn truncated_files_are_refused_and_changed_ones_cause_no_panic() {
    for name in ["plain.pth", "old.pth"] {
        let whole = golden(name);
        for at in OLD_START.len()..whole.len() {
            assert!(
                as_safetensors(whole[..at].to_vec()).is_err(),
                "{name} cut at {at}"
            );
            for byte in [0, 0xff, whole[at] ^ 1] {
                let mut changed = whole.clone();
                changed[at] = byte;
                let _ = as_safetensors(changed);
            }
        }
    }
}
