//! The steps of a cascade as the predictor has them, and the inputs that a proof gives them.

use bytes::Bytes;
use imgcalc_codec::encoded::{self, Head};
use imgcalc_codec::image_file::ScaledReader;
use imgcalc_codec::{Layout, Picture, PixelDecoder};
use imgcalc_data::files::for_model::Original;
use imgcalc_infer::net::Net;
use imgcalc_infer::{Runtime, planes};
use imgcalc_shared::format::Format;
use imgcalc_shared::model::Model;
use imgcalc_shared::package::{InputType, Package, Students};
use imgcalc_shared::task::{LastStep, ModelTask, TaskId};
use std::sync::Arc;

use super::{Loaded, variants};

/// The last net of the package that `imgcalc deploy` would write.
pub(super) fn last_net(
    loaded: &Loaded,
    runtime: &Runtime,
    task: &ModelTask,
    last: &LastStep,
    format: Format,
    students: Option<Students>,
) -> anyhow::Result<Net> {
    let input = students.as_ref().map_or(InputType::Pixels, |_| InputType::Int16);
    let package = Package {
        students,
        ..Package::of_model(
            &last.of(&task.model),
            format,
            input,
            task.dataset,
            TaskId(task.dataset),
        )
    };
    Ok(runtime.open_described(&variants::file(&loaded.base, &task.model, last)?, package)?)
}

/// What students with [`Students::scaled_jpeg`] get of a file; `None` if that is what other students get.
pub(super) fn scaled_values(file: &Bytes, model: &Model, format: Format) -> Option<Vec<i16>> {
    let layout = Layout::new(format.family(), model.stored_size(), model.channels).ok()?;
    Some(
        ScaledReader::default()
            .values(file, model.storing(), layout, format)?
            .0,
    )
}

/// The same for a model with [`LastStep::scaled_jpeg`].
pub(super) fn scaled_input(file: &Bytes, model: &Model) -> Option<Picture> {
    Some(
        ScaledReader::default()
            .picture(file, model.resize, model.size, model.channels)?
            .0,
    )
}

/// Self-contained files, whose first frequencies can be decoded alone. Empty without a format.
pub(super) fn converted(originals: &[Arc<Original>], format: Option<Format>) -> anyhow::Result<Vec<Bytes>> {
    let files = originals
        .iter()
        .filter_map(|original| Some(encoded::encode(original.in_format(), format?).map(Bytes::from)));
    Ok(files.collect::<Result<_, _>>()?)
}

/// What the model gets of such files.
pub(super) fn decoded(
    files: &[Bytes],
    format: Option<Format>,
    model: &Model,
) -> anyhow::Result<Vec<Picture>> {
    let Some(format) = format else {
        return Ok(Vec::new());
    };
    let decoder = PixelDecoder::new(
        Layout::new(format.family(), model.stored_size(), model.channels)?,
        format,
    )?;
    files
        .iter()
        .map(|file| Ok(planes::picture(&Head::open(file)?.values()?, &decoder, model)?))
        .collect()
}
