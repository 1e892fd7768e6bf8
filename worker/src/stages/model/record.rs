//! Stores the model's predictions for images that many tasks need, so that it runs on them only once.

use imgcalc_infer::prediction::Prediction;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::envelope;
use imgcalc_shared::task::{Failure, ModelTask};

use super::{Loaded, Put};
use crate::stages::{Observer, stop_if_asked};

const WHAT: &str = "imgcalc-predictions";
const VERSION: u32 = 1;

pub(super) fn record(
    loaded: &mut Loaded,
    task: &ModelTask,
    put: Put,
    observer: &dyn Observer,
) -> anyhow::Result<ObjectRef> {
    let mut all: Vec<(u32, Prediction)> = Vec::new();
    let at_once = loaded.at_once(task.images.len());
    loaded.each_part(task.images.clone(), at_once, |loaded, part, originals| {
        stop_if_asked(observer)?;
        all.extend(part.zip(loaded.predict(originals.iter().map(|original| &original.input))?));
        Ok(())
    })?;
    Ok(put("predictions", envelope::seal_densely(WHAT, VERSION, &all))?)
}

pub(super) fn recall(loaded: &mut Loaded, task: &ModelTask) -> anyhow::Result<()> {
    for file in &task.recorded {
        let all: Vec<(u32, Prediction)> =
            envelope::open_long(WHAT, VERSION, &loaded.base.get_verified(file)?).map_err(|why| {
                Failure::bad_data(format!("the model's recorded answers cannot be used: {why}"))
            })?;
        loaded.references.extend(all);
    }
    Ok(())
}
