//! A full disk stops a build. Nothing is lost, and the build continues once space has been freed.

use imgcalc_tests::answers::attempts;
use imgcalc_tests::disk::{SmallDisk, where_mounting_works};
use imgcalc_tests::profile;
use imgcalc_tests::programs::{PATIENCE, ProgramOutput};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;

const IMAGES: u32 = 1000;

/// Checks and returns the error message from a build whose disk is full.
fn assert_full(printed: ProgramOutput, names: &str) -> String {
    let refusal = printed.refused();
    assert!(refusal.contains(names), "no {names:?} in\n{refusal}");
    assert!(
        refusal.contains("lost"),
        "it must say that nothing is lost:\n{refusal}"
    );
    refusal
}

#[test]
fn a_build_continues_after_the_disk_of_its_base_was_full() {
    where_mounting_works(|| {
        let sandbox = Sandbox::new();
        let disk = SmallDisk::mount(&sandbox.path("base"), 8 << 20);
        sandbox.import_fashion("base", IMAGES);
        sandbox.spec("spec.toml", &Spec::tiny());
        // Measuring profiles needs some disk space, so it is done first.
        profile::made_up(&sandbox, &Spec::tiny(), "profile");

        disk.leave_room(64 << 10);
        let build = || {
            sandbox
                .build("data", "spec.toml", &["--profile", "profile"])
                .finish(PATIENCE)
        };
        let refusal = assert_full(build(), "is full");
        // The object named in the message depends on which worker hits the full disk first.
        let object = refusal.contains("columns/") || refusal.contains("tasks/");
        assert!(object && refusal.contains("free some space"), "{refusal}");
        sandbox.assert_nothing_runs("a full disk");
        // A full disk never counts against a task.
        for _ in 0..3 {
            assert_full(build(), "is full");
        }
        disk.make_room();
        build().ok();
        let all = attempts(&sandbox, "data");
        assert!(all.values().all(|task| task.status == "done"), "{all:?}");
        let failed = all
            .values()
            .flat_map(|task| &task.attempts)
            .filter(|attempt| !attempt["failure"].is_null());
        let classes: Vec<String> = failed
            .map(|attempt| attempt["failure"]["class"].to_string())
            .collect();
        assert!(classes.contains(&"\"storage\"".to_string()), "{classes:?}");
        let whole = ["inspect", "fashion", "--base", &sandbox.url("base"), "--deep"];
        sandbox.imgcalc(&whole).ok();
    });
}

#[test]
fn a_build_continues_after_the_disk_of_its_ledger_was_full() {
    where_mounting_works(|| {
        let sandbox = Sandbox::new();
        sandbox.import_fashion("base", IMAGES);
        sandbox.spec("spec.toml", &Spec::tiny());
        let disk = SmallDisk::mount(&sandbox.path("data"), 16 << 20);
        // No space at all, space for the lock only, and space for only part of the preallocated ledger.
        for room in [0, 24 << 10, 2 << 20, 3 << 20] {
            std::fs::remove_file(sandbox.path("data/filler")).ok();
            disk.leave_room(room);
            let printed = sandbox.build("data", "spec.toml", &[]).finish(PATIENCE);
            eprintln!("with {room} bytes: {}", printed.stderr);
            let refusal = printed.refused();
            let is_reported = ["No space left", "is full"]
                .iter()
                .any(|words| refusal.contains(words));
            assert!(is_reported, "with {room} bytes:\n{refusal}");
            sandbox.assert_nothing_runs("a full disk");
        }
        disk.make_room();
        sandbox.built("data", "spec.toml", &[]);
        let all = attempts(&sandbox, "data");
        assert!(all.values().all(|task| task.status == "done"), "{all:?}");
    });
}

#[test]
fn a_full_disk_does_not_damage_the_old_file() {
    where_mounting_works(|| {
        let sandbox = Sandbox::new();
        let disk = SmallDisk::mount(&sandbox.path("out"), 1 << 20);
        let image =
            image::RgbImage::from_fn(64, 64, |x, y| image::Rgb([x, y, x * y].map(|value| value as u8)));
        image
            .save(sandbox.path("in.png"))
            .expect("an image can be written");
        let encode =
            |format| sandbox.imgcalc(&["encode", "in.png", "--format", format, "--out", "out/one.ic"]);
        encode("1x1-b8-k4-q20").ok();
        let old = std::fs::read(sandbox.path("out/one.ic")).expect("it was written");
        disk.leave_room(0);
        let refusal = encode("1x1-b8-k15-q1").refused();
        assert!(
            refusal.contains("out/one.ic cannot be written: No space left"),
            "{refusal}"
        );
        assert_eq!(std::fs::read(sandbox.path("out/one.ic")).ok(), Some(old));
        assert_eq!(
            std::fs::read_dir(sandbox.path("out")).expect("a folder").count(),
            2
        );
    });
}
