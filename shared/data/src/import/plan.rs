//! Decides which candidates an import uses, and which split each goes to.

use super::copies::{self, Id};
use super::earlier::Roles;
use super::near_duplicates::{NearDuplicates, is_warning};
use super::{large_groups, leaks};
use crate::Observer;
use crate::sources::note::note;
use crate::sources::options::Options;
use crate::sources::source::{Part, Source};
use crate::sources::split::{Group, divide, shares};
use anyhow::ensure;
use imgcalc_codec::near_duplicates::Sets;
use imgcalc_shared::dataset::{Note, class_sizes};
use imgcalc_shared::digest::Digest;
use rayon::ThreadPool;
use rayon::prelude::*;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Minimum number of images per class when a limit is set, as far as the limit and the size of the class allow.
const CLASS_IMAGES_MIN: usize = 3;
/// See [`Options::keeps_rare_classes`].
const RARE_DIVISOR: usize = 4;

/// Candidates for the three splits, in the order in which they are imported.
pub(super) struct Plan {
    pub(super) splits: [Vec<u32>; 3],
    /// The part that the candidates of each split belong to.
    pub(super) parts: [Part; 3],
    /// Candidates beyond the limit, by part and label. They replace unusable ones.
    pub(super) spare: BTreeMap<(Part, u16), Vec<u32>>,
    /// Identifies the source, and the known candidates that are left out of it.
    pub(super) listing: Digest,
    /// The number of candidates that the dataset does not have yet.
    pub(super) offered: u64,
    pub(super) near_duplicates: NearDuplicates,
    /// The images of [large groups](large_groups).
    pub(super) divided: BTreeSet<Id>,
    /// Whether there are named groups or near-duplicates.
    pub(super) has_groups: bool,
    pub(super) notes: Vec<Note>,
    pub(super) warnings: Vec<Note>,
}

impl Plan {
    /// Copies and near-duplicates are looked for only if there are threads to read the images.
    pub(super) fn of(
        source: &Source,
        options: &Options,
        readers: Option<(&ThreadPool, &dyn Observer)>,
    ) -> anyhow::Result<Plan> {
        Plan::without(source, options, readers, &BTreeSet::new())
    }

    /// The candidates of all splits.
    pub(super) fn ids(&self) -> impl Iterator<Item = Id> {
        let splits = self.parts.iter().zip(&self.splits);
        splits.flat_map(|(&part, split)| split.iter().map(move |&index| (part, index)))
    }

    /// The plan for the candidates that the dataset does not have yet.
    pub(super) fn without(
        source: &Source,
        options: &Options,
        readers: Option<(&ThreadPool, &dyn Observer)>,
        known: &BTreeSet<Id>,
    ) -> anyhow::Result<Plan> {
        ensure!(
            !source.has(Part::Test) || options.split.test == 0,
            "the source has test images of its own; divide the others in two, for example 80/20"
        );
        let mut spare = BTreeMap::new();
        let mut chosen = Part::ALL.map(|part| {
            let mut order = order(source, part, options.seed);
            order.retain(|&index| !known.contains(&(part, index)));
            choose(source, part, order, options, &mut spare)
        });
        let mut left_out = Vec::new();
        let separates = options.separates_related(source.pixels.own_size().is_some());
        let may_leak = options.keeps_splits || separates && !source.groups.is_empty();
        if may_leak && source.held_out().is_some() {
            ensure!(
                options.split.test == 0 || !options.keeps_splits,
                "with --keep-splits, no training image becomes a test image; divide them in two, for example 80/20"
            );
            left_out = leaks::drop_copies_and_groups(source, &mut chosen, readers)?;
        }
        let ids = Part::ALL.into_iter().zip(&chosen);
        let ids: Vec<Id> = ids
            .flat_map(|(part, order)| order.iter().map(move |&index| (part, index)))
            .collect();
        let copies = match readers {
            Some((readers, observer)) => copies::find(source, ids.clone(), readers, observer)?,
            None => Vec::new(),
        };
        source.check_store()?;
        let mut near_duplicates = match readers.filter(|_| separates) {
            Some((readers, observer)) => NearDuplicates::find(source, &ids, &copies, readers, observer)?,
            None => NearDuplicates::default(),
        };
        // A spare image could belong to a group in another split, or be a copy.
        spare.retain(|_, _| {
            let has_groups = !source.groups.is_empty() || !near_duplicates.groups.is_empty();
            !has_groups && !options.keeps_splits && options.earlier.is_empty()
        });

        let divided = if options.tests_every_group() {
            large_groups::find(source, &ids, &near_duplicates.groups)
        } else {
            BTreeSet::new()
        };
        let mut splits = split(source, options, &chosen, &copies, &divided);
        let linked = near_duplicates.groups.clone();
        let mut listing = if options.keeps_splits {
            Digest::of_value(&(source.listing, known, "kept splits"))
        } else if known.is_empty() {
            source.listing
        } else {
            Digest::of_value(&(source.listing, known))
        };
        if options.keeps_rare_classes {
            listing = Digest::of_value(&(listing, "rare classes"));
        }
        let parts = Part::ALL.map(|part| if source.has(part) { part } else { Part::Main });
        if !near_duplicates.groups.is_empty() {
            let mut kept = near_duplicates.clone();
            let separated = separate(source, options, chosen, &mut kept, &divided);
            if can_replace(source, parts, &kept.unusable, &separated, &splits) {
                splits = separated;
                near_duplicates = kept;
            } else {
                near_duplicates.are_inseparable = true;
            }
            // Row groups that were written for another split must not be continued.
            listing = Digest::of_value(&(listing, &splits));
        } else if (options.tests_every_group() || may_leak && !options.keeps_splits)
            && !source.groups.is_empty()
        {
            listing = Digest::of_value(&(listing, &splits));
        }
        if !options.learned.is_empty() {
            let is_new = |split: usize, index: u32| {
                !options
                    .learned
                    .contains(&source.candidate(parts[split], index).name)
            };
            splits[0].sort_by_cached_key(|&index| is_new(0, index));
            (1..splits.len()).for_each(|split| splits[split].retain(|&index| is_new(split, index)));
            listing = Digest::of_value(&(listing, &splits));
        }
        let mut of_roles = Vec::new();
        if let Some((readers, observer)) = readers.filter(|_| !options.earlier.is_empty()) {
            let mut roles = Roles::find(source, &ids, &options.earlier, readers, observer)?;
            roles.spread(
                source,
                &ids,
                if near_duplicates.are_inseparable {
                    &[]
                } else {
                    &linked
                },
            );
            let had_images = splits.each_ref().map(|split| !split.is_empty());
            of_roles = roles.apply(source, parts, &mut splits);
            ensure!(
                !splits[0].is_empty() || options.holds_out(),
                "all its images are near-duplicates of validation or test images"
            );
            ensure!(
                splits
                    .iter()
                    .zip(had_images)
                    .all(|(split, had)| !had || !split.is_empty()),
                "the earlier search has used so many of these images that a split would be empty; add new images"
            );
            reorder(source, parts, &ids, &mut splits, options.seed);
            listing = Digest::of_value(&(listing, &splits));
        }
        let (warnings, more): (Vec<Note>, Vec<Note>) =
            near_duplicates.notes(source).into_iter().partition(is_warning);
        Ok(Plan {
            splits,
            parts,
            spare,
            listing,
            offered: (source.candidates.iter().map(Vec::len).sum::<usize>() - known.len()) as u64,
            has_groups: !source.groups.is_empty() || !near_duplicates.groups.is_empty(),
            near_duplicates,
            notes: notes(source, &copies)
                .into_iter()
                .chain(left_out)
                .chain(more)
                .chain(of_roles)
                .chain(large_groups::described(source, &divided))
                .collect(),
            divided,
            warnings: divided_groups(source).into_iter().chain(warnings).collect(),
        })
    }
}

/// Takes the splits that the source lacks from its training images. Each set of `together` goes to one split, unless it is `divided`.
fn split(
    source: &Source,
    options: &Options,
    chosen: &[Vec<u32>; 3],
    together: &[Vec<Id>],
    divided: &BTreeSet<Id>,
) -> [Vec<u32>; 3] {
    let percent = |part: Part, percent: u8| if source.has(part) { 0 } else { percent };
    let [main, validation, test] = chosen;
    let place: HashMap<u32, usize> = main.iter().copied().zip(0..).collect();
    let mut classes = classes(source, main, together, divided);
    let by_lot = options.tests_every_group() && classes.iter().flatten().any(|group| group.len() > 1);
    if by_lot {
        // A group has the place of its first image, so larger ones come earlier, and would seldom be tested.
        let lot =
            |group: &Group| Digest::of_value(&(options.seed, &source.candidate(Part::Main, group[0]).name));
        classes
            .iter_mut()
            .for_each(|groups| groups.sort_by_cached_key(lot));
    }
    let mut splits = divide(
        classes,
        percent(Part::Validation, options.split.validation),
        percent(Part::Test, options.split.test),
        by_lot,
    );
    for split in &mut splits {
        split.sort_by_key(|index| place[index]);
    }
    for split in &mut splits[1..] {
        interleave(source, split, options.seed);
    }
    splits[1].extend(validation);
    splits[2].extend(test);
    splits
}

/// Restores the order that [`split`] gives, after images have moved between the splits. `order` is that of the hashes.
fn reorder(source: &Source, parts: [Part; 3], order: &[Id], splits: &mut [Vec<u32>; 3], seed: u64) {
    let places: HashMap<Id, usize> = order.iter().copied().zip(0..).collect();
    for (nth, split) in splits.iter_mut().enumerate() {
        split.sort_by_key(|&index| places[&(parts[nth], index)]);
        if nth > 0 && parts[nth] == Part::Main {
            interleave(source, split, seed);
        }
    }
}

/// Like [`split`], but no held-out image has a near-duplicate in another split.
fn separate(
    source: &Source,
    options: &Options,
    mut chosen: [Vec<u32>; 3],
    near_duplicates: &mut NearDuplicates,
    divided: &BTreeSet<Id>,
) -> [Vec<u32>; 3] {
    leaks::drop_near_duplicates(source, &mut chosen, near_duplicates, divided);
    let mut splits = split(source, options, &chosen, &near_duplicates.groups, divided);
    if options.keeps_splits {
        // Students may learn from one run of the training images and be chosen on the next, so a group stays in one place.
        let mut places: HashMap<Id, usize> = splits[0]
            .iter()
            .map(|&index| (Part::Main, index))
            .zip(0..)
            .collect();
        for group in near_duplicates
            .groups
            .iter()
            .filter(|group| !divided.contains(&group[0]))
        {
            if let Some(&place) = group.iter().min().and_then(|id| places.get(id)) {
                places.extend(group.iter().map(|&id| (id, place)));
            }
        }
        splits[0].sort_by_key(|&index| places[&(Part::Main, index)]);
    }
    splits
}

/// Whether no split has lost all its usable images, and most classes still have training images.
fn can_replace(
    source: &Source,
    parts: [Part; 3],
    unusable: &BTreeSet<Id>,
    new: &[Vec<u32>; 3],
    old: &[Vec<u32>; 3],
) -> bool {
    let trained = |splits: &[Vec<u32>; 3]| {
        let labels = splits[0]
            .iter()
            .map(|&index| source.candidate(Part::Main, index).label);
        labels.collect::<BTreeSet<u16>>().len()
    };
    let is_filled = |splits: &[Vec<u32>; 3], nth: usize| {
        splits[nth]
            .iter()
            .any(|&index| !unusable.contains(&(parts[nth], index)))
    };
    (0..parts.len()).all(|nth| is_filled(new, nth) || !is_filled(old, nth)) && 2 * trained(new) > trained(old)
}

/// Sorts candidates by a hash of seed and name. This is as good as shuffling, and does not depend on the
/// machine or on the order of the files.
fn order(source: &Source, part: Part, seed: u64) -> Vec<u32> {
    let mut order: Vec<u32> = (0..source.candidates[part as usize].len() as u32).collect();
    order.par_sort_by_cached_key(|&index| {
        let name = &source.candidate(part, index).name;
        (Digest::of(format!("{seed} {name}").as_bytes()), name)
    });
    order
}

/// Spreads each class evenly over a split, so that every run of its images has the classes in proportion. The order of
/// the hashes would not do: each class gives its last images to the split, and those begin at different hashes.
fn interleave(source: &Source, split: &mut Vec<u32>, seed: u64) {
    let candidate = |index: u32| source.candidate(Part::Main, index);
    let labels: Vec<u16> = split.iter().map(|&index| candidate(index).label).collect();
    let sizes = class_sizes(&labels);
    let mut seen = vec![0_u32; sizes.len()];
    let mut placed = Vec::with_capacity(split.len());
    for (&index, label) in split.iter().zip(labels) {
        let class = usize::from(label);
        // Without this random part, all classes with one image would be in the middle.
        let hash = Digest::of(format!("{seed} within {}", candidate(index).name).as_bytes());
        let random = u64::from_str_radix(&hash.to_string()[..8], 16).unwrap_or(0);
        placed.push((
            ((u64::from(seen[class]) << 32) + random) / u64::from(sizes[class]),
            index,
        ));
        seen[class] += 1;
    }
    placed.sort_by_key(|(place, _)| *place);
    *split = placed.into_iter().map(|(_, index)| index).collect();
}

/// Keeps at most `limit` candidates, in proportion to the sizes of the classes. The others become spares.
fn choose(
    source: &Source,
    part: Part,
    mut order: Vec<u32>,
    options: &Options,
    spare: &mut BTreeMap<(Part, u16), Vec<u32>>,
) -> Vec<u32> {
    let Some(limit) = options
        .limit
        .map(|limit| limit as usize)
        .filter(|limit| *limit < order.len())
    else {
        return order;
    };
    let label = |index: u32| source.candidate(part, index).label;
    let mut sizes: BTreeMap<u16, usize> = BTreeMap::new();
    for &index in &order {
        *sizes.entry(label(index)).or_default() += 1;
    }
    let most = Vec::from_iter(sizes.values().copied());
    let equal_share = limit / sizes.len();
    let spared = usize::from(options.keeps_rare_classes) * equal_share / RARE_DIVISOR;
    let each = CLASS_IMAGES_MIN.min(equal_share).max(spared);
    let least: Vec<usize> = most.iter().map(|size| each.min(*size)).collect();
    let mut left: BTreeMap<u16, usize> = sizes.into_keys().zip(shares(limit, &least, &most)).collect();
    order.retain(|&index| {
        let left = left.entry(label(index)).or_default();
        let wanted = *left > 0;
        match wanted {
            true => *left -= 1,
            false => spare.entry((part, label(index))).or_default().push(index),
        }
        wanted
    });
    order
}

/// The groups in each class. Copies in several classes form a class of their own; the source's groups go by their commonest class.
fn classes(source: &Source, order: &[u32], copies: &[Vec<Id>], divided: &BTreeSet<Id>) -> Vec<Vec<Group>> {
    let of_main = |group: &Vec<Id>| -> Group {
        let ids = group.iter().filter(|(part, _)| *part == Part::Main);
        ids.map(|(_, index)| *index).collect()
    };
    let mut groups = joined(source, order, copies.iter().map(of_main));
    groups.retain(|group| !divided.contains(&(Part::Main, group[0])));
    let members = groups.iter().enumerate();
    let group_of: HashMap<u32, usize> = members
        .flat_map(|(group, members)| members.iter().map(move |&index| (index, group)))
        .collect();
    let mut classes: BTreeMap<BTreeSet<u16>, Vec<Group>> = BTreeMap::new();
    for &index in order {
        let group = match group_of.get(&index) {
            None => vec![index],
            // The whole group takes the place of its first member.
            Some(&group) if groups[group][0] == index => groups[group].clone(),
            Some(_) => continue,
        };
        let labels = Vec::from_iter(
            group
                .iter()
                .map(|&index| source.candidate(Part::Main, index).label),
        );
        let labels = if source.groups.is_empty() {
            labels.into_iter().collect()
        } else {
            commonest(&labels)
        };
        classes.entry(labels).or_default().push(group);
    }
    classes.into_values().collect()
}

fn commonest(labels: &[u16]) -> BTreeSet<u16> {
    let mut counts: BTreeMap<u16, usize> = BTreeMap::new();
    labels
        .iter()
        .for_each(|&label| *counts.entry(label).or_default() += 1);
    counts
        .into_iter()
        .max_by_key(|(_, count)| *count)
        .map(|(label, _)| label)
        .into_iter()
        .collect()
}

/// The sets of images that must share a split, each in this order: copies, the source's groups, and chains of both.
fn joined(source: &Source, order: &[u32], copies: impl Iterator<Item = Group>) -> Vec<Group> {
    let mut stated = vec![Group::new(); source.groups.len()];
    for &index in order {
        if let Some(group) = source.candidate(Part::Main, index).group {
            stated[group as usize].push(index);
        }
    }
    let mut linked = Sets::new(source.candidates[Part::Main as usize].len());
    let mut members = BTreeSet::new();
    for group in copies.chain(stated) {
        for &index in &group {
            linked.join(index as usize, group[0] as usize);
            members.insert(index);
        }
    }
    let mut sets: BTreeMap<usize, Group> = BTreeMap::new();
    for &index in order.iter().filter(|index| members.contains(index)) {
        sets.entry(linked.first(index as usize)).or_default().push(index);
    }
    sets.into_values().collect()
}

fn divided_groups(source: &Source) -> Option<Note> {
    let mut parts = vec![BTreeSet::new(); source.groups.len()];
    for (part, candidates) in Part::ALL.into_iter().zip(&source.candidates) {
        for group in candidates.iter().filter_map(|candidate| candidate.group) {
            parts[group as usize].insert(part);
        }
    }
    let divided = source
        .groups
        .iter()
        .zip(parts)
        .filter(|(_, parts)| parts.len() > 1);
    let what = "groups that the source itself puts into several splits";
    note(what, divided.map(|(name, _)| name))
}

fn notes(source: &Source, copies: &[Vec<Id>]) -> Vec<Note> {
    let candidate = |(part, index): Id| source.candidate(part, index);
    // Pairs of identical images. Copies usually get a longer name, so the shortest name is taken to be the original.
    let pairs = copies.iter().flat_map(|group| {
        let mut group = group.clone();
        group.sort_by_key(|&id| (candidate(id).name.len(), &candidate(id).name));
        let first = group.remove(0);
        group.into_iter().map(move |copy| (copy, first))
    });
    let pairs = Vec::from_iter(pairs);
    let named = |what: &str, is: &dyn Fn(Id, Id) -> bool| {
        let pairs = pairs.iter().filter(|(copy, first)| is(*copy, *first));
        note(
            what,
            pairs.map(|(copy, first)| format!("{} = {}", candidate(*copy).name, candidate(*first).name)),
        )
    };
    let notes = [
        named("copies of other images", &|_, _| true),
        named("copies in another class", &|copy, first| {
            candidate(copy).label != candidate(first).label
        }),
        named("copies in another split of the source", &|copy, first| {
            copy.0 != first.0
        }),
    ];
    notes.into_iter().flatten().collect()
}
