//! An interrupted import continues where it stopped, even if it was already making columns.

use crate::cli_support::{import_words, program, tool};
use crate::data_support::*;
use imgcalc_data::{Base, dataset};
use imgcalc_shared::dataset::Manifest;
use serde_json::Value;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

/// Number of images in the first row group.
const FIRST: u32 = 1024;
/// Number of unusable files among these images.
const BAD: u32 = 4;
const IMAGES: u32 = 1100;

/// A folder whose first row group holds all training images. The validation images include large ones, which take a
/// while.
fn slow_folder(folder: &Path, large_images: u32) -> PathBuf {
    let source = folder.join("in");
    let large = grey_png(&image::GrayImage::from_pixel(6000, 4000, image::Luma([90])));
    let train = FIRST + BAD;
    for number in 0..IMAGES {
        let split = if number < train { "train" } else { "val" };
        let bytes = match number {
            _ if (train..train + large_images).contains(&number) => large.clone(),
            _ if number < train && number % 300 == 7 => b"no image".to_vec(),
            _ => png(&rgb(number, 16, 16)),
        };
        write(
            &source.join(format!("{split}/{}/{number}.png", number % 2)),
            &bytes,
        );
    }
    source
}

fn command(source: &Path, url: &str) -> Command {
    let mut command = program();
    command
        .args(["data", "import", source.to_str().unwrap(), "--base", url])
        // The drawn images look alike.
        .args([
            "--name",
            "slow",
            "--size",
            "8",
            "--group-column",
            "none",
            "--json",
        ]);
    command
}

fn as_in_command(options: &mut imgcalc_data::import::Options) {
    options.size = size(8, 8);
    options.labels.group_column = Some("none".into());
}

fn start(source: &Path, url: &str) -> Child {
    command(source, url)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

fn finish(source: &Path, url: &str) -> Value {
    let Output {
        status,
        stdout,
        stderr,
    } = start(source, url).wait_with_output().unwrap();
    assert!(status.success(), "{}", String::from_utf8_lossy(&stderr));
    serde_json::from_slice(&stdout).unwrap()
}

/// Waits until an import has recorded a finished row group, and returns the key of the record.
fn wait_for_record(base: &Base, import: &mut Child) -> String {
    let start = Instant::now();
    loop {
        if let Some((key, _)) = base.list("datasets/imports").unwrap().pop() {
            return key;
        }
        assert!(
            import.try_wait().unwrap().is_none(),
            "the import ended before it was interrupted"
        );
        assert!(
            start.elapsed() < Duration::from_secs(120),
            "no row group was recorded in time"
        );
        std::thread::sleep(Duration::from_millis(2));
    }
}

fn interrupt(import: &Child) {
    let done = Command::new("kill")
        .args(["-INT", &import.id().to_string()])
        .status()
        .unwrap();
    assert!(done.success());
}

#[test]
fn an_import_continues_after_kill_and_ctrl_c_and_gives_the_same_dataset() {
    let folder = tempfile::tempdir().unwrap();
    let source = slow_folder(folder.path(), 4);
    let undisturbed = Base::open("memory://").unwrap();
    let expected = import(&undisturbed, &source, as_in_command).unwrap();
    assert_eq!(undisturbed.list("datasets/imports").unwrap(), []);
    let first_candidates = u64::from(FIRST + BAD);

    let url = format!("file://{}/base", folder.path().display());
    let base = Base::open(&url).unwrap();
    let mut killed = start(&source, &url);
    wait_for_record(&base, &mut killed);
    killed.kill().unwrap();
    killed.wait().unwrap();
    assert_eq!(dataset::names(&base).unwrap(), [""; 0], "nothing is visible yet");

    // Send Ctrl-C as soon as the import reports that it is resuming.
    let mut stopped = start(&source, &url);
    let mut log = Vec::new();
    let mut stderr = stopped.stderr.take().unwrap();
    while !String::from_utf8_lossy(&log).contains("continuing where an earlier run stopped") {
        let mut bytes = [0; 256];
        let length = stderr.read(&mut bytes).unwrap();
        assert!(
            length > 0,
            "the import did not resume: {}",
            String::from_utf8_lossy(&log)
        );
        log.extend_from_slice(&bytes[..length]);
    }
    interrupt(&stopped);
    stderr.read_to_end(&mut log).unwrap();
    assert_eq!(stopped.wait().unwrap().code(), Some(130));
    let log = String::from_utf8(log).unwrap();
    assert!(
        log.contains("the same command continues where it stopped"),
        "{log}"
    );

    let summary = finish(&source, &url);
    assert_eq!(summary["digest"], expected.digest.to_string());
    assert_eq!(summary["resumed"], FIRST);
    assert_eq!(summary["decoded"], u64::from(IMAGES) - first_candidates);
    let manifest = dataset::load_by_name(&base, "slow").unwrap();
    assert_eq!(
        manifest,
        Manifest {
            name: "slow".into(),
            ..expected
        }
    );
    assert_eq!(
        base.list("datasets/imports").unwrap(),
        [],
        "the records are deleted"
    );
    assert_eq!(finish(&source, &url)["resumed"], 0);
}

#[test]
fn a_record_is_ignored_if_it_is_damaged_or_the_source_has_changed() {
    let folder = tempfile::tempdir().unwrap();
    let source = slow_folder(folder.path(), 0);
    let url = format!("file://{}/base", folder.path().display());
    let base = Base::open(&url).unwrap();
    // An import that cannot write its columns leaves the records of both row groups.
    let obstacle = folder.path().join("base/columns");
    write(&obstacle, b"in the way");
    let failed = command(&source, &url)
        .arg("--columns=1x1-b8-k3-q50")
        .output()
        .unwrap();
    assert_eq!(failed.status.code(), Some(1), "{failed:?}");
    std::fs::remove_file(obstacle).unwrap();
    let mut keys = Vec::from_iter(
        base.list("datasets/imports")
            .unwrap()
            .into_iter()
            .map(|(key, _)| key),
    );
    keys.sort();
    let [key, last] = <[String; 2]>::try_from(keys).unwrap();
    base.delete(&last).unwrap();
    let good = base.get(&key).unwrap();
    let expected = finish(&source, &url)["digest"].clone();
    let object: Value = {
        let text = String::from_utf8(good.to_vec()).unwrap();
        serde_json::from_str::<Value>(text.split_once('\n').unwrap().1).unwrap()["object"].clone()
    };
    let (pixels, bytes) = (object["key"].as_str().unwrap(), object["bytes"].as_u64().unwrap());
    let sealed = |change: &dyn Fn(&mut Value)| {
        let text = String::from_utf8(good.to_vec()).unwrap();
        let mut value = serde_json::from_str(text.split_once('\n').unwrap().1).unwrap();
        change(&mut value);
        imgcalc_shared::envelope::seal("imgcalc-import", 1, &value)
    };
    let mut flipped = good.to_vec();
    flipped[100] ^= 1;
    let records: [(&str, Vec<u8>); 6] = [
        ("flipped", flipped),
        ("truncated", good[..good.len() / 2].to_vec()),
        (
            "another length",
            sealed(&|value| value["object"]["bytes"] = (bytes + 1).into()),
        ),
        (
            "leads elsewhere",
            sealed(&|value| value["object"]["key"] = "datasets/names/slow".into()),
        ),
        (
            "says it is the last",
            sealed(&|value| value["last"] = true.into()),
        ),
        (
            "leaves out another image",
            sealed(&|value| value["left_out"][0]["index"] = 4_000_000.into()),
        ),
    ];
    for (what, record) in records {
        base.put(&key, record).unwrap();
        let summary = finish(&source, &url);
        assert_eq!(
            (&summary["resumed"], &summary["digest"]),
            (&0.into(), &expected),
            "{what}"
        );
    }
    // The record is intact, but the object that it names is gone.
    base.put(&key, good.clone()).unwrap();
    base.delete(pixels).unwrap();
    assert_eq!(finish(&source, &url)["resumed"], 0);
    // The control: the record itself is good.
    base.put(&key, good.clone()).unwrap();
    assert_eq!(finish(&source, &url)["resumed"], FIRST);
    // The source has changed.
    base.put(&key, good).unwrap();
    write(&source.join("train/0/one-more"), &png(&rgb(7, 9, 9)));
    let summary = finish(&source, &url);
    assert_eq!(summary["resumed"], 0);
    assert_ne!(summary["digest"], expected);
}

#[test]
fn an_import_that_fails_at_its_columns_decodes_nothing_again() {
    let folder = tempfile::tempdir().unwrap();
    let source = folder.path().join("in");
    good_folder(&source, 30);
    write(&source.join("cat/bad.png"), b"no image");
    let place = folder.path().join("base");
    let url = format!("file://{}", place.display());
    let options = "--size 16 --columns 1x1-b8-k3-q50,1x1-b16-k4-q50 --json";
    let run = || tool(&import_words(&source, &url, options));
    // A file where a folder should be: no columns can be written.
    write(&place.join("columns"), b"in the way");
    let failed = run();
    assert_eq!(failed.status.code(), Some(1));
    assert!(
        String::from_utf8_lossy(&failed.stderr).contains("columns/"),
        "{failed:?}"
    );
    std::fs::remove_file(place.join("columns")).unwrap();
    let done = run();
    assert!(done.status.success(), "{done:?}");
    let summary: Value = serde_json::from_slice(&done.stdout).unwrap();
    assert_eq!(
        (&summary["resumed"], &summary["decoded"]),
        (&30.into(), &0.into())
    );
    assert_eq!(summary["skipped"][0]["name"], "cat/bad.png");
    assert_eq!(summary["columns"].as_array().unwrap().len(), 2);
    let fresh = import(&Base::open("memory://").unwrap(), &source, |options| {
        options.size = size(16, 16)
    })
    .unwrap();
    assert_eq!(summary["digest"], fresh.digest.to_string());
    assert_eq!(Base::open(&url).unwrap().list("datasets/imports").unwrap(), []);
}
