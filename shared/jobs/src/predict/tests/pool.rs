use super::*;
use imgcalc_shared::predict::{FittedHead, FrozenNet};

/// Adds all its images to the pool of its round.
struct Seer<'a>(&'a Run, u64);

impl Lane for Seer<'_> {
    fn image_seconds(&self) -> f64 {
        1.0
    }

    fn answer(
        &mut self,
        images: &mut [Loaded],
        _: bool,
        _: Fetch<'_>,
    ) -> anyhow::Result<(Vec<Option<Reply>>, Findings)> {
        // As if an attempt had been repeated with other batches.
        Pool::add(self.0.base(), self.1, images.iter().take(1))?;
        Pool::add(self.0.base(), self.1, images.iter())?;
        Ok((vec![None; images.len()], Findings::default()))
    }
}

fn frozen() -> FrozenNet {
    FrozenNet(Digest::of(b"frozen"))
}

#[test]
fn the_model_gets_the_first_images_of_a_ranking_and_they_leave_the_pool_as_examples() {
    let mut bench = Bench::numbered(20);
    bench.limits = Some(Digest::of(b"limits"));
    bench.stage = Stage::See(frozen());
    let run = bench.start("t.csv").unwrap();
    // The census of the shard comes first.
    bench.draw(&run, 0, 30).unwrap();
    bench.answer(&run, 0, Portion::WHOLE, u64::MAX).unwrap();
    bench.draw(&run, 1, 30).unwrap();
    let lanes = |facts: &RoundFacts| Ok(vec![Box::new(Seer(&run, facts.id)) as Box<dyn Lane>]);
    run.answer(1, Portion::WHOLE, lanes, &mut StopAt(u64::MAX, false))
        .unwrap();
    let pool = run.pool(1).unwrap().unwrap();
    assert_eq!((pool.open.len(), pool.answers.len()), (30, 0));

    let ranked = Vec::from_iter(pool.open.iter().rev().step_by(3));
    let ranking = Pool::store_ranking(run.base(), &ranked).unwrap();
    let head = Some(FittedHead {
        head: ranking.clone(),
        ranking,
        examples: 0,
        pool: 30,
        confidences: Vec::new(),
        elapsed: 0.0,
    });
    run.note_course(1, 0, Findings::default()).unwrap();
    assert!(run.pool(1).unwrap().is_none());
    bench.stage = Stage::Ask {
        frozen: frozen(),
        head,
    };
    bench.draw(&run, 2, 8).unwrap();
    bench.answer(&run, 2, Portion::WHOLE, u64::MAX).unwrap();
    let after = run.pool(2).unwrap().unwrap();
    let mut first = Vec::from_iter(ranked[..8].iter().map(|image| image.checksum));
    first.sort_unstable();
    assert_eq!(Vec::from_iter(after.answers.into_keys()), first);
    assert!(after.open.len() == 22 && after.open.iter().all(|image| !first.contains(&image.checksum)));

    bench.stage = Stage::Package;
    assert_eq!(bench.finish(&run, 3).unwrap().counts.rows, 40);
    assert_eq!(bench.asked(), 40);
    assert_eq!(run.base().list("pools").unwrap(), []);
}

#[test]
fn a_table_of_another_model_takes_over_the_features_of_the_same_source() {
    let mut bench = Bench::numbered(2);
    let first = bench.start("first.csv").unwrap();
    bench.finish(&first, 0).unwrap();
    Features::new(first.base(), frozen(), None)
        .keep(&[(7, &[0.5])])
        .unwrap();
    bench.identity = Digest::of(b"another model");
    for (source, out, expected) in [
        ("source", "second.csv", Some(vec![0.5])),
        ("other", "third.csv", None),
    ] {
        bench.source = source;
        bench.put("new.jpg", b"one");
        let run = bench.start(out).unwrap();
        adopt_features(run.base(), run.request()).unwrap();
        let features = Features::new(run.base(), frozen(), None);
        features.refresh().unwrap();
        assert_eq!(features.get(7), expected);
    }
}
