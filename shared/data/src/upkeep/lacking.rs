//! Decides, for every command, whether a source must be kept.

/// What a stored result lacks of its source, apart from the detail that its size and its format leave out.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lacking {
    /// Whether something is damaged that only the source can make again, or cannot be checked.
    pub is_damaged: bool,
    /// Whether only the start of the source's shards was read.
    pub is_partly_read: bool,
    /// Usable images that were left out, such as those beyond a limit.
    pub images: u64,
    /// Files that are not stored, or not wholly.
    pub files: u64,
}

impl Lacking {
    /// Why the source must be kept, or `None` if it can go.
    pub fn why_keep(self) -> Option<String> {
        let Lacking { images, files, .. } = self;
        let reasons = [
            (
                self.is_damaged,
                "some results are damaged, or cannot be checked".into(),
            ),
            (
                self.is_partly_read,
                "only the start of its shards was read".into(),
            ),
            (images > 0, format!("the result lacks {images} of its images")),
            (
                files > 0,
                format!("the result lacks at least {files} of its files, or parts of them"),
            ),
        ];
        let reasons = Vec::from_iter(
            reasons
                .into_iter()
                .filter_map(|(holds, why)| holds.then_some(why)),
        );
        (!reasons.is_empty()).then(|| reasons.join("; "))
    }
}
