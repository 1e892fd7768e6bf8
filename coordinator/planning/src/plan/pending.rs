//! How a step of a plan waits. Every step that needs results returns `Result<_, Pending>`, so `?` waits for it.

/// What [`Pending::cut`] lacks.
const BUDGET: &str = "a larger budget";

/// Why a step has no result.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Pending {
    /// Its tasks have not ended, or the build is refused until the user retries it or raises its budget.
    Waits,
    /// This was abandoned.
    Missing(String),
}

impl Pending {
    /// The budget has left a task out.
    pub(crate) fn cut() -> Pending {
        Pending::Missing(BUDGET.into())
    }

    pub(crate) fn is_cut(&self) -> bool {
        matches!(self, Pending::Missing(what) if what == BUDGET)
    }
}

pub(crate) fn wait_until(has_ended: bool) -> Result<(), Pending> {
    if has_ended { Ok(()) } else { Err(Pending::Waits) }
}

/// All results, or the most serious reason why not. Unlike `collect`, it plans the steps after one that waits.
pub(crate) fn all<T>(steps: impl Iterator<Item = Result<T, Pending>>) -> Result<Vec<T>, Pending> {
    let mut steps: Vec<_> = steps.collect();
    steps.sort_by_key(|step| !matches!(step, Err(Pending::Missing(_))));
    steps.into_iter().collect()
}

/// The same for two steps.
pub(crate) fn both<A, B>(first: Result<A, Pending>, second: Result<B, Pending>) -> Result<(A, B), Pending> {
    match (first, second) {
        (Err(Pending::Waits), Err(why)) => Err(why),
        (first, second) => Ok((first?, second?)),
    }
}
