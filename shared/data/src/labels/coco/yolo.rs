//! YOLO's labels, as Ultralytics and Darknet read them (<https://docs.ultralytics.com/datasets/detect>). A line has the number of a
//! class, and then the centre and the sides of a box, or the corners of a polygon. All are shares of the image.

use super::per_image::{Labelling, Outline, Scene, lines, listed_images, number, parse_all, read};
use crate::labels::index::Index;
use crate::sources::classes::class_names;
use crate::sources::names::{components, ends_in, folder_of, last, split_of, without_extension};
use crate::sources::note::{Findings, shown};
use crate::sources::options::Options;
use crate::sources::scan::{Entry, Scan};
use crate::sources::source::Part;
use crate::sources::spellings::Spellings;
use anyhow::{Context, bail, ensure};
use imgcalc_program::printable;
use imgcalc_shared::dataset::CLASSES_MAX;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, HashSet};

/// Larger numbers are pixels, and not shares that reach a little beyond the image.
pub(super) const SHARE_MAX: f32 = 2.0;
/// Maximum number of YAML files that are tried.
const TRIED_MAX: usize = 16;

/// `data.yaml`.
#[derive(Default, Deserialize)]
struct Settings {
    names: Option<Texts>,
    train: Option<Texts>,
    #[serde(alias = "valid", alias = "validation")]
    val: Option<Texts>,
    test: Option<Texts>,
    /// If it is given, key points follow each box.
    kpt_shape: Option<IgnoredAny>,
}

/// One text, a list, or a map from numbers. A name such as `01` or `true` stays as it is written.
struct Texts(Vec<String>);

impl<'de> Deserialize<'de> for Texts {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Texts, D::Error> {
        deserializer.deserialize_any(Texts(Vec::new()))
    }
}

impl<'de> serde::de::Visitor<'de> for Texts {
    type Value = Texts;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a text, a list, or names numbered from 0 without gaps")
    }

    fn visit_str<E>(self, text: &str) -> Result<Texts, E> {
        Ok(Texts(vec![shown(text)]))
    }

    fn visit_seq<A: serde::de::SeqAccess<'de>>(mut self, mut items: A) -> Result<Texts, A::Error> {
        while let Some(text) = items.next_element::<String>()? {
            self.0.push(shown(&text));
        }
        Ok(self)
    }

    fn visit_map<A: serde::de::MapAccess<'de>>(self, mut items: A) -> Result<Texts, A::Error> {
        let mut names = BTreeMap::new();
        while let Some((number, name)) = items.next_entry::<String, String>()? {
            names.insert(number.parse::<usize>().ok(), shown(&name));
        }
        if !names.keys().copied().eq((0..names.len()).map(Some)) {
            return Err(serde::de::Error::custom(
                "the names must be numbered from 0 without gaps",
            ));
        }
        Ok(Texts(names.into_values().collect()))
    }
}

pub(super) fn has_boxes(text: &str) -> bool {
    lines(text).any(|line| numbers(line).is_some_and(|all| all.len() >= 5 && all[0].fract() == 0.0))
}

pub(super) fn has_settings(scan: &Scan) -> bool {
    settings_file(scan).is_some()
}

pub(super) fn labelling(
    scan: &Scan,
    files: &[Option<&Entry>],
    index: &Index<'_>,
    options: &Options,
    findings: &mut Findings,
) -> anyhow::Result<Labelling> {
    let mut settings = Settings::default();
    if let Some((file, text)) = settings_file(scan) {
        settings = super::yaml::parse(&text).with_context(|| format!("repair {}", file.name))?;
        findings.notes.add("classes and splits are read from", &file.name);
    }
    let names = match settings.names.take() {
        _ if !options.classes.is_empty() => options.classes.clone(),
        Some(Texts(names)) => names,
        None => listed_names(scan, findings)?,
    };
    let names: Vec<String> = names.iter().map(|name| printable(name.trim())).collect();
    ensure!(
        names.len() <= CLASSES_MAX,
        "it names {} classes, but at most {CLASSES_MAX} are allowed",
        names.len()
    );
    let count = if names.is_empty() {
        CLASSES_MAX
    } else {
        names.len()
    };
    let mut scenes = parse_all(files, &scan.budget, |text| {
        scene(text, count, settings.kpt_shape.is_some())
    })?;
    // As in Ultralytics, a repeated line counts once.
    for (file, scene) in files.iter().flatten().zip(scenes.iter_mut().flatten()) {
        let mut seen = HashSet::new();
        let repeated = scene.objects.extract_if(.., |one| {
            !seen.insert((
                one.class,
                one.corners
                    .iter()
                    .map(|share| share.to_bits())
                    .collect::<Vec<_>>(),
            ))
        });
        findings.notes.add_all(
            "boxes left out, because they repeat another line",
            repeated.map(|_| &file.name),
        );
    }
    let used = scenes
        .iter()
        .flatten()
        .flat_map(|scene| &scene.objects)
        .map(|object| object.class);
    let mut classes = class_names(&names, used)?;
    let mut spellings = Spellings::of(options);
    spellings.unify_list(&mut classes);
    spellings.report(findings);

    // An image without a label file shows the background, unless no image of its folder has been labelled.
    let folders = scan.images.iter().map(|image| folder_of(image.path()));
    let labelled: HashSet<&str> = folders
        .clone()
        .zip(files)
        .filter_map(|(folder, file)| file.and(Some(folder)))
        .collect();
    for (_, scene) in folders
        .zip(&mut scenes)
        .filter(|(folder, _)| labelled.contains(folder))
    {
        scene.get_or_insert_default();
    }
    Ok(Labelling {
        classes,
        scenes,
        parts: parts(settings, scan, index, findings)?,
    })
}

/// The number of values in a key point, if the boxes have any.
pub(super) fn point_values(scan: &Scan) -> anyhow::Result<Option<usize>> {
    #[derive(Deserialize)]
    struct Points {
        kpt_shape: Option<[usize; 2]>,
    }
    let Some((file, text)) = settings_file(scan).filter(|(_, text)| text.contains("kpt_shape")) else {
        return Ok(None);
    };
    let points: Points = super::yaml::parse(&text).with_context(|| format!("repair {}", file.name))?;
    Ok(points.kpt_shape.map(|[_, values]| values))
}

/// The topmost YAML file that describes a dataset, with its text.
fn settings_file(scan: &Scan) -> Option<(&Entry, String)> {
    let mut files: Vec<&Entry> = scan
        .other_files
        .iter()
        .filter(|file| ends_in(&file.name, &["yaml", "yml"]))
        .collect();
    files.sort_by_key(|file| (components(file.path()).len(), last(&file.name) != "data.yaml"));
    files.into_iter().take(TRIED_MAX).find_map(|file| {
        let text = read(file, &scan.budget).ok()?;
        let is_it = lines(&text).any(|line| {
            ["names", "train"].contains(
                &line
                    .split(':')
                    .next()
                    .unwrap_or_default()
                    .trim_matches([' ', '"', '\'']),
            )
        });
        is_it.then_some((file, text))
    })
}

/// The lines of the topmost `classes.txt`, or of Darknet's `.names` file.
fn listed_names(scan: &Scan, findings: &mut Findings) -> anyhow::Result<Vec<String>> {
    let lists = scan
        .texts
        .iter()
        .chain(&scan.other_files)
        .filter(|file| last(&file.name) == "classes.txt" || ends_in(&file.name, &["names", "labels"]));
    let Some(file) = lists.min_by_key(|file| components(file.path()).len()) else {
        return Ok(Vec::new());
    };
    findings.notes.add("classes are read from", &file.name);
    Ok(lines(&read(file, &scan.budget)?)
        .filter(|name| !name.is_empty())
        .map(String::from)
        .collect())
}

/// An image that several splits name belongs to the first.
fn parts(
    settings: Settings,
    scan: &Scan,
    index: &Index<'_>,
    findings: &mut Findings,
) -> anyhow::Result<Vec<Option<Part>>> {
    let mut parts = vec![None; scan.images.len()];
    for (part, places) in Part::ALL
        .into_iter()
        .zip([settings.train, settings.val, settings.test])
    {
        // Darknet has no such settings, but lists such as train.txt.
        let is_list = |path: &&str| {
            ends_in(path, &["txt"])
                && split_of(without_extension(last(path))) == Some(part)
                && !last(path).contains(|letter: char| letter.is_ascii_digit())
        };
        let lists = || {
            scan.texts
                .iter()
                .map(Entry::path)
                .filter(is_list)
                .map(String::from)
                .collect()
        };
        for place in places.map_or_else(lists, |places| places.0).iter() {
            let mut images = below(place, &scan.images);
            for list in below(place, &scan.texts)
                .into_iter()
                .filter(|_| ends_in(place, &["txt"]))
            {
                let list = &scan.texts[list];
                images.extend(listed_images(
                    list,
                    folder_of(list.path()),
                    scan,
                    index,
                    findings,
                )?);
            }
            if images.is_empty() {
                findings.notes.add("places of splits that hold no images", place);
            }
            for image in images {
                if *parts[image].get_or_insert(part) != part {
                    findings.notes.add(
                        "images that several splits list, and that only the first gets",
                        &scan.images[image].name,
                    );
                }
            }
        }
    }
    Ok(parts)
}

/// The files at or below the longest end of a path that the source has. Published paths often start on another machine, or with `..`.
fn below(place: &str, files: &[Entry]) -> Vec<usize> {
    let place = place.replace('\\', "/");
    let names = components(&place);
    for start in 0..names.len() {
        let end = format!("/{}/", names[start..].join("/"));
        let found: Vec<usize> = (0..files.len())
            .filter(|&at| format!("/{}/", files[at].path()).contains(&end))
            .collect();
        // A missing `test/images` does not stand for all folders called `images`.
        if !found.is_empty() || start + 2 == names.len() && split_of(names[start]).is_some() {
            return found;
        }
    }
    Vec::new()
}

pub(super) fn numbers(line: &str) -> Option<Vec<f32>> {
    line.split_whitespace().map(number).collect()
}

fn scene(text: &str, classes: usize, has_points: bool) -> anyhow::Result<Scene> {
    let mut objects = Vec::new();

    for (place, line) in (1..).zip(lines(text)).filter(|(_, line)| !line.is_empty()) {
        objects.push(
            outline(line, classes, has_points).with_context(|| format!("line {place}, {:?}", shown(line)))?,
        );
    }
    Ok(Scene {
        objects,
        ..Scene::default()
    })
}

pub(super) fn outline(line: &str, classes: usize, has_points: bool) -> anyhow::Result<Outline> {
    let all = numbers(line).context("it must hold only numbers, with spaces between them")?;
    let corners = match all[1..] {
        // A sixth number is a detector's confidence.
        [x, y, width, height, ref rest @ ..] if has_points || rest.len() < 2 => vec![
            x - width / 2.0,
            y - height / 2.0,
            x + width / 2.0,
            y + height / 2.0,
        ],
        ref corners if corners.len() >= 6 && corners.len().is_multiple_of(2) => corners.into(),
        _ => {
            bail!("it must have a class, and then four numbers for a box or two for each corner of a polygon")
        }
    };
    let class = all[0] as usize;
    ensure!(
        class as f32 == all[0] && class < classes,
        "its class must be a number from 0 to {}; --classes names more",
        classes - 1
    );
    ensure!(
        corners.iter().all(|share| share.abs() <= SHARE_MAX),
        "positions must be shares of the image from 0 to 1, not pixels"
    );
    Ok(Outline {
        class,
        corners,
        is_ignored: false,
    })
}
