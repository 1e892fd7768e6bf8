mod coco;
mod corrections;

use super::*;
use crate::convert::tests::tar_of;
use crate::pass::Pass;
use imgcalc_shared::predict::{Findings, Stage};
use imgcalc_shared::task::Portion;
use serde_json::json;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

/// The folder `source`, whose files hold their own answers. A student answers those that start with `s`.
struct Bench {
    folder: tempfile::TempDir,
    limits: Option<Digest>,
}

fn package() -> Package {
    let digest = Digest::of(b"");
    let size = json!({"height": 8, "width": 8});
    serde_json::from_value(json!({
        "name": "", "format": "1x1-b8-k2-q20", "size": size, "channels": 1, "classes": [], "accuracy": 0, "images": 0, "dataset": digest, "task": digest,
    }))
    .unwrap()
}

/// A YOLO with the classes `cat` and `dog`.
fn detector() -> Package {
    let model = json!({
        "digest": Digest::of(b""), "kind": "yolo-nms", "outputs": [], "size": {"height": 64, "width": 64}, "channels": 3,
        "resize": "letterbox:opencv", "bgr": false, "mean": [0, 0, 0], "std": [1, 1, 1], "threshold": 0.5,
    });
    Package {
        model: serde_json::from_value(model).unwrap(),
        classes: vec!["cat".into(), "dog".into()],
        ..package()
    }
}

fn method(package: Package, identity: &[u8]) -> Method {
    Method {
        nets: Nets::Model(package.clone().into()),
        identity: Digest::of(identity),
        uncorrected: None,
        package,
        limits: None,
        white: None,
    }
}

/// Does the units of a round. A file holds its own cells as JSON, or is an image whose class is its first pixel.
fn echo(table: &Table) {
    let work = Work::open(table.base(), &table.hand_out().unwrap(), 1)
        .unwrap()
        .unwrap();
    let fit = imgcalc_shared::fit::Fit::Stretch.with_white(work.white());
    let mut unit = Unit::default();
    for nth in work.units(Portion::WHOLE).unwrap() {
        work.begin(nth, &mut unit).unwrap();
        let loaded = work.next(&mut unit, 1, 1).unwrap().remove(0);
        let file = loaded.file.clone().unwrap().unwrap();
        let decoded = crate::image_file::decode_fitted(&file, None, fit, None).ok();
        let cells = match &decoded {
            Some(decoded) => serde_json::from_value(json!({ "class": decoded.picture.samples[0] })),
            None => serde_json::from_slice(&file),
        };
        let mut row = loaded.row(answer_cells(cells.unwrap(), "model"));
        row.levels = decoded
            .and_then(|decoded| decoded.levels(fit))
            .map(|levels| (levels.brightest, levels.white));
        work.note(nth, vec![row], Findings::default()).unwrap();
    }
}

/// Runs rounds with [`echo`]. Only a rising white takes more than two.
fn complete(table: &mut Table) {
    for _ in 0..4 {
        if table.open_files() > 0 {
            if table.step().is_none() {
                begin(table);
            }
            echo(table);
            table.finish(&()).unwrap();
        }
    }
}

impl Bench {
    fn new(files: &[(&str, &str)]) -> Bench {
        let bench = Bench {
            folder: tempfile::tempdir().unwrap(),
            limits: None,
        };
        files
            .iter()
            .for_each(|(name, text)| bench.put(name, text.as_bytes()));
        bench
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().canonicalize().unwrap().join(name)
    }

    fn put(&self, name: &str, bytes: &[u8]) {
        crate::local_files::write(&self.path("source").join(name), bytes).unwrap();
    }

    fn open_as(&self, out: &str, identity: &[u8]) -> anyhow::Result<Table> {
        self.open_with(
            out,
            Method {
                limits: self.limits,
                ..method(package(), identity)
            },
        )
    }

    fn open_with(&self, out: &str, method: Method) -> anyhow::Result<Table> {
        let place = Place::of(self.path(out).to_str().unwrap())?;
        let images = Images::list(self.path("source").to_str().unwrap(), &place, &())?;
        Table::open(place.clone(), place.open()?, images, method, &())
    }

    /// Returns the number of files that were answered, and the table.
    fn run(&self, out: &str) -> anyhow::Result<(usize, String)> {
        let mut table = self.open_as(out, b"model")?;
        let mut answered = 0;
        while table.step().is_some() || table.open_files() > 0 {
            if table.step().is_none() {
                begin(&mut table);
            }
            answered += work(&table, Portion::WHOLE)?;
            table.finish(&())?;
        }
        table.write(None, &())?;
        Ok((answered, fs::read_to_string(self.path(out)).unwrap_or_default()))
    }
}

/// With one file in each unit.
fn begin(table: &mut Table) {
    table
        .begin(Stage::Package, (u64::MAX, 0), 60.0, None, 0.0)
        .unwrap();
}

fn work(table: &Table, portion: Portion) -> anyhow::Result<usize> {
    let work = Work::open(table.base(), &table.hand_out()?, 1)?.unwrap();
    let units = work.units(portion)?;
    let mut unit = Unit::default();
    for &nth in &units {
        work.begin(nth, &mut unit)?;
        let row = |loaded: Loaded| match loaded.file.clone().unwrap() {
            Ok(file) => {
                let cells = [("class".to_string(), String::from_utf8_lossy(&file).into())]
                    .into_iter()
                    .collect();
                let mut row = loaded.row(answer_cells(cells, "model"));
                row.is_by_student = file.starts_with(b"s");
                row
            }
            Err(why) => loaded.row(error_cells(&why)),
        };
        work.note(
            nth,
            work.next(&mut unit, 9, 9)?.into_iter().map(row).collect(),
            Findings::default(),
        )?;
    }
    Ok(units.len())
}

fn csv(rows: &[&str]) -> String {
    format!("file,class,confidence,step,error\n{}\n", rows.join("\n"))
}

#[test]
fn later_runs_answer_only_new_and_changed_files_and_drop_deleted_ones() {
    let bench = Bench::new(&[
        ("b.jpg", "one"),
        ("a/c.jpg", "two"),
        ("d.jpg", "six"),
        ("e.jpg", ""),
        ("notes.txt", "x"),
    ]);
    let [a, b, e] = ["a/c.jpg,two,,model,", "b.jpg,one,,model,", "e.jpg,,,,it is empty"];
    assert_eq!(
        bench.run("t.csv").unwrap(),
        (3, csv(&[a, b, "d.jpg,six,,model,", e]))
    );
    assert_eq!(bench.run("t.csv").unwrap().0, 0);
    for (name, text) in [("a/c.jpg", "two"), ("b.jpg", "ten"), ("f.jpg", "new")] {
        bench.put(name, text.as_bytes());
        let file = fs::File::open(bench.path("source").join(name)).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(9))
            .unwrap();
    }
    fs::remove_file(bench.path("source/d.jpg")).unwrap();
    let expected = csv(&[a, "b.jpg,ten,,model,", e, "f.jpg,new,,model,"]);
    assert_eq!(bench.run("t.csv").unwrap(), (2, expected.clone()));
    fs::remove_file(bench.path("t.csv")).unwrap();
    assert_eq!(bench.run("t.csv").unwrap(), (0, expected.clone()));
    fs::write(bench.path(".t.csv.imgcalc/round.0/predict/0"), "damaged").unwrap();
    assert_eq!(bench.run("t.csv").unwrap(), (1, expected));
}

#[test]
fn dropped_rows_are_counted_each_time_that_their_files_go() {
    let bench = Bench::new(&[
        ("a.jpg", "a"),
        ("b.jpg", "b"),
        ("disk/c.jpg", "c"),
        ("disk/d.jpg", "d"),
    ]);
    bench.run("t.csv").unwrap();
    bench.put("b.jpg", b"");
    let counts = || {
        bench
            .open_as("t.csv", b"model")
            .unwrap()
            .write(None, &())
            .unwrap()
    };
    for _ in 0..2 {
        fs::rename(bench.path("source/disk"), bench.path("away")).unwrap();
        let first = counts();
        assert_eq!((first.dropped, &*first.first_dropped[0]), (2, "disk/c.jpg"));
        assert_eq!(counts().dropped, 0);
        fs::rename(bench.path("away"), bench.path("source/disk")).unwrap();
        assert_eq!(counts().rows, 4);
    }
}

#[test]
fn an_interrupted_round_goes_on_and_a_missing_disk_is_no_deletion() {
    let bench = Bench::new(&[("a.jpg", "a"), ("b.jpg", "b"), ("c.jpg", "c"), ("d.jpg", "d")]);
    let mut table = bench.open_as("t.csv", b"model").unwrap();
    begin(&mut table);
    assert_eq!(work(&table, "0/2".parse().unwrap()).unwrap(), 2);
    fs::rename(bench.path("source"), bench.path("away")).unwrap();
    assert!(
        work(&table, Portion::WHOLE)
            .unwrap_err()
            .to_string()
            .contains("does not find its files")
    );
    assert!(
        table
            .finish(&())
            .unwrap_err()
            .to_string()
            .contains("2 of 4 units")
    );
    fs::rename(bench.path("away"), bench.path("source")).unwrap();
    fs::rename(bench.path("source/d.jpg"), bench.path("source/e.jpg")).unwrap();
    let expected = csv(&[
        "a.jpg,a,,model,",
        "b.jpg,b,,model,",
        "c.jpg,c,,model,",
        "e.jpg,d,,model,",
    ]);
    assert_eq!(bench.run("t.csv").unwrap(), (3, expected));
    // It was not found in its turn, and that is not its answer.
    fs::rename(bench.path("source/e.jpg"), bench.path("source/d.jpg")).unwrap();
    assert!(bench.run("t.csv").unwrap().1.ends_with("d.jpg,d,,model,\n"));
}

#[test]
fn answers_of_other_nets_or_limits_are_never_mixed_in() {
    let mut bench = Bench::new(&[("a.jpg", "model"), ("b.jpg", "student")]);
    let mut answered = |limits: Option<&[u8]>| {
        bench.limits = limits.map(Digest::of);
        bench.run("t.csv").unwrap().0
    };
    assert_eq!(
        [Some(&b"5"[..]), Some(b"5"), Some(b"1"), None, Some(b"5")].map(&mut answered),
        [2, 0, 1, 1, 0]
    );
    assert!(
        bench
            .open_as("t.csv", b"other")
            .err()
            .unwrap()
            .to_string()
            .contains("another model")
    );
}

#[test]
fn a_file_that_is_not_ours_is_never_replaced() {
    let bench = Bench::new(&[("a.jpg", "a")]);
    let refusal = |out: &str| bench.run(out).unwrap_err().to_string();
    for name in ["mine.csv", "boxes.images.csv", "folder/x"] {
        crate::local_files::write(&bench.path(name), b"mine").unwrap();
    }
    assert!(
        refusal("mine.csv").contains("no hidden folder")
            && refusal("boxes.json").contains("boxes.images.csv")
    );
    assert!(refusal("folder").contains("not empty") && refusal("t.xlsx").contains(".csv"));
    assert!(!bench.path(".mine.csv.imgcalc").exists());
    let edited = bench.run("t.csv").unwrap().1.replace(",a,", ",b,");
    fs::write(bench.path("t.csv"), &edited).unwrap();
    assert!(refusal("t.csv").contains("has been changed"));
    assert_eq!(fs::read_to_string(bench.path("t.csv")).unwrap(), edited);
    for inside in ["source/t.parquet", "source/parts"] {
        assert_eq!([(); 2].map(|()| bench.run(inside).unwrap().0), [1, 0]);
    }
}

#[test]
fn members_of_archives_get_rows_and_names_stay_text() {
    let bench = Bench::new(&[
        ("=1+1.jpg", "=cmd"),
        ("é,\"x\".jpg", "-1"),
        ("line\n.jpg", "a"),
        ("broken.zip", "PK\u{3}\u{4}"),
    ]);
    let members = [
        ("x/1.jpg", b"one".to_vec()),
        ("x/1.jpg", b"again".to_vec()),
        ("2.png", b"two".to_vec()),
    ];
    bench.put("s.tar.zst", &zstd::encode_all(&tar_of(&members)[..], 1).unwrap());
    let (answered, table) = bench.run("t.csv").unwrap();
    let rows: Vec<&str> = table.strip_prefix('\u{feff}').unwrap().lines().collect();
    assert!(answered == 5 && rows[2].starts_with("broken.zip,,,,"), "{table}");
    let expected = [
        "./=1+1.jpg,'=cmd,,model,",
        "line\\n.jpg,a,,model,",
        "s.tar.zst/2.png,two,,model,",
        "s.tar.zst/x/1.jpg,one,,model,",
        "s.tar.zst/x/1.jpg,,,,another file has the same name; rename one",
        "\"é,\"\"x\"\".jpg\",-1,,model,",
    ];
    assert_eq!([&rows[1..2], &rows[3..]].concat(), expected);
}

#[test]
fn each_of_two_members_of_a_zip_file_with_one_name_gets_a_row() {
    let mut zip = zip::ZipWriter::new(std::io::Cursor::new(Vec::new()));
    for (name, answer) in [("x1.jpg", b"one"), ("x2.jpg", b"two")] {
        zip.start_file(name, zip::write::SimpleFileOptions::default())
            .unwrap();
        std::io::Write::write_all(&mut zip, answer).unwrap();
    }
    // The library writes no such file.
    let mut bytes = zip.finish().unwrap().into_inner();
    for at in 0..bytes.len() {
        if bytes[at..].starts_with(b"x2.jpg") {
            bytes[at + 1] = b'1';
        }
    }
    let bench = Bench::new(&[("a.jpg", "six")]);
    bench.put("s.zip", &bytes);
    let table = bench.run("t.csv").unwrap().1;
    let expected = [
        "a.jpg,six,,model,",
        "s.zip/x1.jpg,two,,model,",
        "s.zip/x1.jpg,,,,a later member of its archive has the same name",
    ];
    assert_eq!(table.lines().skip(1).collect::<Vec<_>>(), expected);
}

#[test]
fn a_cut_archive_a_backslash_and_a_deleted_file_do_not_pass_unnoticed() {
    let bench = Bench::new(&[("a\\b.jpg", "one"), ("a/b.jpg", "two")]);
    bench.put(
        "cut.tar",
        &tar_of(&[("1.jpg", b"six".to_vec()), ("2.jpg", b"ten".to_vec())])[..1024],
    );
    let cut = "cut.tar,,,,\"it is truncated, so some of its images may be missing\"";
    let table = bench.run("t.csv").unwrap().1;
    assert!(
        table.contains(cut) && table.contains(",one,,model,") && table.contains("a/b.jpg,two"),
        "{table}"
    );
    let has_lost_rows = || bench.open_as("t.csv", b"model").unwrap().has_lost_rows;
    bench.put("new.jpg", b"new");
    assert!(!has_lost_rows());
    fs::remove_file(bench.path("source/a/b.jpg")).unwrap();
    assert!(has_lost_rows());
}

#[test]
fn a_value_may_be_larger_than_one_request() {
    let limits = crate::Limits {
        request_bytes_max: 500,
        ..Default::default()
    };
    let base = Base::open_with("memory://", &[], limits).unwrap();
    for first in [0, 1] {
        pass::store(&base, "plan", &(first..1000).collect::<Vec<u32>>()).unwrap();
        assert_eq!(pass::read::<Vec<u32>>(&base, "plan").unwrap().len(), 1000);
    }
}
