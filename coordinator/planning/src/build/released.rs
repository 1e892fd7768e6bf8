//! Keeps the students that an earlier release has trained.

use super::Build;

impl Build {
    /// Further labels or other limits make a new build, but must not train a search's students again. So if an
    /// earlier release has begun this search under the same name, the build follows its rules, unless it needs a batch size.
    pub fn keep_students_of<'a>(&mut self, mut stored: impl Iterator<Item = &'a Build>) {
        let search = |build: &Build| {
            let setup = build.model.as_ref()?;
            let faster = setup
                .faster
                .as_ref()
                .filter(|faster| faster.batch.is_none() && faster.earlier.is_none())?;
            Some((
                build.name.clone(),
                build.dataset,
                setup.model.like_formats(),
                faster.students.clone(),
            ))
        };
        let own = search(self);
        let is_begun = stored
            .any(|other| other.faster().is_some_and(|faster| !faster.is_measured) && search(other) == own);
        if let Some(faster) = self.model.as_mut().and_then(|setup| setup.faster.as_mut()) {
            faster.is_measured &= !is_begun;
        }
    }
}
