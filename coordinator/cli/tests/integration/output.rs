//! What `imgcalc` does if its output cannot be written, and what it needs to read a data directory.

use crate::cli_support::*;
use crate::data_support;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

const SPEC: &str = r#"name = "tiny"
base = "base"
dataset = "pets"
space = { samplings = ["1x1"], blocks = [8], keeps = { list = [1, 2] }, quants = [50] }
buckets = { count = 1, sampled = 1, formats_per_bucket = 2 }
profile = { batch = 8 }
"#;

#[test]
fn a_closed_pipe_is_not_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let image = folder.path().join("a.png");
    data_support::write(&image, &data_support::png(&data_support::rgb(1, 8, 8)));
    let encode = [
        "encode",
        text(&image),
        "--format",
        "1x1-b8-k1-q50",
        "--out",
        "/dev/stdout",
    ];
    for words in [&["nets", "--json"][..], &encode] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let output = program().args(words).stdout(writer).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), &*printed), (Some(0), ""), "{words:?}");
    }
}

#[test]
fn a_full_disk_is_an_error() {
    let full = || File::options().write(true).open("/dev/full").unwrap();
    for words in [&["nets"][..], &["nets", "--json"]] {
        let output = program().args(words).stdout(full()).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{printed}");
        assert!(printed.contains("cannot write to stdout"), "{printed}");
    }
    // If only stderr is full, the exit status is still the right one.
    let status = program()
        .args(["inspect", "none"])
        .stderr(full())
        .status()
        .unwrap();
    assert_eq!(status.code(), Some(1));
}

/// Submits a build to a coordinator without workers, and stops the coordinator.
fn submit(folder: &Path) {
    data_support::good_folder(&folder.join("in"), 20);
    let base = folder.join("base");
    stdout(&import_words(&folder.join("in"), text(&base), "--size 32"));
    // With a byte order mark and CRLF line endings, as some editors save it.
    let spec = format!("\u{feff}{}", SPEC.replace('\n', "\r\n"));
    std::fs::write(folder.join("spec.toml"), spec).unwrap();
    let mut serve = imgcalc(folder, &["coordinator", "--listen", "127.0.0.1:0"])
        .spawn()
        .unwrap();
    let submitted = (0..1200).any(|_| {
        std::thread::sleep(Duration::from_millis(100));
        let mut submit = imgcalc(folder, &["submit", "spec.toml", "--hardware", "any"]);
        submit.output().unwrap().status.success()
    });
    let stopped = Command::new("kill").arg(serve.id().to_string()).status().unwrap();
    assert!(stopped.success() && serve.wait().unwrap().success());
    assert!(submitted);
}

fn imgcalc(folder: &Path, words: &[&str]) -> Command {
    let mut command = program();
    command
        .current_dir(folder)
        .env("IMGCALC_DATA_DIR", "data")
        .args(words);
    command
}

#[test]
fn a_read_only_data_directory_can_be_queried_and_an_answer_that_cannot_be_written_is_an_error() {
    let folder = tempfile::Builder::new().prefix("C# work ").tempdir().unwrap();
    submit(folder.path());
    let full = File::options().write(true).open("/dev/full").unwrap();
    // Root can write anywhere, so the program runs as another user.
    let is_root = std::fs::metadata("/proc/self").unwrap().uid() == 0;
    let modes = |modes: &str| {
        let chmod = Command::new("chmod")
            .args(["-R", modes])
            .arg(folder.path())
            .status();
        assert!(chmod.unwrap().success());
    };
    modes("a+rX,a-w");
    for words in [
        &["ls"][..],
        &["status"],
        &["plan", "spec.toml"],
        &["ls", "--json"],
    ] {
        let mut command = imgcalc(folder.path(), words);
        if is_root {
            command.uid(12345).gid(12345);
        }
        let Output {
            status,
            stdout,
            stderr,
        } = command.output().unwrap();
        let printed = String::from_utf8_lossy(&stderr);
        assert!(status.success() && !stdout.is_empty(), "{words:?}: {printed}");
        let output = command.stdout(full.try_clone().unwrap()).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{words:?}: {printed}");
        assert!(printed.contains("cannot write to stdout"), "{words:?}: {printed}");
    }
    modes("u+w");
}
