//! Finds the ids that a file of COCO annotations has for images and classes, by their names.
//!
//! Ids stay as they are written, because an evaluation tells `7` from `"7"`.

use super::index::{Index, Match, Scope};
use super::table::without_nan;
use crate::files::local_files;
use crate::sources::blob::{Blob, Place};
use crate::sources::names::{components, folded, joined, last, without_extension, without_zero_fraction};
use crate::sources::note::shown;
use crate::sources::scan::Entry;
use crate::sources::text;
use anyhow::{Context, bail, ensure};
use imgcalc_shared::model::outputs_of;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::path::Path;

const FILE_BYTES_MAX: u64 = 2 << 30;

#[derive(Deserialize)]
pub struct Annotations {
    pub images: Vec<Image>,
    categories: Vec<Category>,
    /// The file of a test set has none.
    #[serde(default)]
    annotations: Vec<Annotation>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Image {
    pub id: Value,
    file_name: Option<String>,
    /// LVIS has this instead of a file name.
    coco_url: Option<String>,
    filename: Option<String>,
    #[serde(default)]
    pub width: Value,
    #[serde(default)]
    pub height: Value,
}

#[derive(Deserialize)]
struct Category {
    id: Value,
    name: Value,
}

#[derive(Deserialize)]
struct Annotation {
    #[serde(default)]
    category_id: Value,
}

/// The files of a source that can matter to [`Annotations::images_of`], so that not all names need to be in memory.
#[derive(Default)]
pub struct RelevantFiles {
    /// The file names in the annotations, folded and without leading zeros.
    wanted_names: HashSet<String>,
    /// The folders in the annotations that no kept file is in. It matters whether the source has them.
    wanted_folders: HashSet<String>,
    kept: BTreeSet<String>,
}

impl RelevantFiles {
    pub fn new(annotations: &Annotations) -> RelevantFiles {
        let mut files = RelevantFiles::default();
        for image in &annotations.images {
            let plain = folded(&imgcalc_program::printable(
                without_zero_fraction(image.name()).replace('\\', "/"),
            ));
            let decoded = folded(&percent_encoding::percent_decode_str(&plain).decode_utf8_lossy());
            for path in [folded(image.name()), plain, decoded] {
                let mut names = components(&path);
                files
                    .wanted_names
                    .extend(names.pop().map(|name| name.trim_start_matches('0').to_string()));
                files.wanted_folders.extend(names.pop().map(String::from));
            }
        }
        files
    }

    pub fn offer(&mut self, name: &str) {
        let path = folded(name);
        let mut is_relevant = [last(&path), without_extension(last(&path))]
            .iter()
            .any(|name| self.wanted_names.contains(name.trim_start_matches('0')));
        for folder in path.rsplit('/').skip(1) {
            is_relevant |= self.wanted_folders.remove(folder);
        }
        // Errors give the first file as an example.
        if is_relevant || self.kept.is_empty() {
            self.kept.insert(name.into());
        }
    }

    /// Sorted by name.
    pub fn into_entries(self) -> Vec<Entry> {
        let entry = |name| {
            Entry::new(
                name,
                Blob {
                    place: Place::Unread,
                    bytes: 0,
                },
                0,
            )
        };
        self.kept.into_iter().map(entry).collect()
    }
}

impl Image {
    /// Whether both it and this file name a folder, and not the same.
    pub fn has_other_folder(&self, file: &str) -> bool {
        let [stated, found] = [self.name(), file].map(|name| name.rsplit(['/', '\\']).nth(1));
        stated.zip(found).is_some_and(|(stated, found)| stated != found)
    }

    fn name(&self) -> &str {
        [&self.file_name, &self.coco_url, &self.filename]
            .into_iter()
            .flatten()
            .next()
            .map_or("", |name| name.trim())
    }
}

impl Category {
    fn name(&self) -> String {
        self.name
            .as_str()
            .map_or_else(|| self.name.to_string(), String::from)
    }
}

impl Annotations {
    pub fn without_classes(images: Vec<Image>) -> Annotations {
        Annotations {
            images,
            categories: Vec::new(),
            annotations: Vec::new(),
        }
    }

    pub fn read(path: &Path) -> anyhow::Result<Annotations> {
        let (text, _) = text::decoded("it", local_files::read(path, FILE_BYTES_MAX)?)?;
        serde_json::from_str(&without_nan(&text))
            .context("it must be a JSON file in COCO format, with `images` and `categories`")
    }

    /// The annotated images by the names of their `files`, which are sorted. `source` is the path of the source, and `folder` that of the
    /// annotations within it.
    pub fn images_of(
        &self,
        files: &[Entry],
        source: &str,
        folder: &str,
    ) -> anyhow::Result<HashMap<String, Image>> {
        let parts = vec![None; files.len()];
        let index = Index::new(files, &parts);
        let mut candidates: HashMap<&str, Vec<&Image>> = HashMap::new();
        for image in &self.images {
            let exact = joined([folder, image.name()]);
            let found = match files.binary_search_by(|file| file.name.cmp(&exact)) {
                Ok(at) => Match::Image(at as u32),
                Err(_) => index.find(image.name(), Scope { folder, part: None }),
            };
            match found {
                Match::Image(file) => candidates.entry(index.name(file)).or_default().push(image),
                Match::Missing => {}
                Match::Ambiguous(file) => bail!(
                    "its image {:?} fits several files, such as {:?}; give only the annotated folder as the source",
                    shown(image.name()),
                    index.name(file)
                ),
            }
        }
        ensure!(
            !candidates.is_empty(),
            "none of its {} images is in the source, which has files such as {:?}; give the annotations of these images",
            self.images.len(),
            files.first().map_or("", |file| &file.name)
        );
        let best = |(file, images): (&str, Vec<&Image>)| {
            Ok((file.into(), nearest(&joined([source, file]), images)?.clone()))
        };
        candidates.into_iter().map(best).collect()
    }

    /// The id for each of a model's classes, if it has one.
    pub fn ids_of(&self, classes: &[String]) -> anyhow::Result<Vec<Option<Value>>> {
        let first = classes.first().context(
            "classes are matched by name, but the model has no names; add --model-classes, which also takes this file if the model was trained on it",
        )?;
        // Roboflow adds an unused category for the whole project, often with the name of a class.
        let used: HashSet<String> = self
            .annotations
            .iter()
            .map(|annotation| annotation.category_id.to_string())
            .collect();
        let is_used = |category: &&Category| used.contains(&category.id.to_string());
        let used_names: HashSet<String> = self
            .categories
            .iter()
            .filter(is_used)
            .map(|category| folded(&category.name()))
            .collect();
        let categories: Vec<&Category> = self
            .categories
            .iter()
            .filter(|category| is_used(category) || !used_names.contains(&folded(&category.name())))
            .collect();
        let names: Vec<String> = categories.iter().map(|category| category.name()).collect();
        let id_of = |class: &String| {
            let places = outputs_of(&names, std::slice::from_ref(class)).ok()?;
            Some(categories[usize::from(places[0])].id.clone())
        };
        let ids: Vec<_> = classes.iter().map(id_of).collect();
        ensure!(
            ids.iter().any(Option::is_some),
            "none of the model's classes, such as {:?}, has the name of exactly one of its categories, such as {:?}; --model-classes renames the classes",
            shown(first),
            shown(names.first().map_or("", String::as_str))
        );
        Ok(ids)
    }
}

/// The image whose name shares the longest end with a file's path: `val/1.jpg` rather than `train/1.jpg`.
fn nearest<'a>(path: &str, mut images: Vec<&'a Image>) -> anyhow::Result<&'a Image> {
    let rank = |image: &&Image| {
        let name = image.name().replace('\\', "/");
        let parts = components(&name);
        let shared = parts
            .iter()
            .rev()
            .zip(path.rsplit('/'))
            .take_while(|(part, other)| *part == other)
            .count();
        std::cmp::Reverse((shared, shared == parts.len()))
    };
    images.sort_by_cached_key(rank);
    let best = images[0];
    if let Some(rival) = images
        .iter()
        .find(|image| image.id != best.id && rank(image) == rank(&best))
    {
        bail!(
            "its images {:?} and {:?} have different ids, but fit the same file; keep one, or give the folder that their paths start from",
            shown(best.name()),
            shown(rival.name())
        );
    }
    Ok(best)
}
