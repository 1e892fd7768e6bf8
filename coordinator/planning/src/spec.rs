//! The build spec that a user writes in TOML.

mod check;
mod confirm;
pub(crate) mod design;
pub(crate) mod embedding;
pub mod folder;
pub(crate) mod joint;
mod method;
pub(crate) mod model;
pub mod preset;
mod protect;
pub(crate) mod resolve;
mod search;
pub(crate) mod sensitivity;
mod space;
pub(crate) mod students;
mod syntax;
#[doc(hidden)]
pub(crate) mod testing;
pub mod tournament;
mod training;

use crate::bucket::Choice;
use crate::limit::Limit;
use crate::methods::model::Store;
use crate::time_budget::TimeBudget;
use imgcalc_shared::field::FieldError;
use imgcalc_shared::format::{BlockShape, Sampling};
use imgcalc_shared::space::Keeps;
use imgcalc_shared::task::Files;
use imgcalc_shared::training::Net;
use serde::{Deserialize, Serialize};

pub use crate::spec::design::DesignSpec;
pub use crate::spec::embedding::EmbeddingSpec;
pub use crate::spec::sensitivity::SensitivitySpec;
pub use crate::spec::students::{FasterFacts, FasterSpec};
pub use confirm::{ConfirmSpec, Share};
pub use method::Method;
pub use protect::ClassList;
pub use resolve::{DatasetFacts, SourceFacts, Surroundings, match_labels};
pub use search::{HyperSearchSpec, NetBudget, NetSearchSpec, SearchSpec};
pub use syntax::toml_error;
pub use training::{Auto, BatchSize, InputSpec, StartSpec, TrainingPreset, TrainingSpec};

/// A build spec as written. [`Spec::parse`] reads and checks it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Spec {
    /// Name of the build: letters, digits, `.`, `_`, `-`.
    pub name: String,
    /// The object store: a URL (`file:///data`, `s3://bucket/prefix`) or a path relative to the spec.
    pub base: String,
    /// Name of the dataset in the base.
    pub dataset: String,
    /// The most worker time or money for the searches and the confirmation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<Limit>,
    /// Name of a model in the base, which is tested as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
    /// What `imgcalc deploy` calls that model, such as the name of its file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model_title: Option<String>,
    /// What ordinary files for that model store: `whole` or `input`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<Store>,
    /// Makes that model faster, instead of its files smaller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub faster: Option<FasterSpec>,
    /// Supplies the fields that are left out: `find`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preset: Option<String>,
    /// The fields as written, if a preset applies.
    #[serde(skip)]
    pub(crate) overrides: Option<toml::Table>,
    /// How the formats to train are found: `chain`, `design`, `embedding`, `embedding_and_chain` or `sensitivity`.
    #[serde(default)]
    pub method: Method,
    #[serde(default)]
    pub space: SpaceSpec,
    #[serde(default = "default_net")]
    pub net: Net,
    #[serde(default)]
    pub training: TrainingSpec,
    /// How the space is sampled.
    #[serde(default)]
    pub buckets: BucketSpec,
    /// How the sampled formats are linked.
    #[serde(default)]
    pub chain: ChainSpec,
    /// Settings of a design.
    #[serde(default)]
    pub design: DesignSpec,
    /// Settings of the search by embedding.
    #[serde(default)]
    pub embedding: EmbeddingSpec,
    /// Settings of a sensitivity analysis.
    #[serde(default)]
    pub sensitivity: SensitivitySpec,
    /// Searches over nets and hyper-parameters, each on one format.
    #[serde(default)]
    pub search: SearchSpec,
    /// How times and sizes are measured.
    #[serde(default)]
    pub profile: ProfileSpec,
    /// The files to compare formats with.
    #[serde(default)]
    pub baselines: BaselinesSpec,
    /// The budgets for which the answer should recommend a format.
    #[serde(default)]
    pub answer: AnswerSpec,
    /// The confirmation that ends the build, if any.
    pub confirm: Option<ConfirmSpec>,
    /// The local workers that `imgcalc build` starts.
    #[serde(default)]
    pub workers: WorkersSpec,
}

/// `[space]`: a preset, and fields that override it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SpaceSpec {
    /// `sigmod24`, `sigmod24-whole` or `pictures`. Default: `pictures` if trainings start from weights in the base, else
    /// `sigmod24`.
    pub preset: Option<String>,
    /// Samplings that replace those of the preset.
    pub samplings: Option<Vec<Sampling>>,
    /// Block sizes that replace those of the preset.
    pub blocks: Option<Vec<u16>>,
    /// Keeps that replace those of the preset: `"triangle"`, `"whole"`, `{ list = [1, 2, 4] }` or
    /// `{ percent = [25, 100] }`.
    pub keeps: Option<Keeps>,
    /// Quantisation factors that replace those of the preset.
    pub quants: Option<Vec<u16>>,
    /// Shapes that replace those of the preset.
    pub shapes: Option<Vec<BlockShape>>,
    /// Keeps of Y, Cb and Cr, as percentages of the keep, that replace those of the preset.
    pub channel_keeps: Option<Vec<[u16; 3]>>,
    /// Factors of Y, Cb and Cr, as percentages of the quantisation factor, that replace those of the preset.
    pub channel_quants: Option<Vec<[u16; 3]>>,
    /// Growths of the factors with frequency, in percent, that replace those of the preset.
    pub growths: Option<Vec<u16>>,
    /// Dead zones, in percent, that replace those of the preset.
    pub dead_zones: Option<Vec<u16>>,
}

/// `[buckets]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BucketSpec {
    /// Number of equal-sized buckets into which the formats are divided by inference time.
    pub count: u16,
    /// Number of buckets that are sampled by training.
    pub sampled: u16,
    /// Number of formats trained in each sampled bucket.
    pub formats_per_bucket: u16,
    /// How the sampled buckets are chosen: `bend`, `uniform` or `random`.
    pub choice: Choice,
    /// Seed for the `random` choice.
    pub seed: u64,
}

/// `[chain]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ChainSpec {
    /// Number of segments into which the formats of a round are split, so that they can be trained in parallel, one
    /// worker per segment. Without it, the chain is a tree. [`crate::methods::chain`] describes the gain and the cost.
    pub segments: Option<u16>,
}

/// `[profile]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ProfileSpec {
    /// Number of images in a batch. Default: 64, or up to 512 on a GPU, but at most the size of the largest split.
    pub batch: Option<u32>,
    /// Hardware class on which times are measured. Default: that of the workers.
    pub hardware: Option<String>,
}

/// `[baselines]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BaselinesSpec {
    /// The files to compare formats with. Default: the original JPEG files if the dataset has them,
    /// otherwise full-size JPEG files; plus JPEG and WebP files at half and a quarter of the height and width.
    pub files: Option<Vec<Files>>,
    /// Qualities of further JPEG files, 0 to 100.
    pub jpeg_qualities: Vec<u8>,
    /// For each of these qualities, the factors by which height and width are divided. Default: only 1.
    pub jpeg_divisors: Option<Vec<u8>>,
    /// Whether the net is trained separately on lossy files of full size, instead of once on the dataset's pixels.
    /// Default: yes if the spec names files or qualities.
    pub own_training: Option<bool>,
}

/// `[answer]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AnswerSpec {
    /// Inference-time budgets. Default: those that 1/16, 1/8, 1/4, 1/2 and all of the formats meet.
    pub times: Vec<TimeBudget>,
    /// Space budgets in bytes per image. Default: chosen in the same way.
    pub spaces: Vec<f64>,
}

/// `[workers]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct WorkersSpec {
    /// Number of local worker processes.
    pub count: u16,
    /// CPU threads per worker. They affect the result of a training, so a build keeps those of its first submission.
    pub threads: u16,
}

/// Why a spec is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SpecError {
    /// Invalid TOML, an unknown key or a value of the wrong type. The text names the line, the key and what is
    /// allowed.
    #[error("{0}")]
    Syntax(String),
    /// A field with a value that is not allowed.
    #[error(transparent)]
    Field(#[from] FieldError),
}

/// Writes a net as the lines of a TOML table for a spec, starting with `[net]`.
///
/// # Panics
/// Never: every net can be written as a table.
pub fn net_table(net: &Net) -> Vec<String> {
    let fields = toml::Table::try_from(net).expect("a net is a table");
    let lines = fields.iter().map(|(key, value)| format!("{key} = {value}"));
    std::iter::once("[net]".to_string()).chain(lines).collect()
}

pub(crate) fn default_net() -> Net {
    Net::SmallResnet {
        width: 16,
        blocks: vec![1, 1, 1],
    }
}

impl Default for BucketSpec {
    fn default() -> Self {
        BucketSpec {
            count: 16,
            sampled: 7,
            formats_per_bucket: 4,
            choice: Choice::Bend,
            seed: 0,
        }
    }
}

impl Default for WorkersSpec {
    fn default() -> Self {
        WorkersSpec { count: 1, threads: 1 }
    }
}

impl Spec {
    /// Reads and checks a spec.
    pub fn parse(text: &str) -> Result<Spec, SpecError> {
        let spec = syntax::read(text)?;
        check::check(&spec)?;
        Ok(spec)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::training::ResnetStage;

    #[test]
    fn a_list_of_fixed_length_is_not_cut_short() {
        for field in [
            "keeps = { percent = [25, 50, 75] }",
            "channel_keeps = [[100, 50, 50, 50]]",
        ] {
            let text = format!("name = \"a\"\nbase = \"b\"\ndataset = \"c\"\n[space]\n{field}");
            let error = Spec::parse(&text).unwrap_err().to_string();
            assert!(error.contains("invalid length"), "{error}");
        }
    }

    #[test]
    fn a_net_is_written_as_in_a_spec() {
        let stage = |width| ResnetStage {
            width,
            depth: 2,
            kernel: 3,
        };
        let staged = Net::ResnetLike {
            stem: 8,
            stages: vec![stage(8), stage(16)],
        };
        for net in [staged, default_net(), Net::Resnet18 {}] {
            let head = "name = \"n\"\nbase = \"b\"\ndataset = \"d\"\n";
            let text = format!("{head}{}", net_table(&net).join("\n"));
            assert_eq!(Spec::parse(&text).unwrap().net, net, "{text}");
        }
    }
}
