//! What a build knows about the searches over nets and hyper-parameters that follow its search among formats.

use crate::build::{Amendment, Build};
use crate::search::{Budget, PARALLEL_MAX};

impl Build {
    /// The current budget of the search that [`Amendment::Budget`] raises.
    pub fn search_budget(&self) -> Option<Budget> {
        match self.hyper_search() {
            Some(search) => Some(search.search.budget),
            None => Some(self.net_search()?.budget),
        }
    }

    /// Why those searches cannot take a larger budget or more trials at once.
    pub(crate) fn unfit_for_followers(&self, amendment: &Amendment) -> Option<String> {
        match amendment {
            Amendment::Budget(more) => match (self.search_hyper(), self.search_nets()) {
                (None, None) => Some(format!("build {} has no search", self.id())),
                (None, Some(search)) => search.unfit(more),
                (Some(search), _) => search.search.budget.unfit(more),
            },
            Amendment::Slots { .. } if self.search_hyper().is_none() => Some(format!(
                "build {} has no search over hyper-parameters, so there is no number of trials to raise",
                self.id()
            )),
            Amendment::Slots { slots, .. } => {
                let now = self.search_slots().map_or(0, |slots| slots.now());
                let fits = (now..=PARALLEL_MAX.into()).contains(&usize::from(*slots));
                (!fits).then(|| {
                    format!(
                        "{slots} trials at once: must be from {now}, the current number, to {PARALLEL_MAX}; to run fewer, \
                         give the search fewer workers"
                    )
                })
            }
            _ => None,
        }
    }
}
