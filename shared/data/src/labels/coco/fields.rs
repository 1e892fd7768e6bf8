//! The fields of an annotation file. Converters write a number as `7`, `7.0` or `"7"`, and an empty field as `null`.

use super::segmentation::Segmentation;
use crate::sources::names::without_zero_fraction;
use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer};
use std::fmt;

#[derive(Default, Deserialize)]
pub(super) struct Annotated {
    pub(super) images: Vec<Image>,
    #[serde(alias = "annotation")]
    pub(super) annotations: Vec<Annotation>,
    pub(super) categories: Vec<Category>,
}

#[derive(Deserialize)]
pub(super) struct Image {
    pub(super) id: Id,
    pub(super) file_name: Option<String>,
    /// LVIS has this instead of a file name.
    pub(super) coco_url: Option<String>,
    /// Not an alias of `file_name`, because some files have both.
    filename: Option<String>,
    pub(super) width: Option<Number>,
    pub(super) height: Option<Number>,
}

#[derive(Deserialize)]
pub(super) struct Annotation {
    pub(super) image_id: Id,
    pub(super) category_id: Option<Id>,
    /// Left, top, width and height.
    pub(super) bbox: Option<Box<[Number]>>,
    pub(super) segmentation: Option<Segmentation>,
    pub(super) iscrowd: Option<Number>,
}

#[derive(Deserialize)]
pub(super) struct Category {
    pub(super) id: Id,
    pub(super) name: Id,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Id {
    Number(i64),
    Text(Box<str>),
}

#[derive(Clone, Copy)]
pub(super) struct Number(pub(super) f32);

impl Image {
    pub(super) fn of_file(id: Id, name: &str, [width, height]: [Option<f32>; 2]) -> Image {
        Image {
            id,
            file_name: Some(name.into()),
            coco_url: None,
            filename: None,
            width: width.map(Number),
            height: height.map(Number),
        }
    }

    pub(super) fn name(&self) -> &str {
        self.file_name
            .as_ref()
            .or(self.coco_url.as_ref())
            .or(self.filename.as_ref())
            .map_or("", |name| name.trim())
    }
}

impl Annotation {
    pub(super) fn has_mask(&self) -> bool {
        self.segmentation.as_ref().is_some_and(Segmentation::is_given)
    }

    pub(super) fn numbers(&self) -> Option<[f32; 4]> {
        let numbers: [Number; 4] = self.bbox.as_deref()?.try_into().ok()?;
        Some(numbers.map(|number| number.0))
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Id::Number(number) => number.fmt(f),
            Id::Text(text) => text.fmt(f),
        }
    }
}

/// Passes a number, a boolean or a string to a function as text.
struct Scalar<F>(&'static str, F);

impl<T, F: FnOnce(&str) -> Option<T>> Visitor<'_> for Scalar<F> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        let Scalar(expected, parse) = self;
        parse(text.trim()).ok_or_else(|| {
            E::custom(format!(
                "{:?} is not {expected}",
                crate::sources::note::shown(text)
            ))
        })
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<T, E> {
        self.visit_u64(value.into())
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<T, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<T, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<T, E> {
        self.visit_str(&number.to_string())
    }
}

impl<'de> Deserialize<'de> for Id {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Id, D::Error> {
        deserializer.deserialize_any(Scalar("a number or a string", |text: &str| {
            let whole = without_zero_fraction(text);
            let number = whole
                .parse()
                .ok()
                .filter(|number: &i64| number.to_string() == whole);
            Some(number.map_or_else(|| Id::Text(text.into()), Id::Number))
        }))
    }
}

impl<'de> Deserialize<'de> for Number {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Number, D::Error> {
        /// Polygons hold most numbers of a file, so these do not take the way through text.
        struct Direct;
        impl Visitor<'_> for Direct {
            type Value = f32;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a number")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<f32, E> {
                let parse = |text: &str| match &*text.to_ascii_lowercase() {
                    "" | "false" => Some(0.0),
                    "true" => Some(1.0),
                    number => number.parse().ok(),
                };
                Scalar("a number", parse).visit_str(text)
            }

            fn visit_bool<E: Error>(self, value: bool) -> Result<f32, E> {
                Ok(u8::from(value).into())
            }

            fn visit_u64<E: Error>(self, number: u64) -> Result<f32, E> {
                Ok(number as f32)
            }

            fn visit_i64<E: Error>(self, number: i64) -> Result<f32, E> {
                Ok(number as f32)
            }

            fn visit_f64<E: Error>(self, number: f64) -> Result<f32, E> {
                Ok(number as f32)
            }
        }
        deserializer.deserialize_any(Direct).map(Number)
    }
}
