//! Lists the source of a conversion, with the import's code. Shards stay closed until their turn comes.

use super::history::History;
use super::inventory::{Inventory, Member, Role, ids, placeholder};
use crate::pass::{self, listing::Listing};
use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use imgcalc_data::Observer;
use imgcalc_data::labels::{open_scan, open_source};
use imgcalc_data::sources::blob::Store;
use imgcalc_data::sources::containers::{self, Spool, shards};
use imgcalc_data::sources::options::Options;
use imgcalc_data::sources::scan::{Entry, NoObjects, Scan};
use imgcalc_data::sources::source::Source;
use imgcalc_data::sources::{classes, idx};
use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;

pub(super) struct Input {
    /// Its members are sorted by name.
    pub(super) inventory: Inventory,
    /// The member that each name in the result belongs to.
    pub(super) owners: HashMap<String, usize>,
    pub(super) has_shards: bool,
    pub(super) store: Option<Arc<Store>>,
    /// The packed [`Listing`], if this process has made it.
    pub(super) listing: Option<Bytes>,
}

impl Input {
    /// `extension` is that of converted images, unless they go into columns. `out` is the result's folder, if it has one.
    pub(super) fn open(
        options: &Options,
        scan: Option<Scan>,
        extension: Option<&str>,
        out: Option<&Path>,
        history: &History,
        may_be_deleted: bool,
        observer: &dyn Observer,
    ) -> anyhow::Result<Input> {
        let is_own = scan.is_none();
        let listed = scan.map_or_else(|| Scan::with_hidden(&options.source, out), Ok);
        let is_deleted = may_be_deleted
            && (listed.as_ref().is_err_and(|why| why.is::<NoObjects>())
                || options.source.is_absolute() && !options.source.try_exists()?);
        let mut scan = if is_deleted {
            Scan::default()
        } else {
            listed.context("cannot read the source")?
        };
        let store = scan.store.clone();
        let listing = is_own
            .then(|| pass::pack(&Listing::of(&scan, &options.source)))
            .transpose()?;
        // Labels from elsewhere must fit the ordinary files too.
        for path in
            options.labels.files.iter().filter(|path| {
                extension.is_some() && path.is_absolute() && !path.starts_with(&options.source)
            })
        {
            let file = Scan::file(path, &[]).with_context(|| {
                format!("--labels: cannot read {}", imgcalc_program::printable_path(path))
            })?;
            let is_linked = scan
                .texts
                .iter()
                .any(|text| text.name == file.name && text.changed == file.changed);
            scan.texts.extend((!is_linked).then_some(file));
        }
        let has_loose_images = !scan.images.is_empty();
        let is_table = |file: &mut Entry| {
            has_loose_images && shards::is_parquet(file) && containers::is_plain_table(file)
        };
        let tables = Vec::from_iter(scan.containers.extract_if(.., is_table));
        let mut shards = if extension.is_none() && shards::need_a_table(&scan, options) {
            Vec::new()
        } else {
            shards::take(&mut scan)
        };
        scan.containers.extend(tables);
        let has_shards = !shards.is_empty();
        // All originals may have been deleted since.
        let may_be_empty = has_shards || !history.receipts.is_empty();
        let mut inventory = if extension.is_some() {
            if !has_shards && shards::may_hold_the_images(&scan) {
                shards = unpack(&mut scan, options, observer)?;
            }
            if !may_be_empty && shards.is_empty() && scan.images.is_empty() {
                ensure!(
                    !options.source.is_dir() || idx::find_folder(&options.source)?.is_none(),
                    "IDX files can be converted only to a format; `imgcalc data import` and `imgcalc data export` make image files of them"
                );
                bail!("the source holds no image files");
            }
            let was_mask = |file: &Entry| {
                history
                    .receipts
                    .get(file.path())
                    .filter(|old| old.is_mask && options.labels.class_level.is_none())
                    .map(|_| true)
            };
            Inventory::of_files(scan, options, has_shards, &history.receipts, was_mask)?
        } else if options.prefix.is_some() && !is_deleted
            || options.source.is_dir() && idx::find_folder(&options.source)?.is_some()
        {
            of_idx(scan, options, observer)?
        } else {
            let is_empty = !has_loose_images && scan.containers.is_empty();
            let source = (!(has_shards || may_be_empty && is_empty))
                .then(|| samples(&mut scan, &mut shards, options, observer))
                .transpose()?;
            let mut inventory = Inventory::of_samples(scan, source, options);
            // A mask stays one after its image has been deleted.
            let was_copied = |member: &&mut Member| {
                history
                    .receipts
                    .get(&member.name)
                    .is_some_and(|old| old.others.copied > 0)
            };
            for member in inventory
                .members
                .iter_mut()
                .filter(was_copied)
                .filter(|_| options.labels.class_level.is_none() && options.labels.file_column.is_none())
            {
                member.role = Role::Verbatim;
            }
            inventory
        };
        inventory
            .members
            .extend(shards.into_iter().map(|shard| Member::new(shard, Role::Shard)));
        inventory.members.sort_by(|one, other| one.name.cmp(&other.name));
        let input = Input {
            owners: owners(&inventory, extension)?,
            inventory,
            has_shards,
            store,
            listing: listing.map(Bytes::from),
        };
        input.check_store()?;
        Ok(input)
    }

    pub(super) fn member(&self, name: &str) -> Option<&Member> {
        let members = &self.inventory.members;
        members
            .binary_search_by(|member| member.name.as_str().cmp(name))
            .ok()
            .map(|at| &members[at])
    }

    /// Fails if the object store of the source has failed.
    pub(super) fn check_store(&self) -> anyhow::Result<()> {
        self.store.as_ref().map_or(Ok(()), |store| store.check())
    }
}

/// Replaces archives with their files. Returns the Parquet files with images, which are converted as shards.
fn unpack(scan: &mut Scan, options: &Options, observer: &dyn Observer) -> anyhow::Result<Vec<Entry>> {
    scan.allow_for_containers();
    let tables = containers::open(
        scan,
        &Spool::new(None, false),
        options,
        observer,
        &mut Default::default(),
    )?;
    let mut shards = Vec::new();
    for (file, first, rows) in tables.into_iter().rev() {
        if rows.has_images {
            scan.images.drain(first..first + rows.cells.rows.len());
            shards.push(file);
        } else {
            scan.containers.push(file);
        }
    }
    Ok(shards)
}

/// Leaves the scan as the import sees it. Parquet files with images become shards, for the sake of their other columns.
fn samples(
    scan: &mut Scan,
    shards: &mut Vec<Entry>,
    options: &Options,
    observer: &dyn Observer,
) -> anyhow::Result<Source> {
    let listed = std::mem::take(scan);
    let source = open_scan(
        listed,
        options,
        Spool::new(None, false),
        observer,
        &mut |opened, tables| {
            *scan = opened.clone();
            for (file, _, rows) in tables {
                let list = if rows.has_images {
                    &mut *shards
                } else {
                    &mut scan.containers
                };
                list.push(file.clone());
            }
        },
    )?;
    source
        .classes
        .iter()
        .try_for_each(|class| classes::check_class(class))?;
    Ok(source)
}

/// The images in IDX files count as the files of the source, in place of those.
fn of_idx(mut scan: Scan, options: &Options, observer: &dyn Observer) -> anyhow::Result<Inventory> {
    let source = open_source(options, None, false, observer)?;
    let read = idx::paths(options)?;
    scan.other_files
        .retain(|file| !read.contains(&options.source.join(&file.name)));
    let candidates = ids(&source).map(|(part, index)| source.candidate(part, index));
    scan.images
        .extend(candidates.map(|one| placeholder(&one.name, one.bytes, 0)));
    Ok(Inventory::of_samples(scan, Some(source), options))
}

/// Refuses files that would share a name or a result.
fn owners(inventory: &Inventory, extension: Option<&str>) -> anyhow::Result<HashMap<String, usize>> {
    let members = &inventory.members;
    if let Some([one, other]) = members
        .array_windows()
        .find(|[one, other]| one.name == other.name)
    {
        bail!(
            "{} has the same path as {}; convert the archives one by one, or unpack them if one has both",
            one.entry.name,
            other.entry.name
        );
    }
    let mut owners = HashMap::new();
    for (at, member) in members
        .iter()
        .enumerate()
        .filter(|(_, member)| !matches!(member.role, Role::Sample(..)))
    {
        if let Some(other) = owners.insert(inventory.result_name(member, extension), at) {
            let kind = if member.role == Role::Shard {
                "tar file"
            } else {
                "file"
            };
            bail!(
                "{} and {} would become the same {kind}; rename one, or move it away",
                members[other].name,
                member.name
            );
        }
    }
    Ok(owners)
}
