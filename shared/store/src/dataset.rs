//! Loads datasets from a base and publishes them there.

pub mod append;
pub mod catalogue;
pub mod columns;
pub mod commit;
mod groups;
mod keep;
pub mod named_format;
pub mod objects;
mod originals;
pub mod pixels;
pub mod record;
pub mod sizes;
mod snapshot;

pub use commit::Replaced;
pub use groups::load_groups_by_class;
pub use keep::{Copied, copy, keep_formats};
pub use named_format::{NamedFormat, format_for, name_format};
pub use originals::load_originals;
pub use record::CONVERSIONS;
pub use record::{Part, Record};
pub use snapshot::Snapshot;

use super::base::Base;
use crate::base::unreadable::{self, Refusal, check_replaceable};
use bytes::Bytes;
use imgcalc_codec::Picture;
use imgcalc_shared::dataset::{
    Manifest, NAME_RULE, ObjectRef, is_name, manifest_key, name_key, open_name, sample_start, seal_name,
};
use imgcalc_shared::detection::Instance;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Failure, FailureClass};
use rayon::prelude::*;
use std::ops::Range;

/// Key prefix for pixels, labels and kept files. The rest of each key is the digest.
pub const CONTENT: &str = "datasets/objects";

pub fn load_manifest(base: &Base, digest: &Digest) -> Result<Manifest, Failure> {
    let key = manifest_key(digest);
    let refused =
        |why: &dyn Refusal| unreadable::failure(format!("the manifest {key} in {}", base.url()), "is", why);
    let manifest = Manifest::from_bytes(&base.get(&key)?).map_err(|error| refused(&error))?;
    if manifest.digest != *digest {
        return Err(refused(&format!("it belongs to dataset {}", manifest.digest)));
    }
    Ok(manifest)
}

/// The manifest of the dataset that this name refers to now.
pub fn load_by_name(base: &Base, name: &str) -> Result<Manifest, Failure> {
    let digest = if catalogue::is_derived(name) {
        Snapshot::open(base, name)?.digest()
    } else {
        named_digest(base, name)?
    };
    snapshot::load_as(base, &digest, name)
}

/// What the object of a name refers to.
pub fn named_digest(base: &Base, name: &str) -> Result<Digest, Failure> {
    if !is_name(name) {
        return Err(Failure::bad_data(format!(
            "{name:?} cannot name a dataset: {NAME_RULE}"
        )));
    }
    let key = name_key(name);
    if !base.exists(&key)? {
        let names = names(base)?;
        let known = if names.is_empty() {
            "it holds no datasets; make one with `imgcalc data import`".to_string()
        } else {
            format!("it holds {}", names.join(", "))
        };
        return Err(Failure::bad_data(format!(
            "there is no dataset {name} in {}: {known}",
            base.url()
        )));
    }
    open_name(&base.get(&key)?)
        .map_err(|error| unreadable::failure(format!("the name {key} in {}", base.url()), "is", &error))
}

/// The dataset with this name or digest, or the only one in the base.
pub fn find(base: &Base, name: Option<&str>) -> Result<Manifest, Failure> {
    if let Some(name) = name {
        return name.parse().map_or_else(
            |_| load_by_name(base, name),
            |digest| load_manifest(base, &digest),
        );
    }
    let mut names = names(base)?;
    names.retain(|name| !append::is_appended(name));
    match &names[..] {
        [only] => load_by_name(base, only),
        _ => Err(Failure::bad_data(format!(
            "no name was given, but {} does not hold exactly one dataset: {names:?}",
            base.url()
        ))),
    }
}

pub fn names(base: &Base) -> Result<Vec<String>, Failure> {
    base.names(name_key("").trim_end_matches('/'))
}

/// The current content of a name, or `None` if the name is free. An import reads it before it starts and
/// passes it to [`publish`]. A damaged name can be replaced, but one from a newer release cannot.
pub fn name_now(base: &Base, name: &str) -> Result<Option<Bytes>, Failure> {
    let key = name_key(name);
    check_replaceable(base, &key, open_name)?;
    match base.exists(&key)? {
        true => base.get(&key).map(Some),
        false => Ok(None),
    }
}

/// Makes a dataset visible: first its manifest, then the name that refers to it. Fails if the name has
/// changed since `before` was read, so that neither of two concurrent imports is lost silently.
///
/// The manifest needs no such check: two manifests with the same digest describe the same dataset, and both
/// are complete.
pub fn publish(base: &Base, manifest: &Manifest, before: Option<&Bytes>) -> Result<(), Failure> {
    store_manifest(base, manifest)?;
    give_name(base, &manifest.name, &manifest.digest, before)
}

fn store_manifest(base: &Base, manifest: &Manifest) -> Result<(), Failure> {
    let key = manifest_key(&manifest.digest);
    check_replaceable(base, &key, Manifest::from_bytes)?;
    base.put(&key, manifest.to_bytes()).map(drop)
}

fn give_name(base: &Base, name: &str, digest: &Digest, before: Option<&Bytes>) -> Result<(), Failure> {
    let key = name_key(name);
    let meaning = Bytes::from(seal_name(digest));
    let given = match before {
        None => base.put_if_absent(&key, meaning)?,
        // Not every store supports compare-and-swap: another import could still write between this read and
        // the write. Its dataset is then kept like any other that has lost its name.
        Some(before) => {
            let now = name_now(base, name)?;
            let ours = now.as_ref() == Some(before) || now.as_ref() == Some(&meaning);
            if ours {
                base.put(&key, meaning)?;
            }
            ours
        }
    };
    if given {
        return Ok(());
    }
    Err(Failure::application(format!(
        "another import gave the name {name} in {} to a different dataset in the meantime; import again to replace it, or \
         choose another name",
        base.url()
    )))
}

pub fn count_images(parts: &[Manifest]) -> u64 {
    parts.iter().map(|part| u64::from(part.splits.total())).sum()
}

/// The objects of a part that a loader needs beside columns.
pub fn label_objects(manifest: &Manifest) -> impl Iterator<Item = &ObjectRef> {
    let annotations = manifest.annotations.iter().map(|annotations| &annotations.object);
    annotations
        .chain(&manifest.names)
        .chain(&manifest.groups)
        .chain([&manifest.labels])
}

/// The objects of a part that only builds and new columns need.
pub fn pixel_objects(manifest: &Manifest) -> impl Iterator<Item = &ObjectRef> {
    manifest
        .images
        .iter()
        .chain(&manifest.jpeg_files)
        .chain(&manifest.originals)
}

/// Whether an object is damaged or missing, rather than its store unavailable.
pub fn is_damage(failure: &Failure) -> bool {
    failure.class == FailureClass::BadData
}

pub fn unless_damaged<T>(read: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match read {
        Err(failure) if is_damage(&failure) => Ok(None),
        read => read.map(Some),
    }
}

pub fn load_labels(base: &Base, manifest: &Manifest) -> Result<Vec<u16>, Failure> {
    let bytes = base.get_shared(&manifest.labels)?;
    manifest.parse_labels(&bytes).map_err(|why| {
        let key = &manifest.labels.key;
        Failure::bad_data(format!("the labels {key} in {} are damaged: {why}", base.url()))
    })
}

/// A representative run of at most `count` of the images in `range`, which is part of one split.
pub fn sample(
    base: &Base,
    manifest: &Manifest,
    range: Range<u32>,
    count: u32,
) -> Result<Range<u32>, Failure> {
    check_range(manifest, &range)?;
    let labels = load_labels(base, manifest)?;
    let start = range.start + sample_start(&labels[range.start as usize..range.end as usize], count);
    Ok(start..range.end.min(start.saturating_add(count)))
}

/// The objects in each image; `None` if the dataset is not for detection.
pub fn load_instances(base: &Base, manifest: &Manifest) -> Result<Option<Vec<Vec<Instance>>>, Failure> {
    let Some(annotations) = &manifest.annotations else {
        return Ok(None);
    };
    let bytes = base.get_shared(&annotations.object)?;
    manifest.parse_instances(&bytes).map(Some).map_err(|why| {
        let key = &annotations.object.key;
        unreadable::failure(format!("the annotations {key} in {}", base.url()), "are", &why)
    })
}

/// The names that the images had in the source; `None` if the dataset does not record them.
pub fn load_image_names(base: &Base, manifest: &Manifest) -> Result<Option<Vec<String>>, Failure> {
    let Some(object) = &manifest.names else {
        return Ok(None);
    };
    let refused =
        |why| unreadable::failure(format!("the names {} in {}", object.key, base.url()), "are", &why);
    manifest
        .parse_image_names(&base.get_shared(object)?)
        .map(Some)
        .map_err(refused)
}

pub fn load_pictures(base: &Base, manifest: &Manifest, images: Range<u32>) -> Result<Vec<Picture>, Failure> {
    let mut pictures = Vec::with_capacity(images.len());
    for_each_group(base, manifest, images, |pixels| {
        let pixels = pixels.par_chunks_exact(pixels::image_bytes(manifest.size, manifest.channels));
        pictures.par_extend(pixels.map(|samples| Picture {
            size: manifest.size,
            channels: manifest.channels,
            samples: samples.to_vec(),
        }));
    })?;
    Ok(pictures)
}

/// Loads the pixels of a range as a net sees them: images × channels × rows × columns, 0 to 255.
pub fn load_pixel_planes(base: &Base, manifest: &Manifest, images: Range<u32>) -> Result<Vec<i16>, Failure> {
    let image_bytes = pixels::image_bytes(manifest.size, manifest.channels);
    let mut planes = Vec::with_capacity(images.len() * image_bytes);
    for_each_group(base, manifest, images, |pixels| {
        for image in pixels.chunks_exact(image_bytes) {
            append_planes(image, manifest.channels, &mut planes);
        }
    })?;
    Ok(planes)
}

/// Appends interleaved pixels channel by channel.
pub fn append_planes(samples: &[u8], channels: u16, planes: &mut Vec<i16>) {
    let channels = usize::from(channels);
    for channel in 0..channels {
        planes.extend(
            samples
                .iter()
                .skip(channel)
                .step_by(channels)
                .map(|&sample| i16::from(sample)),
        );
    }
}

/// Fails if the dataset has fewer images than this range needs.
pub fn check_range(manifest: &Manifest, images: &Range<u32>) -> Result<(), Failure> {
    let total = manifest.splits.total();
    match images.end <= total {
        true => Ok(()),
        false => Err(Failure::bad_data(format!(
            "the dataset {} has {total} images, but images up to {} are needed",
            manifest.digest, images.end
        ))),
    }
}

/// Calls `work` with the requested pixels from each row group, in order.
fn for_each_group(
    base: &Base,
    manifest: &Manifest,
    images: Range<u32>,
    mut work: impl FnMut(Vec<u8>),
) -> Result<(), Failure> {
    for part in manifest.cut(&images) {
        work(load_part(base, manifest, &part)?);
    }
    Ok(())
}

/// Loads the pixels of images that are all in one row group.
pub fn load_part(base: &Base, manifest: &Manifest, images: &Range<u32>) -> Result<Vec<u8>, Failure> {
    check_range(manifest, images)?;
    let group = images.start / manifest.row_group;
    let (name, bytes) = load_pixel_object(base, manifest, group)?;
    let stored = manifest.row_group_images(group);
    pixels::read(
        &name,
        &bytes,
        images.start - stored.start..images.end - stored.start,
    )
}

/// Loads the images of a row group as they are stored.
pub fn load_stored(base: &Base, manifest: &Manifest, group: u32) -> Result<Vec<pixels::Image>, Failure> {
    let (name, bytes) = load_pixel_object(base, manifest, group)?;
    pixels::read_stored(&name, &bytes)
}

/// What messages call the object of a row group, and its bytes.
fn load_pixel_object(base: &Base, manifest: &Manifest, group: u32) -> Result<(String, Bytes), Failure> {
    let object = &manifest.images[group as usize];
    let bytes = base.get_shared(object).map_err(|mut failure| {
        if is_damage(&failure) && base.exists(&object.key).is_ok_and(|exists| !exists) {
            failure.message +=
                "; if the pixels were dropped or never copied here, importing the source again restores them";
        }
        failure
    })?;
    let name = format!("{} in {}", object.key, base.url());
    let header = pixels::Header::read(&bytes).map_err(|error| pixels::unreadable(&name, error))?;
    let stored = manifest.row_group_images(group);
    check_header(manifest, &name, &header, &stored)?;
    Ok((name, bytes))
}

/// Loads one image without the rest of its row group.
pub fn load_picture(base: &Base, manifest: &Manifest, image: u32) -> Result<Picture, Failure> {
    check_range(manifest, &(image..image + 1))?;
    let group = image / manifest.row_group;
    let object = &manifest.images[group as usize];
    let name = format!("{} in {}", object.key, base.url());
    let there = manifest.row_group_images(group);
    let shape = (object.bytes, there.len() as u32);
    let part = |range| base.get_range(&object.key, range);
    let (header, samples) = pixels::read_one(&name, shape, image - there.start, part)?;
    check_header(manifest, &name, &header, &there)?;
    Ok(Picture {
        size: manifest.size,
        channels: manifest.channels,
        samples,
    })
}

/// Fails if a pixel object's header does not match the manifest.
fn check_header(
    manifest: &Manifest,
    name: &str,
    header: &pixels::Header,
    images: &Range<u32>,
) -> Result<(), Failure> {
    let found = (header.images as usize, header.size, header.channels);
    match found == (images.len(), manifest.size, manifest.channels) {
        true => Ok(()),
        false => Err(pixels::unreadable(name, "it does not match the manifest")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest(classes: &[&str]) -> Manifest {
        let mut manifest = Manifest {
            name: "same".into(),
            classes: classes.iter().map(|class| class.to_string()).collect(),
            ..imgcalc_shared::made_up::manifest()
        };
        manifest.digest = manifest.computed_digest();
        manifest
    }

    #[test]
    fn the_later_of_two_concurrent_imports_with_the_same_name_fails() {
        let base = Base::open("memory://").unwrap();
        let (one, other) = (manifest(&["one"]), manifest(&["other"]));
        let means = || load_by_name(&base, "same").unwrap().digest;
        // A free name.
        let before = name_now(&base, "same").unwrap();
        assert_eq!(before, None);
        publish(&base, &one, None).unwrap();
        let refused = publish(&base, &other, None).unwrap_err();
        assert!(refused.message.contains("another import"), "{refused}");
        assert_eq!(means(), one.digest);
        publish(&base, &one, None).unwrap();

        // An existing name.
        let before = name_now(&base, "same").unwrap();
        publish(&base, &other, before.as_ref()).unwrap();
        assert_eq!(means(), other.digest);
        publish(&base, &one, before.as_ref()).unwrap_err();
        assert_eq!(means(), other.digest);

        // A damaged name is replaced like any other.
        base.put(&name_key("same"), b"damaged".to_vec()).unwrap();
        let before = name_now(&base, "same").unwrap();
        publish(&base, &one, before.as_ref()).unwrap();
        assert_eq!(means(), one.digest);
    }
}
