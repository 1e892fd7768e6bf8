//! `imgcalc rm`: removes builds, datasets, nets and weights, and deletes the objects that nothing else needs.

use crate::run::shrink;
use crate::run::space::{self, Delete, usual};
use crate::show::output;
use anyhow::{Context, ensure};
use imgcalc_client::offline::open_alone;
use imgcalc_client::source::{Source, remove};
use imgcalc_client::target::Target;
use imgcalc_coordinator::view::Removal;
use imgcalc_data::Base;
use imgcalc_data::space::Contents;
use imgcalc_planning::build::BuildId;
use imgcalc_program::{note, printable};
use imgcalc_shared::dataset::name_key;
use imgcalc_shared::model::model_name_key;
use imgcalc_shared::net::{script_name_key, weights_name_key};
use serde_json::json;
use std::collections::BTreeSet;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Remove builds that are not running, with the results, weights and columns that nothing else needs.
    Build {
        /// Builds to remove, each given by its id, a prefix of its id, or its name.
        #[arg(required = true, value_name = "BUILD")]
        builds: Vec<String>,
        #[command(flatten)]
        delete: Delete,
    },
    /// Remove datasets, with their appended images and their columns, or single appended parts.
    Dataset(NamedArgs),
    /// Remove formats in which a dataset is stored.
    Columns(shrink::ColumnsArgs),
    /// Remove nets that were added to a base.
    Net(NamedArgs),
    /// Remove models that were added to a base.
    Model(NamedArgs),
    /// Remove weights that were added to a base.
    Weights(NamedArgs),
}

#[derive(Debug, clap::Args)]
struct NamedArgs {
    /// Names of the items to remove, as listed by `imgcalc df`.
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Base that holds them: a file://, s3://, gs:// or az:// URL.
    #[arg(long, value_name = "URL")]
    base: String,
    /// Remove them even if builds use them. Those builds keep their results, but cannot run any more trainings.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    delete: Delete,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    match arguments.verb {
        Verb::Build { builds, delete } => remove_builds(&builds, delete, target).await,
        Verb::Dataset(named) => remove_named("dataset", name_key, named, target).await,
        Verb::Columns(arguments) => shrink::remove_columns(arguments, target).await,
        Verb::Net(named) => remove_named("net", script_name_key, named, target).await,
        Verb::Model(named) => remove_named("model", model_name_key, named, target).await,
        Verb::Weights(named) => remove_named("weights", weights_name_key, named, target).await,
    }
}

async fn remove_builds(builds: &[String], delete: Delete, target: &Target) -> anyhow::Result<()> {
    let mut source = target.owner().await?;
    let mut ids = BTreeSet::new();
    for build in builds {
        let build = source.find_any(Some(build)).await?;
        if let Some(job) = &build.job {
            note!(
                "{} and all else that {} has written stay",
                printable(&job.out),
                build.id
            );
        }
        ids.insert(build.id);
    }
    let ids: Vec<BuildId> = ids.into_iter().collect();
    let before = source.needs().await?;
    let planned = source.removal(&ids).await?;
    // Listed before the commit, so that anything a new build writes in the meantime is left alone.
    let bases: Vec<(Base, Contents)> =
        block_in_place(|| planned.bases.iter().filter_map(|url| read(url)).collect());
    let removed = match delete.yes {
        true => commit(source, &ids, target).await?,
        false => planned,
    };
    let (before, after) = (usual(Some(&before)), usual(Some(&removed.after)));
    let mut parts = Vec::new();
    for (base, contents) in &bases {
        let freed = contents.freed(&before, &after);
        parts.extend(space::parts(&freed));
        if delete.yes {
            block_in_place(|| imgcalc_data::space::delete(base, &freed, |now| now.freed(&before, &after))).context(
                "the builds were removed, but some of their data could not be deleted; `imgcalc gc --columns` deletes \
                 the rest",
            )?;
        }
    }
    for id in ids.iter().filter(|_| delete.yes && target.is_local()) {
        space::delete_file(&target.data_dir.report(id))?;
    }
    let value = json!({
        "deleted": delete.yes,
        "builds": ids,
        "results": removed.tasks.len(),
        "shared": removed.shared,
        "freed": parts,
    });
    delete.output.print(&value, |_| {
        let facts = [
            (
                "builds",
                ids.iter().map(BuildId::to_string).collect::<Vec<_>>().join(", "),
            ),
            ("results", removed.tasks.len().to_string()),
            (
                "results kept",
                format!("{} that other builds use", removed.shared),
            ),
        ];
        output::sections([output::facts(facts), space::table(&parts)])
    })?;
    space::say(delete);
    Ok(())
}

/// A base with its contents; `None` if it cannot be read, which does not prevent the removal of its builds.
fn read(url: &str) -> Option<(Base, Contents)> {
    let read = Base::open_existing(url).and_then(|base| {
        let contents = space::contents(&base)?;
        Ok((base, contents))
    });
    read.map_err(|failure| note!("warning: {}; nothing in it will be deleted", failure.message))
        .ok()
}

/// Removes builds from the ledger. Returns what was removed, and what the other builds need now.
async fn commit(source: Source, builds: &[BuildId], target: &Target) -> anyhow::Result<Removal> {
    match source {
        Source::Running(group) => {
            let removal = remove(&group, builds, false).await?;
            // Builds may have been submitted in the meantime.
            let after = Source::Running(group).needs().await?;
            Ok(Removal { after, ..removal })
        }
        Source::Offline(_) => {
            let _lock = target.data_dir.lock("imgcalc rm")?;
            let peer = open_alone(&target.data_dir).await?;
            let removal = peer.remove(builds.to_vec(), false).await?;
            peer.close().await;
            Ok(removal)
        }
    }
}

async fn remove_named(
    kind: &str,
    key_of: fn(&str) -> String,
    arguments: NamedArgs,
    target: &Target,
) -> anyhow::Result<()> {
    let NamedArgs {
        names,
        base,
        force,
        delete,
    } = arguments;
    let base = block_in_place(|| Base::open_existing(&base))?;
    let contents = block_in_place(|| space::contents(&base))?;
    let needs = target.needs().await?;
    let before = usual(needs.as_ref());
    let mut after = before.clone();
    for name in &names {
        let key = key_of(name);
        ensure!(
            contents.has_name(&key),
            "{0} holds no {kind} {name}; `imgcalc df --base {0}` lists what it holds",
            base.url()
        );
        after.without.insert(key);
    }
    // Objects that also have another name stay, so nothing changes for the builds that use them.
    after.given_up = contents.unnamed(&after.without);
    let users: BTreeSet<String> = after
        .given_up
        .iter()
        .flat_map(|digest| contents.users(digest, needs.as_ref()))
        .collect();
    ensure!(
        users.is_empty() || force,
        "{kind} {}: still used by {}; remove these builds first with `imgcalc rm build`, or use --force: they then keep \
         their results, but cannot run any more trainings",
        names.join(", "),
        users.into_iter().collect::<Vec<_>>().join(", ")
    );
    let freed = contents.freed(&before, &after);
    if !after.given_up.is_empty() {
        note!(
            "this deletes {kind} {}, which only a source or a backup can bring back",
            names.join(", ")
        );
    }
    if delete.yes {
        block_in_place(|| imgcalc_data::space::remove(&base, &before, &after)).context(
            "not everything was deleted; remove what `imgcalc df` still lists of it, then run `imgcalc gc`",
        )?;
    }
    let parts = space::parts(&freed);
    let value = json!({ "deleted": delete.yes, "names": names, "freed": parts });
    delete.output.print(&value, |_| space::table(&parts))?;
    space::say(delete);
    Ok(())
}
