//! A net from a TorchScript file.
//!
//! All its float arrays are variables: those that require a gradient are fitted, and the others are running
//! statistics. Integer arrays, such as the indices of relative positions, stay in the file: they are neither trained
//! nor part of the weights. The file must come from the export script, which turns buffers into parameters (libtorch
//! hides buffers) and adds the marker method that is checked here.

use super::graph::Pass;
use super::noise::Choice;
use crate::EngineError;
use crate::container::Refusal;
use imgcalc_shared::envelope::higher_version;
use imgcalc_shared::model::outputs_of;
use imgcalc_shared::net::{Role, SCRIPT_BYTES_MAX, Variable};
use imgcalc_shared::package::Hex;
use imgcalc_shared::training::Normalisation;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashSet};
use std::sync::{Mutex, PoisonError};
use tch::{CModule, Device, IValue, Kind, TchError, Tensor, jit};

/// Marker method, which returns the export version.
const MARK: &str = "imgcalc_export";
/// Only a script that may have [`HEAD`] needs version 2.
const VERSION: i64 = 2;
/// Method that returns the names of the arrays that have a row for each class, separated by spaces.
const HEAD: &str = "imgcalc_head";
/// Method that returns the names of those classes, as the hexadecimal digits of a JSON list.
const CLASSES: &str = "imgcalc_classes";
/// Method that returns the learning rate for fine-tuning.
const LEARNING_RATE: &str = "imgcalc_learning_rate";
/// Method of a pretrained net, which returns the means and then the standard deviations of red, green and blue.
const NORMALISATION: &str = "imgcalc_normalisation";
const EXPORT: &str = "export the net with worker/export/export_net.py";
/// Prefixes that checkpoints and weights use for other arrays.
const RESERVED: [&str; 2] = ["input.", "momentum."];

/// Scripts draw from libtorch's random generator, which is global to the process.
static GENERATOR: Mutex<()> = Mutex::new(());

/// A module and its current mode; `trains` is `None` before the first run.
pub(super) struct Script {
    module: RefCell<CModule>,
    trains: Cell<Option<bool>>,
}

impl Script {
    /// Loads the module and its variables with their initial values, sorted by name. `names` are those of the classes, if they are known.
    pub(super) fn load(
        bytes: &[u8],
        classes: Option<u16>,
        names: &[String],
        device: Device,
    ) -> Result<(Self, Vec<(Variable, Tensor)>), EngineError> {
        if bytes.len() as u64 > SCRIPT_BYTES_MAX {
            let len = bytes.len();
            return Err(bad(format!(
                "it has {len} bytes, but a script may have at most {SCRIPT_BYTES_MAX}"
            )));
        }
        super::operators::forbid_files()?;
        let module = CModule::load_data_on_device(&mut &*bytes, device)
            .map_err(|error| fault("cannot be read", error))?;
        match module.method_is::<IValue>(MARK, &[]) {
            Ok(IValue::Int(1..=VERSION)) => {}
            Ok(IValue::Int(found)) if found > VERSION => {
                return Err(Refusal::Newer(higher_version(found, VERSION)).of("the script", bad));
            }
            Ok(other) => {
                return Err(bad(format!(
                    "its export version is {other:?}, not a number from 1 to {VERSION}: {EXPORT}"
                )));
            }
            Err(_) => {
                return Err(bad(format!(
                    "it was not exported for training: traced modules cannot switch between training and evaluation, and running statistics \
                     cannot be accessed; {EXPORT}"
                )));
            }
        }
        let mut variables = variables(&module)?;
        let script = Script {
            module: RefCell::new(module),
            trains: Cell::new(None),
        };
        let head = script.head();
        let own = script.class_names();
        let matched = (!own.is_empty() && !names.is_empty()).then(|| outputs_of(&own, names).ok());
        for (variable, tensor) in variables
            .iter_mut()
            .filter(|(variable, _)| head.contains(&variable.name))
        {
            if let Some((rows, classes)) = variable.shape.first_mut().zip(classes)
                && (*rows != i64::from(classes) || matched.is_some())
            {
                let kept = matched.clone().flatten().filter(|_| *rows == own.len() as i64);
                *rows = classes.into();
                let random = Variable {
                    role: Role::Normal(0.01),
                    ..variable.clone()
                };
                let values = match kept {
                    Some(rows) => {
                        let rows = Tensor::f_from_slice(&Vec::from_iter(rows.into_iter().map(i64::from)))?;
                        tensor.f_detach()?.f_index_select(0, &rows.f_to_device(device)?)?
                    }
                    None => Tensor::f_from_slice(&super::seeded(&random, 0))?,
                };
                tensor.f_set_data(&values.f_view(variable.shape.as_slice())?.f_to_device(device)?)?;
            }
        }
        Ok((script, variables))
    }

    /// The arrays that are replaced for another number of classes.
    pub(super) fn head(&self) -> Vec<String> {
        match self.module.borrow().method_is::<IValue>(HEAD, &[]) {
            Ok(IValue::String(names)) => names.split(' ').map(String::from).collect(),
            _ => Vec::new(),
        }
    }

    pub(super) fn class_names(&self) -> Vec<String> {
        let Ok(IValue::String(digits)) = self.module.borrow().method_is::<IValue>(CLASSES, &[]) else {
            return Vec::new();
        };
        serde_json::from_value(digits.into())
            .and_then(|Hex(list)| serde_json::from_slice(&list))
            .unwrap_or_default()
    }

    pub(super) fn learning_rate(&self) -> Option<f64> {
        self.module
            .borrow()
            .method_is::<IValue>(LEARNING_RATE, &[])
            .ok()?
            .try_into()
            .ok()
    }

    pub(super) fn forward(&self, input: &Tensor, pass: Pass) -> Result<Tensor, EngineError> {
        // With optimisation, a module's second run is computed differently from its first, so resuming a training
        // would change the result.
        jit::f_set_graph_executor_optimize(false)?;
        let module = self.switch(matches!(pass, Pass::Train(_)))?;
        let _alone;
        if let Pass::Train(noise) = pass {
            _alone = GENERATOR.lock().unwrap_or_else(PoisonError::into_inner);
            noise.choose(Choice::Seed, input.device())?;
        }
        let run = |input: &Tensor| module.borrow().forward_ts(std::slice::from_ref(input));
        run(input).map_err(|error| fault(&format!("rejects images of shape {:?}", input.size()), error))
    }

    /// The normalisation that its weights expect; `None` if it is not pretrained.
    pub(super) fn pretrained(&self) -> Result<Option<Normalisation>, EngineError> {
        let Ok(value) = self.module.borrow().method_is::<IValue>(NORMALISATION, &[]) else {
            return Ok(None);
        };
        let numbers = Vec::<f64>::try_from(value).unwrap_or_default();
        let (&[mean, std], []) = numbers.as_chunks::<3>() else {
            return Err(bad(format!("its normalisation is not six numbers; {EXPORT}")));
        };
        let normalisation = Normalisation { mean, std };
        normalisation.check().map_err(bad)?;
        Ok(Some(normalisation))
    }

    fn switch(&self, trains: bool) -> Result<&RefCell<CModule>, EngineError> {
        if self.trains.get() != Some(trains) {
            let mut module = self.module.borrow_mut();
            match trains {
                true => module.f_set_train()?,
                false => module.f_set_eval()?,
            }
            self.trains.set(Some(trains));
        }
        Ok(&self.module)
    }

    /// Refuses a script that has replaced a variable's tensor, because the new one would never be saved.
    pub(super) fn check_places(&self, views: &BTreeMap<String, Tensor>) -> Result<(), EngineError> {
        for (name, tensor) in self.module.borrow().named_parameters()? {
            if views
                .get(&name)
                .is_some_and(|view| view.data_ptr() != tensor.data_ptr())
            {
                return Err(bad(format!(
                    "it replaces `{name}` at run time: update the tensor in place, for example with copy_, and {EXPORT}"
                )));
            }
        }
        Ok(())
    }
}

/// Number of classes in the logits for this many images. Fails if the logits have the wrong shape or type.
pub(super) fn classes(logits: &Tensor, images: i64) -> Result<i64, EngineError> {
    match (logits.size().as_slice(), logits.kind()) {
        (&[rows, classes], Kind::Float | Kind::BFloat16) if rows == images && classes > 0 => Ok(classes),
        (size, kind) => Err(bad(format!(
            "it returns {kind:?} {size:?} for {images} images, not floats of shape images × classes"
        ))),
    }
}

pub(super) fn bad(what: impl std::fmt::Display) -> EngineError {
    EngineError::BadData(format!("the script: {what}"))
}

fn variables(module: &CModule) -> Result<Vec<(Variable, Tensor)>, EngineError> {
    let (mut variables, mut places) = (Vec::new(), HashSet::new());
    let mut arrays = module.named_parameters()?;
    arrays.sort_by(|(one, _), (other, _)| one.cmp(other));
    for (name, tensor) in arrays {
        let fitted = tensor.requires_grad();
        match tensor.f_kind()? {
            Kind::Float if tensor.is_sparse() => return Err(bad(format!("`{name}` is sparse"))),
            Kind::Float => {}
            kind if fitted || is_float(kind) => {
                return Err(bad(format!(
                    "`{name}` is {kind:?}, not 32-bit floats: convert the module with .float() and {EXPORT}"
                )));
            }
            _ => continue,
        }
        if RESERVED.iter().any(|word| name.starts_with(word)) {
            return Err(bad(format!(
                "the name `{name}` is reserved; rename it and {EXPORT}"
            )));
        }
        if tensor.numel() > 0 && !places.insert(tensor.data_ptr() as usize) {
            return Err(bad(format!(
                "`{name}` shares its storage with another variable; {EXPORT}"
            )));
        }
        let role = match fitted {
            true => Role::Constant(0.0),
            false => Role::Buffer(0.0),
        };
        let shape = tensor.size();
        variables.push((Variable { name, shape, role }, tensor));
    }
    if variables.iter().all(|(variable, _)| variable.is_buffer()) {
        return Err(bad("there is no parameter to train"));
    }
    Ok(variables)
}

fn is_float(kind: Kind) -> bool {
    !matches!(
        kind,
        Kind::Uint8 | Kind::Int8 | Kind::Int16 | Kind::Int | Kind::Int64 | Kind::Bool
    )
}

/// The reason libtorch gives for a script's failure, without the source listing.
fn fault(what: &str, error: TchError) -> EngineError {
    const SHOWN: usize = 400;
    let text = match error {
        TchError::Torch(text) => text,
        other => other.to_string(),
    };
    let mut errors = text.lines().filter(|line| line.contains("Error: "));
    let line = errors
        .next_back()
        .or_else(|| text.lines().find(|line| !line.trim().is_empty()));
    let reason: String = line.unwrap_or_default().chars().take(SHOWN).collect();
    EngineError::of_resources(&text, &reason).unwrap_or_else(|| bad(format!("it {what}: {reason}")))
}
