//! Makes columns again that have been deleted or cut short. The identity of a row group proves that they are what they were.

use super::inventory::{Member, Role};
use super::mix::{Image, identity, write_group};
use super::{Conversion, plan};
use anyhow::{Context, ensure};
use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::column::{Header, key_of};
use imgcalc_data::dataset::{self, columns};
use imgcalc_data::sources::containers::Spool;
use imgcalc_shared::dataset::Manifest;
use imgcalc_store::observer::{Observer, Step};
use rayon::prelude::*;
use std::collections::{HashMap, HashSet};

impl Conversion {
    pub(super) fn mend(&self, codebook: &Codebook, observer: &dyn Observer) -> anyhow::Result<()> {
        let out = &self.state.out;
        let mut lost = Vec::new();
        // Parts with pixels were appended by an import.
        for part in self
            .history
            .parts
            .iter()
            .filter(|part| part.images.iter().all(|pixels| pixels.bytes == 0))
        {
            dataset::load_labels(out, part)?;
            dataset::load_instances(out, part)?;
            let groups = self.lost_groups(codebook, part)?;
            if !groups.is_empty() {
                let names = dataset::load_image_names(out, part)?
                    .context("the dataset lacks the names of its images")?;
                let of_group = |group: u32| {
                    Vec::from_iter(
                        part.row_group_images(group)
                            .map(|image| names[image as usize].clone()),
                    )
                };
                lost.extend(groups.into_iter().map(|group| (part, group, of_group(group))));
            }
        }
        if lost.is_empty() {
            return Ok(());
        }
        let mut made = self.make_again(&lost.iter().flat_map(|(.., names)| names).collect(), observer)?;
        let mut hopeless = Vec::new();
        for (part, group, names) in lost {
            let images = Vec::from_iter(names.iter().filter_map(|name| made.remove(name)));
            if identity(&images) == part.images[group as usize].digest {
                write_group(self, codebook, part, group, &images)?;
            } else {
                hopeless.push(key_of(part, codebook.format(), &part.row_group_images(group)));
            }
        }
        ensure!(
            hopeless.is_empty(),
            "columns in {} are missing or damaged, and the source no longer has all of their images: {}; restore them from a backup, or convert to another --name",
            out.url(),
            imgcalc_data::sources::note::listed(hopeless)
        );
        Ok(())
    }

    fn lost_groups(&self, codebook: &Codebook, part: &Manifest) -> anyhow::Result<Vec<u32>> {
        let out = &self.state.out;
        let (stored, _) = columns::stored(out, part)?;
        let lengths = HashMap::<&String, u64>::from_iter(
            stored
                .iter()
                .flat_map(|one| &one.groups)
                .map(|group| (&group.key, group.bytes)),
        );
        let lost = |group: u32| {
            let images = part.row_group_images(group);
            let key = key_of(part, codebook.format(), &images);
            let Some(&length) = lengths.get(&key) else {
                return Some(Ok(group));
            };
            match columns::read_footer(
                out,
                &key,
                length,
                Header::of(part, codebook.format(), &images).tail_bytes(),
            ) {
                Err(failure) if dataset::is_damage(&failure) => Some(Ok(group)),
                read => read.err().map(|failure| Err(failure.into())),
            }
        };
        self.threads.install(|| {
            (0..part.images.len() as u32)
                .into_par_iter()
                .filter_map(lost)
                .collect()
        })
    }

    fn make_again(
        &self,
        names: &HashSet<&String>,
        observer: &dyn Observer,
    ) -> anyhow::Result<HashMap<String, Image>> {
        let folders = HashSet::<&str>::from_iter(
            names
                .iter()
                .flat_map(|name| name.match_indices('/').map(|(end, _)| &name[..end])),
        );
        let is_needed = |member: &&Member| {
            names.contains(&member.name) || member.role == Role::Shard && folders.contains(&*member.name)
        };
        let members = Vec::from_iter(self.input.inventory.members.iter().filter(is_needed));
        let mut progress = Step::start(observer, "making lost columns again", members.len() as u64, 0);
        let spool = Spool::new(None, false);
        let mut made = HashMap::new();
        for some in members.chunks(if self.input.has_shards { 1 } else { plan::FILES }) {
            progress.check()?;
            let products = self.threads.install(|| self.maker().each(some, |_, made| made))?;
            self.check_stores()?;
            for sample in products.into_iter().flatten().flat_map(|product| product.samples) {
                if names.contains(&sample.name) {
                    made.insert(sample.name.clone(), Image::new(sample, &spool)?);
                }
            }
            progress.add(some.len() as u64);
        }
        Ok(made)
    }
}
