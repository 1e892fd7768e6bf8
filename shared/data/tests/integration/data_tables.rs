//! Tables of labels as programs and people save them.

use crate::data_support::sources::*;
use std::collections::BTreeSet;

const PETS: &str = "dog dog dog cat cat cat";
const ROWS: [(&str, &str); 6] = [
    ("5", "cat"),
    ("4", "cat"),
    ("3", "cat"),
    ("2", "dog"),
    ("1", "dog"),
    ("0", "dog"),
];

/// `row` has `N` for the name of an image without its extension, `C` for its class, `I` for the number of the row, and `Y` and `Z`
/// for 1 or 0 if it is a cat or a dog.
fn table(head: &str, row: &str) -> String {
    let flag = |is: bool| if is { "1" } else { "0" };
    let rows = ROWS.iter().enumerate().map(|(at, (name, class))| {
        let row = row
            .replace('N', name)
            .replace('I', &at.to_string())
            .replace('C', class);
        row.replace('Y', flag(*class == "cat"))
            .replace('Z', flag(*class == "dog"))
    });
    rows.fold(head.to_string(), |text, row| text + &row)
}

fn check(name: &str, bytes: impl AsRef<[u8]>, words: &str, expected: &str, said: &str) -> Option<String> {
    fault(
        source("images/{0,1,2,3,4,5}.png", &[(name, bytes)]).path(),
        words,
        expected,
        said,
    )
}

#[test]
fn every_form_of_a_table_gives_the_same_labels() {
    let cases = [
        ("labels.csv", ",filename,label\n", "I,N.png,C\n"),
        ("labels.csv", "Unnamed: 0,id,label\n", "I,N,C\n"),
        ("labels.csv", ",label\n", "N.png,C\n"),
        ("labels.csv", "", "I,N.png,C\n"),
        ("labels.csv", ",0,1\n", "I,N.png,C\n"),
        ("labels.csv", "\"file\",\"kind\"\n", "\"I\",\"N.png\",\"C\"\n"),
        ("labels.csv", "label,path\n", "C,images/N.png\n"),
        ("labels.csv", "", "C;images/N.png\r"),
        (
            "labels.csv",
            "\u{feff}sep=;\r\nFile Name;LABEL\r\n",
            "N.PnG;C\r\n",
        ),
        (
            "labels.csv",
            "Labels,,\nas of 2024,,\n,,\nimage,class,\n",
            "N.png,C,\n\n",
        ),
        (
            "labels.csv",
            "# made by hand, in May\nid,label\n9,cat\n",
            "N.0,C\n",
        ),
        ("labels.csv", "Datei;Tier\nfehlt.png;cat\n", "N.png;C\n"),
        ("labels.csv", "id, label\n", "00N , \"C\"\n"),
        ("labels.csv", "", "file,label\nN.png,C\n"),
        ("labels.csv", "path|label\n", "D:\\my photos\\N.png|C\n"),
        ("labels.csv", "file,label,class_id,width\n", "N.png,C,Y,12\n"),
        ("LABELS.TSV", "image_id\tdx\tage\n", "N\tC\t4I\n"),
        ("_classes.csv", "filename, cat, dog\n", "N.png, Y, Z\n"),
        ("labels.csv", ",file,label_cat,label_dog\n", "I,N.png,Y.0,Z.0\n"),
        ("train.txt", "", "images/N.png C\n"),
        ("list.txt", "# image class\n", "N   C\n"),
        ("my_test_run.csv", "file,label\n", "N.png,C\n"),
        (
            "metadata.jsonl",
            "",
            "{\"file_name\": \"images/N.png\", \"label\": \"C\", \"more\": {}}\n",
        ),
        ("metadata.jsonl", "", "{\"labels\": [\"C\"], \"id\": N}\n"),
    ];
    assert_none(
        cases.map(|(name, head, row)| ((name, head, row), check(name, table(head, row), "", PETS, ""))),
    );
    let pairs = table("", "\"N.png\": \"C\",");
    let columns = [table("", "\"I\": \"N.png\","), table("", "\"I\": \"C\",")]
        .map(|cells| format!("{{{}}}", cells.trim_end_matches(',')));
    let json = [
        format!("{{{}}}", pairs.trim_end_matches(',')),
        format!(
            "[{}]",
            table("", "{\"image\": \"N.png\", \"class\": \"C\"},").trim_end_matches(',')
        ),
        format!("{{\"file\": {}, \"label\": {}}}", columns[0], columns[1]),
    ];
    assert_none(
        json.iter()
            .map(|text| (text, check("labels.json", text, "", PETS, ""))),
    );
}

#[test]
fn a_marked_encoding_gives_the_same_classes_and_any_other_is_refused() {
    let text = table("file\tlabel\r\n", "N.png\tCé\r\n");
    let units = |start: &str, bytes: fn(u16) -> [u8; 2]| {
        Vec::from_iter(format!("{start}{text}").encode_utf16().flat_map(bytes))
    };
    let classes = "dogé dogé dogé caté caté caté";
    let cases = [
        (units("\u{feff}", u16::to_le_bytes), classes, ""),
        (units("\u{feff}", u16::to_be_bytes), classes, ""),
        (units("", u16::to_le_bytes), "refused", "a NUL character"),
        (text.replacen("é", "\0", 1).into(), "refused", "a NUL character"),
        (
            text.chars().map(|letter| letter as u8).collect(),
            "refused",
            "not UTF-8, in line 2",
        ),
    ];
    assert_none(
        cases
            .iter()
            .map(|(bytes, expected, said)| (&bytes[..4], check("labels.txt", bytes, "", expected, said))),
    );
}

#[test]
fn a_doubt_is_named_with_the_option_that_decides() {
    let cases = [
        (
            "left,right,label\n",
            "I.png,N.png,C\n",
            "--file-column",
            "file-column=right",
        ),
        ("", "I,N,C\n", "--file-column", "file-column=2"),
        (
            "file,age,kind\n",
            "N.png,4Y,C\n",
            "which of `age`, `kind`",
            "label-column=Kind",
        ),
        (
            "file,cat,dog,young\n",
            "N.png,Y,Z,1\n",
            "marks several of",
            "label-column=cat,dog",
        ),
        (
            "file,label,split\n",
            "N.png,C,x\n",
            "--split-values",
            "split-column=none",
        ),
        ("file,label,split\n", "N.png,C,x\n", "holds x", "split-values=x,y"),
    ];
    for (head, row, said, words) in cases {
        let text = table(head, row);
        assert_none([
            (&text, check("t.csv", &text, "", "refused", said)),
            (&text, check("t.csv", &text, words, PETS, "")),
        ]);
    }
    let good = table("file,label\n", "N.png,C\n");
    let cases = [
        (
            good.replace("5.png,cat", "5.png,cat dog"),
            "",
            "refused",
            "several labels in one cell",
        ),
        (
            good.replace("5.png,cat", "5.png,\"['cat', 'dog']\""),
            "",
            "refused",
            "several labels in one cell",
        ),
        (
            good.replace("5.png,cat", "5.png,cat|dog"),
            "label-column=label",
            "dog dog dog cat cat cat|dog",
            "!the classes are doubtful",
        ),
        (
            good.replace("cat", "hot dog"),
            "",
            "dog dog dog hot dog hot dog hot dog",
            "",
        ),
        (
            good.replace("5.png,cat", "5.png,NA"),
            "",
            "dog dog dog cat cat",
            "images/5.png: t.csv gives it no class",
        ),
        (
            good.replace("3.png,cat", "3.png,\"cat"),
            "",
            "refused",
            "is a quotation mark not closed?",
        ),
        (good.replace(".png", ".jpg"), "", "refused", "there is no 5.jpg"),
        (
            good.clone(),
            "label-column=kind",
            "refused",
            "t.csv has `file`, `label`",
        ),
        (
            good.clone(),
            "labels=u.csv",
            "refused",
            "the tables in the source are t.csv",
        ),
        (
            table("file,label,category\n", "N.png,C,I\n"),
            "",
            PETS,
            "!the classes are from `label`",
        ),
        (
            table("file,label,patient_id,age\n", "N.png,C,Y,I\n"),
            "",
            PETS,
            "--group-column: `patient_id`",
        ),
        (
            table("file,label,age\n", "N.png,C,4\n"),
            "",
            PETS,
            "columns that are not used: `age`",
        ),
        (table("file,label\n", "N.png,Y.0\n"), "classes=dog,cat", PETS, ""),
        (
            table("file,label,split\n", "N.png,C,C\n").replace("dog,dog", "dog,val"),
            "",
            "refused",
            "what they mean: cat",
        ),
        ("PK\u{3}\u{4}".into(), "", "refused", "save it as CSV"),
    ];
    assert_none(
        cases
            .iter()
            .map(|(text, words, expected, said)| (text, check("t.csv", text, words, expected, said))),
    );
}

#[test]
fn a_column_or_a_table_for_each_split_divides_the_images() {
    let with = |heading: &str, values: [&str; 3]| {
        let rows = ROWS.iter().zip(values.iter().cycle());
        rows.fold(
            format!("file,label,{heading}\n"),
            |text, ((name, class), split)| format!("{text}{name}.png,{class},{split}\n"),
        )
    };
    let cases = [
        (with("split", ["train", "val", "test"]), "", [2, 2, 2]),
        (with("Usage", ["Training", "VALID", "PrivateTest"]), "", [2, 2, 2]),
        (with("is_valid", ["False", "True", "False"]), "", [4, 2, 0]),
        (
            with("fold", ["0", "1", "2"]),
            "split-column=fold split-values=2,1,0",
            [2, 2, 2],
        ),
        (with("split", ["", "val", ""]), "", [4, 2, 0]),
    ];
    assert_none(cases.iter().map(|(text, words, splits)| {
        (
            text,
            check(
                "t.csv",
                text,
                words,
                &format!("{PETS} = {splits:?}"),
                "splits from",
            ),
        )
    }));
    let lists = [
        ("train.txt", "5.png 0\n2.png 1\n1.png 1"),
        ("val.txt", "4.png 0"),
        ("test.txt", "0.png 1"),
    ];
    let folder = source("{0,1,2,3,4,5}.png", &lists);
    assert_eq!(
        fault(
            folder.path(),
            "",
            "1 1 1 0 0 = [3, 1, 1]",
            "3.png: it is not listed in"
        ),
        None
    );
}

#[test]
fn the_images_of_a_group_share_a_split() {
    let names = Vec::from_iter((0..60).map(|number| format!("{number:02}.png")));
    let row = |(number, name): (usize, &String)| {
        format!("{name},{},p{}\n", ["cat", "dog"][number % 7 % 2], number / 3)
    };
    let text = "file,label,patient\n".to_string() + &names.iter().enumerate().map(row).collect::<String>();
    // A copy ties two groups together.
    let folder = source(
        &names.join(" "),
        &[("t.csv", text.into_bytes()), ("59.png", image("00.png"))],
    );
    for seed in 0..8 {
        let base = imgcalc_data::Base::open("memory://").unwrap();
        let options = options(folder.path(), &format!("group-column=patient seed={seed}"));
        let manifest = imgcalc_data::import(&base, &options, &()).unwrap().manifest;
        let names = imgcalc_data::dataset::load_image_names(&base, &manifest)
            .unwrap()
            .unwrap();
        let group = |name: &String| name[..2].parse::<u32>().unwrap() / 3 % 19;
        let (train, validation) = names.split_at(manifest.splits.train as usize);
        assert!(
            BTreeSet::from_iter(train.iter().map(group)).is_disjoint(&validation.iter().map(group).collect())
        );
        assert!((6..=15).contains(&validation.len()), "{validation:?}");
    }
}

#[test]
fn changed_tables_never_cause_a_panic() {
    let folder = source("images/{0,1,2,3,4,5}.png", &[("t.csv", "")]);
    let texts = [
        table(",file,label,split\n", "I,N.png,C,train\n"),
        table("", "{\"id\":N,\"label\":[\"C\"]}\n"),
    ];
    for (name, text) in ["t.csv", "t.jsonl"].into_iter().zip(texts) {
        for step in 0..400_usize {
            let mut bytes = text.clone().into_bytes();
            for change in 1..=1 + step % 4 {
                let at = step * change * 2_654_435_761 % 4_294_967_291 % bytes.len();
                bytes[at] = b",;\t\n\" ./\\%\0\xff{[:-"[(step / 4 + change) % 16];
            }
            std::fs::write(folder.path().join(name), bytes).unwrap();
            if let Ok(preview) = imgcalc_data::import::preview(None, &options(folder.path(), ""), &()) {
                assert_eq!(u64::from(preview.splits.total()) + preview.skipped_count, 6);
            }
        }
        std::fs::remove_file(folder.path().join(name)).unwrap();
    }
}
