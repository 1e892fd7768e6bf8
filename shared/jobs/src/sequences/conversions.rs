//! Random sequences of conversions by two actors that are killed, while the source changes and results are damaged.
//!
//! Whenever a verification passes, every image of the source must have a right result of its own. Such an image must then stay in
//! the result, unless the test has damaged it.

use super::seeds;
use super::turns::Turns;
use crate::convert::tests::{request, run, tar_of};
use crate::convert::{Request, verify};
use image::{GrayImage, ImageFormat};
use imgcalc_codec::{Picture, Transform};
use imgcalc_data::Base;
use imgcalc_data::dataset::{self, Snapshot, columns};
use imgcalc_data::loader::dice::Dice;
use imgcalc_data::space::{self, Case, Contents};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Cursor, Read};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

const FORMAT: &str = "1x1-b8-k2-q20";
const ROUNDS: u64 = 5;
const SEEDS: u64 = 24;

/// The number of the image in each file; `None` if it is truncated.
type Source = BTreeMap<String, Option<u8>>;

fn pixels(image: u8) -> Vec<u8> {
    (0..64).map(|pixel| pixel % 2 + 7 * image).collect()
}

/// All BMP files have the same length.
fn file(name: &str, image: Option<u8>) -> Vec<u8> {
    let mut file = Cursor::new(Vec::new());
    let picture = GrayImage::from_raw(8, 8, pixels(image.unwrap_or(0))).unwrap();
    picture
        .write_to(&mut file, ImageFormat::from_path(name).unwrap())
        .unwrap();
    let mut file = file.into_inner();
    file.truncate(image.map_or(40, |_| usize::MAX));
    file
}

/// Some files keep their time although they change, which only a verification can notice.
fn write(folder: &Path, source: &Source, has_shards: bool, seconds: u64) {
    let mut files = Vec::from_iter(
        source
            .iter()
            .map(|(name, &image)| (name.clone(), file(name, image))),
    );
    if has_shards {
        let (one, other): (Vec<_>, Vec<_>) = files.into_iter().partition(|(name, _)| name.starts_with('a'));
        files = vec![
            ("000.tar".into(), tar_of(&one)),
            ("001.tar".into(), tar_of(&other)),
        ];
    }
    std::fs::remove_dir_all(folder).unwrap();
    for (name, bytes) in files {
        let path = folder.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, bytes).unwrap();
        std::fs::File::open(path)
            .unwrap()
            .set_modified(UNIX_EPOCH + Duration::from_secs(seconds))
            .unwrap();
    }
}

fn is_result(key: &str) -> bool {
    !key.starts_with(".imgcalc") && !key.starts_with("datasets") && key.contains('.')
        || key.starts_with("columns")
}

/// The images in the result with their names, as far as they can be read without the conversion's code.
fn results(out: &Base, request: &Request) -> Vec<(String, u8)> {
    let mut found = Vec::new();
    let Some(format) = request.recipe.storage.format() else {
        let mut add = |name: String, file: &[u8]| {
            let levels = image::load_from_memory(file)
                .map(|image| image.into_luma8().into_raw())
                .unwrap_or_default();
            found.extend(
                (0..36)
                    .find(|&image| pixels(image) == levels)
                    .map(|image| (name, image)),
            );
        };
        for (key, _) in out
            .list("")
            .unwrap()
            .into_iter()
            .filter(|(key, _)| is_result(key))
        {
            let bytes = out.get(&key).unwrap();
            add(key.clone(), &bytes);
            let Some((_, mark)) = key.split_once(".tar") else {
                continue;
            };
            for mut member in tar::Archive::new(&bytes[..]).entries().unwrap().flatten() {
                let mut file = Vec::new();
                let _ = member.read_to_end(&mut file);
                add(format!("{}{mark}", member.path().unwrap().display()), &file);
            }
        }
        return found;
    };
    for part in Snapshot::open(out, &request.name)
        .and_then(|dataset| dataset.manifests(out))
        .unwrap_or_default()
    {
        let mut transform = Transform::new(format.family(), part.size, 3).unwrap();
        let picture = |image: u8| {
            Picture::new(part.size, 1, pixels(image))
                .unwrap()
                .with_channels(3)
                .unwrap()
        };
        let expected =
            Vec::from_iter((0..36).map(|image| transform.values(&picture(image), format).unwrap()));
        let values = columns::load_values(out, &part, format, &(0..part.splits.total())).unwrap_or_default();
        let names = dataset::load_image_names(out, &part).unwrap().unwrap();
        let labels = dataset::load_labels(out, &part).unwrap();
        for ((name, label), values) in names.iter().zip(labels).zip(values.chunks(expected[0].len())) {
            let name = name.rsplit(".tar/").next().unwrap();
            assert_eq!(part.classes[usize::from(label)], name[..1]);
            found.push((
                name.into(),
                expected.iter().position(|own| own == values).unwrap() as u8,
            ));
        }
    }
    found
}

fn damage(out: &Base, dice: &mut Dice) {
    let mut keys = out.list("").unwrap();
    keys.retain(|(key, bytes)| is_result(key) && *bytes > 1);
    let mut any = || {
        keys.get(dice.below(keys.len() as u32) as usize)
            .map(|(key, _)| key)
    };
    let (Some(key), Some(other)) = (any(), any()) else {
        return;
    };
    let mut bytes = out.get(key).unwrap().to_vec();
    let middle = bytes.len() / 2;
    match dice.below(4) {
        0 => return out.delete(key).unwrap(),
        1 => bytes.truncate(middle),
        2 => bytes[middle] ^= 4,
        _ => bytes = out.get(other).unwrap().into(),
    }
    out.put(key, bytes).unwrap();
}

/// Returns how many verifications have failed, and how many have passed.
fn sequence(seed: u64) -> [u64; 2] {
    let dice = &mut Dice::new(&[seed]);
    let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let has_columns = seed.is_multiple_of(2);
    let has_shards = dice.below(3) == 0;
    let request = &request(
        from.path(),
        if has_columns { FORMAT } else { "png" },
        "stretch",
        8,
    );
    let out = Base::open(if dice.below(4) == 0 {
        to.path().to_str().unwrap()
    } else {
        "memory://"
    })
    .unwrap();
    let mut source = Source::from([("a/9.png".into(), Some(0)), ("b/9.png".into(), Some(1))]);
    let mut images = 2..;
    let mut promised = BTreeSet::new();
    let mut verdicts = [0; 2];
    for round in 0..ROUNDS {
        let place = format!("in round {round}; replay: make dataset-sequences FROM={seed} SEEDS=1");
        source
            .values_mut()
            .for_each(|image| *image = image.or_else(|| images.next()));
        for _ in 0..dice.below(4) {
            let class = ["a", "b"][dice.below(2) as usize];
            let name = format!(
                "{class}/{}.{}",
                dice.below(2),
                ["png", "bmp"][dice.below(2) as usize]
            );
            match dice.below(8) {
                0 | 1 => source.remove(&name),
                2 => source.insert(name, None),
                _ => source.insert(name, images.next()),
            };
        }
        write(
            from.path(),
            &source,
            has_shards,
            round + u64::from(dice.below(4) == 0),
        );
        let turns = Turns::new(&[out.clone(), out.clone()], dice);
        let collects = has_columns && dice.below(4) == 0;
        let act = |actor: usize| {
            turns.act(actor, |[out, _]| {
                if actor == 1
                    && collects
                    && let Ok(contents) = Contents::read(out)
                {
                    let aged = Case {
                        recent_ms: u64::MAX,
                        ..Case::default()
                    };
                    let _ = space::delete(out, &contents.garbage(&aged, true), |now| {
                        now.garbage(&aged, true)
                    });
                }
                let _ = run(out, request);
            });
        };
        std::thread::scope(|scope| {
            scope.spawn(|| act(1));
            act(0);
        });
        turns.expire_leases();
        let kept = |found: &[(String, u8)]| BTreeSet::from_iter(found.iter().map(|(_, image)| *image));
        assert!(
            kept(&results(&out, request)).is_superset(&promised),
            "an image is lost {place}"
        );
        if dice.below(4) == 0 {
            damage(&out, dice);
        }
        let found = results(&out, request);
        promised = &promised & &kept(&found);
        let before = out.objects().unwrap();
        let account = verify(out.clone(), request.clone(), 0, &())
            .map(|(account, _)| account)
            .ok();
        assert_eq!(out.objects().unwrap(), before, "{place}");
        let account = account.filter(|account| account.is_whole());
        verdicts[usize::from(account.is_some())] += 1;
        let Some(account) = account else { continue };
        assert_eq!(
            [account.files, account.converted],
            [source.len() as u64; 2],
            "{place}"
        );
        for (name, image) in &source {
            let own = found.iter().filter(|(result, own)| {
                Some(*own) == *image && result[..4] == name[..4] && result.len() == name.len()
            });
            assert!(own.count() > 0, "{name} is not in {found:?} {place}");
        }
        promised.extend(source.values().flatten());
    }
    verdicts
}

#[test]
fn a_verified_conversion_has_every_image_and_keeps_it() {
    let seeds = seeds(SEEDS);
    let count = seeds.end - seeds.start;
    let [failed, passed] = seeds
        .map(sequence)
        .fold([0; 2], |sum, own| [sum[0] + own[0], sum[1] + own[1]]);
    eprintln!("{count} sequences; {passed} verifications passed, and {failed} failed");
    // A verification that never passes would promise nothing.
    assert!(count < SEEDS || passed > count / 2 && failed > count / 4);
}
