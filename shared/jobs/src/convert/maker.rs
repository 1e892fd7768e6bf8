//! Makes the result of one file, without writing it. A run, its check before it writes, and a verification all go through here.

use super::inventory::{Inventory, Member, Role, UNREAD_TABLES, stem};
use super::pieces::Sample;
use super::receipt::{Loss, Receipt};
use super::shard::Shard;
use super::stored::fingerprint;
use super::verify::{Draw, Pair};
use super::{Conversion, ways_back};
use anyhow::{Context, Error, anyhow, ensure};
use imgcalc_codec::Transform;
use imgcalc_codec::sealed::checksum;
use imgcalc_data::files::image_file::{self, FILE_BYTES_MAX};
use imgcalc_data::files::mapping::{Mapping, have_same_proportions, sides};
use imgcalc_data::files::mask_file;
use imgcalc_data::files::metadata::Metadata;
use imgcalc_data::labels::masks::hints;
use imgcalc_data::labels::moved::{self, Geometry, NoImage};
use imgcalc_data::sources::blob::{Blob, Place};
use imgcalc_data::sources::budget::Budget;
use imgcalc_data::sources::containers::shards::is_parquet;
use imgcalc_data::sources::names::{ends_in, last};
use imgcalc_data::sources::scan::{CONTAINERS, Entry};
use imgcalc_data::sources::source::Part;
use imgcalc_data::sources::text;
use imgcalc_shared::detection::Instance;
use imgcalc_shared::format::Size;
use rayon::prelude::*;

#[derive(Clone, Copy)]
pub(super) struct Maker<'a> {
    pub(super) conversion: &'a Conversion,
    pub(super) inventory: &'a Inventory,
    /// Set in a verification. A sample's file is then only a fingerprint of its values.
    pub(super) draw: Option<Draw>,
    pub(super) keeps_places: bool,
}

#[derive(Default)]
pub(super) struct Product {
    /// Without its results, and for a copy without its checksum.
    pub(super) receipt: Receipt,
    pub(super) files: Vec<(String, Blob)>,
    pub(super) samples: Vec<Sample>,
    pub(super) pairs: Vec<Pair>,
}

/// The inner error says why the file is left out. The outer one stops the run.
pub(super) type Made = anyhow::Result<Result<Product, String>>;

impl Geometry for Maker<'_> {
    fn of_image(&self, image: usize) -> Option<Mapping> {
        Some(self.of_size(self.inventory.size(image)?))
    }

    fn of_size(&self, size: Size) -> Mapping {
        self.conversion.converter.mapping(size)
    }
}

impl<'a> Maker<'a> {
    pub(super) fn result_name(&self, member: &Member) -> String {
        self.inventory
            .result_name(member, self.conversion.converter.extension())
    }

    /// Makes the results on all threads, and passes each on while it is in memory.
    pub(super) fn each<T: Send>(
        &self,
        members: &[&Member],
        then: impl Fn(&Member, Made) -> anyhow::Result<T> + Sync,
    ) -> anyhow::Result<Vec<T>> {
        let all = members.par_iter().map_init(
            || None,
            |transform, member| then(member, self.make(member, transform)),
        );
        // Of several errors, the first file's is returned.
        all.collect::<Vec<_>>().into_iter().collect()
    }

    /// The maker that keeps places wherever the stored result of this file or shard has kept them.
    pub(super) fn as_stored(&self, member: &Member) -> Maker<'a> {
        let old = self.conversion.history.receipts.get(&member.name);
        Maker {
            keeps_places: old.is_some_and(|old| !old.losses.contains_key(&Loss::Place)),
            ..*self
        }
    }

    /// `transform` is kept between calls.
    pub(super) fn make(&self, member: &Member, transform: &mut Option<Transform>) -> Made {
        let mut product = self.blank(member);
        let receipt = &mut product.receipt;
        let file = &member.entry;
        let made = match member.role {
            Role::Shard => return Shard::open(self.conversion, member)?.make(self).map(Ok),
            Role::Sample(part, index) => {
                let made = self.sample(file, part, index, transform, &mut product);
                return Ok(made.map(|()| product).map_err(|why| format!("{why:#}")));
            }
            Role::Image => self.image(file, receipt).map(Some),
            Role::Mask => self.mask(file, receipt)?,
            Role::Other => self.other(file, receipt)?,
            Role::Verbatim => {
                receipt.lose(
                    Loss::Positions,
                    !ends_in(&file.name, &["cls"]) && moved::has_positions(file),
                );
                Ok(None)
            }
        };
        let blob = match made {
            Err(why) => return Ok(Err(format!("{why:#}"))),
            Ok(Some(bytes)) => {
                receipt.others.adjusted = u64::from(member.role != Role::Image);
                Blob::of(bytes)
            }
            Ok(None) => {
                receipt.others.copied = 1;
                file.blob.clone()
            }
        };
        product.files.push((self.result_name(member), blob));
        Ok(Ok(product))
    }

    pub(super) fn blank(&self, member: &Member) -> Product {
        let mut product = Product::default();
        let receipt = &mut product.receipt;
        receipt.source.name.clone_from(&member.name);
        receipt.source.bytes = member.entry.blob.bytes;
        receipt.source.changed = member.entry.changed as i64;
        receipt.context = self.context(member);
        receipt.is_mask = member.role == Role::Mask;
        receipt.lose(
            Loss::Name,
            self.conversion.target.renames(&member.name, &member.entry.blob),
        );
        product
    }

    /// See [`Receipt::context`].
    pub(super) fn context(&self, member: &Member) -> u64 {
        match member.role {
            Role::Mask | Role::Other => self.inventory.context(&member.entry, member.role),
            Role::Sample(part, index) => {
                let (class, objects, _) = self.labels(part, index);
                super::pieces::hash_labels(
                    class,
                    objects.iter().flatten().map(|(class, one)| (&**class, one)),
                    objects.is_some(),
                )
            }
            Role::Shard => super::receipt::WHOLE_SHARD,
            Role::Image | Role::Verbatim => 0,
        }
    }

    /// The class of a sample, its objects with their classes, and the number of those that are cropped away.
    fn labels(&self, part: Part, index: u32) -> (&'a str, Option<Vec<(String, Instance)>>, u64) {
        let source = self.inventory.source.as_ref().expect("samples have a source");
        let like = &self.conversion.request.recipe.like;
        let class = |label: u16| &source.classes[usize::from(label)];
        let (objects, lost) = source.pixels.instances(part, index, like.size, like.fit).unzip();
        let named = objects.map(|all| {
            all.into_iter()
                .map(|one| (class(one.class).clone(), one))
                .collect()
        });
        (
            class(source.candidate(part, index).label),
            named,
            lost.unwrap_or(0) as u64,
        )
    }

    fn read_image(&self, file: &Entry, receipt: &mut Receipt) -> anyhow::Result<Vec<u8>> {
        let bytes = file.blob.read(FILE_BYTES_MAX).map_err(Error::msg)?;
        ensure!(!bytes.is_empty(), "it is empty");
        receipt.source.checksum = Some(checksum(&bytes));
        let mut metadata = Metadata::of(&bytes);
        receipt.lose(Loss::Place, !self.keeps_places && metadata.capture.forget_place());
        let mapping = metadata.size().map(|size| self.of_size(size));
        receipt.describe(metadata, mapping);
        Ok(bytes)
    }

    fn image(&self, file: &Entry, receipt: &mut Receipt) -> anyhow::Result<Vec<u8>> {
        let converted = self.conversion.converter.file(&self.read_image(file, receipt)?)?;
        receipt.tally.count(file.blob.bytes, converted.len());
        Ok(converted)
    }

    fn sample(
        &self,
        file: &Entry,
        part: Part,
        index: u32,
        transform: &mut Option<Transform>,
        product: &mut Product,
    ) -> anyhow::Result<()> {
        let converter = &self.conversion.converter;
        let classes = &self.conversion.history.classes;
        let codebook = converter.codebook().context("only a format has samples")?;
        let source = self.inventory.source.as_ref().context("samples have a source")?;
        let receipt = &mut product.receipt;
        let (class, objects, lost) = self.labels(part, index);
        for class in objects.iter().flatten().map(|(class, _)| &**class).chain([class]) {
            ensure!(
                classes.is_empty() || classes.contains(class),
                super::mix::no_such_class(class)
            );
        }
        receipt.lose(Loss::Objects, lost);
        let is_file = !matches!(file.blob.place, Place::Unread);
        let bytes = is_file.then(|| self.read_image(file, receipt)).transpose()?;
        if let Some(size) = receipt.size {
            source.pixels.check_size(part, index, size).map_err(Error::msg)?;
        }
        let layout = codebook.layout();
        let transform = match transform {
            Some(transform) => transform,
            None => transform.insert(Transform::new(layout.family(), layout.size(), layout.channels())?),
        };
        let values = match bytes.as_deref().and_then(|file| converter.scaled_values(file)) {
            Some(values) => values,
            None => transform.values(
                &converter.picture(bytes.as_deref(), source, part, index)?,
                codebook.format(),
            )?,
        };
        if let Some(bytes) = bytes.filter(|_| self.draw.is_some_and(|draw| draw.takes(&file.name))) {
            product.pairs.push((
                file.name.clone(),
                converter.inputs(&bytes, &codebook.write(values.clone())?)?,
            ));
        }
        let small = if self.draw.is_some() {
            fingerprint(&values).into()
        } else {
            codebook.write(values)?
        };
        receipt.tally.count(file.blob.bytes, small.len());
        product.samples.push(Sample {
            source_bytes: file.blob.bytes,
            split: part as u8,
            name: file.name.clone(),
            class: class.into(),
            file: small,
            objects,
        });
        Ok(())
    }

    /// `None` stands for a copy.
    fn mask(&self, file: &Entry, receipt: &mut Receipt) -> anyhow::Result<anyhow::Result<Option<Vec<u8>>>> {
        let bytes = match file.blob.read(FILE_BYTES_MAX) {
            Ok(bytes) => bytes,
            Err(why) => return Ok(Err(Error::msg(why))),
        };
        receipt.source.checksum = Some(checksum(&bytes));
        let metadata = Metadata::of(&bytes);
        let Some(size) = metadata.size() else {
            return self
                .unmoved_array(file, anyhow!("it cannot be decoded"), receipt)
                .map(Ok);
        };
        let mapping = match self.mask_mapping(file, size) {
            Ok(mapping) => mapping,
            Err(why) => return self.unmoved(file, why, receipt).map(Ok),
        };
        if mapping.is_whole() && mapping.to == size {
            return Ok(Ok(None));
        }
        let moved = || {
            ensure!(!metadata.has_more_pictures, "it has several pages or frames");
            ensure!(!metadata.is_turned(), "it has an EXIF rotation");
            mask_file::moved(&bytes, size, &mapping)
        };
        match moved() {
            Ok(moved) => {
                receipt.lose(
                    Loss::MaskDetail,
                    (0..2).any(|axis| mapping.scale[axis] * sides(mapping.to)[axis] < sides(size)[axis]),
                );
                receipt.lose(Loss::MaskPadding, mapping.pads());
                Ok(Ok(Some(moved)))
            }
            // TIFF has too many kinds to tell an unknown one from a damaged one.
            Err(why)
                if !ends_in(&file.name, &["tif", "tiff"])
                    && image_file::decode(&bytes, None, None).is_err() =>
            {
                Ok(Err(why))
            }
            Err(why) => self.unmoved_array(file, why, receipt).map(Ok),
        }
    }

    /// A mask whose image is not found moves like an image of its own size.
    fn mask_mapping(&self, file: &Entry, size: Size) -> anyhow::Result<Mapping> {
        let of_image = self.inventory.links.mapping(file, self).unwrap_or_default();
        let mapping = of_image.unwrap_or_else(|| self.of_size(size));
        let Size { height, width } = mapping.from;
        let is_turned = have_same_proportions(sides(size), [height, width].map(f64::from));
        ensure!(
            have_same_proportions(sides(size), sides(mapping.from)) || mapping.is_whole() && !is_turned,
            "it has {} x {} pixels, but its image has {width} x {height} after its EXIF rotation",
            size.width,
            size.height
        );
        Ok(mapping)
    }

    /// Fails if the result of a file would be damaged. This decodes no image, and no mask in a PNG file.
    pub(super) fn check(&self, member: &Member) -> anyhow::Result<()> {
        let file = &member.entry;
        let is_plain = || {
            ends_in(&file.name, &["png"])
                && file
                    .image_size()
                    .is_some_and(|size| self.mask_mapping(file, size).is_ok())
        };
        if member.role == Role::Other || member.role == Role::Mask && !is_plain() {
            let _ = self.make(member, &mut None)?;
        }
        Ok(())
    }

    /// `None` stands for a copy.
    fn other(&self, file: &Entry, receipt: &mut Receipt) -> anyhow::Result<anyhow::Result<Option<Vec<u8>>>> {
        let request = &self.conversion.request;
        let links = &self.inventory.links;
        let is_archive = ends_in(&file.name, &CONTAINERS) && !is_parquet(file);
        let is_array = links.is_array_of_an_image(file);
        if (is_array || is_archive || ends_in(&file.name, &UNREAD_TABLES))
            && !links.all_are(file, self, Mapping::changes_nothing)
        {
            if is_array {
                return self
                    .unmoved_array(
                        file,
                        anyhow!("it seems to be an array with a value for each pixel"),
                        receipt,
                    )
                    .map(Ok);
            } else if is_archive && hints(last(&file.name)) > 0 {
                return self
                    .unmoved(
                        file,
                        anyhow!("it seems to be an archive of labels, so unpack it"),
                        receipt,
                    )
                    .map(Ok);
            }
            receipt.lose(Loss::Unread, true);
        }
        let start = moved::start_of(file).with_context(|| format!("cannot copy {}", file.name))?;
        let leads_back = ends_in(&file.name, &ways_back::SETTINGS)
            && !ways_back::find(&file.name, &start, &request.source).is_empty();
        receipt.lose(Loss::Paths, leads_back || start.contains(&request.source));
        let moved = match links.moved(file, &start, request.labels.corner_boxes, self) {
            Ok(moved) => moved,
            Err(why) if why.is::<NoImage>() => return Ok(Err(why)),
            Err(why) => self.unmoved(file, why, receipt)?,
        };
        let images = links.images_of(file).iter().map(|&image| &links.images[image]);
        let mut renamed = images
            .filter(|image| !self.inventory.keeps_extension(image) && !start.is_empty() && !is_parquet(file));
        let is_partly_read = file.blob.bytes > start.len() as u64 && file.blob.bytes <= FILE_BYTES_MAX;
        let image = renamed.find(|image| is_partly_read || start.contains(last(image.path())));
        if moved.is_none() && (image.is_none() || ends_in(&file.name, &["gz"])) {
            return Ok(Ok(None));
        }
        let (old, encoding) = text::read(file, u64::MAX, &Budget::new(file.blob.bytes))?;
        receipt.lose(Loss::Objects, moved.as_ref().map_or(0, |moved| moved.lost));
        let mut new = moved.map_or_else(|| old.clone(), |moved| moved.text);
        if let Some(name) = image.map(|image| last(image.path())) {
            new = with_name(
                &new,
                name,
                &format!(
                    "{}.{}",
                    stem(name),
                    self.conversion.converter.extension().unwrap_or_default()
                ),
            );
        }
        receipt.source.checksum = Some(super::target::checksum(&file.blob)?);
        Ok(Ok((new != old).then(|| text::encoded(new, encoding))))
    }

    /// While nothing is cropped or padded, an array still covers its image, at another resolution.
    fn unmoved_array<T>(&self, file: &Entry, why: Error, receipt: &mut Receipt) -> anyhow::Result<Option<T>> {
        if !self.inventory.links.all_are(file, self, Mapping::is_whole) {
            return self.unmoved(file, why, receipt);
        }
        receipt.lose(Loss::MaskSize, true);
        Ok(None)
    }

    fn unmoved<T>(&self, file: &Entry, why: Error, receipt: &mut Receipt) -> anyhow::Result<Option<T>> {
        ensure!(
            self.conversion.request.copy_labels,
            "{} would not fit the converted images: {why:#}. Mend it, or rewrite such labels as COCO, YOLO or Pascal VOC; \
             --copy-labels copies it as it is",
            file.name
        );
        receipt.lose(Loss::Positions, true);
        Ok(None)
    }
}

/// Replaces the name of a file wherever it stands alone or ends a path, but not in a URL.
fn with_name(text: &str, old: &str, new: &str) -> String {
    let is_border = |letter: char| letter.is_whitespace() || "\"'<>,;".contains(letter);
    let mut result = String::new();
    let mut done = 0;
    for (start, _) in text.match_indices(old).filter(|_| old.contains('.')) {
        let path = text[done..start].rsplit(is_border).next().unwrap_or_default();
        let end = start + old.len();
        let is_name = (path.is_empty() || path.ends_with(['/', '\\']) && !path.contains("://"))
            && text[end..].chars().next().is_none_or(is_border);
        result.extend([&text[done..start], if is_name { new } else { old }]);
        done = end;
    }
    result + &text[done..]
}
