//! The chain as a tree. Formats with planes of about the same size form a level. All of them start from the same weights: those of
//! the first format of the level before. So they can be compared with each other, and be trained at the same time.
//!
//! ```text
//! 32 px, factor 20 ─┬▶ 16 px, factor 20 ─┬▶ 8 px, factor 20
//!                   └▶ 16 px, factor 100 └▶ 8 px, factor 100
//! ```

use std::collections::{BTreeMap, BTreeSet};

use crate::bucket::level;
use imgcalc_shared::format::Format;

use super::{Link, Strategy};

/// Like [`super::extend`]. The formats of the first level start from the very first one.
pub fn extend_by_levels(
    strategy: Strategy,
    trained: &[Format],
    added: &[Format],
    mut train: impl FnMut(Link) -> bool,
) {
    let direction = match strategy {
        Strategy::DenseToSparse => 1,
        Strategy::SparseToDense => -1,
        Strategy::FromDensest | Strategy::FromSparsest | Strategy::Scratch => {
            return super::extend(strategy, trained, added, 1, train);
        }
    };
    let earlier: BTreeSet<&Format> = trained.iter().collect();
    let mut added: Vec<&Format> = added.iter().filter(|format| !earlier.contains(format)).collect();
    added.sort_by(|a, b| strategy.order(**a, **b));
    added.dedup();
    let mut root = None;
    let mut firsts: BTreeMap<i32, Link> = BTreeMap::new();
    for &format in trained.iter().chain(added) {
        let own = direction * level(format);
        let parent = match firsts.get(&own) {
            Some(first) => first.parent,
            None => firsts.range(..own).next_back().map(|(_, first)| first.format),
        };
        let link = Link {
            format,
            parent: parent.or(root),
        };
        if earlier.contains(&format) || train(link) {
            root.get_or_insert(format);
            firsts.entry(own).or_insert(link);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_factors_of_one_size_start_from_the_same_weights_in_every_round() {
        let format = |name: &str| format!("1x1-b8-{name}").parse::<Format>().unwrap();
        let mut trained = Vec::new();
        let mut parents = BTreeMap::new();
        for round in [
            &["k2-q20", "k4-q100", "k4-q50", "k4-q20", "k8-q20"][..],
            &["k3-q20", "k2-q100"],
        ] {
            let added: Vec<Format> = round.iter().map(|name| format(name)).collect();
            extend_by_levels(Strategy::DenseToSparse, &trained.clone(), &added, |link| {
                parents.insert(link.format, link.parent);
                let works = link.format != format("k4-q20");
                trained.extend(works.then_some(link.format));
                works
            });
        }
        for (child, parent) in [
            ("k4-q50", "k8-q20"),
            ("k4-q100", "k8-q20"),
            ("k2-q20", "k4-q50"),
            ("k2-q100", "k4-q50"),
        ] {
            assert_eq!(parents[&format(child)], Some(format(parent)), "{child}");
        }
    }
}
