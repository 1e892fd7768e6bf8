//! Interruptions, damage, and images that end their worker.

use super::*;

#[test]
fn a_stopped_round_shows_its_answers_and_goes_on_without_repeating_them() {
    for (stage, is_same_run) in [
        (Stage::Package, true),
        (Stage::Package, false),
        (reuse::cascade(), false),
    ] {
        let mut bench = Bench::numbered(20);
        bench.stage = stage;
        let calm = bench.run("calm.csv").unwrap().1;
        let mut run = bench.start("t.csv").unwrap();
        bench.draw(&run, 0, u64::MAX).unwrap();
        bench.answer(&run, 0, halves()[0], u64::MAX).unwrap();
        // The stop may come too late.
        let _ = bench.answer(&run, 0, halves()[1], 15);
        let saved = run.write_partial(None).unwrap().unwrap().1 as usize;
        let partial = bench.read("t.partial.csv");
        assert!(
            saved >= 15
                && partial.lines().count() == saved + 1
                && partial.lines().all(|row| calm.contains(row))
        );
        bench.asked.lock().unwrap().clear();
        if !is_same_run {
            run = bench.start("t.csv").unwrap();
        }
        let rounds = bench.finish(&run, 0).unwrap().rounds;
        assert_eq!(
            rounds.iter().map(|round| round.findings.answered).sum::<u64>(),
            40
        );
        assert_eq!((bench.asked(), bench.read("t.csv")), (40 - saved, calm));
        assert!(!bench.path("t.partial.csv").exists());
    }
}

#[test]
fn a_missing_disk_fails_the_task_and_a_missing_file_is_tried_again() {
    let bench = Bench::new(&[("a.jpg", "a"), ("b.jpg", "one"), ("c.jpg", "panic")]);
    let run = bench.start("t.csv").unwrap();
    bench.draw(&run, 0, u64::MAX).unwrap();
    bench.rename("source", "away");
    fs::create_dir(bench.path("source")).unwrap();
    assert!(
        bench
            .finish(&run, 0)
            .unwrap_err()
            .to_string()
            .contains("does not find its files")
    );
    bench.rename("away", "source");
    bench.rename("source/b.jpg", "b.jpg");
    assert_eq!(bench.finish(&run, 0).unwrap().counts.errors, 2);
    bench.rename("b.jpg", "source/b.jpg");
    assert_eq!(bench.summary().counts.errors, 1);
    assert!(
        bench
            .read("t.csv")
            .contains("b.jpg,one,1.0,model,\nc.jpg,,,,\"an internal error")
    );
}

#[test]
fn only_the_images_that_end_a_worker_get_its_error() {
    let bench = Bench::numbered(12);
    for name in ["03.jpg", "04.jpg"] {
        bench.put(name, b"crash");
    }
    bench.put(
        "z.tar",
        &tar_of(&[
            ("1.jpg", b"a".to_vec()),
            ("2.jpg", b"crash".to_vec()),
            ("3.jpg", b"a".to_vec()),
        ]),
    );
    let run = bench.start("t.csv").unwrap();
    bench.draw(&run, 0, u64::MAX).unwrap();

    /// Keeps the attempt's record as a sudden end would have left it.
    struct Sudden<'a>(&'a Run, std::cell::OnceCell<bytes::Bytes>);
    impl Watcher for Sudden<'_> {
        fn should_stop(&self) -> bool {
            self.1
                .get_or_init(|| self.0.base().get(&self.0.key("attempt-0-0")).unwrap());
            false
        }
        fn lap(&mut self) -> f64 {
            0.0
        }
        fn progress(&mut self, _: u64, _: u64, _: f64) {}
    }
    let outcome = (0..20).find_map(|_| {
        let mut watcher = Sudden(&run, Default::default());
        let outcome = run.answer(
            0,
            Portion::WHOLE,
            |_| Ok(vec![Box::new(Echo(&bench, None))]),
            &mut watcher,
        );
        run.base()
            .put(&run.key("attempt-0-0"), watcher.1.take().unwrap())
            .unwrap();
        outcome.ok()
    });
    assert_eq!(outcome, Some(Outcome::Answered { rows: 27, errors: 3 }));
    let errors = bench.finish(&run, 1).unwrap().counts.first_errors;
    assert_eq!(
        Vec::from_iter(errors.iter().map(|error| &*error.name)),
        ["03.jpg", "04.jpg", "z.tar/2.jpg"]
    );
    assert_eq!(count(&bench.start("t.csv").unwrap(), 0).unwrap().open_images, 3);
}

#[test]
fn damaged_bookkeeping_costs_no_answer_and_damaged_answers_cost_only_themselves() {
    let mut bench = Bench::numbered(8);
    let table = bench.run("t.csv").unwrap().1;
    let base = imgcalc_data::Base::open(bench.path(".t.csv.imgcalc").to_str().unwrap()).unwrap();
    let damages: [fn(&mut Vec<u8>); 2] = [
        |bytes| bytes.truncate(bytes.len() / 2),
        |bytes| bytes.iter_mut().skip(20).take(1).for_each(|byte| *byte ^= 1),
    ];
    for damage in damages {
        let spoil = |key: &str| {
            let mut bytes = base.get(key).unwrap().to_vec();
            damage(&mut bytes);
            base.put(key, bytes).unwrap();
        };
        base.list("")
            .unwrap()
            .iter()
            .filter(|(key, _)| !key.starts_with("answers"))
            .for_each(|(key, _)| spoil(key));
        bench.identity = Digest::of(b"other");
        assert!(
            bench
                .run("t.csv")
                .unwrap_err()
                .to_string()
                .contains("another model")
        );
        bench.identity = Digest::of(b"model");
        assert_eq!(bench.run("t.csv").unwrap(), (0, table.clone()));

        let (key, _) = row_file::list(&base).unwrap().remove(0);
        let lost = row_file::read(&base, &key)
            .unwrap()
            .unwrap()
            .iter()
            .filter(|row| row.kind.is_result())
            .count();
        spoil(&key);
        fs::remove_file(bench.path("t.csv")).unwrap();
        assert!(bench.summary().warnings[0].contains("damaged"));
        assert_eq!((bench.asked(), bench.read("t.csv")), (lost, table.clone()));
    }
}

#[test]
fn no_changed_byte_of_a_row_file_gives_other_rows() {
    let base = imgcalc_data::Base::open("memory://").unwrap();
    let rows = [row::Row {
        name: "é.jpg".into(),
        content: Some(row::Content::of(b"a")),
        offset: Some(0),
        levels: Some((0, 255)),
        correction: Some(Correction::White),
        stamp: u64::MAX,
        is_moved: true,
        ..row::Row::of_text(row::RowKind::Error, "why".into())
    }];
    let key = row_file::write(&base, "test", Digest::of(b""), None, &rows)
        .unwrap()
        .key;
    assert_eq!(row_file::read(&base, &key).unwrap().unwrap(), rows);
    let file = base.get(&key).unwrap();
    for position in (0..file.len()).step_by(7) {
        let mut bytes = file.to_vec();
        bytes[position] ^= 0x40;
        base.put(&key, bytes).unwrap();
        assert!(
            row_file::read(&base, &key)
                .unwrap()
                .is_none_or(|found| found == rows),
            "{position}"
        );
    }
}

#[test]
fn a_run_that_another_has_followed_writes_no_table() {
    let bench = Bench::new(&[("a.jpg", "one")]);
    let earlier = bench.start("t.csv").unwrap();
    bench.draw(&earlier, 0, u64::MAX).unwrap();
    bench.answer(&earlier, 0, Portion::WHOLE, u64::MAX).unwrap();
    let later = bench.start("t.csv").unwrap();
    assert!(
        bench
            .finish(&earlier, 1)
            .unwrap_err()
            .to_string()
            .contains("a later run")
    );
    assert!(!bench.path("t.csv").exists());
    assert_eq!(
        (bench.finish(&later, 0).unwrap().counts.rows, bench.asked()),
        (1, 0)
    );
}
