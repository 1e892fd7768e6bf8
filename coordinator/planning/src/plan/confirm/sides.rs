//! The two searches of a confirmation.

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Side {
    Formats,
    Files,
}

/// A value for each search.
#[derive(Default)]
pub(crate) struct Sides<T> {
    pub(crate) formats: T,
    pub(crate) files: T,
}

impl<T> Sides<T> {
    /// Formats come first, here and in [`Sides::iter`].
    pub(crate) fn from_fn(value: impl FnMut(Side) -> T) -> Sides<T> {
        let [formats, files] = [Side::Formats, Side::Files].map(value);
        Sides { formats, files }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        [&self.formats, &self.files].into_iter()
    }

    pub(crate) fn of(&mut self, side: Side) -> &mut T {
        match side {
            Side::Formats => &mut self.formats,
            Side::Files => &mut self.files,
        }
    }
}
