//! Every file is accounted for, and no result is lost.

use super::*;
use imgcalc_data::sources::scan::CAPTURES;
use std::os::unix::fs::PermissionsExt;

#[test]
fn every_file_is_counted_and_what_is_missing_is_tried_again() {
    for (storage, copies) in [("webp-75", ""), (FORMAT, "datasets/conversions/d/files/")] {
        let bench = Bench::new(
            storage,
            "stretch",
            &["a/1.png", "a/.hidden.png", "b/datasets/objects/2.png"],
        );
        for name in ["take#2", ".git/config", "a/Thumbs.db", "b/bad.png"] {
            bench.put(name, "text");
        }
        std::fs::set_permissions(bench.path("source/take#2"), PermissionsExt::from_mode(0o600)).unwrap();
        assert_eq!(counts(&bench.convert()), [2, 0, 2, 2, 1]);
        let [source, copy] = ["source/take#2", &format!("out/{copies}take#2")]
            .map(|name| bench.path(name).metadata().unwrap());
        assert_eq!(
            (copy.permissions(), copy.modified().unwrap()),
            (source.permissions(), source.modified().unwrap())
        );

        let before = bench.out.objects().unwrap();
        assert_eq!(bench.convert().missing[0].name, "b/bad.png");
        assert_eq!(bench.out.objects().unwrap(), before);
        let skipped = || {
            crate::convert::verify_dataset(&bench.out, "d", &())
                .ok()
                .map(|found| found.skipped)
        };
        assert_eq!(skipped(), (storage == FORMAT).then_some(1));
        bench.put("b/bad.png", photo(7, "bad.png"));
        assert_eq!(counts(&bench.convert()), [3, 0, 2, 2, 0]);
        assert_eq!(skipped(), (storage == FORMAT).then_some(0));
    }
}

#[test]
fn a_run_goes_on_after_the_round_that_it_has_resumed() {
    let bench = Bench::new("png", "stretch", &["a/1.png", "b/2.png"]);
    Conversion::open(bench.out.clone(), bench.request.clone(), &()).unwrap();
    bench.delete("source/b/2.png");
    bench.put("b/3.png", photo(3, "3.png"));
    assert_eq!(counts(&bench.convert()), [2, 0, 0, 0, 0]);
    bench.put("b/2.png", photo(1, "2.png"));
    assert_eq!(counts(&bench.convert()), [3, 0, 0, 0, 0]);
}

#[test]
fn a_reused_name_keeps_the_old_result_and_does_not_get_its_label() {
    let bench = Bench::new("jpeg-90", "stretch", &["1.bmp", "2.png"]);
    bench.put("1.txt", "a caption");
    bench.convert();
    let [first, second] = ["1.jpg", "2.jpg"].map(|name| bench.result(name));
    bench.delete("source/1.txt");
    bench.put("1.bmp", photo(3, "1.bmp"));
    let replaced = bench.convert().replaced;
    assert_eq!(
        Vec::from_iter(replaced.iter().map(|name| bench.result(name))),
        [first.clone(), "a caption".into()]
    );
    assert!(bench.result("1.jpg") != first && !bench.path("out/1.txt").exists());

    bench.put("2.jpg", photo(4, "2.jpg"));
    assert_eq!(counts(&bench.convert()), [3, 0, 0, 0, 0]);
    assert!(bench.result("2.png") == second && bench.result("2.jpg") != second);
}

#[test]
fn damaged_results_are_made_again_while_the_source_has_them() {
    for storage in ["jpeg-90", FORMAT] {
        let bench = Bench::new(storage, "stretch", &["a/1.png", "b/2.png"]);
        bench.convert();
        let (key, _) = &bench
            .out
            .list(if storage == FORMAT { "columns" } else { "a" })
            .unwrap()[0];
        let intact = bench.result(key);
        for length in [0, intact.len() / 2] {
            bench.out.put(key, intact[..length].to_vec()).unwrap();
            assert!(!bench.verify().is_whole());
            assert!(bench.convert().is_whole());
            assert_eq!(bench.result(key), intact);
        }
        bench.delete("source/a/1.png");
        assert!(bench.verify().is_whole());
        bench.out.delete(key).unwrap();
        assert_eq!(bench.verify().damaged.len(), 1);
        assert!(storage != FORMAT || bench.refusal().contains("no longer has all of their images"));
        std::fs::remove_dir_all(bench.path("source")).unwrap();
        assert_eq!((bench.verify().departed, bench.verify().damaged.len()), (2, 1));
    }
}

#[test]
fn columns_notice_other_labels_and_another_dataset() {
    let bench = Bench::new(FORMAT, "stretch", &["1.png", "2.png", "3.png"]);
    bench.put("labels.csv", "file,class\n1.png,a\n2.png,b\n3.png,b\n");
    bench.convert();
    bench.put("labels.csv", "file,class\n1.png,a\n2.png,b\n3.png,a\n");
    assert_eq!(bench.convert().changed, ["3.png"]);
    let options = Options {
        continues: None,
        name: "d".into(),
        ..bench.request.options()
    };
    import(&bench.out, &options, &()).unwrap();
    assert!(bench.refusal().contains("another dataset"));
}

#[test]
fn times_are_kept_in_a_table_and_places_on_request() {
    use exif::{Field, In, Tag, Value};
    let fields = [
        (Tag::Orientation, Value::Short(vec![6])),
        (
            Tag::DateTimeOriginal,
            Value::Ascii(vec!["2024:05:17 04:31:09".into()]),
        ),
        (Tag::GPSLatitudeRef, Value::Ascii(vec!["S".into()])),
        (
            Tag::GPSLatitude,
            Value::Rational(vec![(2, 1).into(), (30, 1).into(), (0, 0).into()]),
        ),
    ];
    let fields = fields.map(|(tag, value)| Field {
        tag,
        value,
        ifd_num: In::PRIMARY,
    });
    let mut writer = exif::experimental::Writer::new();
    fields.iter().for_each(|field| writer.push_field(field));
    let mut exif = Cursor::new(Vec::new());
    writer.write(&mut exif, false).unwrap();
    let length = (exif.get_ref().len() as u16 + 8).to_be_bytes();
    let file = [
        &b"\xff\xd8\xff\xe1"[..],
        &length,
        b"Exif\0\0",
        exif.get_ref(),
        &photo(0, "1.jpg")[2..],
    ]
    .concat();
    let facts = r#""height":64,"width":32,"time":"2024-05-17T04:31:09","latitude":-2.5}"#;

    let shard = tar_of(&[("1.jpg", file.clone()), ("1.cls", "a".into())]);
    for storage in ["webp-75", FORMAT] {
        for (name, bytes) in [("a/1.jpg", &file), ("000.tar", &shard)] {
            let mut bench = Bench::new(storage, "stretch", &[]);
            bench.put(name, bytes);
            for keeps_places in [false, true] {
                bench.request.keeps_places = keeps_places;
                let account = bench.convert();
                let table = bench.text(&account.captures[0]);
                assert!(table.contains("2024-05-17") && account.converted == 1, "{table}");
                let stored = bench.out.objects().unwrap();
                let mut texts = stored.iter().map(|object| bench.result(&object.key));
                let has_place = texts.any(|bytes| String::from_utf8_lossy(&bytes).contains("latitude"));
                bench.request.keeps_places = false;
                let verified = bench.verify();
                let loses_place = verified.losses.iter().any(|note| note.what.contains("--exif"));
                assert_eq!(
                    (has_place, loses_place, verified.is_whole()),
                    (keeps_places, !keeps_places, true),
                    "{storage} {name}"
                );
            }
        }
    }

    let mut bench = Bench::new("webp-75", "stretch", &[]);
    bench.request.keeps_places = true;
    bench.put("1.jpg", &file);
    assert_eq!(bench.convert().captures, [CAPTURES]);
    assert_eq!(
        bench.text(CAPTURES),
        format!("{{\"file\":\"1.webp\",\"source\":\"1.jpg\",{facts}\n")
    );
    bench.out.delete(CAPTURES).unwrap();
    assert!(!bench.verify().is_whole());
    bench.put("1.jpg", photo(1, "1.jpg"));
    let replaced = bench.convert().replaced;
    assert!(bench.text(CAPTURES).contains(&replaced[0]));

    let mut bench = Bench::new(FORMAT, "stretch", &[]);
    bench.request.keeps_places = true;
    bench.put(
        "000.tar",
        tar_of(&[
            ("1.jpg", file),
            ("1.cls", "a".into()),
            ("1.txt", "a caption".into()),
        ]),
    );
    let account = bench.convert();
    assert_eq!(counts(&account), [1, 1, 1, 0, 0]);
    assert!(bench.text(&account.captures[0]).contains(facts));
    let rest =
        zstd::decode_all(&bench.result("datasets/conversions/d/files/000.tar.rest.tar.zst")[..]).unwrap();
    assert!(rest.starts_with(b"1.txt\0") && rest[512..].starts_with(b"a caption\0"));
}

#[test]
fn parquet_columns_keep_their_values_and_types() {
    use parquet::data_type::{ByteArrayType, Int32Type};
    let schema = "message m { required binary image; required binary code (UTF8); required binary depth; required int32 day (DATE);
        required int32 price (DECIMAL(5,2)); optional int32 nothing;
        required group rows (LIST) { repeated group list { required group element (LIST) { repeated group list { required int32 element; } } } } }";
    let schema = parquet::schema::parser::parse_message_type(schema).unwrap();
    let mut writer =
        parquet::file::writer::SerializedFileWriter::new(Vec::new(), schema.into(), Default::default())
            .unwrap();
    let mut group = writer.next_row_group().unwrap();
    let code = "1".repeat(5000);
    for bytes in [photo(0, "0.png"), code.clone().into(), "raw".into()] {
        let mut column = group.next_column().unwrap().unwrap();
        column
            .typed::<ByteArrayType>()
            .write_batch(&[bytes.into()], None, None)
            .unwrap();
        column.close().unwrap();
    }
    let numbers: [(&[i32], &[i16], &[i16]); 4] = [
        (&[18263], &[0], &[0]),
        (&[-1250], &[0], &[0]),
        (&[], &[0], &[0]),
        (&[1, 2, 3], &[2; 3], &[0, 2, 1]),
    ];
    for (values, defined, repeated) in numbers {
        let mut column = group.next_column().unwrap().unwrap();
        column
            .typed::<Int32Type>()
            .write_batch(values, Some(defined), Some(repeated))
            .unwrap();
        column.close().unwrap();
    }
    group.close().unwrap();
    let bench = Bench::new("webp-75", "stretch", &[]);
    bench.put("train.parquet", writer.into_inner().unwrap());
    assert_eq!(counts(&bench.convert()), [1, 0, 2, 0, 0]);
    tar::Archive::new(&bench.result("train.tar")[..])
        .unpack(bench.path("out"))
        .unwrap();
    let rest = r#""depth":"depth","day":"2020-01-02","price":"-12.50","nothing":null,"rows":[[1,2],[3]]"#;
    assert_eq!(
        bench.text("train-0.json"),
        format!(r#"{{"code":"{code}",{rest}}}"#)
    );
    assert_eq!(bench.text("train-0.depth.bin"), "raw");
}

#[test]
fn results_are_verified_after_a_source_in_a_store_is_deleted() {
    for (storage, copies) in [("webp-75", ""), (FORMAT, "datasets/conversions/d/files/")] {
        let mut bench = Bench::new(storage, "stretch", &["a/0.png", "b/1.png"]);
        bench.put("README.md", "one");
        bench.request.source.insert_str(0, "file://");
        bench.convert();
        for name in ["a/0.png", "b/1.png", "README.md"] {
            bench.delete(&format!("source/{name}"));
        }
        assert!(bench.refusal().contains("holds no object"));
        let account = bench.verify();
        assert!(account.is_whole() && account.departed == 3, "{account:?}");
        put(&bench.path(&format!("out/{copies}README.md")), b"two");
        assert_eq!(bench.verify().damaged.len(), 1);
    }
}

#[test]
fn another_build_cannot_spoil_an_unfinished_conversion() {
    let bench = Bench::new(FORMAT, "stretch", &[]);
    for nth in 0..2 {
        let files = [
            (format!("{nth}.png"), photo(nth, "0.png")),
            (format!("{nth}.cls"), nth.to_string().into()),
        ];
        bench.put(&format!("{nth}.tar"), tar_of(&files));
    }
    let flat =
        |seed: u32, name: &str| encoded(RgbImage::from_pixel(16, 16, [60 * seed as u8; 3].into()), name);
    let other = request_like(flat, &bench.path("source"), FORMAT, "stretch", 16);
    let open = |request: &Request| Conversion::open(bench.out.clone(), request.clone(), &());
    let is_refused = || open(&other).is_err_and(|why| why.to_string().contains("another build"));
    // Release 0.3 kept no such record.
    let forget = || bench.delete("out/datasets/conversions/d/round.0/codebook");
    let intruder = open(&other).unwrap();
    forget();
    let first = open(&bench.request).unwrap();
    assert!(is_refused());
    first.read(&[0], &()).unwrap();
    forget();
    assert!(is_refused());
    intruder.read(&[1], &()).unwrap();
    assert_eq!(bench.convert().converted, 2);
    assert!(open(&other).is_ok());
}
