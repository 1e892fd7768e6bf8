//! What answers: a package as it is, or a model, and with `--faster` the students that may learn from it.

use super::Args;
use super::identity::{self, Identity};
use crate::run::model::ModelArgs;
use crate::run::protect::ProtectArgs;
use crate::run::weights::{CHEAP, name_of};
use anyhow::{Context, ensure};
use imgcalc_data::{Base, hub, local_files};
use imgcalc_infer::steps;
use imgcalc_jobs::convert::Converted;
use imgcalc_jobs::predict::{Nets, store_frozen_net, store_package};
use imgcalc_planning::job::prediction::{Faster, Method};
use imgcalc_planning::methods::model::ModelSetup;
use imgcalc_planning::methods::students::predict::{Limits, NO_STUDENTS};
use imgcalc_planning::spec::folder;
use imgcalc_program::{note, printable_path};
use imgcalc_shared::format::Format;
use imgcalc_shared::model::{Answer, MODEL_BYTES_MAX, ModelFacts, Settings};
use imgcalc_shared::package::{InputType, Package};
use imgcalc_shared::predict::FrozenNet;
use imgcalc_shared::task::TaskId;
use std::path::Path;

const LOSE: f64 = 0.01;
/// With fewer images, no student learns, and so no weights are fetched.
pub(super) const FROZEN_IMAGES_MIN: usize = 1_000;
const WEIGHTS_BYTES_MAX: u64 = 64 << 20;
/// The seconds that a package is taken to need for an image, with early steps and without. They decide only the number of tasks.
const PACKAGE_SECONDS: [f64; 2] = [0.002, 0.02];

pub(super) struct Answerer {
    pub(super) nets: Nets,
    pub(super) identity: Identity,
    /// The description of the last net.
    pub(super) package: Package,
    /// About what an image takes.
    pub(super) seconds: f64,
    pub(super) faster: Option<Faster>,
    /// Why there are no students, although they were asked for.
    pub(super) refusal: Option<&'static str>,
    /// What a package takes from columns.
    pub(super) values: Option<Format>,
}

impl Answerer {
    /// Puts the nets into the table's base. `images` counts those of the source, up to [`FROZEN_IMAGES_MIN`].
    pub(super) fn open(
        arguments: &Args,
        base: &Base,
        images: usize,
        columns: Option<&Converted>,
        is_new_table: bool,
    ) -> anyhow::Result<Answerer> {
        let path = &arguments.model;
        identity::before_adding(base)?;
        if !is_package(path)? {
            let name = name_of("model", &path.to_string_lossy());
            let settings = Settings {
                is_only_run: !arguments.faster,
                own_scores: arguments.extras.get().own_scores,
                ..Settings::default()
            };
            let facts = arguments
                .running
                .add_for(settings, path, arguments.size, base.url(), &name)?;
            if is_new_table {
                facts.check_normalisation().map_err(anyhow::Error::msg)?;
            }
            return Answerer::of_model(arguments, &facts, base, images, columns);
        }
        let has_options =
            arguments.running != ModelArgs::default() || arguments.size.is_some() || arguments.scaled_jpeg;
        ensure!(
            !has_options,
            "{} is a package, which says itself how it is run; leave those options out",
            printable_path(path)
        );
        ensure!(
            !arguments.faster,
            "{} is a package, whose steps are fixed; leave --faster out, or give the model itself",
            printable_path(path)
        );
        let (last, early) = steps::read(path).with_context(|| printable_path(path))?;
        let package = Package::open(&last)?;
        let files = [last]
            .into_iter()
            .chain(early)
            .map(|file| store_package(base, file));
        let files: Vec<_> = files.collect::<Result<_, _>>()?;
        Ok(Answerer {
            identity: identity::of_package(base, &files)?,
            nets: Nets::Package(files),
            seconds: PACKAGE_SECONDS[usize::from(package.students.is_none() && package.first.is_none())],
            package,
            faster: None,
            refusal: None,
            values: None,
        })
    }

    fn of_model(
        arguments: &Args,
        facts: &ModelFacts,
        base: &Base,
        images: usize,
        columns: Option<&Converted>,
    ) -> anyhow::Result<Answerer> {
        let mut setup = folder::model_setup(facts);
        setup.model.rules.scaled_jpeg = arguments.scaled_jpeg;
        let identity = identity::of_model(base, facts, arguments.scaled_jpeg)?;
        let format = setup.family().format(setup.block, 1)?;
        let package = Package {
            classes: setup.classes(),
            ..Package::of_model(
                &setup.model,
                format,
                InputType::Pixels,
                identity.identity,
                TaskId(identity.identity),
            )
        };
        let mut answerer = Answerer {
            nets: Nets::Model(package.clone().into()),
            identity,
            package,
            seconds: facts.seconds,
            faster: None,
            refusal: None,
            values: None,
        };
        if !arguments.faster {
            return Ok(answerer);
        }
        let mut limits = arguments.limits(&setup)?;
        let takes_students = setup.model.takes_students();
        if !takes_students {
            // Only a variant of the model could answer. That protects classes only for a detector.
            let has_classes = setup.model.kind.detects();
            if images < FROZEN_IMAGES_MIN || !has_classes && arguments.protection != ProtectArgs::default() {
                answerer.refusal = Some(NO_STUDENTS);
                return Ok(answerer);
            }
            limits.protect.take_if(|_| !has_classes);
            answerer.faster = Some(Faster::new(setup, limits, Vec::new(), format, None));
            return Ok(answerer);
        }
        let mut frozen = None;
        if facts.seconds >= folder::LIGHT_SECONDS && images >= FROZEN_IMAGES_MIN {
            match frozen_net(base) {
                Ok(net) => frozen = Some(net),
                Err(why) => note!("going on with a small student, and without a pretrained one: {why:#}"),
            }
        }
        let stored =
            columns.filter(|own| own.is_scaled && has_geometry(own, &students_package(&setup, format)));
        let (students, format) = folder::students(facts, &setup, stored.map(|own| own.format))?;
        answerer.faster = Some(Faster::new(setup, limits, students, format, frozen));
        Ok(answerer)
    }

    pub(super) fn method(&self) -> Method {
        match (&self.faster, &self.package.students) {
            (Some(faster), _) => Method::Faster(faster.clone().into()),
            (None, Some(students)) => Method::Audited(students.clone().into()),
            (None, None) => Method::Plain,
        }
    }

    /// Whether these columns hold the very values that its first steps get of the files. Says so if they do not.
    pub(super) fn takes(&mut self, columns: &Converted) -> bool {
        match self.format_in(columns) {
            Ok(format) => self.values = Some(format),
            Err(why) => note!("warning: the files are read, and not the columns, because {why}"),
        }
        self.values.is_some()
    }

    /// `None` if it needs nothing but these columns.
    pub(super) fn why_files_are_needed(&self, columns: &Converted) -> Option<String> {
        let has_students = self.faster.is_some() || self.package.students.is_some();
        let for_students =
            has_students.then(|| "the model reads the images that students are unsure of".into());
        for_students.or(self.format_in(columns).err())
    }

    /// What its first steps read of these columns, or why they cannot.
    fn format_in(&self, columns: &Converted) -> Result<Format, String> {
        let package = &self.package;
        let (package, format, is_scaled) = match (&self.faster, &package.students) {
            (Some(faster), _) if faster.students.is_empty() => (package.clone(), None, false),
            (Some(faster), _) => (
                students_package(&faster.setup, faster.format),
                Some(faster.format),
                true,
            ),
            (None, Some(students)) => (
                package.clone(),
                students
                    .keeps
                    .last()
                    .and_then(|&keep| package.format.prefix(keep)),
                students.scaled_jpeg,
            ),
            // Positions need the size of the original.
            (None, None) if !package.reads_pixels() && package.answer() == Answer::Class => {
                (package.clone(), Some(package.format), false)
            }
            (None, None) => (package.clone(), None, false),
        };
        let format = format.ok_or(
            "this model reads only files; its students, from --faster or in a package, can read columns",
        )?;
        if !has_geometry(columns, &package) {
            Err("their pictures have another size, fit or number of channels than the model's".into())
        } else if !columns.format.serves(format) {
            Err(format!("they hold {}, and {format} is needed", columns.format))
        } else if columns.is_scaled != is_scaled {
            Err("their JPEG files were decoded in another way".into())
        } else {
            Ok(format)
        }
    }
}

fn frozen_net(base: &Base) -> anyhow::Result<FrozenNet> {
    note!("getting the weights {CHEAP}; a student learns from their features");
    let weights = hub::download(CHEAP, "model.safetensors", WEIGHTS_BYTES_MAX)?;
    store_frozen_net(
        base,
        &weights.with_context(|| format!("{CHEAP} has no model.safetensors"))?,
    )
}

fn students_package(setup: &ModelSetup, format: Format) -> Package {
    Package::of_model(
        &setup.model,
        format,
        InputType::Int16,
        setup.model.digest,
        TaskId(setup.model.digest),
    )
}

fn has_geometry(columns: &Converted, package: &Package) -> bool {
    columns.parts.iter().all(|part| {
        // A net that has seen no 16-bit images takes them with the white of the conversion.
        let fit = package.fit.with_white(package.fit.white().or(part.fit.white()));
        (part.size, part.fit, part.channels) == (package.size, fit, package.channels)
    })
}

fn is_package(path: &Path) -> anyhow::Result<bool> {
    Ok(path.is_file() && Package::is_one(&local_files::read(path, MODEL_BYTES_MAX)?))
}

impl Args {
    fn limits(&self, setup: &ModelSetup) -> anyhow::Result<Limits> {
        let lose = self.lose.unwrap_or(LOSE);
        let recall = self.protection.recall;
        ensure!(
            lose > 0.0 && lose <= 0.5,
            "--lose must be above 0, and at most 50%"
        );
        ensure!(
            recall.is_none_or(|recall| recall < 1.0),
            "--recall must be below 100%, which no sample can prove"
        );
        let classes = setup.classes();
        let named = self
            .protection
            .classes()
            .map(|list| list.among(&classes))
            .transpose()?;
        Ok(Limits {
            lose,
            protect: named.unwrap_or(Some(Vec::new())).filter(|_| recall != Some(0.0)),
            recall,
        })
    }
}
