//! Paths for exported images. Names come from a source, so they may repeat, or lead anywhere.

use crate::files::image_file::EXTENSIONS;
use crate::sources::names::{ends_in, folded, last, without_extension};
use crate::sources::scan::is_clutter;
use std::collections::HashMap;

/// Leaves room for a number and an extension within the 255 bytes that file systems allow.
const NAME_BYTES_MAX: usize = 230;

#[derive(Default)]
pub(super) struct Paths {
    /// The folder of each class.
    folders: Vec<String>,
    /// How often each path was asked for. Case does not count, as on macOS and Windows.
    taken: HashMap<String, u32>,
    pub(super) renamed: u64,
}

impl Paths {
    pub(super) fn new(classes: &[String]) -> Paths {
        let mut paths = Paths::default();
        paths.folders = classes
            .iter()
            .map(|class| paths.unique(&harmless(class), ""))
            .collect();
        paths
    }

    /// The path for a file that was called `source`. Its extension is changed if it does not suit the contents.
    pub(super) fn next(&mut self, split: &str, label: Option<usize>, source: &str, file: &[u8]) -> String {
        let name = last(source);
        let stem = if ends_in(name, &EXTENSIONS) {
            without_extension(name)
        } else {
            name
        };
        let suitable = image::guess_format(file)
            .unwrap_or(image::ImageFormat::Png)
            .extensions_str();
        let extension = if ends_in(name, suitable) && stem != name {
            name[stem.len()..].into()
        } else {
            format!(".{}", suitable[0])
        };
        let folder = label.map_or(split.into(), |label| format!("{split}/{}", self.folders[label]));
        let path = self.unique(&format!("{folder}/{}", harmless(stem)), &extension);
        self.renamed += u64::from(last(&path) != format!("{stem}{extension}"));
        path
    }

    fn unique(&mut self, stem: &str, extension: &str) -> String {
        let path = format!("{stem}{extension}");
        let count = self.taken.entry(folded(&path)).or_default();
        *count += 1;
        match *count {
            1 => path,
            count => self.unique(&format!("{stem}~{count}"), extension),
        }
    }
}

/// One visible component of a path.
fn harmless(name: &str) -> String {
    let is_special = |letter: char| letter.is_control() || r#"/\:*?"<>|"#.contains(letter);
    let name = name[..name.floor_char_boundary(NAME_BYTES_MAX)].replace(is_special, "_");
    if name.is_empty() || is_clutter(&name) {
        format!("_{name}")
    } else {
        name
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_stay_in_the_folder_and_never_repeat() {
        let mut paths = Paths::new(&["../up", "a/b", "A_b", ""].map(String::from));
        let jpeg = b"\xff\xd8\xff";
        for (label, source, expected) in [
            (0, "x/../1.JPG", "train/_.._up/1.JPG"),
            (0, "y/1.jpg", "train/_.._up/1~2.jpg"),
            (0, "1~2.png", "train/_.._up/1~2~2.jpg"),
            (1, "..", "train/a_b/_...jpg"),
            (2, "row 7", "train/A_b~2/row 7.jpg"),
            (3, "a\nb.jpeg", "train/_/a_b.jpeg"),
        ] {
            assert_eq!(paths.next("train", Some(label), source, jpeg), expected);
        }
        assert_eq!(paths.renamed, 4);
    }
}
