//! The two searches of a confirmation.

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Side {
    Formats,
    Files,
}

/// A value for each search.
#[derive(Default)]
pub(crate) struct Sides<T> {
    pub(super) formats: T,
    pub(super) files: T,
}

impl<T> Sides<T> {
    /// Formats come first, here and in [`Sides::iter`].
    pub(super) fn from_fn(value: impl FnMut(Side) -> T) -> Sides<T> {
        let [formats, files] = [Side::Formats, Side::Files].map(value);
        Sides { formats, files }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        [&self.formats, &self.files].into_iter()
    }

    pub(super) fn of(&mut self, side: Side) -> &mut T {
        match side {
            Side::Formats => &mut self.formats,
            Side::Files => &mut self.files,
        }
    }
}
