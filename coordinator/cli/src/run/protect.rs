//! The options that protect a model's classes.

use crate::run::names;
use imgcalc_client::units::parse_share;
use imgcalc_planning::spec::ClassList;
use toml::{Table, Value};

#[derive(Debug, Default, PartialEq, clap::Args)]
pub(crate) struct ProtectArgs {
    /// Prove the recall of each of these classes of a model.
    ///
    /// They are separated by commas; '#3' is output 3. By default, nothing is recommended that loses much of any class, and `none`
    /// turns that off.
    #[arg(long, value_name = "CLASSES", value_parser = names::classes)]
    protect: Vec<String>,
    /// The share of the model's answers of each such class that must stay; without --protect, the limit for all classes [default: 80%].
    #[arg(long, value_parser = parse_share, value_name = "SHARE")]
    pub(crate) recall: Option<f64>,
}

impl ProtectArgs {
    pub(crate) fn classes(&self) -> Option<ClassList> {
        (!self.protect.is_empty()).then(|| ClassList::Several(self.protect.clone()))
    }

    /// As fields of `[confirm]`.
    pub(crate) fn fields(&self) -> Table {
        let classes = self
            .classes()
            .map(|_| ("protect".into(), Value::from(self.protect.clone())));
        let recall = self.recall.map(|recall| ("recall".into(), Value::from(recall)));
        classes.into_iter().chain(recall).collect()
    }
}
