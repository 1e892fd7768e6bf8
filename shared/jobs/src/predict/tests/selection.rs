//! `--files`, `--exclude` and `--limit`, and the overview of a table.

use super::*;
use std::collections::BTreeSet;

fn names(bench: &Bench) -> Vec<String> {
    let table = bench.read("t.csv");
    table
        .lines()
        .skip(1)
        .map(|line| line.split(',').next().unwrap().into())
        .collect()
}

#[test]
fn no_choice_of_files_costs_a_kept_answer() {
    let mut bench = Bench::numbered(20);
    let mut answered = BTreeSet::new();
    let choices: [(_, &[&str], _, _); 9] = [
        (None, &[], Some(7), 7),
        (None, &[], Some(15), 15),
        (Some("03.jpg\ns.tar/04.jpg\n"), &[], None, 2),
        (None, &["1*.jpg"], None, 20),
        (Some("s.tar"), &["s.tar/0*"], None, 10),
        (None, &["s.tar"], Some(3), 3),
        (None, &[], None, 40),
        (None, &[], Some(1), 1),
        (None, &[], None, 40),
    ];
    for (list, excluded, limit, rows) in choices {
        bench.choice = (list, excluded, limit);
        let summary = bench.summary();
        let shown = names(&bench);
        assert_eq!(
            (shown.len(), summary.counts.errors),
            (rows, 0),
            "{:?}",
            bench.choice
        );
        let new = shown
            .iter()
            .filter(|name| answered.insert(name.to_string()))
            .count();
        assert_eq!(bench.asked(), new, "{:?}", bench.choice);
        assert!(rows != 15 || new == 8, "a larger limit adds to the smaller one");
        assert!(rows != 20 || summary.left_out.not_chosen.0 == 20);
    }
}

#[test]
fn a_list_may_spell_its_paths_in_any_usual_way() {
    let mut bench = Bench::new(&[
        ("a/1.jpg", "one"),
        ("a/2.jpg", "two"),
        ("b c/caf\u{e9}.jpg", "six"),
        ("b c/4.jpg", "ten"),
    ]);
    for list in [
        "a/1.jpg\nb c/caf\u{e9}.jpg",
        "\u{feff}./a/1.jpg\r\n\r\n# mine\r\n\"b c\\cafe\u{301}.jpg\" \r\n",
        "source\nsource/a\nsource/a/1.jpg\nsource/b c/\nsource/b c/caf\u{e9}.jpg\n",
        "./a/1.jpg\0./b c/caf\u{e9}.jpg\0",
        "sep=;\nclass;File\none;a/1.jpg\nsix;b c/caf\u{e9}.jpg\n",
        "[\"a/1.jpg\", \"b c/caf\u{e9}.jpg\"]",
    ] {
        bench.choice.0 = Some(list);
        assert_eq!(bench.summary().warnings, [""; 0], "{list:?}");
        assert_eq!(names(&bench), ["a/1.jpg", "b c/caf\u{e9}.jpg"], "{list:?}");
    }
    bench.choice.0 = Some("a\nb c/5.jpg");
    assert!(bench.summary().warnings[0].ends_with("1, such as b c/5.jpg"));
    for (list, reason) in [
        ("../other/1.jpg", "not below"),
        ("/other/1.jpg", "not below"),
        (
            "s3://key:hush@bucket/1.jpg?hush",
            "s3://bucket/1.jpg is not below",
        ),
        ("\n", "no file"),
        ("x.jpg", "no image"),
    ] {
        bench.choice.0 = Some(list);
        let error = bench.run("t.csv").unwrap_err();
        assert!(format!("{error:#}").contains(reason), "{list:?}: {error:#}");
    }
    bench.choice = (None, &["s3://key:hush@bucket/raw"], None);
    let error = bench.run("t.csv").unwrap_err().to_string();
    assert_eq!(error, "--exclude s3://bucket/raw is not below the source");
}

#[test]
fn a_pattern_matches_a_name_anywhere_or_a_path_from_the_source() {
    let files = ["a/x/1.jpg", "a [old]/2.png", "x/3.jpg", "x/y/4.png"];
    let mut bench = Bench::new(&files.map(|name| (name, name)));
    let cases: [(&[&str], &[usize]); 6] = [
        (&["x"], &[1]),
        (&["./x/"], &[0, 1]),
        (&["*.png"], &[0, 2]),
        (&["x/*.png"], &[0, 1, 2, 3]),
        (&["x/**/*.png", "source/a"], &[1, 2]),
        (&["a [old]"], &[0, 2, 3]),
    ];
    for (patterns, kept) in cases {
        bench.choice.1 = patterns;
        bench.summary();
        let expected = BTreeSet::from_iter(kept.iter().map(|&at| files[at].to_string()));
        assert_eq!(BTreeSet::from_iter(names(&bench)), expected, "{patterns:?}");
    }
}

#[test]
fn bins_are_counted_and_not_opened() {
    let bench = Bench::new(&[
        ("1.jpg", "one"),
        ("@Recycle/1.jpg", "one"),
        ("a/@Recently-Snapshot/x/1.jpg", "one"),
        ("a/.zfs/1.jpg", "one"),
    ]);
    bench.put(
        "s.tar",
        &tar_of(&["#snapshot/1.jpg", "#snapshot/2.jpg", "2.jpg"].map(|name| (name, b"two".to_vec()))),
    );
    let summary = bench.summary();
    assert_eq!(names(&bench), ["1.jpg", "s.tar/2.jpg"]);
    assert_eq!(summary.left_out.bins.0, 4);
}

#[test]
fn an_unfinished_table_has_an_overview_of_its_rows_so_far() {
    let bench = Bench::numbered(20);
    let run = bench.start("t.csv").unwrap();
    bench.draw(&run, 0, u64::MAX).unwrap();
    bench.answer(&run, 0, halves()[0], u64::MAX).unwrap();
    let overview = || Overview::of(&run.place, run.base(), 1 << 20).unwrap();
    assert_eq!(
        (overview().is_finished, overview().counts.rows),
        (false, bench.asked() as u64)
    );
    bench.summary();
    let whole = overview();
    assert_eq!(
        (whole.is_finished, whole.counts.rows, whole.groups.len()),
        (true, 40, 5)
    );
    assert!(
        whole
            .groups
            .iter()
            .all(|group| (group.images, group.highest.len(), group.lowest.len()) == (8, 4, 4))
    );
}
