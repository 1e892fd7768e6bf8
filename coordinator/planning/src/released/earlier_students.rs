//! Keeps the students that an earlier release has trained.

use crate::build::Build;
use imgcalc_shared::release::Release;

impl Build {
    /// Further labels or other limits make a new build, but must not train a search's students again. So if an
    /// earlier release has begun this search under the same name, the build follows its rules. Those of version 0.3.0 know no batch size.
    pub fn keep_students_of<'a>(&mut self, stored: impl Iterator<Item = &'a Build>) {
        let search = |build: &Build| {
            let setup = build.model.as_ref()?;
            Some((
                build.name.clone(),
                build.dataset,
                setup.model.like_formats(),
                setup.faster.as_ref()?.students.clone(),
            ))
        };
        let Some(own) = search(self) else { return };
        for other in stored.filter(|other| search(other).as_ref() == Some(&own)) {
            if let Some(faster) = self.model.as_mut().and_then(|setup| setup.faster.as_mut())
                && faster.batch.is_none()
                && faster.earlier.is_none()
            {
                faster.is_measured &= other.faster().is_some_and(|other| other.is_measured);
            }
            if let Some(rules) = self.width.as_mut().and_then(|width| width.rules.as_mut())
                && other.faster().is_some_and(|other| other.is_measured)
                && other.search_rules() < Release::V0_5
            {
                *rules = Release::V0_4;
            }
        }
    }
}
