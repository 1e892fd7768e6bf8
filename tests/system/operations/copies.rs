//! Copied data directories, backups, moved bases and lost weights.

use super::{copy, finished, weights};
use imgcalc_tests::answers::{Outcome, attempts};
use imgcalc_tests::group::Group;
use imgcalc_tests::sandbox::flip;

#[test]
fn a_copy_of_a_data_directory_deletes_nothing_that_the_original_needs() {
    let sandbox = finished();
    let (before, columns) = (weights(&sandbox, "base"), sandbox.objects("base", "columns/", ""));
    copy(&sandbox, "data", "copy");
    // Earlier releases wrote no stamp.
    copy(&sandbox, "data", "unstamped");
    std::fs::remove_file(sandbox.path("unstamped/stamp")).unwrap();
    for data_dir in ["copy", "unstamped"] {
        let shown = sandbox.ask(data_dir, &["rm", "build", "tiny", "--json"]).json();
        assert_eq!(shown["freed"], serde_json::json!([]), "{data_dir}");
        // A build that runs in the copy must not make it the owner.
        sandbox.built(data_dir, "spec.toml", &[]);
        sandbox.ask(data_dir, &["rm", "build", "tiny", "--yes"]).ok();
        sandbox
            .ask(
                data_dir,
                &["gc", "--base", "base", "--columns", "--older-than", "0s", "--yes"],
            )
            .ok();
        assert_eq!(weights(&sandbox, "base"), before, "{data_dir}");
        assert_eq!(sandbox.objects("base", "columns/", ""), columns, "{data_dir}");
    }

    // A directory that was only renamed is still the original.
    std::fs::rename(sandbox.path("data"), sandbox.path("moved")).unwrap();
    sandbox.ask("moved", &["repair", "tiny", "--dry-run"]).ok();
    sandbox.ask("moved", &["rm", "build", "tiny", "--yes"]).ok();
    assert!(!before.is_empty() && weights(&sandbox, "base").is_empty());
}

#[test]
fn missing_and_damaged_weights_are_trained_again_and_the_answer_stays() {
    let sandbox = finished();
    let expected = Outcome::of(&sandbox, "data");
    let status = sandbox.ask("data", &["status", "--json"]).json();
    // The second link starts from the first.
    let [first, second] = [0, 1].map(|link| {
        sandbox
            .path("base")
            .join(status["chain"][link]["weights"].as_str().unwrap())
    });
    std::fs::remove_file(first).unwrap();
    flip(&second, 100);
    let again = sandbox.built("data", "spec.toml", &[]);
    assert!(again.stderr.contains("imgcalc repair"), "{}", again.stderr);
    assert_eq!(
        sandbox.ask("data", &["repair", "tiny", "--dry-run"]).code,
        Some(1)
    );

    sandbox.ask("data", &["repair", "tiny"]).ok();
    assert_eq!(Outcome::of(&sandbox, "data"), expected);
    let all = attempts(&sandbox, "data");
    assert_eq!(
        all.values().filter(|task| task.attempts.len() > 1).count(),
        2,
        "{all:?}"
    );
    sandbox.ask("data", &["gc", "--older-than", "0s", "--yes"]).ok();
    sandbox.ask("data", &["repair", "tiny", "--dry-run"]).ok();
}

#[test]
fn a_backup_is_restored_to_a_group_and_from_there_to_a_new_directory() {
    let sandbox = finished();
    let (expected, before) = (Outcome::of(&sandbox, "data"), weights(&sandbox, "base"));
    sandbox.ask("data", &["backup", "first"]).ok();
    let mut group = Group::running(&sandbox, &[]);
    // A new group uses the latest format once its leader has heard from every peer.
    let restored = || group.ask(&["restore", "first"]).code == Some(0);
    assert!(imgcalc_tests::processes::within(
        imgcalc_tests::programs::PATIENCE,
        restored
    ));
    group.ask(&["restore", "first"]).ok();
    assert_eq!(Outcome::printed(|arguments| group.ask(arguments)), expected);
    group.ask(&["backup", "second"]).ok();
    group.ask(&["rm", "build", "tiny", "--yes"]).ok();
    assert_eq!(weights(&sandbox, "base"), before, "the original still needs them");
    group.end();

    sandbox.ask("new", &["restore", "second"]).ok();
    assert_eq!(Outcome::of(&sandbox, "new"), expected);
    assert_eq!(attempts(&sandbox, "new"), attempts(&sandbox, "data"));
    sandbox.ask("new", &["deploy", "tiny", "--out", "tiny.onnx"]).ok();

    sandbox.ask("new", &["backup", "third"]).ok();
    let occupied = sandbox.ask("data", &["restore", "third"]).refused();
    assert!(occupied.contains("already has builds"), "{occupied}");
    flip(&sandbox.path("third"), 200);
    let damaged = sandbox.ask("other", &["restore", "third"]).refused();
    assert!(
        damaged.contains("checksum") && !sandbox.path("other").exists(),
        "{damaged}"
    );
}

#[test]
fn builds_follow_a_base_that_has_moved() {
    let sandbox = finished();
    let before = attempts(&sandbox, "data");
    std::fs::rename(sandbox.path("base"), sandbox.path("elsewhere")).unwrap();
    std::fs::create_dir(sandbox.path("empty")).unwrap();
    let wrong = sandbox.ask("data", &["relocate", "base", "empty"]).refused();
    assert!(wrong.contains("copy the whole base first"), "{wrong}");
    for _ in 0..2 {
        sandbox.ask("data", &["relocate", "base", "elsewhere"]).ok();
    }
    assert_eq!(attempts(&sandbox, "data"), before);
    sandbox
        .ask("data", &["deploy", "tiny", "--out", "tiny.onnx"])
        .ok();
}
