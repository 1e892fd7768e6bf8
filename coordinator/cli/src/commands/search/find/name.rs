//! The names of the dataset and the build of `imgcalc find`.

use anyhow::ensure;
use imgcalc_client::listed::name_for_folder;
use imgcalc_client::source::second_name;
use imgcalc_client::target::Target;
use imgcalc_program::note;
use imgcalc_shared::dataset::{NAME_RULE, is_name};

use super::Args;

impl Args {
    pub(super) fn name(&self) -> anyhow::Result<String> {
        if let Some(name) = &self.name {
            ensure!(is_name(name), "--name {name:?}: {NAME_RULE}");
            return Ok(name.clone());
        }
        let folder = self
            .images
            .source
            .canonicalize()
            .unwrap_or(self.images.source.clone());
        let own = folder.file_name().unwrap_or_default().to_string_lossy();
        let name = name_for_folder(&own);
        Ok(if is_name(&name) { name } else { "images".into() })
    }

    /// The default must not be taken for the build that trains on this folder.
    pub(super) fn name_with_model(&self) -> anyhow::Result<String> {
        let name = self.name()? + if self.name.is_some() { "" } else { "-model" };
        Ok(if self.is_second_search {
            second_name(&name, self.speed.faster)
        } else {
            name
        })
    }

    /// Of the searches with and without `--faster`, the one that came first keeps the default name.
    pub(super) async fn choose_name(&mut self, target: &Target) -> anyhow::Result<()> {
        let name = self.name_with_model()?;
        let is_faster = self.speed.faster;
        if self.model.is_none() && !is_faster || !target.has_ledger()? {
            return Ok(());
        }
        let searches = target.source().await?.searches().await?;
        let exists =
            |name: &str, kind: bool| searches.iter().any(|(id, own)| id.name() == name && *own == kind);
        let second = second_name(&name, is_faster);
        let is_taken = exists(&name, !is_faster);
        self.is_second_search =
            self.name.is_none() && (exists(&second, is_faster) || is_taken && !exists(&name, is_faster));
        let other = if is_faster { "without" } else { "with" };
        if is_taken && self.is_second_search {
            note!("{name} is a search {other} --faster, so this one is called {second}");
        } else if is_taken {
            note!(
                "warning: there is a search {other} --faster that is also called {name}; use ids in other commands, or give this one another --name"
            );
        }
        Ok(())
    }
}
