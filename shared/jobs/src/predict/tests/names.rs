//! Which files get a row, under which name, and which files are never replaced.

use super::*;

#[test]
fn a_file_that_is_not_ours_is_never_replaced() {
    let bench = Bench::new(&[("a.jpg", "a")]);
    let refusal = |out: &str| bench.run(out).unwrap_err().to_string();
    for name in ["mine.csv", "boxes.images.csv", "folder/x"] {
        imgcalc_data::local_files::write(&bench.path(name), b"mine").unwrap();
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
        "./=1+1.jpg,'=cmd,1.0,model,",
        "line\\n.jpg,a,1.0,model,",
        "s.tar.zst/2.png,two,1.0,model,",
        "s.tar.zst/x/1.jpg,one,1.0,model,",
        "s.tar.zst/x/1.jpg,,,,\"another file has the same name; rename one\"",
        "\"é,\"\"x\"\".jpg\",-1,1.0,model,",
    ];
    assert_eq!([&rows[1..2], &rows[3..]].concat(), expected);
}

#[test]
fn the_last_version_in_an_updated_tar_file_is_answered() {
    let bench = Bench::new(&[("a.jpg", "six")]);
    let members = [("1.jpg", "one"), ("2.jpg", "two"), ("./1.jpg", "ten")];
    bench.put("s.tar", &tar_of(&members.map(|(name, text)| (name, text.into()))));
    let table = bench.run("t.csv").unwrap().1;
    let expected = [
        "s.tar/1.jpg,ten,1.0,model,",
        "s.tar/1.jpg,,,,a later member of its archive has the same name",
        "s.tar/2.jpg,two,1.0,model,",
    ];
    assert_eq!(table.lines().skip(2).collect::<Vec<_>>(), expected);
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
        "a.jpg,six,1.0,model,",
        "s.zip/x1.jpg,two,1.0,model,",
        "s.zip/x1.jpg,,,,a later member of its archive has the same name",
    ];
    assert_eq!(table.lines().skip(1).collect::<Vec<_>>(), expected);
}

#[test]
fn a_cut_archive_and_a_backslash_do_not_pass_unnoticed() {
    let bench = Bench::new(&[
        ("a\\b.jpg", "one"),
        ("a/b.jpg", "two"),
        ("e.jpg", ""),
        ("notes.txt", "x"),
    ]);
    bench.put(
        "cut.tar",
        &tar_of(&[("1.jpg", b"six".to_vec()), ("2.jpg", b"ten".to_vec())])[..1024],
    );
    assert_eq!(bench.summary().passed_over, (1, Some("notes.txt".into())));
    let table = bench.read("t.csv");
    for row in [
        "cut.tar,,,,\"it is truncated",
        "cut.tar/1.jpg,six",
        ",one,1.0,model,",
        "a/b.jpg,two",
        "e.jpg,,,,it is empty",
    ] {
        assert!(table.contains(row), "{table}");
    }
}

#[test]
fn joined_tar_files_are_read_whole_and_an_unfinished_one_gets_an_error_row() {
    let bench = Bench::new(&[]);
    let tar = tar_of(&[("1.jpg", b"one".to_vec())]);
    let joined = [&tar[..], &tar_of(&[("2.jpg", b"two".to_vec())])].concat();
    let padded = |length: usize| [&tar[..], &vec![0; length - tar.len()]].concat();
    bench.put("joined.tar", &joined);
    bench.put("joined.tar.zst", &zstd::encode_all(&joined[..], 1).unwrap());
    bench.put("unfinished.tar", &padded(5 * 10_240));
    bench.put("usual.tar", &padded(10_240));
    bench.put("large-records.tar", &padded(1 << 16));
    let counts = bench.summary().counts;
    let errors = Vec::from_iter(counts.first_errors.iter().map(|error| &*error.name));
    assert_eq!((counts.rows, errors), (8, vec!["unfinished.tar"]));
    let table = bench.read("t.csv");
    assert!(table.contains("joined.tar/2.jpg,two") && table.contains("joined.tar.zst/2.jpg,two"));
}

#[test]
fn an_archive_that_an_earlier_release_has_read_is_listed_again_and_keeps_its_answers() {
    let bench = Bench::new(&[]);
    let first = tar_of(&[("1.jpg", b"one".to_vec())]);
    bench.put("s.tar", &[&first[..], &vec![0; first.len()]].concat());
    let run = bench.start("t.csv").unwrap();
    bench.finish(&run, 0).unwrap();

    // With the same length and time, the table is one for which a reader has overlooked the second archive.
    let path = bench.path("source/s.tar");
    let time = path.metadata().unwrap().modified().unwrap();
    fs::write(&path, [first, tar_of(&[("2.jpg", b"two".to_vec())])].concat()).unwrap();
    fs::File::open(&path).unwrap().set_modified(time).unwrap();
    assert_eq!(bench.run("t.csv").unwrap().0, 0);

    for (key, _) in row_file::list(run.base()).unwrap() {
        let mut rows = row_file::read(run.base(), &key).unwrap().unwrap();
        rows.iter_mut().for_each(|row| row.version = 2);
        run.base().delete(&key).unwrap();
        row_file::write(run.base(), &run.compact_word(), bench.identity, None, &rows).unwrap();
    }
    let (asked, table) = bench.run("t.csv").unwrap();
    assert_eq!((asked, table.lines().count()), (1, 3), "{table}");
}
