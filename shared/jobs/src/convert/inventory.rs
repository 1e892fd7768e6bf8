//! Gives each file of a source, or of one shard, its role and the name of its result.

use super::receipt::Receipt;
use imgcalc_codec::sealed::checksum;
use imgcalc_data::files::image_file::EXTENSIONS;
use imgcalc_data::labels::masks::{self, Evidence};
use imgcalc_data::labels::moved::Links;
use imgcalc_data::sources::blob::{Blob, Place};
use imgcalc_data::sources::containers::shards;
use imgcalc_data::sources::names::{
    ends_in, folded, folder_of, is_prose, joined, last, without_extension, words,
};
use imgcalc_data::sources::note::Notes;
use imgcalc_data::sources::options::Options;
use imgcalc_data::sources::scan::{CAPTURES, Entry, Scan};
use imgcalc_data::sources::source::{Part, Source};
use imgcalc_shared::dataset::Skipped;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::composed;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::OnceLock;

/// Files that may name images or hold positions, and that are not searched for either.
pub(super) const UNREAD_TABLES: [&str; 11] = [
    "xlsx", "xls", "ods", "mat", "pkl", "pickle", "db", "sqlite", "feather", "arrow", "h5",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// It becomes an ordinary file.
    Image,
    /// It goes into columns.
    Sample(Part, u32),
    Mask,
    /// It may describe images.
    Other,
    /// It is copied, whatever it holds.
    Verbatim,
    Shard,
}

pub(super) struct Member {
    /// Its name in plans and receipts, or in its shard.
    pub(super) name: String,
    pub(super) entry: Entry,
    pub(super) role: Role,
}

#[derive(Default)]
pub(super) struct Inventory {
    pub(super) members: Vec<Member>,
    /// With the members, these two cover all files.
    pub(super) skipped: Vec<Skipped>,
    pub(super) residue: Vec<String>,
    pub(super) warnings: Notes,
    /// For columns.
    pub(super) source: Option<Source>,
    /// For ordinary files. Images that were deleted after their conversion are among these.
    pub(super) links: Links,
    sizes: Vec<OnceLock<Option<Size>>>,
    all_images: OnceLock<u64>,
    /// A file that may name the images. They then keep their extensions.
    pub(super) table: Option<String>,
    /// Paths without extensions, in lower case, whose images keep their extensions too.
    kept_stems: HashSet<String>,
}

pub(super) fn stem(path: &str) -> &str {
    if ends_in(path, &EXTENSIONS) {
        without_extension(path)
    } else {
        path
    }
}

/// Stands for a file that cannot be read.
pub(super) fn placeholder(name: &str, bytes: u64, changed: i64) -> Entry {
    let place = Place::Unread;
    Entry::new(name.into(), Blob { place, bytes }, changed.into())
}

impl Member {
    pub(super) fn new(entry: Entry, role: Role) -> Member {
        Member {
            name: entry.path().into(),
            entry,
            role,
        }
    }
}

impl Inventory {
    /// For ordinary files. `is_mask` decides about the images that the caller knows.
    pub(super) fn of_files(
        mut scan: Scan,
        options: &Options,
        has_shards: bool,
        earlier: &BTreeMap<String, Receipt>,
        is_mask: impl Fn(&Entry) -> Option<bool>,
    ) -> anyhow::Result<Inventory> {
        let mut inventory = Inventory::default();
        let mut images = std::mem::take(&mut scan.images);
        let present = images.len();
        let mut stems = HashSet::new();
        for image in &images {
            let name = image.path();
            let had_its_name = earlier
                .get(name)
                .is_some_and(|old| old.results.iter().any(|result| result.name == name));
            if !stems.insert(folded(stem(name))) || had_its_name {
                inventory.kept_stems.insert(folded(stem(name)));
            }
        }
        let deleted = earlier
            .values()
            .filter(|old| old.size.is_some() && !stems.contains(&folded(stem(&old.source.name))));
        images.extend(deleted.map(|old| placeholder(&old.source.name, old.source.bytes, old.source.changed)));
        let mut photographs = Vec::new();
        for (at, (evidence, image)) in masks::find(&images, &options.labels, Evidence::Likely)
            .into_iter()
            .zip(images)
            .enumerate()
        {
            if at >= present {
                inventory.sizes.push(earlier[&image.name].size.into());
                photographs.push(image);
                continue;
            }
            if is_mask(&image).unwrap_or_else(|| {
                evidence == Evidence::Sure || inventory.takes_for_mask(&image, evidence, options)
            }) {
                inventory.members.push(Member::new(image, Role::Mask));
            } else {
                inventory.sizes.push(OnceLock::new());
                photographs.push(image.clone());
                inventory.members.push(Member::new(image, Role::Image));
            }
        }
        inventory.links = Links::new(photographs, &scan)?;
        let is_table = |file: &&Entry| {
            if has_shards {
                let is_coco = |word: &String| ["instances", "annotations", "coco"].contains(&&**word);
                shards::is_table(file)
                    || words(last(&file.name)).iter().any(is_coco) && inventory.links.images.is_empty()
            } else {
                !is_prose(&file.name) && !stems.contains(&folded(without_extension(file.path())))
            }
        };
        let others = scan.other_files.iter().chain(&scan.containers).filter(|file| {
            (ends_in(&file.name, &UNREAD_TABLES)
                || ends_in(&file.name, &["xml", "parquet", "pq", "odgt", "manifest"]))
                && inventory.links.images_of(file).is_empty()
        });
        inventory.table = scan
            .texts
            .iter()
            .chain(others)
            .find(is_table)
            .map(|file| file.name.clone());
        inventory.add_rest(scan, Role::Other);
        Ok(inventory)
    }

    /// For columns. All files that are no samples are copied, but for images that the import's rules leave out.
    pub(super) fn of_samples(mut scan: Scan, source: Option<Source>, options: &Options) -> Inventory {
        let mut inventory = Inventory::default();
        let mut samples: HashMap<&str, Vec<Role>> = HashMap::new();
        let mut reasons = HashMap::new();
        for source in source.iter() {
            for (part, index) in ids(source) {
                samples
                    .entry(&source.candidate(part, index).name)
                    .or_default()
                    .insert(0, Role::Sample(part, index));
            }
            reasons.extend(source.skipped.iter().map(|one| (&*one.name, &*one.reason)));
            inventory.warnings = source.findings.warnings.clone();
            // Masks are not left out here.
            inventory
                .warnings
                .0
                .retain(|note| !masks::WARNINGS.contains(&&*note.what));
        }
        let images = std::mem::take(&mut scan.images);
        let evidence = masks::find(&images, &options.labels, Evidence::Likely);
        for (at, image) in images.iter().enumerate() {
            let role = match (
                samples.get_mut(&*image.name).and_then(Vec::pop),
                reasons.get(&*image.name),
            ) {
                (Some(role), _)
                    if options.labels.file_column.is_some()
                        || !inventory.takes_for_mask(image, evidence[at], options) =>
                {
                    role
                }
                (Some(_), _) => Role::Verbatim,
                (None, Some(&reason)) if evidence[at] == Evidence::None => {
                    scan.skip(image.name.clone(), reason);
                    continue;
                }
                (None, _) => {
                    inventory.warnings.add(
                        "masks and other images that are copied, and are not in the dataset",
                        &image.name,
                    );
                    Role::Verbatim
                }
            };
            inventory.members.push(Member::new(image.clone(), role));
        }
        inventory.add_rest(scan, Role::Verbatim);
        inventory
            .members
            .iter_mut()
            .for_each(|member| member.name.clone_from(&member.entry.name));
        Inventory { source, ..inventory }
    }

    /// A doubtful file is safer as a mask, unless the user or the build knows its folder as a class.
    fn takes_for_mask(&mut self, image: &Entry, evidence: Evidence, options: &Options) -> bool {
        let is_class = |folder: &str| {
            options
                .continues
                .iter()
                .flat_map(|like| &like.classes)
                .any(|class| composed(class) == composed(folder))
        };
        let is_mask = evidence == Evidence::Likely
            && options.labels.class_level.is_none()
            && !is_class(last(folder_of(image.path())));
        let what = "files that look like masks or depth maps, and are not converted as images; if their folders are classes, give --class-level";
        self.warnings.add_all(what, is_mask.then_some(&image.name));
        is_mask
    }

    fn add_rest(&mut self, scan: Scan, role: Role) {
        let visible = scan
            .texts
            .into_iter()
            .chain(scan.other_files)
            .chain(scan.containers);
        self.members.extend(visible.map(|file| Member::new(file, role)));
        for file in scan.hidden.into_iter().flatten() {
            if ends_in(&file.name, &EXTENSIONS) {
                self.warnings
                    .add("hidden images, which are copied as they are", &file.name);
            }
            self.members.push(Member::new(file, Role::Verbatim));
        }
        self.skipped = scan.skipped;
        self.residue = scan.residue;
    }

    /// The size of one of the linked images.
    pub(super) fn size(&self, image: usize) -> Option<Size> {
        *self.sizes[image].get_or_init(|| self.links.images[image].image_size())
    }

    pub(super) fn keeps_extension(&self, image: &Entry) -> bool {
        self.table.is_some() || self.kept_stems.contains(&folded(stem(image.path())))
    }

    /// `extension` is that of converted images, unless they go into columns.
    pub(super) fn result_name(&self, member: &Member, extension: Option<&str>) -> String {
        let name = &member.name;
        match (member.role, extension) {
            (Role::Image, Some(extension)) if !self.keeps_extension(&member.entry) => {
                format!("{}.{extension}", stem(name))
            }
            (Role::Shard, Some(_)) => shards::as_tar(name),
            (Role::Shard, None) => format!("{name}.rest.tar.zst"),
            // The source is itself a result.
            _ if name.ends_with(CAPTURES) => joined([folder_of(name), &format!("source-{}", last(name))]),
            _ => name.clone(),
        }
    }

    /// Changes with the images that a mask or another file describes. It is 0 for a file that never depends on any.
    pub(super) fn context(&self, file: &Entry, role: Role) -> u64 {
        let of_image =
            |image: &Entry| checksum(format!("{} {}", image.blob.bytes, image.changed as i64).as_bytes());
        let sum = |images: &mut dyn Iterator<Item = &Entry>| images.map(of_image).fold(1, u64::wrapping_add);
        let images = &self.links.images;
        match self.links.images_of(file) {
            [] if ends_in(&file.name, &["json"]) => *self.all_images.get_or_init(|| sum(&mut images.iter())),
            [] => u64::from(role == Role::Mask || ends_in(&file.name, &["xml"])),
            own => sum(&mut own.iter().map(|&at| &images[at])) ^ u64::from(self.table.is_some()),
        }
    }
}

pub(super) fn ids(source: &Source) -> impl Iterator<Item = (Part, u32)> {
    Part::ALL
        .into_iter()
        .flat_map(|part| (0..source.candidates[part as usize].len() as u32).map(move |index| (part, index)))
}
