//! Zip files, tar files and Parquet files. Python's standard library writes the archives.

use crate::data_support::sources::*;
use crate::data_support::write;
use parquet::data_type::{ByteArray, ByteArrayType, Int64Type};
use parquet::file::metadata::KeyValue;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use tempfile::TempDir;

const NO_FILES: &[(&str, &str)] = &[];
/// Packs a folder in reverse order. `UP` in a name becomes `..`.
const PACK: &str = "
import pathlib, sys, tarfile, zipfile
folder, out = map(pathlib.Path, sys.argv[1:])
out.parent.mkdir(parents=True, exist_ok=True)
if out.suffix == '.zip':
    archive = zipfile.ZipFile(out, 'w', zipfile.ZIP_STORED if 'stored' in out.name else zipfile.ZIP_DEFLATED)
    add = archive.write
else:
    archive = tarfile.open(out, 'w' if out.suffix == '.tar' else 'w:gz')
    add = lambda path, name: archive.add(path, name, recursive=False)
with archive:
    for path in sorted(folder.rglob('*'), reverse=True):
        add(path, str(path.relative_to(folder)).replace('UP', '..'))
";

fn pack(folder: &TempDir, out: &Path) {
    assert!(
        Command::new("python3")
            .args(["-c", PACK])
            .arg(folder.path())
            .arg(out)
            .status()
            .unwrap()
            .success()
    );
}

/// A file as the Hub publishes it, with an image for each label.
fn parquet(path: &Path, labels: &[i64]) {
    let schema = "message m { optional group image { optional binary bytes; optional binary path (STRING); } required int64 label; }";
    let features =
        r#"{"info": {"features": {"label": {"names": ["zebra", "ant", "owl"], "_type": "ClassLabel"}}}}"#;
    let properties = WriterProperties::builder()
        .set_compression(parquet::basic::Compression::SNAPPY)
        .set_key_value_metadata(Some(vec![KeyValue::new(
            "huggingface".into(),
            features.to_string(),
        )]));
    let schema = Arc::new(parquet::schema::parser::parse_message_type(schema).unwrap());
    let mut file = SerializedFileWriter::new(Vec::new(), schema, Arc::new(properties.build())).unwrap();
    for (number, labels) in labels.chunks(3).enumerate() {
        let mut group = file.next_row_group().unwrap();
        let images = Vec::from_iter(
            (0..labels.len()).map(|row| ByteArray::from(image(&format!("{path:?} {number} {row}")))),
        );
        for (values, depth) in [(&images[..], 2), (&[], 1)] {
            let mut column = group.next_column().unwrap().unwrap();
            column
                .typed::<ByteArrayType>()
                .write_batch(values, Some(&vec![depth; labels.len()]), None)
                .unwrap();
            column.close().unwrap();
        }
        let mut column = group.next_column().unwrap().unwrap();
        column
            .typed::<Int64Type>()
            .write_batch(labels, None, None)
            .unwrap();
        column.close().unwrap();
        group.close().unwrap();
    }
    write(path, &file.into_inner().unwrap());
}

#[test]
fn an_archive_gives_the_dataset_of_the_folder_that_it_holds() {
    let table = [(
        "pets/labels.csv",
        "file,label\n1.png,x\n2.png,x\n3.png,y\n4.png,y\n",
    )];
    let folders = [
        source(
            "pets/{cät,dog}/{1,2,3,4}.png pets/dog/download __MACOSX/pets/1.png",
            NO_FILES,
        ),
        source("pets/{1,2,3,4}.png", &table),
    ];
    for folder in folders {
        let (expected, out) = (outcome(folder.path(), "").unwrap(), tempfile::tempdir().unwrap());
        for name in ["test.zip", "stored.zip", "pets.tar", "pets.tar.gz"] {
            pack(&folder, &out.path().join(name));
            let found = outcome(&out.path().join(name), "").unwrap();
            assert_eq!(
                (found.manifest.digest, &found.samples),
                (expected.manifest.digest, &expected.samples),
                "{name}"
            );
        }
    }
}

#[test]
fn the_names_of_archives_give_splits_or_classes_and_those_of_shards_nothing() {
    type Case<'a> = (
        &'a str,
        &'a str,
        &'a [(&'a str, &'a str)],
        &'a str,
        &'a str,
        &'a str,
    );
    let shard = [("0.cls", "1"), ("1.cls", "0\n"), ("1.txt", "a caption")];
    let described = [
        ("0.json", r#"{"label": "y", "width": 12}"#),
        ("1.json", r#"{"label": "x"}"#),
    ];
    let outputs = [("0.outputs.txt", "x"), ("1.outputs.txt", "y")];
    let cases: [Case; 10] = [
        (
            "00{0,1}.tar",
            "{0,1}.input.png",
            &outputs,
            "",
            "refused",
            "--label-column outputs.txt. Otherwise",
        ),
        (
            "00{0,1}.tar",
            "{0,1}.input.png",
            &outputs,
            "label-column=outputs.txt",
            "x y x y",
            "",
        ),
        (
            "{train,val}.zip",
            "{x,y}/1.png",
            NO_FILES,
            "",
            "x y x y = [2, 2, 0]",
            "names of the containers",
        ),
        (
            "{car,train}.tar",
            "{1,2}.png",
            NO_FILES,
            "",
            "car car train train",
            "",
        ),
        ("shard-00{0,1}.tar", "p/{x,y}/1.png", NO_FILES, "", "x y x y", ""),
        (
            "pets-{train-000,train-001,test-000}.tar",
            "{0,1}.png",
            &shard,
            "classes=x,y",
            "y x y x y x = [3, 1, 2]",
            "classes from `cls`",
        ),
        (
            "{train,val}/000.tar.gz",
            "{0,1}.png",
            &described,
            "",
            "y x y x = [2, 2, 0]",
            "not used: `width`",
        ),
        (
            "00{0,1}.tar",
            "{0,1}.{jpg,seg.png}",
            &shard,
            "file-column=jpg",
            "1 0 1 0",
            "",
        ),
        (
            "00{0,1}.tar",
            "{0,1}.png",
            NO_FILES,
            "",
            "refused",
            "not in class folders",
        ),
        (
            "a.tar",
            "{x,y}/{1,2}.png UP/x/3.png",
            NO_FILES,
            "",
            "x x y y",
            "leads out of the archive",
        ),
    ];
    assert_none(cases.map(|(archives, images, files, words, expected, said)| {
        let out = source("", &[("README.md", "")]);
        for name in expand(archives) {
            let folder = source(images, files);
            for file in images.split(' ').flat_map(expand) {
                write(&folder.path().join(&file), &image(&format!("{name}{file}")));
            }
            pack(&folder, &out.path().join(name));
        }
        (archives, fault(out.path(), words, expected, said))
    }));
}

#[test]
fn archives_in_an_archive_are_read_and_one_beside_its_images_is_not() {
    let (inner, out) = (tempfile::tempdir().unwrap(), source("{x,y}/{1,2}.png", NO_FILES));
    pack(&source("{1,2}.png", NO_FILES), &inner.path().join("n01.tar"));
    pack(&source("{3,4}.png", NO_FILES), &inner.path().join("n02.zip"));
    pack(&inner, &out.path().join("all.zip"));
    assert_eq!(
        fault(&out.path().join("all.zip"), "", "n01 n01 n02 n02", ""),
        None
    );
    assert_eq!(
        fault(out.path(), "", "x x y y", "!archives that are not read"),
        None
    );
}

#[test]
fn parquet_files_give_splits_and_the_names_of_classes() {
    let folder = source("preview.png", NO_FILES);
    parquet(
        &folder.path().join("data/train-00000-of-00002.parquet"),
        &[0, 1, 1, 0],
    );
    parquet(&folder.path().join("data/train-00001-of-00002.parquet"), &[1]);
    parquet(
        &folder.path().join("data/validation-00000-of-00001.parquet"),
        &[0, 1],
    );
    parquet(&folder.path().join("data/test-00000-of-00001.parquet"), &[-1, -1]);
    let found = outcome(folder.path(), "").unwrap();
    assert_eq!(
        (&*found.classes(), found.splits()),
        ("zebra ant ant zebra ant zebra ant", [5, 2, 0])
    );
    assert_eq!(found.manifest.classes, ["zebra", "ant", "owl"]);
    assert_eq!(found.manifest.skipped_count, 3, "{}", found.said);
    parquet(&folder.path().join("small/train-00000-of-00001.parquet"), &[0]);
    assert_eq!(
        fault(folder.path(), "", "refused", "import one of these folders"),
        None
    );
}

/// Two images of 12 × 9 pixels. Each has a box so often that its cell is longer than those of a table.
fn parquet_with_boxes(path: &Path, numbers: &[i64]) {
    let schema = "message m { required binary image; required binary path (STRING);
        required group objects { repeated int64 bbox; repeated int64 category; } }";
    let features =
        r#"{"info": {"features": {"objects": {"feature": {"category": {"names": ["zebra", "ant"]}}}}}}"#;
    let metadata = vec![KeyValue::new("huggingface".into(), features.to_string())];
    let properties = WriterProperties::builder().set_key_value_metadata(Some(metadata));
    let schema = Arc::new(parquet::schema::parser::parse_message_type(schema).unwrap());
    let mut file = SerializedFileWriter::new(Vec::new(), schema, Arc::new(properties.build())).unwrap();
    for name in ["a.png", "b.png"] {
        let mut group = file.next_row_group().unwrap();
        for value in [ByteArray::from(image(&format!("{path:?} {name}"))), name.into()] {
            let mut column = group.next_column().unwrap().unwrap();
            column
                .typed::<ByteArrayType>()
                .write_batch(&[value], None, None)
                .unwrap();
            column.close().unwrap();
        }
        for values in [numbers.repeat(600), vec![1; 600]] {
            let repeated = Vec::from_iter((0..values.len()).map(|at| i16::from(at > 0)));
            let mut column = group.next_column().unwrap().unwrap();
            column
                .typed::<Int64Type>()
                .write_batch(&values, Some(&vec![1; values.len()]), Some(&repeated))
                .unwrap();
            column.close().unwrap();
        }
        group.close().unwrap();
    }
    write(path, &file.into_inner().unwrap());
}

#[test]
fn parquet_files_give_boxes_and_file_names() {
    let import = |numbers: &[i64], words: &str| {
        let folder = tempfile::tempdir().unwrap();
        for name in ["train.parquet", "val.parquet"] {
            parquet_with_boxes(&folder.path().join(name), numbers);
        }
        outcome(folder.path(), &format!("fit=stretch {words}"))
    };
    for (numbers, words) in [([6, 0, 3, 9], ""), ([6, 0, 9, 9], "box-format=xyxy")] {
        let found = import(&numbers, words).unwrap();
        assert_eq!(found.manifest.classes, ["zebra", "ant"]);
        assert_eq!(found.samples["val.parquet/row 1 b.png"], ("ant".into(), 1));
        let objects = imgcalc_data::dataset::load_instances(&found.base, &found.manifest)
            .unwrap()
            .unwrap();
        assert_eq!(objects[0][599].edges.0, [0.5, 0.0, 0.75, 1.0]);
    }
    for (numbers, said) in [(&[1, 1, 4, 4][..], "--box-format"), (&[1, 1, 4], "1800 numbers")] {
        let error = import(numbers, "").err().unwrap();
        assert!(error.contains(said), "{error}");
    }
}

#[test]
fn joined_parquet_files_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("all.parquet");
    let file = |labels: &[i64]| {
        parquet(&path, labels);
        std::fs::read(&path).unwrap()
    };
    let last = file(&[0, 1, 0, 1]);
    for first in [last.clone(), file(&[1, 0]), last[..last.len() - 9].to_vec()] {
        write(&path, &[first, last.clone()].concat());
        assert_eq!(fault(&path, "", "refused", "several Parquet files"), None);
    }
}

#[test]
fn forms_that_cannot_be_read_are_named() {
    let cases = [
        ("a.rar", "Rar!", "unpack them"),
        ("a.tar.xz", "x", "unpack them"),
        ("train.tfrecord-00000-of-00001", "x", "TFRecord"),
        ("data.mdb", "x", "LMDB"),
        ("data-00000.arrow", "x", "to_parquet"),
        ("data_batch_1", "x", "CIFAR"),
        (
            "a.parquet",
            "version https://git-lfs.github.com/spec/v1",
            "git lfs pull",
        ),
        ("a.zip", "<!DOCTYPE html>", "web page"),
    ];
    for (name, text, said) in cases {
        let folder = source("", &[(name, text)]);
        assert_none(
            [folder.path().into(), folder.path().join(name)]
                .map(|path| (name, fault(&path, "", "refused", said))),
        );
    }
}

#[test]
fn damaged_containers_never_give_other_images_or_a_panic() {
    let (folder, out) = (
        source("{x,y}/{1,2,3}.png", NO_FILES),
        tempfile::tempdir().unwrap(),
    );
    for name in ["a.zip", "stored.zip", "a.tar", "a.tgz", "a.parquet"] {
        let path = out.path().join(name);
        if name == "a.parquet" {
            parquet(&path, &[0, 1, 0, 1, 0, 1])
        } else {
            pack(&folder, &path)
        }
        let (whole, good) = (std::fs::read(&path).unwrap(), outcome(&path, "").unwrap());
        let pictures = |of: &Outcome| {
            imgcalc_data::dataset::load_pictures(&of.base, &of.manifest, 0..of.manifest.splits.total())
                .unwrap()
        };
        let end = whole.iter().rposition(|&byte| byte != 0).unwrap();
        write(&path, &whole[..end - 20]);
        assert_eq!(fault(&path, "", "refused", "truncated"), None, "{name}");
        for at in (0..end).step_by(end / 60) {
            let mut changed = whole.clone();
            changed[at] ^= 0x55;
            write(&path, &changed);
            if let Ok(found) = outcome(&path, "") {
                assert!(
                    pictures(&found)
                        .iter()
                        .all(|picture| pictures(&good).contains(picture)),
                    "{name} at {at}"
                );
            }
        }
    }
}
