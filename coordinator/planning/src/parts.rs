//! Holds the values of the search methods for code that must not name their types.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::fmt::Debug;

/// At most one value of each type.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Parts(BTreeMap<TypeId, Box<dyn Part>>);

impl Parts {
    pub fn get<T: Part>(&self) -> Option<&T> {
        let part: &dyn Any = &**self.0.get(&TypeId::of::<T>())?;
        part.downcast_ref()
    }

    pub fn get_mut<T: Part>(&mut self) -> Option<&mut T> {
        let part: &mut dyn Any = &mut **self.0.get_mut(&TypeId::of::<T>())?;
        part.downcast_mut()
    }

    pub fn set<T: Part>(&mut self, part: T) {
        self.0.insert(TypeId::of::<T>(), Box::new(part));
    }

    /// Sets or removes the value of this type.
    pub fn put<T: Part>(&mut self, part: Option<T>) {
        match part {
            Some(part) => self.set(part),
            None => drop(self.0.remove(&TypeId::of::<T>())),
        }
    }

    /// The value of this type, which starts as the default.
    pub(crate) fn entry<T: Part + Default>(&mut self) -> &mut T {
        let entry = self.0.entry(TypeId::of::<T>());
        let part: &mut dyn Any = &mut **entry.or_insert_with(|| Box::new(T::default()));
        part.downcast_mut().expect("each value lies under its own type")
    }

    /// Takes the values of `newer` in place of those with the same types.
    pub(crate) fn replace_with(&mut self, newer: Parts) {
        self.0.extend(newer.0);
    }
}

/// Any plain value.
pub trait Part: Any + Debug + Send + Sync {
    fn duplicate(&self) -> Box<dyn Part>;
    fn equals(&self, other: &dyn Any) -> bool;
}

impl<T: Any + Clone + Debug + PartialEq + Send + Sync> Part for T {
    fn duplicate(&self) -> Box<dyn Part> {
        Box::new(self.clone())
    }

    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }
}

// A box is itself a part, so these name the value inside it.
impl Clone for Box<dyn Part> {
    fn clone(&self) -> Self {
        Part::duplicate(&**self)
    }
}

impl PartialEq for dyn Part {
    fn eq(&self, other: &dyn Part) -> bool {
        self.equals(other)
    }
}
