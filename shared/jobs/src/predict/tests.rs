//! Whole runs, with a lane for which each file holds its own answer.

mod coco;
mod faults;
mod names;
mod pool;
mod reuse;
mod selection;
mod vectors;

use super::*;
use crate::convert::tests::tar_of;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::package::Package;
use imgcalc_shared::predict::{Findings, Stage};
use imgcalc_shared::task::{
    JobRun, Portion, PredictionOutcome as Outcome, PredictionStep as Step, RoundChoice, TableCount,
};
use serde_json::json;
use std::fs;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::{Duration, SystemTime};

/// A file's class is its first word. In a cascade, the student answers `six`.
const WORDS: [&str; 7] = ["a", "one", "two", "six", "ten", "=cmd", "-1"];

struct Bench {
    folder: tempfile::TempDir,
    source: &'static str,
    identity: Digest,
    limits: Option<Digest>,
    stage: Stage,
    /// The text of `--files`, the patterns of `--exclude`, and `--limit`.
    choice: (Option<&'static str>, &'static [&'static str], Option<usize>),
    runs: AtomicU64,
    /// The files that a lane has got in the latest run.
    asked: Mutex<Vec<String>>,
}

struct Echo<'a>(&'a Bench, Option<std::num::NonZeroU16>);

/// Stops a task once it has this many rows.
struct StopAt(u64, bool);

fn package() -> Package {
    let digest = Digest::of(b"");
    let size = json!({"height": 8, "width": 8});
    serde_json::from_value(json!({
        "name": "", "format": "1x1-b8-k2-q20", "size": size, "channels": 1, "classes": WORDS, "accuracy": 0, "images": 0, "dataset": digest, "task": digest,
    }))
    .unwrap()
}

impl Lane for Echo<'_> {
    fn image_seconds(&self) -> f64 {
        2.0
    }

    fn answer(
        &mut self,
        images: &mut [Loaded],
        _: bool,
        _: Fetch<'_>,
    ) -> anyhow::Result<(Vec<Option<Reply>>, Findings)> {
        let fit = imgcalc_shared::fit::Fit::Stretch.with_white(self.1);
        let mut replies = Vec::new();
        for image in images {
            let file = image.file.clone().unwrap().unwrap();
            let text = String::from_utf8_lossy(&file);
            self.0.asked.lock().unwrap().push(text.to_string());
            assert_ne!(text, "panic");
            anyhow::ensure!(text != "crash", "crashed");
            let class = WORDS.iter().position(|word| text.split(' ').next() == Some(word));
            let is_by_student = text.starts_with("six") && matches!(self.0.stage, Stage::Cascade(_));
            let step = if is_by_student { "keep-2" } else { "model" };
            let decoded = imgcalc_data::image_file::decode_fitted(&file, None, fit, None).ok();
            replies.push(Some(Reply {
                answer: Ok(KeptAnswer {
                    json: format!(
                        r#"[{{"step":"{step}"}},{{"classes":[[{},1.0]]}}]"#,
                        class.unwrap_or(0)
                    ),
                    values: Vec::new(),
                }),
                is_by_student,
                is_passing: false,
                levels: decoded
                    .and_then(|decoded| decoded.levels(fit))
                    .map(|levels| (levels.brightest, levels.white)),
            }));
        }
        let answered = replies.len() as u64;
        Ok((
            replies,
            Findings {
                answered,
                ..Findings::default()
            },
        ))
    }
}

impl Watcher for StopAt {
    fn should_stop(&self) -> bool {
        self.1
    }

    fn lap(&mut self) -> f64 {
        0.0
    }

    fn progress(&mut self, rows: u64, _: u64, _: f64) {
        self.1 = rows >= self.0;
    }
}

fn halves() -> [Portion; 2] {
    ["0/2", "1/2"].map(|half| half.parse().unwrap())
}

/// Does a step twice, as if the first outcome had been lost.
fn step(run: &Run, step: Step) -> anyhow::Result<Outcome> {
    let outcome = run.step(&step, &())?;
    assert_eq!(run.step(&step, &())?, outcome);
    Ok(outcome)
}

fn count(run: &Run, turn: u32) -> anyhow::Result<TableCount> {
    step(run, Step::Collect { turn })?;
    for portion in halves() {
        step(
            run,
            Step::Check {
                turn,
                trust: Default::default(),
                portion,
            },
        )?;
    }
    match step(
        run,
        Step::Count {
            turn,
            trust: Default::default(),
        },
    )? {
        Outcome::Counted(count) => Ok(count),
        other => panic!("{other:?}"),
    }
}

impl Bench {
    fn new(files: &[(&str, &str)]) -> Bench {
        let bench = Bench {
            // Every step syncs its files, which takes a disk far longer than the tests.
            folder: tempfile::tempdir_in("/dev/shm")
                .or_else(|_| tempfile::tempdir())
                .unwrap(),
            source: "source",
            identity: Digest::of(b"model"),
            limits: None,
            stage: Stage::Package,
            choice: (None, &[], None),
            runs: AtomicU64::new(1),
            asked: Mutex::default(),
        };
        files
            .iter()
            .for_each(|(name, text)| bench.put(name, text.as_bytes()));
        bench
    }

    /// With this many different loose files, and a shard of as many.
    fn numbered(count: usize) -> Bench {
        let bench = Bench::new(&[]);
        let file = |number: usize| format!("{} {number}", WORDS[number % 5]).into_bytes();
        let names = Vec::from_iter((0..count).map(|number| format!("{number:02}.jpg")));
        names
            .iter()
            .zip(0..)
            .for_each(|(name, number)| bench.put(name, &file(number)));
        bench.put(
            "s.tar",
            &tar_of(&Vec::from_iter(
                names.iter().rev().map(String::as_str).zip((count..).map(file)),
            )),
        );
        bench
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().canonicalize().unwrap().join(name)
    }

    /// Each file gets a time of its own, however coarse the clock is.
    fn put(&self, name: &str, bytes: &[u8]) {
        let path = self.path(self.source).join(name);
        imgcalc_data::local_files::write(&path, bytes).unwrap();
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(self.runs.fetch_add(1, SeqCst));
        fs::File::open(path).unwrap().set_modified(time).unwrap();
    }

    fn rename(&self, from: &str, to: &str) {
        fs::create_dir_all(self.path(to).parent().unwrap()).unwrap();
        fs::rename(self.path(from), self.path(to)).unwrap();
    }

    fn selection(&self, place: &Place) -> anyhow::Result<Selection> {
        let (list, excluded, limit) = self.choice;
        let mut source = Source::open(self.path(self.source).to_str().unwrap(), place)?;
        let file = self.path("list.txt");
        fs::write(&file, list.unwrap_or_default())?;
        let excluded = Vec::from_iter(excluded.iter().map(|pattern| pattern.to_string()));
        let selection = Selection::new(&source, self.source, list.map(|_| &*file), &excluded)?;
        match limit {
            Some(limit) => selection.sample(&mut source, limit, &()),
            None => Ok(selection),
        }
    }

    /// A run that has listed the source.
    fn start(&self, out: &str) -> anyhow::Result<Run> {
        let place = Place::of(self.path(out).to_str().unwrap())?;
        let base = place.open()?;
        let request = Request {
            source: self.path(self.source).to_str().unwrap().into(),
            out: place.to_text(),
            nets: Nets::Model(package().into()),
            package: package(),
            identity: self.identity,
            decision: Digest::of(b""),
            limits: self.limits,
            white: None,
            columns: None,
            is_unlisted: false,
            labels: None,
            selection: self.selection(&place)?.store(&base)?,
            extras: Extras::default(),
            earlier: Earlier::default(),
        };
        let run = Run::open(&JobRun {
            base: base.url().into(),
            request: request.store(&base)?,
            number: self.runs.fetch_add(1, SeqCst).try_into()?,
        })?;
        self.asked.lock().unwrap().clear();
        step(&run, Step::Open)?;
        for portion in halves() {
            step(&run, Step::List { portion })?;
        }
        Ok(run)
    }

    fn draw(&self, run: &Run, turn: u32, images: u64) -> anyhow::Result<Outcome> {
        let round = if count(run, turn)?.has_required_round {
            RoundChoice::Required
        } else {
            RoundChoice::Planned {
                stage: self.stage.clone(),
                images,
                seed: run.number(),
                image_seconds: 1.0,
                values: None,
                setup_seconds: 0.0,
            }
        };
        step(
            run,
            Step::Draw {
                turn,
                round: round.into(),
            },
        )
    }

    fn answer(&self, run: &Run, turn: u32, portion: Portion, rows_max: u64) -> anyhow::Result<Outcome> {
        let lanes = |facts: &RoundFacts| {
            Ok(Vec::from([(); 2].map(|()| {
                Box::new(Echo(self, facts.white)) as Box<dyn Lane + '_>
            })))
        };
        run.answer(turn, portion, lanes, &mut StopAt(rows_max, false))
    }

    fn finish(&self, run: &Run, first_turn: u32) -> anyhow::Result<TableSummary> {
        for turn in first_turn..6 {
            if !count(run, turn)?.is_complete() {
                self.draw(run, turn, u64::MAX)?;
                for portion in halves() {
                    self.answer(run, turn, portion, u64::MAX)?;
                }
            } else if step(
                run,
                Step::Write {
                    turn,
                    portion: Portion::WHOLE,
                },
            )? == Outcome::Done
                && let Outcome::Published { summary, .. } = step(run, Step::Publish { turn })?
            {
                return TableSummary::load(run.base(), &summary);
            }
        }
        panic!("the run does not end")
    }

    fn summary(&self) -> TableSummary {
        self.finish(&self.start("t.csv").unwrap(), 0).unwrap()
    }

    fn asked(&self) -> usize {
        self.asked.lock().unwrap().len()
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    /// Returns the number of files that a lane has got, and the table.
    fn run(&self, out: &str) -> anyhow::Result<(usize, String)> {
        self.finish(&self.start(out)?, 0)?;
        Ok((self.asked(), self.read(out)))
    }
}

#[test]
fn a_value_may_be_larger_than_one_request() {
    let limits = imgcalc_data::Limits {
        request_bytes_max: 500,
        ..Default::default()
    };
    let base = imgcalc_data::Base::open_with("memory://", &[], limits).unwrap();
    for first in [0, 1] {
        crate::pass::store(&base, "plan", &(first..1000).collect::<Vec<u32>>()).unwrap();
        assert_eq!(crate::pass::read::<Vec<u32>>(&base, "plan").unwrap().len(), 1000);
    }
}
