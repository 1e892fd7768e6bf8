//! Finds the annotation files among the JSON files of a source, and reads them.

use super::{Annotated, Annotation, Cases, add, halves};
use crate::import::scan::Scan;
use crate::local_files;
use anyhow::{anyhow, ensure};
use imgcalc_shared::dataset::INSTANCES_MAX;
use std::path::Path;

/// Maximum size of an annotation file, in bytes. COCO's largest has 470 MB.
const FILE_BYTES_MAX: u64 = 2 << 30;
/// Maximum number of JSON files with unusual names that are tried.
const TRIED_MAX: usize = 16;

/// What a JSON file turns out to be.
enum Json {
    Annotations(Annotated),
    /// It may be an annotation file, but it cannot be used. This matters only if the source is for detection.
    Doubtful(anyhow::Error),
    /// Something else, such as annotations with only classes.
    Other,
}

/// The files with COCO's or Roboflow's names or, if those have no boxes, the other JSON files at the top or in
/// `annotations`. Empty if the source is not for detection.
pub(super) fn read<'a>(
    root: &Path,
    scan: &'a Scan,
    cases: &mut Cases,
) -> anyhow::Result<Vec<(&'a str, Annotated)>> {
    let all = scan.others.iter().map(String::as_str);
    let (usual, mut others): (Vec<&str>, Vec<&str>) = all
        .filter(|name| name.ends_with(".json"))
        .partition(|name| is_usual(name));
    let files = read_all(root, &usual, cases)?;
    if !files.is_empty() {
        return Ok(files);
    }
    others.retain(|name| matches!(halves(name).0, "" | "annotations"));
    for name in others.split_off(others.len().min(TRIED_MAX)) {
        add(cases, "JSON files not read, because there are too many", name);
    }
    read_all(root, &others, cases)
}

fn is_usual(name: &str) -> bool {
    halves(name).1.starts_with("instances") || name.ends_with(".coco.json")
}

/// The annotation files among these; empty if none of them has a box or a mask.
fn read_all<'a>(
    root: &Path,
    names: &[&'a str],
    cases: &mut Cases,
) -> anyhow::Result<Vec<(&'a str, Annotated)>> {
    let (mut files, mut count, mut doubt) = (Vec::new(), 0, None);
    for &name in names {
        match read_one(root, name)? {
            Json::Annotations(file) => {
                count += file.annotations.len();
                ensure!(
                    count <= INSTANCES_MAX,
                    "it has at least {count} annotations, but at most {INSTANCES_MAX} are allowed; import a subset"
                );
                files.push((name, file));
            }
            Json::Doubtful(error) => doubt = doubt.or(Some(error)),
            Json::Other => add(cases, "JSON files without boxes in COCO format", name),
        }
    }
    if count == 0 {
        return Ok(Vec::new());
    }
    // Without one of its files, the dataset would get other splits than intended.
    doubt.map_or(Ok(files), Err)
}

/// Fails if the file is certainly meant for detection but cannot be used.
fn read_one(root: &Path, name: &str) -> anyhow::Result<Json> {
    let bytes = match local_files::read(&root.join(name), FILE_BYTES_MAX) {
        Err(error) if !is_usual(name) => return Ok(Json::Doubtful(error)),
        bytes => bytes?,
    };
    let locates = |one: &Annotation| one.has_mask() || one.bbox.as_ref().is_some_and(|bbox| !bbox.is_empty());
    let error = match serde_json::from_slice::<Annotated>(&bytes) {
        // A file without annotations lists images of the background.
        Ok(file) if file.annotations.is_empty() || file.annotations.iter().any(locates) => {
            return Ok(Json::Annotations(file));
        }
        Ok(_) => return Ok(Json::Other),
        Err(error) => error,
    };
    // The file may not be valid JSON, so its keys are looked for in its text. One that is cut short may lack either.
    let text = String::from_utf8_lossy(&bytes);
    let has = |key: &str| text.contains(&format!("\"{key}\""));
    let is_coco = match error.is_eof() {
        true => has("images") || has("annotations") || is_usual(name),
        false => has("images") && has("annotations"),
    };
    let error = anyhow!("{name} is not in COCO format: {error}; repair it or move it out of the folder");
    match is_coco {
        true if has("bbox") || has("segmentation") => Err(error),
        true => Ok(Json::Doubtful(error)),
        false => Ok(Json::Other),
    }
}
