//! Which build a spec stands for.
//!
//! A build is identified by its dataset, the user's settings, and whether it is timed on a GPU. Its first submission fixes the threads of
//! its trainings and its first hardware class. Only a class that the user names can tell two builds apart.

use super::{Build, BuildId, is_served, profile_batch};
use crate::confirm::Confirm;
use crate::versions::BuildVersions;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::profile::class_has_gpu;

/// Where the user wants a spec to be timed.
#[derive(Clone, Copy, Debug)]
pub enum TimedOn<'a> {
    /// On the class that the spec was resolved for.
    NamedClass,
    /// On any of these classes.
    AnyOf(&'a [&'a str]),
}

impl Build {
    /// The id of this build. Before version 0.5.0, every id depended on the first machine.
    pub fn id(&self) -> BuildId {
        let identity = if self.width.is_some_and(|width| width.has_portable_id) {
            self.identity().on_any_machine()
        } else {
            self.identity()
        };
        let digest = Digest::of_value(&("imgcalc-build", 1, &identity)).to_string();
        BuildId(format!("{}-{}", self.name, &digest[..8]))
    }

    /// Whether the same spec and dataset give both builds, on whatever machines.
    pub fn has_settings_of(&self, stored: &Build) -> bool {
        self.on_machine_of(stored).id() == stored.id()
    }

    /// Prepares a resolved spec for its submission. It takes the id of the `stored` build that it continues, whose place is returned.
    /// Otherwise it gets an id that is the same on all machines, unless a build for another class has that. `stored` is oldest first.
    pub fn identify_among(&mut self, stored: &[&Build], timed_on: TimedOn) -> Option<usize> {
        let suits = |build: &Build| match timed_on {
            TimedOn::NamedClass => build.hardware == self.hardware,
            TimedOn::AnyOf(offered) if build.is_pinned => is_served(&build.hardware, offered),
            TimedOn::AnyOf(offered) => build.class_among(offered).is_some(),
        };
        // Earlier releases have stored one build for each machine.
        let closeness = |build: &Build| {
            let is_here = matches!(timed_on, TimedOn::AnyOf(offered) if is_served(build.class(), offered));
            (
                build.hardware == self.hardware,
                is_here,
                build.threads == self.threads,
            )
        };
        let continued = (0..stored.len())
            .filter(|&at| suits(stored[at]) && self.has_settings_of(stored[at]))
            .max_by_key(|&at| closeness(stored[at]));
        if let Some(at) = continued {
            *self = self.on_machine_of(stored[at]);
            return continued;
        }
        let mut portable = self.clone();
        if let Some(width) = &mut portable.width {
            width.has_portable_id = width.rules.is_some();
        }
        let id = portable.id();
        if stored.iter().all(|build| build.id() != id) {
            *self = portable;
        }
        None
    }

    /// This build as it would have been resolved where the stored one began.
    fn on_machine_of(&self, stored: &Build) -> Build {
        let has_default_batch = |build: &Build| {
            let usual = profile_batch(&build.hardware, build.size);
            let images = build.images.train.max(build.images.validation);
            build.batch == usual || build.batch == usual.min(images)
        };
        let defaults_differ =
            profile_batch(&self.hardware, self.size) != profile_batch(&stored.hardware, stored.size);
        Build {
            batch: if defaults_differ && has_default_batch(self) && has_default_batch(stored) {
                stored.batch
            } else {
                self.batch
            },
            hardware: stored.hardware.clone(),
            threads: stored.threads,
            width: stored.width,
            settings: self.settings.continuing(&stored.settings),
            ..self.clone()
        }
    }

    fn on_any_machine(self) -> Build {
        let device = if class_has_gpu(&self.hardware) {
            "gpu"
        } else {
            "cpu"
        };
        Build {
            hardware: device.into(),
            threads: 0,
            ..self
        }
    }

    /// The build without all that has never been part of an id.
    fn identity(&self) -> Build {
        let asked = self.confirm.clone().filter(|confirm| !confirm.is_implied);
        Build {
            base: String::new(),
            dataset_name: String::new(),
            is_pinned: false,
            images: self.images.at_start(),
            confirm: asked.map(|confirm| Confirm {
                hardware: String::new(),
                terms: None,
                ..confirm
            }),
            settings: self.settings.identity(),
            budget: None,
            amendments: Vec::new(),
            versions: BuildVersions::default(),
            width: None,
            ..self.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::testing::surroundings;
    use crate::spec::{Spec, Surroundings};

    const GPU: &str = "gpu-x-40sm-cpu-a-t1";
    const WIDE: &str = "workers = { count = 4, threads = 8 }";

    fn resolved(class: &str, fields: &str) -> Build {
        let spec = Spec::parse(&format!("name = 't'\nbase = 'b'\ndataset = 'd'\n{fields}")).unwrap();
        let surroundings = Surroundings {
            hardware: class.into(),
            ..surroundings(32)
        };
        spec.resolve(&surroundings).unwrap()
    }

    fn submitted(class: &str, fields: &str, stored: &[&Build]) -> Build {
        let mut build = resolved(class, fields);
        build.identify_among(stored, TimedOn::AnyOf(&[class]));
        build
    }

    #[test]
    fn a_new_id_depends_on_the_settings_and_the_kind_of_device() {
        let first = submitted("cpu-a-t1", "", &[]);
        for stored in [&[][..], &[&first]] {
            assert_eq!(submitted("cpu-b-t8", WIDE, stored).id(), first.id());
            assert_eq!(submitted("cpu-a-t1", "budget = '2h'", stored).id(), first.id());
            for (class, fields) in [
                ("cpu-a-t1", "training.seed = 1"),
                ("cpu-a-t1", "profile.batch = 8"),
                (GPU, "profile.batch = 64"),
            ] {
                assert_ne!(submitted(class, fields, stored).id(), first.id(), "{fields}");
            }
        }
    }

    #[test]
    fn a_released_build_keeps_its_id_and_threads_on_any_machine() {
        let mut narrow = submitted("cpu-a-t1", "", &[]);
        narrow.width.as_mut().unwrap().has_portable_id = false;
        assert_eq!(narrow.id(), resolved("cpu-a-t1", "").id());
        let moved = submitted("cpu-b-t8", WIDE, &[&narrow]);
        assert_eq!((moved.id(), moved.threads), (narrow.id(), 1));

        let wide = resolved("cpu-a-t8", WIDE);
        assert_eq!(submitted("cpu-a-t1", "", &[&narrow, &wide]).id(), narrow.id());
        assert_eq!(
            submitted("cpu-c-t2", "workers.threads = 2", &[&narrow, &wide]).id(),
            wide.id()
        );

        let of_first_release = resolved("gpu-x-t1", "");
        assert_ne!(of_first_release.batch, resolved(GPU, "").batch);
        assert_eq!(
            submitted(GPU, "", &[&of_first_release]).id(),
            of_first_release.id()
        );
    }

    #[test]
    fn a_named_class_has_a_build_of_its_own() {
        let first = submitted("cpu-a-t1", "", &[]);
        let mut named = resolved("cpu-b-t1", "");
        named.is_pinned = true;
        assert_eq!(named.identify_among(&[&first], TimedOn::NamedClass), None);
        assert_ne!(named.id(), first.id());
        let stored = [&first, &named];
        assert_eq!(
            resolved("cpu-b-t1", WIDE).identify_among(&stored, TimedOn::NamedClass),
            Some(1)
        );
        assert_eq!(submitted("cpu-c-t1", "", &stored).id(), first.id());
    }
}
