//! `method = "embedding"` and `[embedding]`: finds formats using a single unsupervised training.

use crate::methods::embedding::EmbeddingSearch;
use crate::spec::Method;
use crate::spec::Spec;
use imgcalc_shared::field::FieldError;
use imgcalc_shared::training::Embedding;
use serde::{Deserialize, Serialize};

/// `[embedding]`. Fields that are left out have the defaults of [`Embedding`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct EmbeddingSpec {
    /// Whether the recommended formats are also trained, as links of a chain along the walk. Default: true.
    pub verify: Option<bool>,
    /// Number of training steps. Each step reads one batch in two formats.
    pub steps: Option<u32>,
    /// Number of images per step.
    pub batch_size: Option<u32>,
    /// Peak learning rate.
    pub learning_rate: Option<f64>,
    /// Temperature of the contrastive loss: similarities are divided by it before the softmax.
    pub temperature: Option<f64>,
    /// Number of channels in the first stage of the net.
    pub width: Option<u16>,
    /// Length of the code that the net computes for an image.
    pub code: Option<u16>,
    /// Length of a format's vector.
    pub dimensions: Option<u16>,
    /// Maximum number of training images.
    pub images: Option<u32>,
    /// Number of images whose codes make up a format's vector.
    pub probes: Option<u32>,
    /// Fraction of the formats that are used in training.
    pub seen: Option<f64>,
    /// Seed for all random choices. Default: `training.seed`.
    pub seed: Option<u64>,
}

impl Spec {
    /// The search by embedding; `None` if the spec uses another method.
    pub fn embedding_search(&self) -> Option<EmbeddingSearch> {
        if !matches!(self.method, Method::Embedding | Method::EmbeddingAndChain) {
            return None;
        }
        let (spec, default) = (&self.embedding, Embedding::default());
        let settings = Embedding {
            steps: spec.steps.unwrap_or(default.steps),
            batch_size: spec.batch_size.unwrap_or(default.batch_size),
            learning_rate: spec.learning_rate.unwrap_or(default.learning_rate),
            temperature: spec.temperature.unwrap_or(default.temperature),
            width: spec.width.unwrap_or(default.width),
            code: spec.code.unwrap_or(default.code),
            dimensions: spec.dimensions.unwrap_or(default.dimensions),
            images: spec.images.unwrap_or(default.images),
            probes: spec.probes.unwrap_or(default.probes),
            seen: spec.seen.unwrap_or(default.seen),
            seed: spec.seed.unwrap_or(self.training.seed),
            pictures: false,
        };
        Some(EmbeddingSearch {
            settings,
            verify: spec.verify.unwrap_or(true),
            with_chain: self.method == Method::EmbeddingAndChain,
        })
    }
}

pub(crate) fn check(spec: &Spec) -> Result<(), FieldError> {
    let Some(search) = spec.embedding_search() else {
        if spec.embedding == EmbeddingSpec::default() {
            return Ok(());
        }
        let allowed = "the spec has an [embedding] table: set `method = \"embedding\"` or `\"embedding_and_chain\"`, or leave the table out";
        return Err(FieldError::new(
            "method",
            format!("{:?}", spec.method.name()),
            allowed,
        ));
    };
    search.settings.check().map_err(|error| error.of("embedding"))
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::spec::testing::parse;

    #[test]
    fn the_default_is_the_chain_and_an_embedding_has_defaults() {
        assert_eq!(parse("").unwrap().embedding_search(), None);
        let search = parse("method = \"embedding\"")
            .unwrap()
            .embedding_search()
            .unwrap();
        assert_eq!(search.settings, Embedding::default());
        assert!(search.verify);
        let text = "method = \"embedding\"\n[training]\nseed = 7\n[embedding]\nsteps = 20\nverify = false";
        let search = parse(text).unwrap().embedding_search().unwrap();
        assert_eq!(
            (search.settings.steps, search.settings.seed, search.verify),
            (20, 7, false)
        );
    }

    #[test]
    fn the_chain_is_stored_only_where_the_spec_asks_for_it() {
        let stored = |method: &str| {
            let spec = parse(&format!("method = '{method}'\nembedding.steps = 3")).unwrap();
            serde_json::to_value(spec.embedding_search()).unwrap()
        };
        assert_eq!(stored("embedding").get("with_chain"), None);
        assert_eq!(stored("embedding_and_chain")["with_chain"], true);
    }

    #[test]
    fn invalid_settings_are_refused_by_field() {
        for (text, expected) in [
            (
                "method = \"embedding\"\n[embedding]\nsteps = 0",
                "embedding.steps = 0: must be from 1 to",
            ),
            (
                "method = \"embedding\"\n[embedding]\nseen = 1.5",
                "embedding.seen = 1.5: must be above 0",
            ),
            (
                "method = \"embedding\"\n[embedding]\nimages = 4",
                "embedding.images = 4: must be from 128",
            ),
            (
                "[embedding]\nsteps = 3",
                "method = \"chain\": the spec has an [embedding]",
            ),
            (
                "method = \"embed\"",
                "`chain`, `design`, `embedding`, `sensitivity`",
            ),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
