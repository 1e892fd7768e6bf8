//! `imgcalc weights`: lists the weights in a base that trainings can start from. `weights add` adds a file.

use crate::run::named::{self, Named};
use crate::run::worker_program;
use crate::show::output::{self, ListOutput, Output};
use anyhow::Context;
use comfy_table::Table;
use imgcalc_client::units;
use imgcalc_data::Base;
use imgcalc_shared::net::WeightsFacts;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Args {
    /// List the weights that were added to this base: a folder or an s3://, gs:// or az:// URL.
    #[arg(long, required = true)]
    base: Option<String>,
    #[command(flatten)]
    output: ListOutput,
    #[command(subcommand)]
    verb: Option<Verb>,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Add a weights file to a base, for trainings to start from.
    Add(AddArgs),
}

#[derive(Debug, clap::Args)]
struct AddArgs {
    /// A safetensors file or a checkpoint written by torch.save, with torchvision's or transformers' names under any prefix;
    /// weights written by a training of the same net; a model on the Hugging Face Hub, such as timm/resnet18.a1_in1k or
    /// OWNER/NAME@REVISION; or the name of
    /// torchvision's weights for the net, such as torchvision:DEFAULT.
    file: PathBuf,
    /// Base to add the weights to: a folder or an s3://, gs:// or az:// URL.
    #[arg(long)]
    base: String,
    /// Name of the weights in specs; if the name exists, it refers to this file from then on.
    #[arg(long)]
    name: String,
    /// Net that the weights belong to: its name, the name of a script in the base, or JSON with the fields it
    /// has in a spec, for example '{"name": "small_resnet", "width": 16, "blocks": [1, 1, 1]}'.
    #[arg(long, value_name = "NET", visible_alias = "net-json")]
    net: String,
    /// Red, green and blue means that were subtracted from the pixels (scaled to 0..1) when the weights were trained.
    /// Default: the values from the Hub, or those for torchvision's weights, 0.485,0.456,0.406.
    #[arg(long, value_name = "R,G,B")]
    mean: Option<String>,
    /// Standard deviations by which the pixels were then divided. Default: the values from the Hub, or 0.229,0.224,0.225.
    #[arg(long, value_name = "R,G,B")]
    std: Option<String>,
    /// If the file holds the net several times, the start of the names to take, such as model_ema [default: the net that was
    /// trained, not its averaged copy].
    #[arg(long)]
    prefix: Option<String>,
    #[command(flatten)]
    output: Output,
}

pub(crate) fn run(arguments: Args) -> anyhow::Result<()> {
    if let Some(Verb::Add(arguments)) = arguments.verb {
        return add(arguments);
    }
    let base = Base::open_existing(&arguments.base.context("--base is required")?)?;
    let names = imgcalc_data::nets::weights_names(&base)?;
    let all = named::all(names, |name| imgcalc_data::nets::weights_by_name(&base, name));
    arguments.output.print(&all, |all| table(all))
}

fn add(arguments: AddArgs) -> anyhow::Result<()> {
    let AddArgs {
        file,
        base,
        name,
        net,
        mean,
        std,
        prefix,
        output,
    } = arguments;
    let optional = [("mean", mean), ("std", std), ("prefix", prefix)];
    let given = optional.map(|(option, value)| value.map(|value| (option, value)));
    let options = [("base", base), ("name", name.clone()), ("net", net)];
    let options = options.into_iter().chain(given.into_iter().flatten());
    let facts = worker_program::ask("add-weights", options, &file)?;
    output.print(&Named { name, facts }, |added| table([added]))
}

fn table<'a>(weights: impl IntoIterator<Item = &'a Named<WeightsFacts>>) -> Table {
    let row = |Named { name, facts }: &Named<WeightsFacts>| {
        [
            name.clone(),
            named::words(&facts.net),
            facts.channels.to_string(),
            if facts.classes == 0 {
                "none".into()
            } else {
                facts.classes.to_string()
            },
            facts.representation.name().into(),
            units::bytes(facts.bytes as f64),
            facts.digest.short(),
        ]
    };
    let headings = "weights | net | >channels | >classes | input | >bytes | digest";
    output::table(headings, weights.into_iter().map(row))
}
