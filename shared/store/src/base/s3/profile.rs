//! Reads a profile from the files that Amazon's tools use, `~/.aws/credentials` and `~/.aws/config`.

use std::collections::BTreeMap;
use std::path::Path;

/// The profile that is used if `AWS_PROFILE` is not set.
pub(super) const DEFAULT: &str = "default";

/// The variables that name the two files, and their default paths in the home folder.
pub(in crate::base) const FILES: [(&str, &str); 2] = [
    ("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials"),
    ("AWS_CONFIG_FILE", ".aws/config"),
];

/// The entries of a section. No value is empty. An entry that is indented below `s3 =` has a key such as
/// `s3.addressing_style`.
pub(super) type Profile = BTreeMap<String, String>;

#[derive(Default)]
pub(super) struct Profiles {
    profiles: BTreeMap<String, Profile>,
    /// The sections `[services NAME]`, which hold addresses.
    services: BTreeMap<String, Profile>,
}

impl Profiles {
    /// Reads the files that exist. Entries in earlier files take precedence.
    pub(super) fn read(files: &[String]) -> Result<Profiles, String> {
        let mut profiles = Profiles::default();
        for file in files.iter().filter(|file| Path::new(file).exists()) {
            let text =
                std::fs::read_to_string(file).map_err(|error| format!("cannot read {file}: {error}"))?;
            profiles.add(&text);
        }
        Ok(profiles)
    }

    pub(super) fn get(&self, name: &str) -> Option<&Profile> {
        self.profiles.get(name)
    }

    pub(super) fn services(&self, name: &str) -> Option<&Profile> {
        self.services.get(name)
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.profiles.keys().map(String::as_str).collect()
    }

    fn add(&mut self, text: &str) {
        let mut section = None;
        // The last entry that is not nested: its indentation and its key.
        let mut outer: Option<(usize, String)> = None;
        for line in text.lines() {
            let indentation = line.len() - line.trim_start().len();
            if let Some((title, _)) = line
                .trim()
                .strip_prefix('[')
                .and_then(|rest| rest.split_once(']'))
            {
                section = self.section(title.trim());
                outer = None;
            } else if let (Some(entries), Some((mut key, value))) = (&mut section, entry(line.trim())) {
                match &outer {
                    Some((depth, name)) if indentation > *depth => key = format!("{name}.{key}"),
                    _ => outer = Some((indentation, key.clone())),
                }
                if !value.is_empty() {
                    entries.entry(key).or_insert(value);
                }
            }
        }
    }

    /// A profile is `[prod]` in one file and `[profile prod]` in the other. Sections of other kinds, such as
    /// `[sso-session prod]`, also have two words.
    fn section(&mut self, title: &str) -> Option<&mut Profile> {
        let (sections, name) = match title.split_once([' ', '\t']) {
            None => (&mut self.profiles, title),
            Some(("profile", name)) => (&mut self.profiles, name),
            Some(("services", name)) => (&mut self.services, name),
            Some(_) => return None,
        };
        Some(
            sections
                .entry(name.trim().trim_matches(['"', '\'']).into())
                .or_default(),
        )
    }
}

fn entry(line: &str) -> Option<(String, String)> {
    if line.starts_with(['#', ';']) {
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

    #[test]
    fn only_entries_that_are_indented_further_are_nested() {
        let mut profiles = Profiles::default();
        profiles.add("[a]\n  region = here\n  s3 =\n    region = nested\n  # x = y\n  output = json\n");
        let keys: Vec<&String> = profiles.get("a").unwrap().keys().collect();
        assert_eq!(keys, ["output", "region", "s3.region"]);
    }
}
