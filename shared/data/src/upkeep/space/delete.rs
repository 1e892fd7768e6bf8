//! Deletes objects. What may go is decided again under a lease, because a dataset may have come to need it since it was listed.

use super::key::Key;
use super::{Case, Contents, Sorted};
use crate::base::lease::Lease;
use crate::dataset::catalogue::former_name;
use crate::dataset::record;
use crate::{Base, Object};
use imgcalc_shared::dataset::name_key;
use imgcalc_shared::task::Failure;
use std::collections::HashSet;

/// Number of objects that are deleted between two looks at the lease. Tests interrupt a deletion at these points.
const STEP: usize = if cfg!(test) { 2 } else { 64 };

/// Deletes those of the planned objects that `choose` still chooses, unless they have been written again.
pub fn delete(base: &Base, planned: &Sorted, choose: impl Fn(&Contents) -> Sorted) -> Result<(), Failure> {
    if planned.is_empty() {
        return Ok(());
    }
    let lease = Lease::for_deletion(base)?;
    let contents = Contents::read(base)?;
    let chosen: HashSet<&String> = choose(&contents)
        .into_values()
        .flatten()
        .map(|object| &object.key)
        .collect();
    let objects = planned.values().flatten().copied();
    sweep(
        base,
        &lease,
        objects.filter(|object| chosen.contains(&object.key)),
    )
}

/// Removes the datasets, parts, nets and weights that [`Case::without`] names in `after`, and what only they need.
pub fn remove(base: &Base, before: &Case, after: &Case) -> Result<(), Failure> {
    let lease = Lease::for_deletion(base)?;
    let contents = Contents::read(base)?;
    let is_removed = |name: &str| after.without.contains(&name_key(name));
    // Records, from the oldest version on, then names, then manifests: after an interruption, nothing refers to a missing object.
    let records = contents.objects.iter().map(|object| &object.key).filter(|key| {
        record::parse_key(key).is_some_and(|(name, digest, _)| {
            if contents.names.get(&name_key(name)) == Some(&digest) {
                is_removed(name)
            } else {
                is_removed(&former_name(name, &digest))
            }
        })
    });
    let of_parts = contents.names_of_removed_parts(&after.without);
    let names: Vec<&String> = records.chain(&of_parts).chain(&after.without).collect();
    if let Some(key) = names.iter().find(|key| contents.linked.contains(key.as_str())) {
        return Err(Failure::bad_data(format!(
            "{key} in {} is behind a symbolic link, through which nothing is deleted; name the base that really holds it",
            base.url()
        )));
    }
    for dataset in contents
        .catalogue
        .datasets
        .iter()
        .filter(|dataset| !is_removed(&dataset.name))
    {
        let mut record = dataset.record.clone();
        record.remove(|part| is_removed(&part.name));
        lease.check()?;
        if record != dataset.record && !record.store(base, dataset.version + 1)? {
            let why = format!(
                "{} was changed in the meantime; run the same command again",
                dataset.name
            );
            return Err(Failure::application(why));
        }
    }
    for key in names {
        lease.check()?;
        base.delete(key)?;
    }
    let freed = contents.freed(before, after).into_values().flatten();
    let (manifests, rest): (Vec<_>, Vec<_>) =
        freed.partition(|object| matches!(Key::of(&object.key), Key::Manifest(_)));
    sweep(base, &lease, manifests)?;
    sweep(base, &lease, rest)
}

fn sweep<'o>(
    base: &Base,
    lease: &Lease,
    objects: impl IntoIterator<Item = &'o Object>,
) -> Result<(), Failure> {
    let objects: Vec<&Object> = objects.into_iter().collect();
    for step in objects.chunks(STEP) {
        lease.check()?;
        base.sweep(step)?;
    }
    Ok(())
}
