//! A batch, and the two forms in which it leaves the loader.

use super::reader::Slot;
use super::{Loader, Objects, objects};
use imgcalc_codec::sparse::View;
use imgcalc_shared::task::Failure;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

/// Numbers that describe the view of an image to a GPU: contrast, chroma, brightness and whether it is transposed; then for rows and
/// for columns, the start and length of the span, whether it is flipped, and the start and end of the cutout.
pub const VIEW_NUMBERS: usize = 14;

pub struct Batch {
    pub(super) loader: Arc<Loader>,
    pub(super) items: Vec<Item>,
}

pub(super) struct Item {
    pub(super) slot: Arc<Slot>,
    /// Its place in the slot.
    pub(super) row: u32,
    pub(super) part: usize,
    /// Its number in that part.
    pub(super) image: u32,
    pub(super) view: View,
}

impl Batch {
    /// Returns whether all images have been read, or else waits about this long. The other methods wait without a limit.
    pub fn wait(&self, time: Duration) -> Result<bool, Failure> {
        self.items
            .iter()
            .try_fold(true, |are_there, item| Ok(are_there && item.slot.wait(time)?))
    }

    /// The numbers of the images in the dataset. Appended images follow all of its splits.
    pub fn ids(&self) -> impl Iterator<Item = u64> {
        self.items
            .iter()
            .map(|item| self.loader.parts[item.part].first_id + u64::from(item.image))
    }

    pub fn labels(&self) -> impl Iterator<Item = u16> {
        self.items
            .iter()
            .map(|item| self.loader.parts[item.part].labels[item.image as usize])
    }

    /// The objects in each picture, if the dataset is for detection.
    pub fn objects(&self) -> Option<Vec<Objects>> {
        let Loader {
            parts,
            layout,
            format,
            size,
            ..
        } = &*self.loader;
        let has_masks = parts[0].manifest.annotations.as_ref()?.masks > 0;
        let of_item = |item: &Item| {
            let instances = &parts[item.part].instances.as_ref()?[item.image as usize];
            Some(objects::seen(
                instances,
                &item.view,
                format.plane(layout.size()),
                *size,
                has_masks,
            ))
        };
        self.items.iter().map(of_item).collect()
    }

    /// Writes the pictures, as images × channels × rows × columns.
    pub fn render(&self, out: &mut [f32]) -> Result<(), Failure> {
        let Loader {
            renderer, canvases, ..
        } = &*self.loader;
        check_length(out.len(), renderer.values() * self.items.len())?;
        let free = || canvases.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut canvas, mut entries) = (free().pop().unwrap_or_default(), Vec::new());
        for (item, out) in self.items.iter().zip(out.chunks_exact_mut(renderer.values())) {
            let (all, row) = (item.slot.entries()?, item.row as usize);
            entries.resize(all.length(row), 0);
            all.copy(row, &mut entries);
            renderer.render(&entries, &item.view, &mut canvas, out);
        }
        free().push(canvas);
        Ok(())
    }

    /// Length of the result of [`Batch::pack`].
    pub fn packed_length(&self) -> Result<usize, Failure> {
        self.items
            .iter()
            .map(|item| Ok(1 + VIEW_NUMBERS + item.slot.entries()?.length(item.row as usize)))
            .sum()
    }

    /// Writes all that a GPU needs to make the pictures, so that one copy takes it there: the number of entries of each image, the
    /// [`VIEW_NUMBERS`] of each as the bits of floats, and the entries of each.
    pub fn pack(&self, out: &mut [u32]) -> Result<(), Failure> {
        check_length(out.len(), self.packed_length()?)?;
        let (counts, rest) = out.split_at_mut(self.items.len());
        let (views, mut rest) = rest.split_at_mut(self.items.len() * VIEW_NUMBERS);
        for ((item, count), numbers) in self
            .items
            .iter()
            .zip(counts)
            .zip(views.chunks_exact_mut(VIEW_NUMBERS))
        {
            let (all, row, view) = (item.slot.entries()?, item.row as usize, &item.view);
            let (own, after) = rest.split_at_mut(all.length(row));
            all.copy(row, own);
            (*count, rest) = (own.len() as u32, after);
            let axes = view.spans.iter().zip(&view.cutout).flat_map(|(span, cutout)| {
                [
                    span.start as f32,
                    span.length as f32,
                    span.is_flipped.into(),
                    cutout.start as f32,
                    cutout.end as f32,
                ]
            });
            let all = [
                view.contrast,
                view.chroma,
                view.brightness,
                view.is_transposed.into(),
            ]
            .into_iter()
            .chain(axes);
            numbers
                .iter_mut()
                .zip(all)
                .for_each(|(out, number)| *out = number.to_bits());
        }
        Ok(())
    }
}

fn check_length(found: usize, needed: usize) -> Result<(), Failure> {
    if found != needed {
        return Err(Failure::application(format!(
            "the buffer has {found} numbers, but the batch needs {needed}"
        )));
    }
    Ok(())
}
