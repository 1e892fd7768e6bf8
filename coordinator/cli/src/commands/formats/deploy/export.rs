//! What lets a trained net leave: its weights with a module for PyTorch, and the description of its drop-in file.

use anyhow::Context;
use imgcalc_client::lead::reading::literal;
use imgcalc_client::torch_module;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::{Base, local_files};
use imgcalc_planning::deploy::TrainedNet;
use imgcalc_program::{note, printable_path};
use imgcalc_shared::fit::{Fit, Geometry};
use imgcalc_shared::format::Size;
use imgcalc_shared::package::Package;
use imgcalc_shared::task::Task;
use serde::Serialize;
use std::path::{Path, PathBuf};

/// The input of a drop-in file. The field names are part of the public interface.
#[derive(Serialize)]
pub(super) struct DropIn {
    size: Size,
    channels: u16,
    /// How an image is brought to that size.
    fit: Fit,
}

/// The field names are part of the public interface.
#[derive(Serialize)]
pub(super) struct Weights {
    file: PathBuf,
    /// `None` unless the net is a built-in classifier.
    module: Option<PathBuf>,
}

impl DropIn {
    pub(super) fn of(package: &Package) -> DropIn {
        let has_border = matches!(package.fit.geometry(), Geometry::Inset(_));
        DropIn {
            size: package.drop_in_size(),
            channels: package.channels,
            fit: if has_border { Fit::Stretch } else { package.fit },
        }
    }

    pub(super) fn facts(&self) -> Vec<(&str, String)> {
        let Size { height, width } = self.size;
        let arguments = format!("({width}, {height}), PIL.Image.BILINEAR");
        let image = format!(
            "image.convert(\"{}\")",
            if self.channels == 1 { "L" } else { "RGB" }
        );
        let resized = match self.fit.geometry() {
            Geometry::Stretch | Geometry::Inset(_) => format!("{image}.resize({arguments})"),
            Geometry::Crop => format!("PIL.ImageOps.fit({image}, {arguments})"),
            Geometry::Pad => format!("PIL.ImageOps.pad({image}, {arguments})"),
            Geometry::Model(resize) => format!("by the rule {resize}"),
        };
        vec![
            (
                "its input",
                format!(
                    "`pixels`: bytes, as images × {height} × {width} × {}",
                    self.channels
                ),
            ),
            ("resize images", resized),
            (
                "",
                "first apply any EXIF rotation, put transparent parts on white, and scale 16 bits to 8"
                    .into(),
            ),
        ]
    }
}

impl Weights {
    pub(super) fn facts(&self) -> Vec<(&str, String)> {
        let loading = self.module.iter().map(|module| {
            let name = module.file_stem().unwrap_or_default().to_string_lossy();
            let file = literal(&self.file.file_name().unwrap_or_default().to_string_lossy());
            let is_elsewhere = module.parent().is_some_and(|folder| !folder.is_empty());
            let place = if is_elsewhere { "  # in their folder" } else { "" };
            (
                "in PyTorch",
                format!("import {name}; net = {name}.load({file}){place}"),
            )
        });
        let module = self
            .module
            .iter()
            .map(|module| format!(", and its module {}", printable_path(module)));
        let files = ("weights", printable_path(&self.file) + &String::from_iter(module));
        [files].into_iter().chain(loading).collect()
    }
}

/// Writes the weights as they are stored, so that `imgcalc find --weights` takes them too.
pub(super) fn weights(
    view: &BuildView,
    net: &TrainedNet,
    package: &Package,
    out: &Path,
) -> anyhow::Result<Weights> {
    let bytes = Base::open_existing(&view.build.base)?.get_verified(&net.weights[0])?;
    local_files::write_keeping(out, &bytes)?;
    let representation = view.plan().tasks.iter().find_map(|planned| match &planned.task {
        Task::Train(task) if planned.id == net.task => Some(task.hyper.representation),
        _ => None,
    });
    let representation = representation.context("the training of the net is not in the plan")?;
    let module = match torch_module::of(package, &net.net, &representation) {
        Ok(text) => {
            let module = module_beside(out);
            local_files::write_keeping(&module, text.as_bytes())?;
            Some(module)
        }
        Err(why) => {
            note!("the weights come without a module for PyTorch, because {why}");
            None
        }
    };
    Ok(Weights {
        file: out.into(),
        module,
    })
}

/// A file that Python can import, and that hides no other module: `my_photos_net.py` for `my-photos.safetensors`.
fn module_beside(weights: &Path) -> PathBuf {
    let stem = weights.file_stem().unwrap_or_default().to_string_lossy();
    let name = stem.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    let start = if name.starts_with(|letter: char| letter.is_ascii_digit()) {
        "_"
    } else {
        ""
    };
    weights.with_file_name(format!("{start}{name}_net.py"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_the_module_is_an_identifier() {
        for (weights, module) in [
            ("a/my-photos.v2.safetensors", "a/my_photos_v2_net.py"),
            ("2é.safetensors", "_2__net.py"),
        ] {
            assert_eq!(module_beside(Path::new(weights)), Path::new(module));
        }
    }
}
