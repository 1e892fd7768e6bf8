//! Archives that are joined or cut, also after a release that read only their start.

use super::*;
use crate::pass;
use imgcalc_codec::sealed::checksum;

const SHARD: &str = "shard-000.tar";

/// Two images of each class.
fn archive(first: u32) -> Vec<u8> {
    let file = |seed: u32| {
        let name = format!("{}/{seed}.png", ["a", "b"][seed as usize % 2]);
        (name.clone(), photo(seed, &name))
    };
    tar_of(&Vec::from_iter((first..first + 4).map(file)))
}

/// Leaves what release 0.5 made of a shard with these bytes, of which it saw only `archive(0)`.
fn converted_in_part(storage: &str, whole: &[u8]) -> Bench {
    let bench = Bench::new(storage, "stretch", &[]);
    bench.put(SHARD, archive(0));
    bench.convert();
    bench.put(SHARD, whole);
    let state = bench.request.state(bench.out.clone());
    let mut round = state.receipts().unwrap();
    let receipt = &mut round.receipts[0];
    receipt.context = 0;
    receipt.source.bytes = whole.len() as u64;
    receipt.source.checksum = Some(checksum(whole));
    bench
        .out
        .put(&state.key(".receipts"), pass::pack(&round).unwrap())
        .unwrap();
    bench
}

fn missing(account: &Account) -> Vec<&str> {
    Vec::from_iter(account.missing.iter().map(|one| &*one.name))
}

#[test]
fn the_second_of_two_joined_archives_is_missed_and_then_added() {
    let joined = [archive(0), archive(4)].concat();
    for storage in ["jpeg-75", FORMAT] {
        let shard = converted_in_part(storage, &joined);
        let expected = ["a/4.png", "a/6.png", "b/5.png", "b/7.png"];
        assert_eq!(
            missing(&shard.verify()),
            expected.map(|name| format!("{SHARD}/{name}"))
        );

        let plain = Bench::new(storage, "stretch", &[]);
        plain.put("all.tar", archive(0));
        plain.convert();
        plain.put("all.tar", &joined);
        assert_eq!(plain.verify().missing.len(), 4);

        for bench in [shard, plain] {
            let dataset = || imgcalc_data::verify(&bench.out, "d", &()).ok();
            let before = dataset().map(|dataset| (dataset.digest, 8));
            assert_eq!(counts(&bench.convert()), [8, 0, 0, 0, 0]);
            assert_eq!(dataset().map(|dataset| (dataset.digest, dataset.images)), before);
            assert_eq!(run(&bench.out, &bench.request).unwrap().new.images, 0);
        }
    }
}

#[test]
fn an_old_receipt_does_not_hide_that_a_shard_is_cut() {
    let whole = archive(0);
    for storage in ["jpeg-75", FORMAT] {
        let bench = converted_in_part(storage, &whole[..whole.len() - 1024]);
        assert_eq!(missing(&bench.verify()), [SHARD]);
        assert_eq!(counts(&bench.convert()), [4, 0, 0, 0, 1]);
    }
}

#[test]
fn a_whole_shard_of_an_earlier_release_is_listed_once_and_not_converted_again() {
    for storage in ["jpeg-75", FORMAT] {
        let bench = converted_in_part(storage, &archive(0));
        assert!(bench.verify().is_whole());
        assert_eq!(run(&bench.out, &bench.request).unwrap().new.images, 0);
        let state = bench.request.state(bench.out.clone());
        let record = bench.path("out").join(format!("{}.covered", state.prefix));
        let written = || record.metadata().unwrap().modified().unwrap();
        let before = written();
        assert_eq!(counts(&bench.convert()), [4, 0, 0, 0, 0]);
        assert_eq!(written(), before);
    }
}
