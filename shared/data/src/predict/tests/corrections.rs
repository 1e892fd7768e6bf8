use super::*;
use image::{ImageBuffer, ImageFormat, Luma};

/// Leaves a round as version 0.4 does: without settings, versions and levels.
fn answer_as_version_0(bench: &Bench, out: &str, package: Package) -> Table {
    let mut table = bench.open_with(out, method(package, b"model")).unwrap();
    begin(&mut table);
    table.base().delete("settings").unwrap();
    echo(&table);
    table
}

fn grey(level: u16) -> Vec<u8> {
    let mut file = std::io::Cursor::new(Vec::new());
    ImageBuffer::from_pixel(2, 2, Luma([level]))
        .write_to(&mut file, ImageFormat::Png)
        .unwrap();
    file.into_inner()
}

/// The white, the pixel that each image has become, and the number of rows that were answered again.
fn run_with_white(bench: &Bench, white: u16) -> (u16, String, u64) {
    let method = Method {
        white: NonZeroU16::new(white),
        ..method(package(), b"model")
    };
    let mut table = bench.open_with("t.csv", method).unwrap();
    complete(&mut table);
    table.write(None, &()).unwrap();
    let pixels: Vec<String> = table
        .sorted()
        .map(|cells| cells.unwrap()["class"].to_string())
        .collect();
    (
        table.white().unwrap().get(),
        pixels.join(" "),
        table.corrections().into_values().sum(),
    )
}

#[test]
fn the_white_rises_with_the_brightest_image_until_it_is_set() {
    let bench = Bench::new(&[]);
    bench.put("a.tar", &tar_of(&[("1.png", grey(1000)), ("2.png", grey(4000))]));
    assert_eq!(run_with_white(&bench, 0), (4095, "62 249".into(), 0));
    bench.put("b.tar", &tar_of(&[("1.png", grey(4200))]));
    assert_eq!(run_with_white(&bench, 0), (65535, "4 16 16".into(), 2));
    assert_eq!(run_with_white(&bench, 0).2, 0);
    assert_eq!(run_with_white(&bench, 5100), (5100, "50 200 210".into(), 3));
    bench.put("c.png", &grey(9000));
    assert_eq!(run_with_white(&bench, 0), (5100, "50 200 210 255".into(), 0));
}

#[test]
fn only_earlier_rows_with_another_white_are_answered_again() {
    let bench = Bench::new(&[("c.png", r#"{"class": 7}"#)]);
    bench.put("a.tar", &tar_of(&[("1.png", grey(4000))]));
    bench.put("b.png", &grey(4200));
    answer_as_version_0(&bench, "t.csv", package());
    assert_eq!(run_with_white(&bench, 0), (65535, "16 16 7".into(), 1));
    assert_eq!(run_with_white(&bench, 0).2, 0);
}

#[test]
fn a_correction_concerns_only_its_rows_and_only_once() {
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
        let bench = Bench::new(&[("a.jpg", &cells.to_string()), ("b.jpg", "{}")]);
        // To the run that has begun the round, its workers are outdated.
        let ended = answer_as_version_0(&bench, "t.json", detector()).finish(&());
        assert_eq!(ended.is_err(), expected.is_some(), "{cells}");
        for expected in [expected, None] {
            let mut table = bench.open_with("t.json", method(detector(), b"model")).unwrap();
            complete(&mut table);
            assert_eq!(
                table.corrections(),
                expected.map(|correction| (correction, 1)).into_iter().collect()
            );
            assert_eq!(table.fresh_rows(), u64::from(expected.is_some()));
        }
    }
}

#[test]
fn a_corrected_model_takes_over_the_table_without_its_rows_and_rounds() {
    for has_ended in [false, true] {
        let bench = Bench::new(&[("a.jpg", "{}"), ("b.jpg", "{}")]);
        let mut earlier = answer_as_version_0(&bench, "t.csv", package());
        if has_ended {
            earlier.finish(&()).unwrap();
        }
        assert!(Table::is_of_earlier_version(earlier.base()).unwrap());
        let open = |identity: &[u8], uncorrected: &[u8]| {
            let uncorrected = Some((Digest::of(uncorrected), Correction::Prompts));
            bench.open_with(
                "t.csv",
                Method {
                    uncorrected,
                    ..method(package(), identity)
                },
            )
        };
        assert!(open(b"corrected", b"other").is_err());
        let mut table = open(b"corrected", b"model").unwrap();
        assert!(table.rounds().is_empty());
        complete(&mut table);
        assert_eq!(table.corrections(), [(Correction::Prompts, 2)].into());
        assert_eq!(open(b"corrected", b"model").unwrap().open_files(), 0);
        assert!(open(b"model", b"model").is_err() && open(b"other", b"model").is_err());
    }
}
