//! Gives each class one spelling where folders, tables and options encode its accents differently.
//!
//! The first spelling wins, and is stored as it is. Normalising all names would change the classes, their order and the digest of
//! a dataset that was imported before.

use super::note::Findings;
use super::options::Options;
use imgcalc_shared::model::composed;
use std::collections::{BTreeSet, HashMap};

#[derive(Default)]
pub(crate) struct Spellings {
    /// The names of the known classes, by their composed form.
    known: HashMap<String, Vec<String>>,
    /// The classes that were also found in another spelling.
    matched: BTreeSet<String>,
}

impl Spellings {
    /// Knows the classes of the dataset that is continued, and those of `--class-order`.
    pub(crate) fn of(options: &Options) -> Spellings {
        let mut spellings = Spellings::default();
        spellings.declare(options.continues.iter().flat_map(|dataset| &dataset.classes));
        spellings.declare(options.labels.order.iter().map(|class| class.trim()));
        spellings
    }

    /// Adds those of these classes that are new. They stay apart from each other even if they look the same, as two folders do.
    pub(crate) fn declare(&mut self, classes: impl IntoIterator<Item = impl AsRef<str>>) {
        let mut declared: HashMap<String, Vec<String>> = HashMap::new();
        for class in classes {
            let class = class.as_ref();
            declared
                .entry(composed(class).into())
                .or_default()
                .push(class.into());
        }
        for (form, names) in declared {
            self.known.entry(form).or_insert(names);
        }
    }

    /// Gives a name the spelling of its class. An unknown name becomes a class.
    pub(crate) fn unify<Name: AsRef<str> + From<String>>(&mut self, name: &mut Name) {
        let text = name.as_ref();
        if text.is_ascii() {
            return;
        }
        let names = self
            .known
            .entry(composed(text).into())
            .or_insert_with(|| vec![text.into()]);
        if !names.iter().any(|known| known == text) {
            self.matched.insert(names[0].clone());
            *name = names[0].clone().into();
        }
    }

    /// Like [`Spellings::unify`], for a list with one name for each class.
    pub(crate) fn unify_list(&mut self, classes: &mut [String]) {
        self.declare(&*classes);
        classes.iter_mut().for_each(|class| self.unify(class));
    }

    pub(crate) fn report(self, findings: &mut Findings) {
        findings.notes.add_all(
            "classes whose accents are encoded in two ways, which count as the same",
            self.matched,
        );
    }
}

/// The names that `--classes` gives, in the spelling of the dataset that is continued.
pub(crate) fn given_classes(options: &Options) -> Vec<String> {
    let mut classes = options.classes.clone();
    Spellings::of(options).unify_list(&mut classes);
    classes
}
