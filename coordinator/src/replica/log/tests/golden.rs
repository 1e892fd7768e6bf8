//! The folder `tests/golden/ledger` pins the byte format of the log.
//!
//! If you change the format, increase its version and regenerate the folder with `IMGCALC_REGENERATE=1`.

use super::*;
use std::path::Path;

fn state(commit: u64) -> HardState {
    HardState {
        term: 2,
        vote: 3,
        commit,
    }
}

fn write(disk: SimulatedDisk) {
    let (mut log, _) = Log::open(disk).unwrap();
    log.append(&[entry(1, 1, "one"), entry(2, 1, "two")], Some(&state(1)))
        .unwrap();
    keep(&mut log, &snapshot(1, 1, "up to one")).unwrap();
    log.append(&[entry(3, 1, "three"), entry(4, 1, "four")], None)
        .unwrap();
    log.append(&[entry(4, 2, vec![0; 1200])], Some(&state(4)))
        .unwrap();
    let last = [
        entry(5, 2, vec![b'5'; 900]),
        entry(6, 2, ""),
        entry(7, 2, "members"),
    ];
    log.append(&last, None).unwrap();
}

fn expected() -> Recovered {
    Recovered {
        hard_state: state(4),
        snapshot: Some(snapshot(1, 1, "up to one")),
        entries: vec![
            entry(2, 1, "two"),
            entry(3, 1, "three"),
            entry(4, 2, vec![0; 1200]),
            entry(5, 2, vec![b'5'; 900]),
            entry(6, 2, ""),
            entry(7, 2, "members"),
        ],
    }
}

#[test]
fn a_log_has_the_bytes_of_its_version() {
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/ledger");
    let disk = SimulatedDisk::new(0).with_segment_bytes(SMALL_SEGMENT_BYTES);
    write(disk.clone());
    let mut names = disk.list().unwrap();
    names.retain(|name| name.starts_with("s"));
    for name in &names {
        let file = disk.open(name, false).unwrap();
        let mut bytes = vec![0; file.bytes().unwrap() as usize];
        file.read_at(0, &mut bytes).unwrap();
        let path = golden.join(name);
        if std::env::var_os("IMGCALC_REGENERATE").is_some() {
            std::fs::write(&path, &bytes).unwrap();
        }
        assert!(
            std::fs::read(&path).unwrap() == bytes,
            "{name} differs from the golden file"
        );
    }
    assert_eq!(names.len(), 4, "{names:?}");
    assert_eq!(Log::read(&FolderDisk::at(golden)).unwrap(), expected());
}
