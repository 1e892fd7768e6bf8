use super::*;
use crate::convert::tests::tar_of;
use crate::pass;
use crate::predict::row::Row;
use crate::predict::source::Source;
use crate::predict::stamper::Stamper;
use crate::predict::{Correction, View, choose_sibling, siblings};
use image::{ImageBuffer, ImageFormat, Luma};
use imgcalc_data::nets;
use imgcalc_shared::model::{ModelFacts, graph_digest};
use imgcalc_shared::package::Package;
use serde_json::{Value, json};

/// An ONNX file with only a producer's version and an operator set.
const FILE: &[u8] = b"\x1a\x011\x42\x01a";
const EXPORTED_AGAIN: &[u8] = b"\x1a\x012\x42\x01a";
const OTHER_FILE: &[u8] = b"\x1a\x011\x42\x01b";

/// A table `t.csv` as version 0.4 has left it, whose source was `/old`.
struct Bench {
    folder: tempfile::TempDir,
    base: Base,
    kind: &'static str,
}

impl Bench {
    fn new(kind: &'static str) -> Bench {
        let folder = tempfile::tempdir_in("/dev/shm")
            .or_else(|_| tempfile::tempdir())
            .unwrap();
        let base = Base::open(folder.path().join(".t.csv.imgcalc").to_str().unwrap()).unwrap();
        let bench = Bench { folder, base, kind };
        bench.put("b.jpg", b"b");
        bench.store("round.claim", json!(["/old", bench.usual().earlier.identity]));
        bench
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().unwrap().into()
    }

    fn put(&self, name: &str, bytes: &[u8]) {
        imgcalc_data::local_files::write(&self.folder.path().join("source").join(name), bytes).unwrap();
    }

    fn store(&self, key: &str, value: Value) {
        self.base.put(key, pass::seal(&value)).unwrap();
    }

    fn usual(&self) -> Request {
        self.request(FILE, 0.5, ["cat", "dog"])
    }

    /// Adds the model as the command does.
    fn request(&self, file: &'static [u8], threshold: f64, names: [&str; 2]) -> Request {
        let size = json!({"height": 64, "width": 64});
        let digest = Digest::of(file);
        let model = json!({
            "digest": digest, "kind": self.kind, "outputs": [], "size": size, "channels": 3,
            "resize": "letterbox:opencv", "bgr": false, "mean": [0, 0, 0], "std": [1, 1, 1], "threshold": threshold,
        });
        let facts = json!({"model": model, "names": names, "width": 2, "assumed": [], "origin": digest, "seconds": 1});
        let facts: ModelFacts = serde_json::from_value(facts).unwrap();
        keep_released_facts(&self.base).unwrap();
        nets::publish_model(&self.base, "model", &facts, file.into()).unwrap();
        let released = released_identity(&facts, false);
        let package: Package = serde_json::from_value(json!({
            "name": "", "format": "1x1-b8-k2-q20", "size": size, "channels": 3, "classes": names, "accuracy": 0, "images": 0,
            "dataset": released, "task": released, "model": model,
        }))
        .unwrap();
        Request {
            source: self.path("source"),
            out: self.path("t.csv"),
            nets: Nets::Model(package.clone().into()),
            package,
            identity: facts.model.identity(graph_digest(file)),
            decision: facts.model.decision_digest(),
            limits: None,
            white: None,
            columns: None,
            is_unlisted: false,
            labels: None,
            selection: None,
            extras: Default::default(),
            earlier: Earlier {
                identity: Some(released),
                ..Earlier::default()
            },
        }
    }

    /// A round of lessons with a unit for each name. The first `done` have a note with these cells.
    fn round(&self, number: u32, names: &[&str], done: usize, mut cells: Value) {
        cells["step"] = "model".into();
        let mut lists = Vec::new();
        let mut units = Vec::new();
        for (unit, name) in names.iter().enumerate() {
            lists.extend(pass::pack(&json!({"items": [{"name": name, "bytes": 1, "changed": 7}]})).unwrap());
            units.push((lists.len(), 1));
            if unit < done {
                let row = json!({"name": name, "bytes": 1, "changed": 7, "checksum": 9, "cells": cells});
                self.store(
                    &format!("round.{number}/predict/{unit}"),
                    json!({"rows": [row], "findings": {"answered": 1}}),
                );
            }
        }
        let lists = self
            .base
            .put(&format!("round.{number}.lists-0"), lists)
            .unwrap()
            .key;
        let stage = json!({"teach": {"format": "1x1-b8-k2-q20", "tries_flips": false}});
        let round = json!({"stage": stage, "limits": Digest::of(b"typed"), "listing": Digest::of(b""), "findings": {}});
        self.store(
            &format!("round.{number}.plan"),
            json!({"round": round, "lists": lists, "units": units}),
        );
    }

    fn hand_out(&self, number: u32, request: &Request) {
        self.store(
            &format!("round.{number}/request-0"),
            json!({"nets": request.nets, "root": "/old", "is_file": false}),
        );
    }

    /// Migrates twice, as if the first attempt had been killed.
    fn migrated(&self, request: &Request) -> (History, Vec<Row>) {
        check(&self.base, request).unwrap();
        let place = Place::of(&request.out).unwrap();
        let files = Files::new(
            Source::open(&request.source, &place).unwrap().root.clone(),
            false,
            Vec::new(),
        );
        let [_, history] = [(); 2].map(|()| migrate(&self.base, request, &place, &files).unwrap().unwrap());
        (history, rows_in(&self.base))
    }
}

fn rows_in(base: &Base) -> Vec<Row> {
    let files = row_file::list(base).unwrap();
    files
        .iter()
        .flat_map(|(key, _)| row_file::read(base, key).unwrap().unwrap())
        .collect()
}

fn dog() -> Value {
    json!({"class": "dog", "confidence": 0.75})
}

fn corrections(rows: &[Row]) -> Vec<Option<Correction>> {
    rows.iter().map(|row| row.correction).collect()
}

#[test]
fn answers_stay_with_another_export_threshold_and_names() {
    let bench = Bench::new("labels");
    bench.round(0, &["a.jpg"], 1, json!({"labels": [dog()]}));
    assert!(check(&bench.base, &bench.request(OTHER_FILE, 0.5, ["cat", "dog"])).is_err());
    let request = bench.request(EXPORTED_AGAIN, 0.6, ["Katze", "Hund"]);
    let (history, rows) = bench.migrated(&request);
    let cells = View::new(&request.package, false)
        .cells(&rows[0].payload)
        .unwrap();
    assert_eq!(cells["labels"], json!([{"class": "Hund", "confidence": 0.75}]));
    assert_eq!((rows.len(), rows[0].stamp), (1, Stamper::new("/old").released(7)));
    assert_eq!(history.rounds_for(request.decision).count(), 0);
    assert_eq!(history.rounds_for(bench.usual().decision).count(), 1);
}

#[test]
fn damaged_records_are_rebuilt_and_never_let_two_models_mix() {
    let bench = Bench::new("classifier");
    let other = bench.request(OTHER_FILE, 0.5, ["cat", "dog"]);
    let usual = bench.usual();
    bench.round(0, &["a.jpg"], 1, dog());
    bench.hand_out(0, &other);
    bench.round(1, &["b.jpg", "c.jpg"], 2, dog());
    bench.hand_out(1, &usual);
    for key in ["round.claim", "round.1.done"] {
        bench.base.put(key, "imgcalc-conv").unwrap();
    }
    assert!(check(&bench.base, &other).is_err());
    let (history, rows) = bench.migrated(&usual);
    assert_eq!(corrections(&rows), [Some(Correction::OtherModel), None, None]);
    let rounds = history
        .rounds
        .iter()
        .map(|ended| (ended.id, ended.round.findings.answered));
    assert_eq!(Vec::from_iter(rounds), [(rows[1].round, 2)]);
    assert_eq!(history.source, "/old");
}

#[test]
fn an_unfinished_sample_goes_on_with_a_moved_source_and_other_spellings() {
    let bench = Bench::new("classifier");
    bench.round(0, &["a.jpg", "b.jpg"], 1, dog());
    let mut request = bench.usual();
    request.limits = Some(Digest::of(b"meant"));
    request.earlier.limits = vec![Digest::of(b"typed")];
    let pending = bench.migrated(&request).0.pending.unwrap();
    let round = pending.round.unwrap();
    assert_eq!((round.limits, round.findings.answered), (request.limits, 1));
    assert_eq!(pending.source, request.source);
    let wanted = Vec::from_iter(
        pending
            .units
            .iter()
            .flat_map(|unit| unit.list.read(&bench.base).unwrap()),
    );
    assert!(matches!(&wanted[..], [Wanted::Image(item, None)] if item.name == "b.jpg"));
    bench.base.delete("round.0.lists-0").unwrap();
    let (history, rows) = bench.migrated(&request);
    assert!(history.pending.is_none() && history.rounds.is_empty() && rows.len() == 1);
}

#[test]
fn rows_of_16_bit_images_get_the_white_that_they_had() {
    let grey = |level: u16| {
        let mut file = std::io::Cursor::new(Vec::new());
        ImageBuffer::from_pixel(2, 2, Luma([level]))
            .write_to(&mut file, ImageFormat::Png)
            .unwrap();
        file.into_inner()
    };
    let bench = Bench::new("classifier");
    bench.put("a.tar", &tar_of(&[("1.png", grey(4000))]));
    bench.put("c.png", &grey(4200));
    bench.round(0, &["a.tar/1.png", "b.jpg", "c.png", "moved.png"], 4, dog());
    let (_, rows) = bench.migrated(&bench.usual());
    assert_eq!(
        Vec::from_iter(rows.iter().map(|row| row.levels)),
        [Some((4000, 4095)), None, Some((4200, 65535)), None]
    );
    assert_eq!(corrections(&rows), [None, None, None, Some(Correction::White)]);
}

#[test]
fn a_correction_concerns_only_its_rows() {
    let object = json!({"right": 0.5, "bottom": 0.5});
    let crowd =
        |count: usize, width: u32| json!({"objects": vec![&object; count], "width": width, "height": 64});
    for (cells, expected) in [
        (json!({"confidence": null}), Some(Correction::NotFinite)),
        (json!({"values": [1, null]}), Some(Correction::NotFinite)),
        (json!({"class": "null", "objects": [], "width": null}), None),
        (crowd(300, 64), Some(Correction::ObjectLimit)),
        (crowd(299, 64), None),
        (crowd(299, 80), Some(Correction::ObjectLimit)),
        (
            json!({"objects": [{"right": 0.01, "bottom": 0.01}], "width": 64}),
            Some(Correction::BoxUnit),
        ),
        (json!({"objects": [{"mask": [1]}]}), Some(Correction::CoarseMasks)),
    ] {
        let bench = Bench::new("yolo-nms");
        bench.round(0, &["a.jpg"], 1, cells.clone());
        let (_, rows) = bench.migrated(&Request {
            out: bench.path("t.json"),
            ..bench.usual()
        });
        assert_eq!(corrections(&rows), [expected], "{cells}");
    }
}

#[test]
fn a_corrected_model_takes_over_the_table_without_its_rows_and_rounds() {
    for was_replaced in [false, true] {
        let bench = Bench::new("classifier");
        bench.round(0, &["a.jpg"], 1, dog());
        let mut request = bench.request(OTHER_FILE, 0.5, ["cat", "dog"]);
        request.earlier.is_corrected = true;
        if was_replaced {
            let replacement =
                json!({"identity": request.earlier.identity, "first_round": 1, "correction": "prompts"});
            bench.store("settings", json!({ "replacement": replacement }));
            assert!(check(&bench.base, &bench.usual()).is_err());
        }
        let (history, rows) = bench.migrated(&request);
        assert!(history.rounds.is_empty());
        assert_eq!(corrections(&rows), [Some(Correction::Prompts)]);
    }
}

#[test]
fn settings_that_were_ignored_replace_the_rows_of_the_same_file_only() {
    let bench = Bench::new("classifier");
    bench.round(0, &["a.jpg"], 1, dog());
    let mut request = bench.usual();
    request.package.model.as_mut().unwrap().bgr = true;
    request.nets = Nets::Model(request.package.clone().into());
    request.identity = Digest::of(b"with settings");
    request.earlier.identity = Some(request.identity);
    request.earlier.is_corrected = true;
    request.earlier.bare_file = Some(Digest::of(OTHER_FILE));
    assert!(check(&bench.base, &request).is_err());
    request.earlier.bare_file = Some(Digest::of(FILE));
    let (_, rows) = bench.migrated(&request);
    assert_eq!(corrections(&rows), [Some(Correction::Settings)]);
}

#[test]
fn a_new_table_takes_over_a_related_table_beside_it() {
    let bench = Bench::new("classifier");
    bench.round(0, &["a.jpg"], 1, dog());
    bench.base.put("students/0", "student").unwrap();
    let adopts = |out: &str, request: Request| {
        let request = Request {
            out: bench.path(out),
            ..request
        };
        let base = Place::of(&request.out).unwrap().open().unwrap();
        let is_chosen = choose_sibling(&base, &request).unwrap().is_some();
        assert_eq!(siblings::adopt(&base, &request).unwrap() > 0, is_chosen);
        assert_eq!(rows_in(&base).len(), usize::from(is_chosen));
        assert_eq!(base.exists("students/0"), Ok(is_chosen));
        assert_eq!(History::load(&base).unwrap().is_some(), is_chosen);
        is_chosen
    };
    let usual = bench.usual();
    let same_source = Request {
        source: "/old".into(),
        ..usual.clone()
    };
    assert!(!adopts("t.jsonl", bench.request(OTHER_FILE, 0.5, ["cat", "dog"])));
    assert!(!adopts("u.csv", usual.clone()));
    assert!(adopts("t", usual.clone()));
    std::fs::remove_dir_all(bench.path(".t.csv.imgcalc")).unwrap();
    assert!(adopts("t.parquet", usual));
    assert!(!adopts(
        "v.csv",
        Request {
            limits: Some(Digest::of(b"")),
            ..same_source.clone()
        }
    ));
    assert!(adopts("w.csv", same_source));
}
