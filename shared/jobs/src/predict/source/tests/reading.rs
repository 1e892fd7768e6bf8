use super::mock::MockStore;
use super::*;
use crate::predict::files::is_no_image;
use imgcalc_data::loader::dice::Dice;
use imgcalc_shared::task::FailureClass;

/// Files that cannot be compressed.
fn noise(count: usize, bytes: usize) -> Vec<NamedFile> {
    let mut dice = Dice::new(&[1]);
    let file = |number| {
        let words = (0..bytes / 4).flat_map(|_| dice.below(u32::MAX).to_le_bytes());
        (format!("{number:05}.jpg"), words.collect())
    };
    (0..count).map(file).collect()
}

fn assert_outage<T>(result: anyhow::Result<T>) {
    let failure: Failure = result.err().expect("it fails").downcast().unwrap();
    assert_eq!(failure.class, FailureClass::Storage);
}

#[test]
fn each_byte_of_a_shard_is_read_once_in_few_requests() {
    let images = noise(1000, 10_000);
    for format in FORMATS {
        let store = MockStore::start();
        store.put(&format!("s.{format}"), &packed(format, &images));
        let (shards, files) = items(&store.source());
        let (members, end) = stream(&files, &shards[0], true).unwrap();
        assert_eq!(end, ShardEnd::default());
        let read = members.into_iter().map(|member| member.file.unwrap().unwrap());
        assert!(read.eq(images.iter().map(|(_, bytes)| &bytes[..])), "{format}");
        let (requests, bytes) = store.take_reads();
        let requests_max = if format == "parquet" { 16 } else { 8 };
        assert!(
            requests <= requests_max && bytes as u64 <= shards[0].bytes * 102 / 100,
            "{format}: {requests}, {bytes}"
        );
    }
}

#[test]
fn large_members_that_are_not_wanted_are_not_read() {
    let images = ["a.jpg", "b.jpg", "c.jpg"].map(|name| (name.to_string(), vec![1; 3 << 20]));
    let store = MockStore::start();
    for name in ["s.tar", "s.zip"] {
        store.put(name, &packed(name, &images));
    }
    let (shards, files) = items(&store.source());
    for shard in &shards {
        let (members, _) = stream(&files, shard, false).unwrap();
        assert!(
            members.len() == 3 && store.take_reads().1 < 100_000,
            "{}",
            shard.name
        );
        assert!(files.read(&members[1].item, members[1].offset).unwrap().unwrap() == images[1].1);
        assert!(store.take_reads().1 < 4 << 20);
    }
}

#[test]
fn a_broken_shard_keeps_its_first_images_and_a_changed_one_is_tried_again() {
    let images = noise(4, 1024);
    for (name, length) in [("s.tar", 3072), ("s.tar", 4000), ("s.tar.gz", 4000)] {
        let store = MockStore::start();
        store.put(name, &packed(name, &images)[..length]);
        let (shards, files) = items(&store.source());
        for wants_bytes in [true, false] {
            let (members, end) = stream(&files, &shards[0], wants_bytes).unwrap();
            assert_eq!(
                (members.len(), &*end.unusable[0].name, end.is_passing),
                (2, name, false)
            );
            assert_eq!(files.read(&members[1].item, None).unwrap().unwrap(), images[1].1);
        }
        let stopped = files.stream(&shards[0], &|_| true, &mut |_| anyhow::bail!("enough"));
        assert_eq!(format!("{:#}", stopped.unwrap_err()), "enough");
        store.put(name, &packed(name, &images[1..])[..length]);
        let (members, end) = stream(&files, &shards[0], true).unwrap();
        assert!(
            members.is_empty() && end.is_passing && end.unusable[0].reason.contains("has changed"),
            "{end:?}"
        );
    }
}

#[test]
fn a_bomb_is_refused_before_it_is_unpacked() {
    let mut header = tar::Header::new_gnu();
    header.set_path("a.jpg").unwrap();
    header.set_size(4 << 30);
    header.set_cksum();
    let store = MockStore::start();
    store.put("s.tar.zst", &zstd::encode_all(&header.as_bytes()[..], 1).unwrap());
    let (shards, files) = items(&store.source());
    let (_, end) = stream(&files, &shards[0], false).unwrap();
    assert!(
        end.unusable[0].reason.contains("unpacks to more than its limit"),
        "{end:?}"
    );
}

#[test]
fn a_loose_object_takes_one_request_on_a_kept_connection() {
    let store = MockStore::start();
    for number in 0..50 {
        store.put(&format!("{number:02}"), if number == 7 { b"text" } else { PNG });
    }
    let (images, files) = items(&store.source());
    store.state().faults = vec![("20", 503, "SlowDown", 1)];
    for item in &images {
        assert_eq!(
            is_no_image(item, &files.read(item, None).unwrap().unwrap()),
            item.name == "07"
        );
    }
    assert_eq!(store.take_reads().0, 51);
    assert!(store.state().connections < 25);
}

#[test]
fn one_object_fails_alone_but_an_outage_fails_the_work() {
    let store = MockStore::start();
    for name in ["a.jpg", "a.tar", "b.jpg"] {
        store.put(name, &packed(name, &noise(1, 100)));
    }
    let (items, files) = items(&store.source());
    for (status, code, says, requests_max) in [
        (403, "InvalidObjectState", "restore it", 1),
        (403, "AccessDenied", "AccessDenied", 4),
        (500, "InternalError", "InternalError", 16),
        (404, "NoSuchKey", "has left the source", 4),
    ] {
        store.state().faults = vec![("a.", status, code, usize::MAX)];
        files.check_sight().unwrap();
        files.read(&items[2], None).unwrap().unwrap();
        store.take_reads();
        assert!(files.read(&items[0], None).unwrap().unwrap_err().contains(says));
        assert!(store.take_reads().0 <= requests_max, "{code}");
        let (_, end) = stream(&files, &items[1], true).unwrap();
        assert!(end.is_passing && end.unusable[0].reason.contains(says), "{end:?}");
    }
    // The store is back just when another object is tried.
    store.state().faults = vec![("", 503, "SlowDown", 7)];
    files.read(&items[0], None).unwrap().unwrap();
    for (status, code) in [
        (400, "ExpiredToken"),
        (403, "AccessDenied"),
        (404, "NoSuchKey"),
        (503, "SlowDown"),
    ] {
        store.state().faults = vec![("", status, code, usize::MAX)];
        std::thread::scope(|scope| {
            scope.spawn(|| assert_outage(files.read(&items[0], None)));
            assert_outage(stream(&files, &items[1], true));
        });
    }
    store.state().faults.clear();
    assert_eq!(stream(&files, &items[1], true).unwrap().0.len(), 1);
}

#[test]
fn a_missing_file_fails_alone_but_a_missing_disk_fails_the_work() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().join("source");
    for name in ["a.jpg", "b.tar"] {
        local_files::write(&root.join(name), &packed(name, &noise(1, 100))).unwrap();
    }
    let source = open(&root).unwrap();
    let (items, files) = items(&source);
    std::fs::remove_file(root.join("a.jpg")).unwrap();
    std::fs::write(root.join("b.tar"), packed("tar", &noise(2, 100))).unwrap();
    assert_eq!(
        files.read(&items[0], None).unwrap().unwrap_err(),
        "it has left the source"
    );
    assert!(stream(&files, &items[1], true).unwrap().1.is_passing);
    std::fs::remove_dir_all(&root).unwrap();
    assert_outage(files.read(&items[0], None));
    assert_outage(stream(&files, &items[1], true));
    assert_outage(list(&source, &NameRange::default()));
    assert_outage(open(&root));
}
