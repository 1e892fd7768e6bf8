//! Which build is deployed, and what that promises for a model.

use imgcalc_client::lead::classes;
use imgcalc_client::source::{Source, second_name};
use imgcalc_planning::build::BuildId;
use imgcalc_planning::confirm::recall::{ClassCheck, Protection};
use imgcalc_planning::methods::model::ModelSetup;
use imgcalc_program::{note, printable};
use imgcalc_shared::digest::Digest;
use serde::Serialize;

use super::Args;
use crate::show::output::{self, Output};

impl Args {
    /// If the images have had searches with and without `--faster`, the options may tell which one is meant.
    pub(super) async fn find_build(&self, source: &mut Source) -> anyhow::Result<BuildId> {
        let name = self.build.as_str();
        if self.drop_in.is_some() || self.format.is_some() || self.files.is_some() {
            return source.find_search(name, self.drop_in.is_some()).await;
        }
        let id = source.find(Some(name)).await?;
        let is_related =
            |(own, is_faster): &(BuildId, bool)| *own == id || own.name() == second_name(name, *is_faster);
        if let Some((later, _)) = source.searches().await?.into_iter().rfind(is_related)
            && later != id
        {
            note!(
                "warning: {name} stands for {id}. Your latest search on these images is called {}",
                later.name()
            );
        }
        Ok(id)
    }
}

pub(super) struct Origin<'a> {
    pub(super) build: &'a BuildId,
    pub(super) setup: &'a ModelSetup,
    pub(super) lose: f64,
    /// That limit in words, to follow "it".
    pub(super) limit: String,
    pub(super) holds: bool,
    pub(super) protection: Option<&'a Protection>,
    pub(super) classes: Option<&'a ClassCheck>,
}

/// The field names are part of the public interface.
#[derive(Serialize)]
struct Shown<'a, T> {
    #[serde(flatten)]
    written: T,
    build: &'a BuildId,
    model: Option<&'a str>,
    model_digest: Digest,
    lose: f64,
    holds: bool,
    protection: Option<&'a Protection>,
    classes: Option<&'a ClassCheck>,
}

impl<'a> Origin<'a> {
    /// Prints it after the `facts` about what was written.
    pub(super) fn print(
        &self,
        output: Output,
        written: impl Serialize,
        facts: impl IntoIterator<Item = (&'a str, String)>,
    ) -> anyhow::Result<()> {
        let model = &self.setup.model;
        let claim = |what: &str| {
            if self.holds {
                format!("it {what}")
            } else {
                format!("NOT proved: that it {what}")
            }
        };
        let mut facts: Vec<_> = facts.into_iter().collect();
        facts.extend([
            ("build", self.build.to_string()),
            ("model", printable(self.setup.described())),
            ("limit", claim(&self.limit)),
        ]);
        let protection = self
            .classes
            .and_then(|check| check.protection.as_ref())
            .or(self.protection);
        if self.setup.faster.is_some() {
            facts.extend(classes::suspects(protection).map(|text| ("missed", text)));
        }
        if let Some(check) = self.classes {
            facts.extend([
                ("recall", claim(&classes::proved(check))),
                ("measured", classes::measured(check)),
            ]);
        }
        let shown = Shown {
            written,
            build: self.build,
            model: self.setup.title.as_deref(),
            model_digest: model.digest,
            lose: self.lose,
            holds: self.holds,
            protection,
            classes: self.classes,
        };
        output.print(&shown, |_| output::facts(facts))?;
        if self.protection.is_none() && model.answer().has_classes() {
            note!(
                "warning: all classes are unprotected, so a rare one may be lost; confirm this build with `--recall 80%` to protect them"
            );
        }
        if model.has_probabilities() {
            note!("{}", classes::PROBABILITIES);
        }
        Ok(())
    }
}
