//! Counts the images that both the students of a package and its model have answered.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The counts for each limit that students may have. Their size does not grow with the number of images.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AuditCounts {
    /// All audited images. Any difference is a change.
    pub all: Tally,
    /// The images in which the model finds anything. Finding nothing is a change.
    pub with_objects: Tally,
    /// Sorted by class.
    classes: Vec<(u16, Tally)>,
}

/// Some audited images.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tally {
    /// Their number.
    pub images: u64,
    /// The number of those whose answer the students would have changed.
    pub changed: u64,
}

impl AuditCounts {
    /// Counts one image, with the classes in both answers.
    pub fn record(&mut self, of_model: &[u16], of_students: &[u16]) {
        let image = |is_changed: bool| Tally {
            images: 1,
            changed: is_changed.into(),
        };
        self.all.add(image(of_model != of_students));
        if !of_model.is_empty() {
            self.with_objects.add(image(of_students.is_empty()));
        }
        for class in BTreeSet::from_iter(of_model) {
            self.add_class(*class, image(!of_students.contains(class)));
        }
    }

    /// The images to which the model gives this class. Losing it is a change.
    pub fn of_class(&self, class: u16) -> Tally {
        self.position(class)
            .map_or(Tally::default(), |position| self.classes[position].1)
    }

    pub(super) fn add(&mut self, more: AuditCounts) {
        self.all.add(more.all);
        self.with_objects.add(more.with_objects);
        for (class, tally) in more.classes {
            self.add_class(class, tally);
        }
    }

    pub(crate) fn keep_classes(&mut self, is_kept: impl Fn(u16) -> bool) {
        self.classes.retain(|(class, _)| is_kept(*class));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.images == 0
    }

    pub(super) fn is_plausible(&self) -> bool {
        let classes = self.classes.iter().map(|(_, tally)| *tally);
        classes
            .chain([self.all, self.with_objects])
            .all(|tally| tally.changed <= tally.images)
    }

    fn add_class(&mut self, class: u16, tally: Tally) {
        match self.position(class) {
            Ok(position) => self.classes[position].1.add(tally),
            Err(position) => self.classes.insert(position, (class, tally)),
        }
    }

    fn position(&self, class: u16) -> Result<usize, usize> {
        self.classes.binary_search_by_key(&class, |(class, _)| *class)
    }
}

impl Tally {
    /// Adds further images.
    pub fn add(&mut self, more: Tally) {
        self.images += more.images;
        self.changed += more.changed;
    }
}
