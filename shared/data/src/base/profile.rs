//! Reads a profile from the files that Amazon's tools use, `~/.aws/credentials` and `~/.aws/config`.

use std::collections::BTreeMap;
use std::path::Path;

/// The profile that is used if `AWS_PROFILE` is not set.
pub(super) const DEFAULT: &str = "default";

/// The variables that name the two files, and their default paths in the home folder.
pub(super) const FILES: [(&str, &str); 2] = [
    ("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials"),
    ("AWS_CONFIG_FILE", ".aws/config"),
];

/// Profiles by name, each with its entries.
#[derive(Debug, Default)]
pub(super) struct Profiles(BTreeMap<String, BTreeMap<String, String>>);

impl Profiles {
    /// Reads the files that exist. Entries in earlier files take precedence.
    pub(super) fn read<'a>(files: impl Iterator<Item = &'a str>) -> Result<Profiles, String> {
        let mut profiles = Profiles::default();
        for file in files.filter(|file| Path::new(file).exists()) {
            let text =
                std::fs::read_to_string(file).map_err(|error| format!("cannot read {file}: {error}"))?;
            profiles.add(&text);
        }
        Ok(profiles)
    }

    pub(super) fn get(&self, name: &str) -> Option<&BTreeMap<String, String>> {
        self.0.get(name)
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.0.keys().map(String::as_str).collect()
    }

    fn add(&mut self, text: &str) {
        let mut section = None;
        for line in text.lines() {
            if let Some((name, _)) = line
                .trim()
                .strip_prefix('[')
                .and_then(|rest| rest.split_once(']'))
            {
                section = profile(name).map(|name| self.0.entry(name).or_default());
            } else if let (Some(entries), Some((key, value))) = (&mut section, entry(line)) {
                entries.entry(key).or_insert(value);
            }
        }
    }
}

/// The profile that a section describes: `[prod]` in one file, `[profile prod]` in the other. Sections of other
/// kinds, such as `[sso-session prod]`, also have two words.
fn profile(section: &str) -> Option<String> {
    let name = match section.trim().split_once([' ', '\t']) {
        None => section.trim(),
        Some(("profile", name)) => name.trim(),
        Some(_) => return None,
    };
    Some(name.trim_matches(['"', '\'']).to_string())
}

fn entry(line: &str) -> Option<(String, String)> {
    // Indented lines belong to a service-specific setting, and `#` or `;` starts a comment.
    if line.starts_with([' ', '\t', '#', ';']) {
        return None;
    }
    let (key, value) = line.split_once('=')?;
    let value = value.split(" #").next().unwrap_or_default();
    Some((key.trim().to_ascii_lowercase(), value.trim().to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profiles_of_both_files_are_merged() {
        let mut profiles = Profiles::default();
        profiles.add("[default]\naws_access_key_id=one\n\n[ prod ]\r\naws_access_key_id = two # old\r\n;region = x\r\n");
        profiles.add(
            "[default]\nregion = here\n[profile prod]\naws_access_key_id = three\nREGION=there\ns3 =\n  region = nowhere\n\
             [sso-session prod]\nregion = other\n[profile \"my own\"]\nnonsense\n= 1\n",
        );
        let of = |name: &str, key: &str| profiles.get(name)?.get(key).cloned();
        assert_eq!(of("default", "aws_access_key_id").as_deref(), Some("one"));
        assert_eq!(of("default", "region").as_deref(), Some("here"));
        assert_eq!(of("prod", "aws_access_key_id").as_deref(), Some("two"));
        assert_eq!(of("prod", "region").as_deref(), Some("there"));
        assert_eq!(profiles.names(), ["default", "my own", "prod"]);
    }
}
