use super::*;
use crate::made_up::manifest;

#[test]
fn a_manifest_survives_a_round_trip_and_inconsistent_parts_are_rejected() {
    let manifest = manifest();
    assert_eq!(Manifest::from_bytes(&manifest.to_bytes()), Ok(manifest.clone()));
    let mut wrong = manifest.clone();
    wrong.splits.train = 80;
    assert!(Manifest::from_bytes(&wrong.to_bytes()).is_err());
    let mut wrong = manifest.clone();
    wrong.classes.push("bird".into());
    assert!(Manifest::from_bytes(&wrong.to_bytes()).is_err());
    let mut wrong = manifest;
    wrong.classes.resize(CLASSES_MAX + 1, String::new());
    let refused = Manifest::from_bytes(&wrong.to_bytes()).unwrap_err().to_string();
    assert!(refused.contains("at most 65535 class names"), "{refused}");
}

#[test]
fn labels_are_little_endian_and_name_a_class() {
    let manifest = manifest();
    assert_eq!(manifest.parse_labels(&[1, 0, 0, 0]), Ok(vec![1, 0]));
    let refused = manifest.parse_labels(&[1, 0, 0, 1]).unwrap_err();
    assert_eq!(refused, "image 1 has label 256, but there are 2 classes");
}

#[test]
fn a_note_names_a_few_examples() {
    let note = |count: u64| Note {
        what: "empty folders".into(),
        count,
        examples: (0..count.min(20)).map(|number| number.to_string()).collect(),
    };
    assert_eq!(note(2).to_string(), "empty folders: 0, 1");
    assert_eq!(note(50).to_string(), "empty folders: 50, such as 0, 1, 2");
}

#[test]
fn subsets_stay_within_their_splits() {
    let manifest = manifest();
    assert_eq!(
        manifest.subset(Splits {
            train: 5,
            validation: 9,
            test: 0
        }),
        [0..5, 8..10, 10..10]
    );
    let later = Subset {
        validation_from: 1,
        test_from: 7,
        ..Subset::first(0, 9, 1)
    };
    assert_eq!(manifest.subset(later), [0..0, 9..10, 11..11]);
    assert_eq!(manifest.row_group_images(2), 8..11);
    assert_eq!(manifest.cut(&(0..11)).collect::<Vec<_>>(), [0..4, 4..8, 8..11]);
    assert_eq!(manifest.cut(&(3..5)).collect::<Vec<_>>(), [3..4, 4..5]);
    assert_eq!(manifest.cut(&(4..4)).count(), 0);
}

#[test]
fn the_last_row_group_of_the_largest_dataset_does_not_overflow() {
    let mut manifest = manifest();
    manifest.splits.train = u32::MAX - 3;
    manifest.row_group = 65_536;
    assert_eq!(manifest.row_group_images(65_535), u32::MAX - 65_535..u32::MAX);
}

#[test]
fn names_that_could_leave_their_folder_are_rejected() {
    assert!(is_name("fashion-mnist") && is_name("v1.2_x"));
    for bad in ["", "..", "a/b", "-x", "ü", "a b"] {
        assert!(!is_name(bad), "{bad}");
    }
}
