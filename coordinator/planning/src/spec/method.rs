//! `method`: the name of a search among formats, or the table of a method that has no section of its own.

use super::Spec;
use crate::methods::MethodSettings;
use imgcalc_shared::field::{FieldError, ensure};
use serde::{Deserialize, Serialize};

/// How the formats to train are found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Method {
    /// The chain samples buckets of inference time.
    #[default]
    Chain,
    /// One shared net scores all formats, and tables are learned with it.
    Design,
    /// A single unsupervised training gives every format a vector. A walk over the vectors chooses the formats.
    Embedding,
    /// A balanced design shows how much each primitive of the format matters.
    Sensitivity,
    /// The embedding and the chain run beside each other, and share one answer.
    EmbeddingAndChain,
}

impl Method {
    /// Its name in a spec.
    pub fn name(self) -> &'static str {
        match self {
            Method::Chain => "chain",
            Method::Design => "design",
            Method::Embedding => "embedding",
            Method::Sensitivity => "sensitivity",
            Method::EmbeddingAndChain => "embedding_and_chain",
        }
    }
}

/// Removes `method = { name = "…", … }` from a spec, and returns it. Any other value stays, and is read as a [`Method`].
pub(super) fn take_settings(spec: &mut toml::Value) -> Result<Option<MethodSettings>, toml::de::Error> {
    let name = spec.get("method").and_then(|method| method.get("name")?.as_str());
    let is_known = name.is_some_and(|name| MethodSettings::NAMES.contains(&name));
    let table = spec.as_table_mut().filter(|_| is_known);
    table
        .and_then(|spec| spec.remove("method"))
        .map(toml::Value::try_into)
        .transpose()
}

/// A method with a table stands alone.
pub(super) fn check(spec: &Spec) -> Result<(), FieldError> {
    let has_other = spec.model.is_some() || spec.preset.is_some() || spec.search != Default::default();
    let allowed = "does not apply with `model`, `preset` or [search]; leave those out";
    ensure(
        spec.method_settings.is_none() || !has_other,
        "method",
        "{…}",
        allowed,
    )
}
