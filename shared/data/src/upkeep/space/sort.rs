//! Decides what each object is for.

use super::contents::Contents;
use super::key::Key;
use super::{Needs, Unused, What, notes};
use crate::base::{Object, attempts};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::TaskId;
use std::collections::{BTreeMap, BTreeSet};

/// No ledger issues more fencing tokens than this.
const TOKENS_MAX: u64 = 1 << 32;

/// What to assume about the users of a base.
#[derive(Clone, Debug, Default)]
pub struct Case<'a> {
    /// What the caller's ledger needs; `None` without one.
    pub needs: Option<&'a Needs>,
    /// Keys of names that are to be deleted.
    pub without: BTreeSet<String>,
    /// Digests to delete even if builds use them.
    pub given_up: BTreeSet<Digest>,
    /// Locations of ledgers that no longer exist.
    pub gone: BTreeSet<String>,
    /// Imports from before this time are no longer needed. Milliseconds since 1970.
    pub recent_ms: u64,
}

/// Objects grouped by purpose.
pub type Sorted<'c> = BTreeMap<What, Vec<&'c Object>>;

/// Determines which objects are needed in a given case.
struct Sorter<'a> {
    contents: &'a Contents,
    case: &'a Case<'a>,
    /// The names in the base, by the digest they refer to.
    named: BTreeMap<Digest, String>,
    /// The digests that builds use.
    used: BTreeSet<Digest>,
    /// The digests that builds in other ledgers use. It is not known which columns they read.
    used_elsewhere: BTreeSet<Digest>,
    /// The locations of other ledgers, by the start of their token range.
    places: BTreeMap<u64, &'a str>,
    /// For each key, the name of the needed dataset that refers to it.
    content: BTreeMap<&'a str, String>,
    /// Whether a needed dataset may refer to any key, because its manifest is damaged or missing.
    content_unknown: bool,
    /// Whether a damaged name or note may refer to anything.
    names_unknown: bool,
    /// Folders of imports that may still be running or be resumed.
    imports: BTreeSet<&'a str>,
}

impl Contents {
    pub fn sort(&self, case: &Case) -> Sorted<'_> {
        let sorter = Sorter::new(self, case);
        let mut sorted = Sorted::new();
        for object in &self.objects {
            sorted.entry(sorter.what(object)).or_default().push(object);
        }
        sorted
    }

    /// What `gc` deletes: the unused objects that are not recent and, on request, the idle columns that can be made again.
    pub fn garbage(&self, case: &Case, with_columns: bool) -> Sorted<'_> {
        let mut sorted = self.sort(case);
        sorted.retain(|what, objects| {
            objects.retain(|object| {
                let is_garbage = match what {
                    What::Unused { .. } => true,
                    What::IdleColumns { .. } => with_columns && !self.is_kept(object),
                    _ => false,
                };
                is_garbage && object.modified_ms < case.recent_ms && !self.linked.contains(&object.key)
            });
            !objects.is_empty()
        });
        sorted
    }

    /// The objects that become idle or unused when the case changes from `before` to `after`.
    pub fn freed(&self, before: &Case, after: &Case) -> Sorted<'_> {
        let idleness = |what: &What, object: &Object| match what {
            What::Unused { .. } => 2,
            What::IdleColumns { .. } if !self.is_kept(object) => 1,
            _ => 0,
        };
        let (before, after) = (Sorter::new(self, before), Sorter::new(self, after));
        let mut freed = Sorted::new();
        for object in self.unlinked() {
            let what = before.what(object);
            if idleness(&after.what(object), object) > idleness(&what, object) {
                freed.entry(what).or_default().push(object);
            }
        }
        freed
    }
}

impl<'a> Sorter<'a> {
    fn new(contents: &'a Contents, case: &'a Case<'a>) -> Sorter<'a> {
        let own = case.needs.map(|needs| *needs.tokens.start());
        let all_others = contents
            .notes
            .values()
            .filter(move |note| Some(note.ledger) != own);
        let others = all_others.clone().filter(|note| !case.gone.contains(&note.place));
        let kept = |digests: BTreeSet<Digest>| &digests - &case.given_up;
        let used_elsewhere = kept(others.flat_map(|note| note.needs.uses.clone()).collect());
        let builds = case.needs.into_iter().flat_map(|needs| &needs.builds);
        let used = kept(builds.flat_map(|build| build.uses.clone()).collect());
        let names = contents.named(&case.without).into_iter();
        let mut parts = contents
            .catalogue
            .datasets
            .iter()
            .flat_map(|dataset| &dataset.record.parts);
        let mut damaged = contents.damaged.keys();
        let places = all_others.map(|note| (note.ledger, note.place.as_str()));
        let mut sorter = Sorter {
            contents,
            case,
            named: names.map(|(key, digest)| (digest, last(&key).into())).collect(),
            used: &used | &used_elsewhere,
            used_elsewhere,
            places: places.collect(),
            content: BTreeMap::new(),
            content_unknown: parts.any(|part| !contents.datasets.contains_key(&part.digest)),
            names_unknown: damaged.any(|key| !matches!(Key::of(key), Key::Manifest(_))),
            imports: BTreeSet::new(),
        };
        for (digest, dataset) in &contents.datasets {
            let Some(name) = sorter.name(digest) else {
                continue;
            };
            match &dataset.keys {
                Some(keys) => sorter
                    .content
                    .extend(keys.iter().map(|key| (key.as_str(), name.clone()))),
                None => sorter.content_unknown = true,
            }
        }
        let recent = contents
            .objects
            .iter()
            .filter(|object| object.modified_ms >= case.recent_ms);
        sorter.imports = recent
            .filter_map(|object| match Key::of(&object.key) {
                Key::Import(folder) => Some(folder),
                _ => None,
            })
            .collect();
        sorter
    }

    fn what(&self, object: &Object) -> What {
        let unused = |what| What::Unused { what };
        match Key::of(&object.key) {
            Key::Guard if self.named.is_empty() && !self.names_unknown => unused(Unused::Remains),
            Key::Guard
            | Key::Record
            | Key::DatasetName
            | Key::ScriptName
            | Key::ModelName
            | Key::WeightsName => What::Names,
            Key::Note => match self.contents.notes.get(&object.key) {
                Some(note)
                    if object.key == notes::key(&note.needs.build, note.ledger)
                        && !self.may_exist(note.ledger, &note.place, &note.needs.build) =>
                {
                    unused(Unused::Remains)
                }
                _ => What::Names,
            },
            Key::About(digest) | Key::Manifest(digest) => match self.name(&digest) {
                Some(name) => What::Dataset { name },
                None => unused(Unused::Datasets),
            },
            Key::Content => match self.content.get(object.key.as_str()) {
                Some(name) => What::Dataset { name: name.clone() },
                // An import that has no manifest yet may have written it.
                None if !self.imports.is_empty() => What::Imports,
                None if self.content_unknown => What::Unknown,
                None => unused(Unused::Datasets),
            },
            Key::Import(folder) if self.imports.contains(folder) => What::Imports,
            Key::Import(_) => unused(Unused::Imports),
            Key::Columns(digest, stored) => match self.name(&digest) {
                Some(dataset) if self.reads(&digest, stored) => What::Columns { dataset, stored },
                Some(dataset) => What::IdleColumns { dataset, stored },
                None => unused(Unused::Datasets),
            },
            Key::Script(digest) => match self.name(&digest) {
                Some(name) => What::Net { name },
                None => unused(Unused::Nets),
            },
            Key::Weights(digest) => match self.name(&digest) {
                Some(name) => What::Weights { name },
                None => unused(Unused::Nets),
            },
            Key::Attempt(task, token, name) => self.attempt(&object.key, task, token, name),
            Key::Scratch => unused(Unused::Remains),
            Key::Unknown => What::Unknown,
        }
    }

    /// The name that refers to a digest, or the short digest if something else may need it; `None` if nothing does.
    fn name(&self, digest: &Digest) -> Option<String> {
        match self.named.get(digest) {
            Some(name) => Some(name.clone()),
            None if self.used.contains(digest) || self.names_unknown => Some(digest.short()),
            None => None,
        }
    }

    /// Whether a build may read these columns.
    fn reads(&self, dataset: &Digest, stored: Format) -> bool {
        let reads = |needs: &Needs| {
            let mut made = needs.columns.get(dataset).into_iter().flatten();
            needs.busy.contains(dataset) || made.any(|&format| stored.serves(format))
        };
        self.case.needs.is_some_and(reads) || self.used_elsewhere.contains(dataset)
    }

    fn attempt(&self, key: &str, task: TaskId, token: u64, name: &str) -> What {
        let unused = What::Unused {
            what: Unused::Attempts,
        };
        let Some(needs) = self.case.needs.filter(|needs| needs.tokens.contains(&token)) else {
            // A copy of a ledger has results that were written under the tokens of the original.
            let training = self.case.needs.and_then(|needs| needs.trainings.get(&task));
            if let Some(training) = training
                && training.keys.as_ref().is_some_and(|keys| keys.contains(key))
            {
                let build = training.build.clone();
                return What::Trainings { build };
            }
            let before = self.places.range(token.saturating_sub(TOKENS_MAX)..=token);
            let place = before.last().map_or("unknown", |(_, place)| place);
            return match self.case.gone.contains(place) {
                true => unused,
                false => What::Others { place: place.into() },
            };
        };
        let Some(training) = needs.trainings.get(&task) else {
            return unused;
        };
        let build = training.build.clone();
        match &training.keys {
            Some(keys) if !keys.contains(key) => unused,
            _ if attempts::is_checkpoint(name) => What::Checkpoints { build },
            _ => What::Trainings { build },
        }
    }

    /// Whether a build that left a note still exists, as far as is known.
    fn may_exist(&self, ledger: u64, place: &str, build: &str) -> bool {
        match self.case.needs {
            Some(needs) if *needs.tokens.start() == ledger => {
                needs.builds.iter().any(|own| own.build == build)
            }
            _ => !self.case.gone.contains(place),
        }
    }
}

fn last(key: &str) -> &str {
    key.rsplit('/').next().unwrap_or(key)
}
