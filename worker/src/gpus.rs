//! Divides the GPUs of a process among its children.

use std::ops::Range;

/// Environment variable that lists the GPUs that a process can use, in order.
pub(crate) const VISIBLE: &str = "CUDA_VISIBLE_DEVICES";

/// The value of [`VISIBLE`] that selects some of this process's GPUs by their positions.
pub(crate) fn select(positions: Range<u16>) -> String {
    select_among(std::env::var(VISIBLE).ok().as_deref(), positions)
}

fn select_among(visible: Option<&str>, positions: Range<u16>) -> String {
    let name = |position: u16| match visible {
        Some(visible) => Some(visible.split(',').nth(position.into())?.trim().to_string()),
        None => Some(position.to_string()),
    };
    positions.filter_map(name).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn children_get_only_gpus_that_their_parent_may_use() {
        assert_eq!(select_among(None, 2..4), "2,3");
        assert_eq!(select_among(Some("4, 6,GPU-a"), 1..3), "6,GPU-a");
        assert_eq!(select_among(Some("4"), 1..2), "");
    }
}
