//! Finds the lines of a copied `data.yaml` or list of images that would lead a training back to the source.

use super::inventory::Role;
use super::receipt::Loss;
use super::{Conversion, resolved};
use imgcalc_data::labels::moved::start_of;
use imgcalc_data::sources::names::ends_in;
use std::path::{Path, PathBuf};

pub(super) const SETTINGS: [&str; 2] = ["yaml", "yml"];
/// Maximum numbers of files, and of lines in each, that get a warning. The account counts all files.
const FILES_MAX: usize = 5;
const LINES_MAX: usize = 4;

/// For each such path in the file `name`: its line, its text, and the place within the source that it stands for.
pub(super) fn find<'a>(name: &str, text: &'a str, source: &str) -> Vec<(usize, &'a str, PathBuf)> {
    let is_yolo = text.lines().any(|line| line.starts_with("names"));
    let mut ways = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let line = line
            .split(" #")
            .next()
            .filter(|line| !line.starts_with('#'))
            .unwrap_or_default();
        let (key, values) = line.split_once(": ").unwrap_or(("", line));
        let is_list = values.trim_start().starts_with('[');
        for value in values.split(|letter| is_list && "[,]".contains(letter)) {
            let path = value.trim().trim_start_matches("- ").trim_matches(['"', '\'']);
            let whole = if path.starts_with('/') {
                resolved(Path::new(path))
            } else {
                path.into()
            };
            if let Ok(within) = whole.strip_prefix(source) {
                ways.push((number, path, within.into()));
            } else if is_yolo && key.trim_end() == "path" && !["", ".", "./", "..", "null"].contains(&path) {
                // YOLO does not look for this folder beside the file, so the copy means the same one as the original.
                ways.push((number, path, Path::new(name).with_file_name("")));
            }
        }
    }
    ways
}

impl Conversion {
    /// Says which lines to change. The copies are not rewritten, because the result may be moved.
    pub(super) fn ways_back(&self) -> Vec<String> {
        let out = &self.state.out;
        let root = out.folder().unwrap_or_else(|| out.url().into());
        let members = self.input.inventory.members.iter().filter(|member| {
            let receipt = self.history.receipts.get(&member.name);
            member.role == Role::Other
                && (ends_in(&member.name, &SETTINGS) || ends_in(&member.name, &["txt"]))
                && receipt.is_some_and(|receipt| receipt.losses.contains_key(&Loss::Paths))
        });
        let mut warnings = Vec::new();
        for member in members.take(FILES_MAX) {
            let name = self.maker().result_name(member);
            let text = start_of(&member.entry).unwrap_or_default();
            let ways = find(&name, &text, &self.request.source);
            let (shown, others) = if ways.len() > LINES_MAX {
                (1, ", and the later lines likewise")
            } else {
                (LINES_MAX, "")
            };
            warnings.extend(ways.iter().take(shown).map(|(line, old, within)| {
                format!(
                    "line {line} of {} does not lead to the converted images; after --verify, change {old} to {}{others}",
                    root.join(&name).display(),
                    root.join(within).to_string_lossy().trim_end_matches('/')
                )
            }));
        }
        warnings
    }
}
