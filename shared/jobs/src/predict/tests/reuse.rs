//! Which images a net gets when the source changes.

use super::*;
use imgcalc_shared::random::Random;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn cascade() -> Stage {
    let student = json!({"key": "student", "bytes": 0, "digest": Digest::of(b"")});
    serde_json::from_value(json!({"cascade": {"student": student, "format": package().format, "threshold": 0.5, "deferred": []}})).unwrap()
}

#[test]
fn whatever_happens_to_a_source_the_table_is_right_and_only_new_content_reaches_a_net() {
    let mut random = Random::new(1, "changes");
    let mut bench = Bench::new(&[]);
    let mut files: BTreeMap<String, String> = BTreeMap::new();
    let mut answered = BTreeSet::new();
    for day in 0..10 {
        let before = files.clone();
        for change in 0..if day == 0 { 60 } else { 6 } {
            let name = format!(
                "{}/{}.jpg",
                ["a", "a.b", "b/c", "s.tar"][random.below(4) as usize],
                random.below(50)
            );
            let fresh = format!("{} {day} {change}", WORDS[random.below(5) as usize]);
            let other = files
                .keys()
                .nth(random.below(files.len().max(1) as u64) as usize)
                .cloned()
                .filter(|_| day > 0);
            match (random.below(4), other) {
                (0, Some(other)) => files.remove(&other),
                (1, Some(other)) => files.remove(&other).and_then(|text| files.insert(name, text)),
                (2, Some(other)) => files.insert(name, files[&other].clone()),
                _ => files.insert(name, fresh),
            };
        }
        for name in BTreeSet::from_iter(before.keys().chain(files.keys())) {
            if before.get(name) == files.get(name) {
                continue;
            } else if name.starts_with("s.tar") {
                let members = files.iter().rev().filter_map(|(name, text)| {
                    Some((name.strip_prefix("s.tar/")?, text.clone().into_bytes()))
                });
                bench.put("s.tar", &tar_of(&Vec::from_iter(members)));
            } else if let Some(text) = files.get(name) {
                bench.put(name, text.as_bytes());
            } else {
                fs::remove_file(bench.path(bench.source).join(name)).unwrap();
            }
        }
        if day == 5 {
            bench.rename("source", "moved");
            bench.source = "moved";
        }
        let summary = bench.summary();
        let rows = files
            .iter()
            .map(|(name, text)| format!("{name},{},1.0,model,\n", text.split(' ').next().unwrap()));
        assert_eq!(
            bench.read("t.csv"),
            format!("file,class,confidence,step,error\n{}", String::from_iter(rows)),
            "day {day}"
        );
        let asked = BTreeSet::from_iter(bench.asked.lock().unwrap().clone());
        assert_eq!(
            asked,
            &BTreeSet::from_iter(files.values().cloned()) - &answered,
            "day {day}"
        );
        answered.extend(asked);
        let gone = before.keys().filter(|name| !files.contains_key(*name));
        assert_eq!(summary.counts.dropped, gone.count() as u64, "day {day}");
        let again = bench.summary();
        assert_eq!(
            (
                again.new,
                again.bytes_read,
                again.counts.dropped,
                again.rounds.len()
            ),
            (0, 0, 0, 1),
            "day {day}"
        );
        assert_eq!(again.warnings, [""; 0]);
    }
}

#[test]
fn another_source_with_the_same_names_lengths_and_times_gets_its_own_answers() {
    let mut bench = Bench::new(&[("a.jpg", "one")]);
    bench.run("t.csv").unwrap();
    let time = fs::metadata(bench.path("source/a.jpg"))
        .unwrap()
        .modified()
        .unwrap();
    bench.source = "other";
    bench.put("a.jpg", b"two");
    fs::File::open(bench.path("other/a.jpg"))
        .unwrap()
        .set_modified(time)
        .unwrap();
    assert!(bench.run("t.csv").unwrap().1.contains("a.jpg,two"));
}

#[test]
fn dropped_rows_are_counted_each_time_that_their_files_go() {
    let bench = Bench::new(&[
        ("a.jpg", "a"),
        ("b.jpg", "one"),
        ("disk/c.jpg", "two"),
        ("disk/d.jpg", "six"),
    ]);
    bench.summary();
    bench.put("b.jpg", b"");
    for _ in 0..2 {
        bench.rename("source/disk", "away");
        let first = bench.summary().counts;
        assert_eq!((first.dropped, &*first.first_dropped[0]), (2, "disk/c.jpg"));
        assert_eq!(bench.summary().counts.dropped, 0);
        bench.rename("away", "source/disk");
        assert_eq!((bench.summary().counts.rows, bench.asked()), (4, 0));
    }
}

#[test]
fn a_proof_follows_moved_images_but_neither_copies_nor_other_limits() {
    let mut bench = Bench::numbered(5);
    bench.stage = cascade();
    bench.limits = Some(Digest::of(b"5"));
    let run = |bench: &Bench| (bench.summary().has_lost_rows, bench.asked());
    assert_eq!(run(&bench), (false, 10));
    for (from, to) in [("03.jpg", "x/03.jpg"), ("s.tar", "a.tar"), ("x", "y")] {
        bench.rename(&format!("source/{from}"), &format!("source/{to}"));
        assert_eq!(run(&bench), (false, 0), "{from}");
    }
    bench.rename("source", "moved");
    bench.source = "moved";
    assert_eq!(run(&bench), (false, 0));
    bench.put("of-student.jpg", b"six 3");
    bench.put("of-model.jpg", b"one 1");
    assert_eq!(run(&bench), (false, 1));
    fs::remove_file(bench.path("moved/00.jpg")).unwrap();
    assert_eq!(run(&bench), (true, 0));
    bench.limits = Some(Digest::of(b"1"));
    assert_eq!(run(&bench), (false, 3));
    bench.limits = None;
    bench.stage = Stage::Package;
    assert_eq!(run(&bench).1, 3);
    assert!(!bench.read("t.csv").contains("keep-2"));
}

#[test]
fn a_sample_is_uniform_over_sections_and_shards() {
    let mut bench = Bench::numbered(15);
    bench.limits = Some(Digest::of(b"5"));
    let run = bench.start("t.csv").unwrap();
    bench.draw(&run, 0, 0).unwrap();
    bench.answer(&run, 0, Portion::WHOLE, u64::MAX).unwrap();
    assert_eq!((count(&run, 1).unwrap().open_images, bench.asked()), (30, 0));
    let counted = run.counted(1).unwrap();
    let mut lists = BTreeMap::new();
    let mut times = BTreeMap::<String, u32>::new();
    for seed in 0..1000 {
        for unit in draw::sample(&counted.snapshot, 6, seed, 2) {
            let list = lists
                .entry(format!("{:?}", unit.list))
                .or_insert_with(|| unit.list.read(run.base()).unwrap());
            for wanted in unit.select(list) {
                *times.entry(format!("{wanted:?}")).or_default() += 1;
            }
        }
    }
    assert_eq!((times.len(), times.values().sum()), (30, 6000));
    // Four standard deviations.
    assert!(
        times.values().all(|count| count.abs_diff(200) <= 50),
        "{:?}",
        times.values()
    );
}

#[test]
fn a_brighter_image_raises_the_white_of_all() {
    let bench = Bench::new(&[("plain.jpg", "a")]);
    for (level, white, asked, again) in [
        (1000u16, 1023, 2, None),
        (200, 1023, 1, None),
        (4000, 4095, 4, Some(&2)),
    ] {
        let picture = image::ImageBuffer::from_pixel(2, 2, image::Luma([level]));
        picture.save(bench.path(&format!("source/{level}.png"))).unwrap();
        let summary = bench.summary();
        assert_eq!(
            (
                summary.white.unwrap().get(),
                bench.asked(),
                summary.corrections.get(&Correction::White)
            ),
            (white, asked, again)
        );
    }
}

#[test]
fn files_of_one_length_and_time_keep_their_answers_when_they_are_renumbered() {
    let bench = Bench::new(&[("0.jpg", "one"), ("1.jpg", "two"), ("2.jpg", "six")]);
    for number in 0..3 {
        fs::File::open(bench.path(&format!("source/{number}.jpg")))
            .unwrap()
            .set_modified(SystemTime::UNIX_EPOCH)
            .unwrap();
    }
    bench.summary();
    bench.rename("source/1.jpg", "source/0.jpg");
    bench.rename("source/2.jpg", "source/1.jpg");
    let (asked, table) = bench.run("t.csv").unwrap();
    assert!(
        asked == 0 && table.ends_with("0.jpg,two,1.0,model,\n1.jpg,six,1.0,model,\n"),
        "{table}"
    );
}

#[test]
fn no_image_of_a_renamed_folder_reaches_a_net() {
    for has_student in [false, true] {
        let mut random = Random::new(2, "folders");
        let mut bench = Bench::new(&[]);
        if has_student {
            bench.stage = cascade();
            bench.limits = Some(Digest::of(b"5"));
        }
        // The last two are free.
        let mut folders = ["b", "d/e", "f", "a", "z"];
        for number in 0..36 {
            let text = format!("{} {number}", WORDS[number % 5]);
            bench.put(&format!("{}/{number}.jpg", folders[number % 3]), text.as_bytes());
        }
        bench.summary();
        for day in 0..12 {
            let from = random.below(3) as usize;
            let to = 3 + random.below(2) as usize;
            bench.rename(&format!("source/{}", folders[from]), "away");
            // A run may fall between the two halves of a move.
            if day % 3 == 2 {
                assert_eq!((bench.summary().counts.rows, bench.asked()), (24, 0));
            }
            bench.rename("away", &format!("source/{}", folders[to]));
            folders.swap(from, to);
            let summary = bench.summary();
            assert_eq!(
                (
                    summary.counts.rows,
                    bench.asked(),
                    has_student && summary.has_lost_rows
                ),
                (36, 0, false),
                "day {day}, {has_student}"
            );
        }
    }
}
