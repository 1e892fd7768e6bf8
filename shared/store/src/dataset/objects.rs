//! Stores the boxes and masks of a part, for an import and for a conversion.

use super::CONTENT;
use crate::Base;
use imgcalc_shared::dataset::{Annotations, seal_instances};
use imgcalc_shared::detection::Instance;

pub fn store_instances(base: &Base, images: &[Vec<Instance>]) -> anyhow::Result<Annotations> {
    let instances = images.iter().flatten();
    Ok(Annotations {
        object: base.put_content(CONTENT, seal_instances(images))?,
        instances: instances.clone().count() as u64,
        masks: instances.filter(|one| one.mask.is_some()).count() as u64,
    })
}
