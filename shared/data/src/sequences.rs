//! Random sequences of all commands that change datasets, in two bases, by two actors that interrupt each other and are killed.
//!
//! A command that succeeds promises its images. After each round, every promised image must be in its dataset with its class and its
//! content, in the pixels and in every kept format, unless a command has removed it by name.
//!
//! `make dataset-sequences FROM=seed SEEDS=n` runs more sequences.

mod commands;
mod seeds;
mod turns;

use crate::Base;
use crate::dataset::catalogue::former_name;
use crate::dataset::{self, Snapshot, columns};
use crate::loader::dice::Dice;
use commands::{Command, Verb};
use imgcalc_codec::{Picture, Transform};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use imgcalc_shared::task::Failure;
use seeds::seeds;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use turns::Turns;

const FORMATS: [&str; 2] = ["1x1-b8-k2-q20", "1x1-b8-k3-q50"];
/// The images of each source. Two are imported, and the others appended; one of those is another that has grown.
const SOURCES: [Range<u8>; 6] = [0..4, 4..8, 8..10, 8..12, 12..13, 13..15];
const ROUNDS: usize = 3;
const SEEDS: u64 = 60;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Promise {
    base: usize,
    name: &'static str,
    /// The digest of the dataset's first part.
    first: Digest,
    image: u8,
}

#[derive(Default)]
struct World<'a> {
    sources: &'a [(PathBuf, Vec<u8>)],
    /// Every promise that a command can make.
    possible: &'a [Promise],
    /// The commands of both actors in this round.
    round: Vec<Command>,
    promised: Mutex<BTreeSet<Promise>>,
    /// What has been removed by name in this round, before or after it was promised.
    released: Mutex<BTreeSet<Promise>>,
    images_of_parts: Mutex<BTreeMap<Digest, Vec<u8>>>,
}

impl World<'_> {
    fn promise(&self, base: usize, name: &'static str, first: Digest, images: Vec<u8>) {
        self.promised
            .lock()
            .unwrap()
            .extend(images.into_iter().map(|image| Promise {
                base,
                name,
                first,
                image,
            }));
    }

    fn release(&self, base: usize, is_named: impl Fn(&Promise) -> bool) {
        let named = self
            .possible
            .iter()
            .filter(|promise| promise.base == base && is_named(promise));
        self.released.lock().unwrap().extend(named);
    }

    fn may_be_renamed(&self, base: usize, name: &str) -> bool {
        let naming = |command: &Command| {
            if command.base == base {
                Verb::Import
            } else {
                Verb::Copy
            }
        };
        self.round
            .iter()
            .any(|command| command.name == name && command.verb == naming(command))
    }

    fn has(&self, part: &Digest, promise: &Promise) -> bool {
        self.images_of_parts
            .lock()
            .unwrap()
            .get(part)
            .is_some_and(|images| images.contains(&promise.image))
    }

    fn images_of(&self, base: &Base, dataset: &Snapshot) -> Result<Vec<u8>, Failure> {
        let mut all = Vec::new();
        for part in dataset.manifests(base)? {
            let images = numbers(base, &part)?;
            all.extend(&images);
            self.images_of_parts.lock().unwrap().insert(part.digest, images);
        }
        Ok(all)
    }

    /// Returns the number of promises.
    fn check(&self, bases: &[Base; 2]) -> anyhow::Result<usize> {
        let released = std::mem::take(&mut *self.released.lock().unwrap());
        let mut promised = self.promised.lock().unwrap();
        promised.retain(|promise| !released.contains(promise));
        let promised: Vec<&Promise> = promised.iter().collect();
        for promises in promised.chunk_by(|one, other| {
            Promise {
                image: other.image,
                ..**one
            } == **other
        }) {
            let Promise {
                base, name, first, ..
            } = *promises[0];
            let base = &bases[base];
            let named = Snapshot::open(base, name)
                .ok()
                .filter(|dataset| dataset.digest() == first);
            let dataset = named.map_or_else(|| Snapshot::open(base, &former_name(name, &first)), Ok)?;
            let images = read(base, &dataset)?;
            let lost = promises.iter().find(|promise| !images.contains(&promise.image));
            anyhow::ensure!(lost.is_none(), "{lost:?} is not in {dataset:?}");
        }
        Ok(promised.len())
    }
}

fn picture(image: u8) -> Picture {
    Picture {
        size: Size { height: 8, width: 8 },
        channels: 1,
        samples: (0..64).map(|pixel| 12 * image + pixel).collect(),
    }
}

fn class(image: u8) -> &'static str {
    ["a", "b"][usize::from(image % 2)]
}

fn numbers(base: &Base, part: &Manifest) -> Result<Vec<u8>, Failure> {
    let names = dataset::load_image_names(base, part)?.unwrap();
    Ok(names
        .iter()
        .map(|name| name[2..name.len() - 4].parse().unwrap())
        .collect())
}

/// Reads a dataset in every form that its record promises, and returns its images.
fn read(base: &Base, dataset: &Snapshot) -> anyhow::Result<Vec<u8>> {
    let mut all = Vec::new();
    for part in dataset.manifests(base)? {
        let images = numbers(base, &part)?;
        let range = 0..part.splits.total();
        let pictures: Vec<Picture> = images.iter().copied().map(picture).collect();
        for (label, &image) in dataset::load_labels(base, &part)?.into_iter().zip(&images) {
            anyhow::ensure!(part.classes[usize::from(label)] == class(image));
        }
        if dataset.needs_pixels(&part.digest) {
            anyhow::ensure!(dataset::load_pictures(base, &part, range.clone())? == pictures);
        }
        for &format in &dataset.record.formats {
            let mut transform = Transform::new(format.family(), part.size, 1)?;
            let values = pictures
                .iter()
                .flat_map(|picture| transform.values(picture, format).unwrap());
            anyhow::ensure!(values.eq(columns::load_values(base, &part, format, &range)?));
        }
        all.extend(images);
    }
    Ok(all)
}

fn write_source(folder: &Path, images: Range<u8>) -> (PathBuf, Vec<u8>) {
    let folder = folder.join(format!("{}-{}", images.start, images.end));
    for image in images.clone() {
        let png = crate::decode::png(&picture(image)).unwrap();
        crate::local_files::write(&folder.join(format!("{}/{image}.png", class(image))), &png).unwrap();
    }
    (folder, images.collect())
}

/// Imports the source that a seed chooses as `d`, in the first of two new bases.
fn start(world: &World<'_>, dice: &mut Dice) -> [Base; 2] {
    let bases = [(); 2].map(|()| Base::open("memory://").unwrap());
    let mut import = Command::draw(dice);
    import.verb = Verb::Import;
    import.base = 0;
    import.name = "d";
    import.run(&bases, world).unwrap();
    bases
}

/// Returns the commands that succeeded, and the number of promises that were checked.
fn sequence(mut world: World<'_>, seed: u64) -> (Vec<Verb>, usize) {
    let dice = &mut Dice::new(&[seed]);
    let bases = start(&world, dice);
    let log = Mutex::new(Vec::new());
    let mut checked = 0;
    for round in 0..ROUNDS {
        world.round = (0..4).map(|_| Command::draw(dice)).collect();
        let turns = Turns::new(&bases, dice);
        let act = |actor: usize| {
            turns.act(actor, |bases| {
                for command in world.round[2 * actor..][..2]
                    .iter()
                    .take_while(|_| !turns.is_killed(actor))
                {
                    let result = command.run(bases, &world).map_err(|error| format!("{error:#}"));
                    log.lock().unwrap().push((round, actor, *command, result));
                }
            });
        };
        std::thread::scope(|scope| {
            scope.spawn(|| act(1));
            act(0);
        });
        turns.expire_leases();
        checked += world.check(&bases).unwrap_or_else(|error| {
            log.lock().unwrap().iter().for_each(|line| eprintln!("{line:?}"));
            panic!("{error:#}\nreplay: make dataset-sequences FROM={seed} SEEDS=1")
        });
    }
    let succeeded = log
        .into_inner()
        .unwrap()
        .into_iter()
        .filter(|(.., result)| result.is_ok());
    (
        succeeded.map(|(_, _, command, _)| command.verb).collect(),
        checked,
    )
}

#[test]
fn no_acknowledged_image_is_lost_unless_it_is_removed_by_name() {
    let Range { start: from, end } = seeds(SEEDS);
    let seeds = end - from;
    let folder = tempfile::tempdir().unwrap();
    let sources = &SOURCES.map(|images| write_source(folder.path(), images));
    let all = World {
        sources,
        ..World::default()
    };
    for seed in 0..10 {
        let first = Snapshot::open(&start(&all, &mut Dice::new(&[seed]))[0], "d")
            .unwrap()
            .digest();
        for (base, name) in [(0, "d"), (0, "e"), (1, "d"), (1, "e")] {
            all.promise(base, name, first, (0..15).collect());
        }
    }
    let possible: Vec<Promise> = all.promised.into_inner().unwrap().into_iter().collect();
    let mut succeeded: BTreeMap<Verb, u64> = BTreeMap::new();
    let mut promises = 0;
    for seed in from..from + seeds {
        let (verbs, checked) = sequence(
            World {
                sources,
                possible: &possible,
                ..World::default()
            },
            seed,
        );
        verbs
            .into_iter()
            .for_each(|verb| *succeeded.entry(verb).or_default() += 1);
        promises += checked as u64;
    }
    eprintln!("{seeds} sequences, {promises} images checked; commands that succeeded: {succeeded:?}");
    // Refusing everything would lose nothing either.
    assert!(seeds < SEEDS || succeeded.len() >= 9 && promises > 10 * seeds);
}
