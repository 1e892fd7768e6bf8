//! Groups that nobody has named, and what a dataset lacks of its source.

use crate::data_near_duplicates::{draw, import, says, scenes_of_splits};
use crate::data_support::sources::options;
use crate::data_support::write;
use imgcalc_data::{Base, dataset};
use std::collections::BTreeSet;
use std::path::Path;

const IMAGES: u64 = 80;
const OF_PATIENT: u64 = 4;

fn table(folder: &Path, headings: &str, cells: impl Fn(u64) -> String) {
    draw(folder, 0..IMAGES, 0..1);
    let rows = String::from_iter((0..IMAGES).map(|image| format!("{image}-0.png,{}\n", cells(image))));
    write(
        &folder.join("all.csv"),
        format!("file,{headings}\n{rows}").as_bytes(),
    );
}

/// The splits of `find`.
fn splits(folder: &Path, words: &str) -> [BTreeSet<u64>; 3] {
    let base = Base::open("memory://").unwrap();
    let mut options = options(folder, words);
    options.sample = Some(1000);
    scenes_of_splits(&base, &import(&base, &options))
}

fn shares_a_patient([train, validation, test]: &[BTreeSet<u64>; 3]) -> bool {
    assert!(!train.is_empty() && !validation.is_empty());
    validation
        .union(test)
        .any(|held| train.iter().any(|image| image / OF_PATIENT == held / OF_PATIENT))
}

#[test]
fn the_largest_groups_of_a_table_stay_whole_unless_that_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    table(folder.path(), "label,lesion_id,Patient ID,group", |image| {
        format!(
            "c{},{},{},g{}",
            image % 2,
            image / 2,
            image / OF_PATIENT,
            image % 2
        )
    });
    assert!(!shares_a_patient(&splits(folder.path(), "")));
    assert!(shares_a_patient(&splits(folder.path(), "group-column=none")));
    table(folder.path(), "label,PATIENTID", |image| {
        format!("c{},{}", image % 2, image / OF_PATIENT)
    });
    assert!(!shares_a_patient(&splits(folder.path(), "")));
}

#[test]
fn the_test_leaves_out_a_patient_whom_the_source_also_trains_on() {
    let folder = tempfile::tempdir().unwrap();
    let split = |image| if image < 62 { "train" } else { "test" };
    table(folder.path(), "label,patient,split", |image| {
        format!("c{},{},{}", image % 2, image / OF_PATIENT, split(image))
    });
    assert_eq!(splits(folder.path(), "")[2], BTreeSet::from_iter(64..IMAGES));
}

#[test]
fn paths_show_groups_unless_those_are_the_classes() {
    let folder = tempfile::tempdir().unwrap();
    for patient in 0..IMAGES / OF_PATIENT {
        let images = OF_PATIENT * patient..OF_PATIENT * (patient + 1);
        draw(
            &folder
                .path()
                .join(format!("scans/c{}/Patient{patient}", patient % 2)),
            images.clone(),
            0..1,
        );
        draw(
            &folder.path().join(format!("faces/subject{patient}")),
            images,
            0..1,
        );
    }
    assert!(!shares_a_patient(&splits(
        &folder.path().join("scans"),
        "class-level=1"
    )));
    assert!(shares_a_patient(&splits(&folder.path().join("faces"), "")));
}

#[test]
fn no_other_column_stands_in_for_empty_labels() {
    let folder = tempfile::tempdir().unwrap();
    table(folder.path(), "label,patient", |image| format!(",P{}", image % 4));
    let refusal = imgcalc_data::import(
        &Base::open("memory://").unwrap(),
        &options(folder.path(), ""),
        &(),
    )
    .unwrap_err();
    assert!(
        format!("{refusal:#}").contains("`label` in all.csv is empty"),
        "{refusal:#}"
    );
}

#[test]
fn na_is_a_class_only_among_abbreviations() {
    for (names, classes) in [
        (["EU", "NA", "SA"], 3),
        (["cat", "NA", "dog"], 2),
        (["A", "NA", "B"], 2),
    ] {
        let folder = tempfile::tempdir().unwrap();
        table(folder.path(), "label", |image| names[image as usize % 3].into());
        let manifest = import(&Base::open("memory://").unwrap(), &options(folder.path(), ""));
        assert_eq!(manifest.classes.len(), classes, "{names:?}");
    }
}

#[test]
fn a_verification_counts_the_images_beyond_a_limit() {
    let folder = tempfile::tempdir().unwrap();
    table(folder.path(), "label", |image| format!("c{}", image % 2));
    write(&folder.path().join("7-0.png"), b"damaged");
    for limit in [Some(30), None] {
        let base = Base::open("memory://").unwrap();
        let mut options = options(folder.path(), "");
        options.limit = limit;
        let manifest = import(&base, &options);
        let found = imgcalc_data::verify::verify(&base, &manifest.name, &()).unwrap();
        assert_eq!(found.images + found.skipped + found.not_imported, IMAGES);
        assert_eq!(
            says(
                &dataset::load_by_name(&base, &manifest.name).unwrap(),
                "not in the dataset"
            ),
            limit.is_some()
        );
    }
}

#[test]
fn a_sample_of_a_large_shard_that_is_sorted_by_class_has_every_class() {
    let folder = tempfile::tempdir().unwrap();
    let mut tar = tar::Builder::new(std::fs::File::create(folder.path().join("train-0.tar")).unwrap());
    for number in 0..150 {
        let file = crate::data_support::sources::image(&number.to_string());
        let mut header = tar::Header::new_gnu();
        header.set_size(file.len() as u64);
        tar.append_data(&mut header, format!("c{}/{number}.png", number / 50), &file[..])
            .unwrap();
    }
    // A hole, which takes no space.
    let mut header = tar::Header::new_gnu();
    header.set_size(1 << 30);
    tar.append_data(&mut header, "large.dat", std::io::empty())
        .unwrap();
    let file = tar.into_inner().unwrap();
    file.set_len(file.metadata().unwrap().len() + (1 << 30)).unwrap();
    let mut options = options(folder.path(), "");
    options.sample = Some(90);
    let manifest = import(&Base::open("memory://").unwrap(), &options);
    assert_eq!(manifest.classes, ["c0", "c1", "c2"]);
}
