//! Tests that all kinds of base behave alike: in memory, on disk and in the store of each cloud.

use crate::base_support::emulator::Emulator;
use crate::base_support::{LARGE_BYTES, ServerOutput, content, fresh_url, limits, server};
use bytes::Bytes;
use imgcalc_data::Base;
use imgcalc_shared::task::{Failure, FailureClass};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

const WRITERS: u32 = 8;
const RACES: u32 = 10;
/// No further race begins after this time. SeaweedFS makes each writer that loses wait for a second.
const RACING_MAX: Duration = Duration::from_secs(5);

/// What every base must do. Each check gets an empty one.
const CHECKS: [fn(&Base); 13] = [
    a_stream_becomes_visible_only_if_it_ends_well,
    objects_are_read_as_written_and_traffic_is_counted,
    ranges_are_exact_at_both_ends,
    missing_and_altered_objects_are_bad_data_and_named,
    listings_contain_exactly_the_keys_below_a_folder_in_order,
    unusual_keys_work_and_keys_that_leave_the_base_are_refused,
    content_is_written_once_and_a_damaged_copy_is_repaired,
    large_objects_are_transferred_in_pieces_and_stay_intact,
    a_reader_sees_the_old_large_object_or_the_new_one,
    exactly_one_of_several_concurrent_writers_creates_a_key,
    an_existing_key_is_not_replaced_by_other_content,
    only_objects_that_were_not_written_again_are_swept,
    the_probe_for_conditional_puts_passes_and_leaves_nothing,
];

fn a_stream_becomes_visible_only_if_it_ends_well(base: &Base) {
    let bytes: Vec<u8> = (0..251).collect::<Vec<_>>().repeat(LARGE_BYTES / 251 + 1);
    let length = bytes.len() as u64;
    // Reading a folder fails.
    let mut broken = std::io::Read::chain(&bytes[..], std::fs::File::open(".").unwrap());
    assert!(base.put_stream("a", &mut broken, length).is_err() && !base.exists("a").unwrap());
    base.put_stream("a", &mut &bytes[..], length).unwrap();
    assert!(base.get("a").unwrap() == bytes);
}

/// `url` gives a different base for each name.
fn check_all(url: impl Fn(&str) -> String, settings: &[(String, String)]) {
    for (number, check) in CHECKS.iter().enumerate() {
        let start = Instant::now();
        check(&Base::open_with(&url(&format!("check {number}/base")), settings, limits()).unwrap());
        eprintln!("check {number} took {:.1?}", start.elapsed());
    }
}

/// Also checks that the server verifies credentials, and that a missing bucket is not taken for an empty one.
fn check_server(server: &Emulator, wrong: (&str, &str), says: &str) {
    check_all(|name| server.url(name), &server.env());
    let settings = [server.env(), vec![(wrong.0.into(), wrong.1.into())]].concat();
    let refusal = Base::open_with(&server.url("x"), &settings, limits())
        .unwrap()
        .get("a")
        .unwrap_err();
    assert!(
        refusal.message.contains(says) && refusal.message.contains(wrong.0),
        "{refusal}"
    );
    let nowhere = Base::open_with(
        &server.url("x").replace("place", "nowhere"),
        &server.env(),
        limits(),
    );
    let refusal = nowhere.unwrap().exists("a").unwrap_err();
    assert!(refusal.message.contains("there is no such"), "{refusal}");
}

#[test]
fn memory_conforms() {
    check_all(|_| "memory://".into(), &[]);
}

#[test]
fn a_folder_conforms() {
    let folder = tempfile::tempdir().unwrap();
    check_all(|name| format!("file://{}/{name}", folder.path().display()), &[]);
}

#[test]
fn moto_conforms() {
    let _server_output = ServerOutput;
    check_all(|_| fresh_url(), &server().env());
}

#[test]
fn the_mock_of_google_cloud_storage_conforms() {
    check_server(
        &Emulator::google(),
        ("GOOGLE_BEARER_TOKEN", "until-1"),
        "AuthenticationRequired",
    );
}

mod extended {
    use super::{Emulator, check_server};

    #[test]
    fn seaweedfs_conforms() {
        check_server(
            &Emulator::seaweedfs(),
            ("AWS_SECRET_ACCESS_KEY", "wrong"),
            "SignatureDoesNotMatch",
        );
    }

    #[test]
    fn azurite_conforms() {
        check_server(
            &Emulator::azurite(),
            ("AZURE_STORAGE_ACCOUNT_KEY", "d3Jvbmc="),
            "403",
        );
    }
}

#[track_caller]
fn expect_bad_data(result: Result<Bytes, Failure>, part: &str) {
    let failure = result.unwrap_err();
    assert_eq!(failure.class, FailureClass::BadData, "{failure}");
    assert!(
        failure.message.contains("x/") && failure.message.contains(part),
        "{failure}"
    );
}

fn objects_are_read_as_written_and_traffic_is_counted(base: &Base) {
    let object = base.put("a/b", vec![1, 2, 3, 4]).unwrap();
    assert_eq!(base.get_verified(&object).unwrap()[..], [1, 2, 3, 4]);
    assert_eq!(base.get_range("a/b", 1..3).unwrap()[..], [2, 3]);
    assert_eq!(
        (base.reads().requests, base.bytes_read(), base.bytes_written()),
        (2, 6, 4)
    );
    assert_eq!(base.head("a/b").unwrap(), Some(4));
    base.put_temporary("a/b", vec![9]).unwrap();
    assert_eq!(base.get("a/b").unwrap()[..], [9], "a put replaces the object");
    base.put("a/b", vec![]).unwrap();
    assert_eq!(base.get("a/b").unwrap().len(), 0);
    assert_eq!(base.head("a/b").unwrap(), Some(0));
    base.delete("a/b").unwrap();
    assert!(!base.exists("a/b").unwrap());
    base.delete("a/b").unwrap();
    base.delete("never/there").unwrap();
}

fn ranges_are_exact_at_both_ends(base: &Base) {
    let whole = content(1, 1000);
    base.put("x/data", whole.clone()).unwrap();
    for range in [0..1, 0..1000, 999..1000, 123..877] {
        let bytes = base.get_range("x/data", range.clone()).unwrap();
        assert_eq!(
            bytes,
            whole[range.start as usize..range.end as usize],
            "{range:?}"
        );
    }
    assert_eq!(base.get_range("x/data", 5..5).unwrap().len(), 0);
    expect_bad_data(
        base.get_range("x/data", 990..1001),
        "truncated: it has 1000 bytes",
    );
    expect_bad_data(
        base.get_range("x/data", 1000..1001),
        "truncated: it has 1000 bytes",
    );
    expect_bad_data(
        base.get_range("x/data", 5000..5001),
        "truncated: it has 1000 bytes",
    );
    expect_bad_data(
        base.get_range("x/data", 0..100 << 20),
        "truncated: it has 1000 bytes",
    );
}

fn missing_and_altered_objects_are_bad_data_and_named(base: &Base) {
    expect_bad_data(base.get("x/none"), "there is no x/none");
    expect_bad_data(base.get_range("x/none", 0..1), "there is no x/none");
    expect_bad_data(base.get_range("x/none", 0..100 << 20), "there is no x/none");
    assert_eq!(base.head("x/none").unwrap(), None);
    let object = base.put("x/data", vec![7; 100]).unwrap();
    let mut damaged = vec![7; 100];
    damaged[50] ^= 1;
    base.put("x/data", damaged).unwrap();
    expect_bad_data(base.get_verified(&object), "digest");
    base.put("x/data", vec![7; 99]).unwrap();
    expect_bad_data(base.get_verified(&object), "99 bytes");
    base.delete("x/data").unwrap();
    expect_bad_data(base.get_verified(&object), "there is no x/data");
}

fn listings_contain_exactly_the_keys_below_a_folder_in_order(base: &Base) {
    // Enough keys for a listing of several pages.
    let keys: Vec<String> = (0..250).map(|number| format!("many/{number:05}/leaf")).collect();
    std::thread::scope(|scope| {
        for keys in keys.chunks(keys.len().div_ceil(WRITERS as usize)) {
            let put = |key: &String| base.put_temporary(key, b"12".to_vec()).unwrap();
            scope.spawn(move || keys.iter().for_each(put));
        }
    });
    for other in ["manyfold/a", "man/a", "zoo"] {
        base.put_temporary(other, vec![]).unwrap();
    }
    let expected: Vec<(String, u64)> = keys.into_iter().map(|key| (key, 2)).collect();
    assert_eq!(base.list("many").unwrap(), expected);
    assert_eq!(base.list("many/00007").unwrap(), expected[7..8]);
    assert_eq!(base.list("nothing").unwrap(), []);
}

fn unusual_keys_work_and_keys_that_leave_the_base_are_refused(base: &Base) {
    let long = format!("odd/{}", "l".repeat(200));
    let odd = [
        "odd/a b",
        "odd/a+b",
        "odd/a%20b",
        "odd/a%2Bb",
        "odd/ä ü 日本",
        "odd/x=1&y=2",
        "odd/q?w",
        "odd/h#h",
        "odd/..a",
        "odd/~t",
        "odd/'q'",
        "odd/(p)",
        "odd/c:d,e;f@g!h$i",
        "odd/UPPER",
        "odd/upper",
        &long,
    ];
    for key in odd {
        base.put(key, key.as_bytes().to_vec())
            .unwrap_or_else(|failure| panic!("{key}: {failure}"));
    }
    for key in odd {
        assert_eq!(base.get(key).unwrap(), key.as_bytes(), "{key}");
    }
    let mut expected: Vec<String> = odd.iter().map(|key| key.to_string()).collect();
    expected.sort();
    let listed: Vec<String> = base
        .list("odd")
        .unwrap()
        .into_iter()
        .map(|(key, _)| key)
        .collect();
    assert_eq!(listed, expected);
    for key in odd {
        base.delete(key).unwrap();
    }
    assert_eq!(base.list("odd").unwrap(), []);
    for key in ["../x/secret", "a/../../x", "a//b", "./a"] {
        assert!(base.get(key).is_err() && base.put(key, vec![]).is_err(), "{key}");
        assert!(
            base.put_if_absent(key, vec![]).is_err() && base.delete(key).is_err(),
            "{key}"
        );
    }
}

fn content_is_written_once_and_a_damaged_copy_is_repaired(base: &Base) {
    let object = base.put_content("pixels", vec![5; 10]).unwrap();
    assert_eq!(base.put_content("pixels", vec![5; 10]).unwrap(), object);
    assert_eq!(base.bytes_written(), 10);
    base.put(&object.key, vec![6; 10]).unwrap();
    base.put_content("pixels", vec![5; 10]).unwrap();
    base.get_verified(&object).unwrap();
}

fn large_objects_are_transferred_in_pieces_and_stay_intact(base: &Base) {
    let bytes = content(3, LARGE_BYTES);
    let object = base.put("large/one", bytes.clone()).unwrap();
    assert_eq!(base.head("large/one").unwrap(), Some(LARGE_BYTES as u64));
    assert!(base.get_verified(&object).unwrap() == bytes);
    for range in [1..LARGE_BYTES - 1, 0..7 << 20, (5 << 20) - 1..(5 << 20) + 1] {
        let read = base
            .get_range("large/one", range.start as u64..range.end as u64)
            .unwrap();
        assert!(read == bytes[range.clone()], "{range:?}");
    }
    let beyond = base
        .get_range("large/one", 1..LARGE_BYTES as u64 + 1)
        .unwrap_err();
    assert!(beyond.message.contains("truncated"), "{beyond}");
}

fn a_reader_sees_the_old_large_object_or_the_new_one(base: &Base) {
    let two = [content(1, LARGE_BYTES), content(2, LARGE_BYTES + 1)];
    base.put("large/one", two[0].clone()).unwrap();
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for turn in 1..5 {
                base.put("large/one", two[turn % 2].clone()).unwrap();
            }
            done.store(true, Relaxed);
        });
        while !done.load(Relaxed) && !writer.is_finished() {
            let read = base.get("large/one").unwrap();
            assert!(
                two.iter().any(|whole| read == *whole),
                "{} bytes, a mixture of both",
                read.len()
            );
        }
    });
}

fn exactly_one_of_several_concurrent_writers_creates_a_key(base: &Base) {
    let start = Instant::now();
    for race in (0..RACES).take_while(|_| start.elapsed() < RACING_MAX) {
        let key = format!("races/{race}");
        let own = |writer: u32| format!("writer {writer}").into_bytes();
        let won: Vec<bool> = std::thread::scope(|scope| {
            let put = |writer| base.put_if_absent(&key, own(writer)).unwrap();
            let writers: Vec<_> = (0..WRITERS)
                .map(|writer| scope.spawn(move || put(writer)))
                .collect();
            writers.into_iter().map(|writer| writer.join().unwrap()).collect()
        });
        let winners: Vec<u32> = (0..WRITERS).filter(|&writer| won[writer as usize]).collect();
        assert_eq!(winners.len(), 1, "race {race}: {won:?}");
        assert_eq!(base.get(&key).unwrap(), own(winners[0]));
    }
}

fn an_existing_key_is_not_replaced_by_other_content(base: &Base) {
    assert!(base.put_if_absent("n/a", b"first".to_vec()).unwrap());
    assert!(!base.put_if_absent("n/a", b"other".to_vec()).unwrap());
    assert!(!base.put_if_absent("n/a", b"another length".to_vec()).unwrap());
    assert!(base.put_if_absent("n/a", b"first".to_vec()).unwrap());
    assert_eq!(base.get("n/a").unwrap()[..], *b"first");
    base.delete("n/a").unwrap();
    assert!(base.put_if_absent("n/a", b"other".to_vec()).unwrap());
    let refused = base.put_if_absent("n/large", vec![0; LARGE_BYTES]).unwrap_err();
    assert!(refused.message.contains("more than"), "{refused}");
}

fn only_objects_that_were_not_written_again_are_swept(base: &Base) {
    for number in 0..30 {
        base.put(&format!("old/{number:02}"), vec![1; 7]).unwrap();
    }
    let listed = base.objects().unwrap();
    assert_eq!(listed.len(), 30);
    assert!(listed.iter().all(|object| object.bytes == 7));
    // For a single object, stores report the modification time in whole seconds.
    std::thread::sleep(Duration::from_millis(1_000));
    base.put("old/07", vec![2]).unwrap();
    base.put("new", vec![3]).unwrap();
    base.delete("old/08").unwrap();
    base.sweep(&listed.iter().collect::<Vec<_>>()).unwrap();
    let left = base.objects().unwrap().into_iter().map(|object| object.key);
    assert_eq!(left.collect::<Vec<_>>(), ["new", "old/07"]);
}

fn the_probe_for_conditional_puts_passes_and_leaves_nothing(base: &Base) {
    base.check_conditions().unwrap();
    assert_eq!(base.objects().unwrap(), []);
}

#[test]
fn on_disk_unfinished_writes_are_listed_and_swept() {
    let folder = tempfile::tempdir().unwrap();
    let base = Base::open(&format!("file://{}", folder.path().display())).unwrap();
    base.put("a/b", vec![1]).unwrap();
    std::fs::write(folder.path().join("a/b#1"), [2, 3]).unwrap();
    let listed = base.objects().unwrap();
    let keys: Vec<(&str, u64)> = listed
        .iter()
        .map(|object| (object.key.as_str(), object.bytes))
        .collect();
    assert_eq!(keys, [("a/b", 1), ("a/b#1", 2)]);
    base.sweep(&[&listed[1]]).unwrap();
    assert_eq!(base.objects().unwrap(), listed[..1]);
    // Empty folders are removed too.
    base.sweep(&[&listed[0]]).unwrap();
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
}
