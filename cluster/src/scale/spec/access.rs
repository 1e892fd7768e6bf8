//! What the workers of a pool may reach, and with which credentials.

use super::PoolSpec;
use imgcalc_program::{arguments, note};
use imgcalc_shared::field::{FieldError, ensure};
use imgcalc_shared::location::Location;
use std::path::Path;

impl PoolSpec {
    /// Whether its workers see this machine's folders, and know it by its host name.
    pub fn shares_disk(&self) -> bool {
        self.kubernetes.is_none() && self.command.is_none()
    }

    /// The URL of the base that it names for its workers.
    pub fn base(&self) -> Option<String> {
        let named = self.values("--base", "IMGCALC_BASE").pop()?;
        Some(location(&named).map_or(named, |base| base.to_string()))
    }

    /// Gives its workers credentials from this machine, and limits them to the base with this URL, to `places`, and to what it
    /// allows itself.
    pub fn grant(&mut self, base: &str, places: &[String], credentials: &Path) -> Result<(), FieldError> {
        let name = &self.name;
        let own = self.base();
        if let Some(own) = &own {
            ensure(
                own == base,
                "pool",
                name,
                format!("its workers accept only the base {own}, but the build's is {base}"),
            )?;
        }
        let lists = self.values("--allow", "IMGCALC_ALLOW");
        let allowed = lists.iter().flat_map(|list| list.split(','));
        let mounted = Vec::from_iter(allowed.chain(own.as_deref()).filter_map(location));
        let further = places.iter().map(|place| ("--allow", place.as_str()));
        for (option, place) in further.chain([("--base", base)]) {
            ensure(
                option == "--base" || !place.contains(','),
                "pool",
                name,
                format!("--allow cannot name {place}, which contains a comma; rename it"),
            )?;
            if let Some(Location::Local(path)) = location(place) {
                let holds =
                    |above: &Location| matches!(above, Location::Local(above) if path.starts_with(above));
                let why = format!(
                    "its workers do not share this machine's disk, so they cannot reach {place}; use an s3://, gs:// or az:// URL, \
                     or, if they mount it under the same name, add it with {option} to the pool's `worker`"
                );
                ensure(self.shares_disk() || mounted.iter().any(holds), "pool", name, why)?;
            }
        }
        if !take(&mut self.worker, "--credentials").is_empty() {
            note!("{name}: its workers get the credentials of this run instead of their own");
        }
        take(&mut self.worker, "--base");
        take(&mut self.worker, "--allow");
        self.worker.push(format!("--base={base}"));
        self.worker
            .extend(lists.iter().chain(places).map(|place| format!("--allow={place}")));
        self.credentials = Some(credentials.into());
        Ok(())
    }

    /// The variables that decide the hardware class of its workers.
    pub(in crate::scale) fn device_env(&self) -> Vec<(String, String)> {
        let device = self
            .values("--device", "IMGCALC_DEVICE")
            .pop()
            .map(|device| ("IMGCALC_DEVICE".into(), device));
        self.env.clone().into_iter().chain(device).collect()
    }

    /// What its workers get for an option, or else for the variable that stands for it.
    fn values(&self, option: &str, variable: &str) -> Vec<String> {
        let mut values = take(&mut self.worker.clone(), option);
        if values.is_empty() {
            values.extend(self.env.get(variable).cloned());
        }
        values
    }
}

fn location(place: &str) -> Option<Location> {
    arguments::base(place, Path::new("")).ok()
}

/// Removes every `OPTION VALUE` and `OPTION=VALUE`, and returns the values.
fn take(arguments: &mut Vec<String>, option: &str) -> Vec<String> {
    let mut values = Vec::new();
    let mut words = std::mem::take(arguments).into_iter();
    while let Some(word) = words.next() {
        match word.split_once('=') {
            Some((name, value)) if name == option => values.push(value.into()),
            None if word == option => values.extend(words.next()),
            _ => arguments.push(word),
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    fn granted(settings: &str, base: &str, place: &str) -> Result<String, FieldError> {
        let mut pool: PoolSpec =
            toml::from_str(&format!("name = 'a'\nmax = 1\nthreads = 1\n{settings}")).unwrap();
        pool.grant(base, &[place.into()], Path::new("/new"))?;
        Ok(pool.worker("a".into(), "h:1".into(), None).all_arguments()[6..].join(" "))
    }

    #[test]
    fn workers_get_one_base_and_one_folder_of_credentials() {
        let settings =
            "slurm = []\nworker = ['--credentials', '/old', '--base=/b', '--share-gpus', '--allow', '/x,/y']";
        assert_eq!(
            granted(settings, "file:///b", "/out").unwrap(),
            "--share-gpus --base=file:///b --allow=/x,/y --allow=/out --credentials=/new"
        );
        assert!(granted(settings, "file:///other", "/out").is_err());
        assert!(granted(settings, "file:///b", "/out,/etc").is_err());
    }

    #[test]
    fn workers_in_a_cloud_reach_only_the_folders_that_their_pool_names() {
        let settings = "command = ['sky']\nworker = ['--allow=/x,/mounted']";
        for (base, place, is_reached) in [
            ("s3://images/base", "s3://images/out", true),
            ("s3://images/base", "/mounted/out", true),
            ("s3://images/base", "/mounted-not", false),
            ("file:///base", "s3://images/out", false),
        ] {
            assert_eq!(
                granted(settings, base, place).is_ok(),
                is_reached,
                "{base} {place}"
            );
        }
    }
}
