use super::*;
use std::sync::LazyLock;
use tempfile::NamedTempFile;

static NAMES: LazyLock<[String; 5]> =
    LazyLock::new(|| ["cat", "dog, hound", "crane", "crane", "007"].map(String::from));

fn classes() -> Classes<'static> {
    Classes {
        names: &NAMES[..],
        count: 5,
        allows_several: false,
        abstains: false,
    }
}

fn images() -> Images {
    Images::new(
        ["a.png", "x/é.png", "=1.png", "0012", "猫.png"]
            .map(String::from)
            .into(),
    )
}

fn saved(bytes: impl AsRef<[u8]>) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    file
}

fn filled(path: &Path) -> Vec<(u32, ModelAnswer)> {
    labels(path, &images(), &classes()).unwrap()
}

#[test]
fn a_new_table_keeps_names_as_text_and_hides_whose_answer_is_whose() {
    let folder = tempfile::tempdir().unwrap();
    let path = path(folder.path(), "pets");
    assert!(filled(&path).is_empty());
    let disputed = [(2, vec![vec![1], vec![0]]), (3, vec![vec![0], vec![1]])];
    add_disputed(&path, &images(), &classes(), &disputed).unwrap();
    let text = std::fs::read_to_string(&path).unwrap();
    assert_eq!(
        text,
        "file,label,hint\n./0012,,\"perhaps cat or dog, hound\"\n./=1.png,,\"perhaps cat or dog, hound\"\n"
    );
    assert_eq!(
        filled(saved(text.replace(",,", ",dog,")).path()),
        [(2, vec![1]), (3, vec![1])]
    );
}

#[test]
fn rows_are_added_to_a_table_as_a_spreadsheet_saved_it() {
    let text = "My labels\r\n\r\nLabel;File;Why\r\n Hound ;x\\é.png;\"two\r\nlines\"\r\n;;\r\ncat;gone.png;\r\n;a.png;";
    let wide = |text: &str| {
        Vec::from_iter(
            format!("\u{feff}{text}")
                .encode_utf16()
                .flat_map(u16::to_le_bytes),
        )
    };
    let longer = format!("{text}\r\n;猫.png;\r\n");
    for (before, after) in [
        (text.into(), format!("\u{feff}{longer}").into_bytes()),
        (wide(text), wide(&longer)),
    ] {
        let file = saved(before);
        assert_eq!(filled(file.path()), [(1, vec![1])]);
        let disputed = [0, 1, 4].map(|image| (image, vec![vec![0]]));
        add_disputed(file.path(), &images(), &classes(), &disputed).unwrap();
        assert_eq!(std::fs::read(&file).unwrap(), after);
    }
}

#[test]
fn mistakes_are_refused_with_their_lines() {
    for (rows, said) in [
        ("\r\n\r\na.png, \"cow\"", "line 4: \"cow\" does not name"),
        ("a.png,crane", "line 2: \"crane\" does not name"),
        ("a.png,cat + dog", "several classes"),
        ("a.png,cat,dog", "line 2 has more cells"),
        ("a.png,cat\nA.png,dog", "lines 2 and 3"),
        ("\"a.png,cat\n0012,dog", "line 2 has a cell of several lines"),
    ] {
        let file = saved(format!("file,label\n{rows}"));
        let error = labels(file.path(), &images(), &classes()).unwrap_err();
        assert!(format!("{error:#}").contains(said), "{error:#}");
    }
}

#[test]
fn every_answer_can_be_written() {
    assert_eq!(classes().parse("Other").unwrap(), [u16::MAX]);
    assert_eq!(classes().parse("7.0").unwrap(), [4]);
    assert!(classes().parse("1").is_err());
    for names in [&NAMES[..], &NAMES[..0]] {
        let classes = Classes {
            names,
            allows_several: true,
            ..classes()
        };
        for answer in [vec![], vec![3], vec![0, 1], vec![2, 3, 4]] {
            assert_eq!(classes.parse(&classes.words(&answer)).unwrap(), answer);
        }
        assert!(classes.parse("5").is_err());
    }
}

#[test]
fn names_with_separators_are_written_whole() {
    let names = ["Pepper,_bell___spot", "Pepper,_bell___healthy", "C++"].map(String::from);
    let classes = Classes {
        names: &names,
        count: 3,
        allows_several: true,
        abstains: false,
    };
    assert_eq!(classes.words(&[0, 1]), names[..2].join(" + "));
    assert_eq!(classes.parse(&classes.words(&[0, 1, 2])).unwrap(), [0, 1, 2]);
    assert!(classes.parse("Pepper").is_err());
}

#[test]
fn copied_labels_follow_the_source_and_typed_ones_stay() {
    let file = saved("file,label,hint\na.png,dog,the source says cat\n");
    for class in [0, 3] {
        replace_copied(file.path(), &images(), &classes(), &[(0, 0), (1, class)]).unwrap();
        assert_eq!(filled(file.path()), [(0, vec![1]), (1, vec![class])]);
    }
    replace_copied(file.path(), &images(), &classes(), &[]).unwrap();
    assert_eq!(filled(file.path()), [(0, vec![1])]);
}

#[test]
fn for_a_single_output_zero_means_no() {
    let classes = Classes {
        names: &[],
        count: 1,
        allows_several: true,
        abstains: false,
    };
    for (texts, answer) in [
        (["0", "0.0", "No", "FALSE"], vec![]),
        (["1", "1.0", "yes", "#0"], vec![0]),
    ] {
        for text in texts.into_iter().chain([classes.words(&answer).as_str()]) {
            assert_eq!(classes.parse(text).unwrap(), answer, "{text}");
        }
    }
    assert!(classes.parse("00").is_err());
}

#[test]
fn a_name_with_any_separator_is_quoted() {
    for own in [',', ';'] {
        for inner in [',', ';', '\t', '|', '"'] {
            let name = format!("a{inner}=1+1{inner}44.png");
            let images = Images::new(vec![name.clone()]);
            let file = saved(format!("file{own}label\n"));
            replace_copied(file.path(), &images, &classes(), &[(0, 0)]).unwrap();
            assert_eq!(
                std::fs::read_to_string(&file).unwrap(),
                format!("file{own}label\n\"{}\"{own}cat\n", name.replace('"', "\"\""))
            );
            assert_eq!(labels(file.path(), &images, &classes()).unwrap(), [(0, vec![0])]);
        }
    }
}
