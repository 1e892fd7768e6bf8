//! From a model's arrays to predictions.

use super::objects;
use crate::net::Prediction;
use anyhow::Context;
use imgcalc_shared::dataset::CLASSES_MAX;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Answer, Model};
use ort::value::{DynValue, PrimitiveTensorElementType};
use std::fmt;

/// One output.
#[derive(Clone, Debug, PartialEq)]
pub struct Array {
    pub name: String,
    pub shape: Vec<usize>,
    pub values: Vec<f32>,
    pub is_integer: bool,
}

impl Array {
    /// `None` unless it is a tensor of common numbers.
    pub(super) fn of(name: &str, value: &DynValue) -> Option<Array> {
        Array::of_type::<f32>(name, value, false, |value| value)
            .or_else(|| Array::of_type::<f64>(name, value, false, |value| value as f32))
            .or_else(|| Array::of_type::<i64>(name, value, true, |value| value as f32))
            .or_else(|| Array::of_type::<i32>(name, value, true, |value| value as f32))
    }

    fn of_type<T: PrimitiveTensorElementType + Copy>(
        name: &str,
        value: &DynValue,
        is_integer: bool,
        float: fn(T) -> f32,
    ) -> Option<Array> {
        let (shape, values) = value.try_extract_tensor::<T>().ok()?;
        Some(Array {
            name: name.into(),
            shape: shape.iter().map(|&side| side as usize).collect(),
            values: values.iter().copied().map(float).collect(),
            is_integer,
        })
    }

    /// The length of an image's vector, if there is just one for each image.
    pub fn vector_length(&self) -> Option<usize> {
        let ([length] | [_, length] | [_, length, 1, 1]) = self.shape[..] else {
            return None;
        };
        (!self.is_integer && (2..=CLASSES_MAX).contains(&length)).then_some(length)
    }
}

impl fmt::Display for Array {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {:?}", self.name, self.shape)
    }
}

/// The predictions for a batch of pictures of this size.
pub(super) fn read(
    model: &Model,
    arrays: &[Array],
    images: usize,
    size: Size,
) -> anyhow::Result<Vec<Prediction>> {
    let one = |image: usize| {
        let own = Vec::from_iter(arrays.iter().map(|array| {
            let each = array.values.len() / images;
            &array.values[image * each..][..each]
        }));
        let first = arrays
            .first()
            .filter(|first| images == 1 || first.shape.len() > 1 && first.shape[0] == images)?;
        let vector = Some(own[0]).filter(|own| Some(own.len()) == first.vector_length());
        match (model.answer(), &first.shape[..]) {
            (Answer::Class, _) => Some(Prediction::Probabilities(probabilities(vector?))),
            (Answer::Neighbour, &[_, _, length @ 2..=CLASSES_MAX]) => {
                Some(Prediction::Vector(own[0].get(..length)?.into()))
            }
            (Answer::Neighbour, _) => Some(Prediction::Vector(vector?.into())),
            (Answer::Objects, shape) => objects::read(model, shape, &own, size).map(Prediction::Objects),
        }
    };
    (0..images).map(one).collect::<Option<_>>().with_context(|| {
        format!(
            "the outputs {} are not those of --kind {}",
            Vec::from_iter(arrays.iter().map(Array::to_string)).join(", "),
            model.kind.name()
        )
    })
}

/// Some models end with a softmax, and most do not.
fn probabilities(values: &[f32]) -> Vec<f32> {
    let are_shares =
        values.iter().all(|value| *value >= 0.0) && (values.iter().sum::<f32>() - 1.0).abs() < 1e-4;
    if are_shares {
        values.into()
    } else {
        softmax(values)
    }
}

pub fn softmax(logits: &[f32]) -> Vec<f32> {
    let largest = logits.iter().copied().fold(f32::MIN, f32::max);
    let powers = Vec::from_iter(logits.iter().map(|logit| (logit - largest).exp()));
    let sum: f32 = powers.iter().sum();
    powers.into_iter().map(|power| power / sum).collect()
}
