//! The releases that differ in which tasks and builds they can read.

/// Oldest first. Each reads everything that the earlier ones do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Release {
    /// Commit af1066c7.
    Af1066c7,
    /// Commit e82cca72.
    E82cca72,
    /// Commit a55b8344.
    A55b8344,
    /// Version 0.3.0.
    V0_3,
}

impl Release {
    /// Every release, oldest first.
    pub const ALL: [Release; 4] = [
        Release::Af1066c7,
        Release::E82cca72,
        Release::A55b8344,
        Release::V0_3,
    ];

    /// The highest format of the ledger that it reads.
    pub const fn ledger_format(self) -> u32 {
        self.facts().0
    }

    /// What its workers, and those of later releases, list among their kinds of tasks.
    pub(crate) const fn mark(self) -> Option<&'static str> {
        self.facts().1
    }

    const fn facts(self) -> (u32, Option<&'static str>) {
        match self {
            Release::Af1066c7 => (1, None),
            Release::E82cca72 => (2, Some("later_inputs")),
            Release::A55b8344 => (3, Some("revised_inputs")),
            Release::V0_3 => (4, Some("inputs_4")),
        }
    }

    /// The first release that reads a value. `uses` says whether the value uses anything that a release has added.
    pub fn first_to_read(uses: impl Fn(Release) -> bool) -> Release {
        let latest = Release::ALL.into_iter().rfind(|release| uses(*release));
        latest.unwrap_or(Release::Af1066c7)
    }
}
