//! Weight sharing among nets with individually configured stages: each net is part of a supernet that
//! contains them all.
//!
//! ```text
//! largest    in each stage, the maximum width, depth, kernel and expansion of all nets
//! smallest   in each stage, the minimum; only the stages that all nets have
//!
//! a net's variable ─▶ a slice of the shared variable with the same name: the first channels, the centre of each kernel
//! ```
//!
//! The input to the layers that follow the stages depends on the number of stages, so only nets with the same number of
//! stages share these layers: `head.weight` of a net with two stages is the shared variable `after2.head.weight`.
//! Running statistics are not shared, because the same weights produce different statistics in every net (Yu and Huang,
//! "Universally Slimmable Networks and Improved Training Techniques", section 3.3).

use super::{NetError, Variable, variables};
use crate::training::{MobileStage, Net, ResnetStage};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Maximum number of nets that may share weights. Each of them is scored separately.
pub const SHARING_MAX: usize = 10_000;

/// Number of nets trained in each step: the largest, the smallest and some random ones (the sandwich rule:
/// section 3.1 of the same paper).
pub const NETS_PER_STEP: u32 = 4;

/// Nets that share weights, and the supernet that contains them all.
#[derive(Clone, Debug, PartialEq)]
pub struct Shares {
    nets: Vec<Net>,
    largest: Net,
    smallest: Net,
}

/// Selects the larger or the smaller of two values.
#[derive(Clone, Copy)]
enum Extreme {
    Most,
    Least,
}

impl Shares {
    /// Returns an error if there are more than [`SHARING_MAX`] nets, their names differ, or they cannot share weights.
    pub fn of(nets: &[Net]) -> Result<Shares, NetError> {
        let count = nets.len();
        if count > SHARING_MAX {
            return Err(NetError(format!(
                "there are {count} nets, more than the {SHARING_MAX} that can share weights; use fewer"
            )));
        }
        let hull = |extreme: Extreme| {
            let (first, rest) = nets.split_first()?;
            // Combine the first net with itself, so that a single net is checked too.
            let first = extreme.net(first, first)?;
            rest.iter().try_fold(first, |hull, net| extreme.net(&hull, net))
        };
        let (Some(largest), Some(smallest)) = (hull(Extreme::Most), hull(Extreme::Least)) else {
            let names: std::collections::BTreeSet<&str> = nets.iter().map(Net::name).collect();
            return Err(NetError(format!(
                "nets named {names:?} cannot share weights; use only resnet_like nets or only mobile_like nets"
            )));
        };
        Ok(Shares {
            nets: nets.to_vec(),
            largest,
            smallest,
        })
    }

    /// The nets in the given order.
    pub fn nets(&self) -> &[Net] {
        &self.nets
    }

    /// The supernet, which contains all the nets. It need not be one of them.
    pub fn largest(&self) -> &Net {
        &self.largest
    }

    /// The subnet that all the nets have in common. It need not be one of them.
    pub fn smallest(&self) -> &Net {
        &self.smallest
    }

    /// The shared variables: every trainable variable of any net, sized to hold its largest version, and the
    /// running statistics of the largest net.
    pub fn variables(&self, channels: u16, classes: u16) -> Result<Vec<Variable>, NetError> {
        let mut all = BTreeMap::new();
        for variable in variables(&self.largest, channels, classes)? {
            all.insert(shared_name(&self.largest, &variable.name), variable);
        }
        for net in self.nets.iter().chain([&self.smallest]) {
            let parts = variables(net, channels, classes)?.into_iter();
            for variable in parts.filter(|variable| !variable.is_buffer()) {
                match all.entry(shared_name(net, &variable.name)) {
                    Entry::Vacant(vacant) => {
                        vacant.insert(variable);
                    }
                    Entry::Occupied(mut known) => grow(known.get_mut(), variable),
                }
            }
        }
        let named = all
            .into_iter()
            .map(|(name, variable)| Variable { name, ..variable });
        Ok(named.collect())
    }
}

/// Name of the shared variable that contains this variable of the net.
pub fn shared_name(net: &Net, name: &str) -> String {
    let stages = match net {
        Net::ResnetLike { stages, .. } => stages.len(),
        Net::MobileLike { stages, .. } => stages.len(),
        _ => return name.into(),
    };
    match name.starts_with("stem.") || name.starts_with("stages.") {
        true => name.into(),
        false => format!("after{stages}.{name}"),
    }
}

/// Enlarges a shared variable so that it also contains `share`. The larger of the two determines the initialisation.
fn grow(known: &mut Variable, share: Variable) {
    if share.count() > known.count() {
        known.role = share.role;
    }
    for (most, side) in known.shape.iter_mut().zip(share.shape) {
        *most = side.max(*most);
    }
}

impl Extreme {
    fn of<T: Ord>(self, one: T, other: T) -> T {
        match self {
            Extreme::Most => one.max(other),
            Extreme::Least => one.min(other),
        }
    }

    /// Combines two nets of the same name; `None` if they cannot share weights.
    fn net(self, one: &Net, other: &Net) -> Option<Net> {
        match (one, other) {
            (
                Net::ResnetLike { stem, stages },
                Net::ResnetLike {
                    stem: other_stem,
                    stages: others,
                },
            ) => {
                let both = |a: &ResnetStage, b: &ResnetStage| ResnetStage {
                    width: self.of(a.width, b.width),
                    depth: self.of(a.depth, b.depth),
                    kernel: self.of(a.kernel, b.kernel),
                };
                Some(Net::ResnetLike {
                    stem: self.of(*stem, *other_stem),
                    stages: self.stages(stages, others, both),
                })
            }
            (
                Net::MobileLike { stem, stages },
                Net::MobileLike {
                    stem: other_stem,
                    stages: others,
                },
            ) => {
                let both = |a: &MobileStage, b: &MobileStage| MobileStage {
                    width: self.of(a.width, b.width),
                    depth: self.of(a.depth, b.depth),
                    kernel: self.of(a.kernel, b.kernel),
                    expansion: self.of(a.expansion, b.expansion),
                };
                Some(Net::MobileLike {
                    stem: self.of(*stem, *other_stem),
                    stages: self.stages(stages, others, both),
                })
            }
            _ => None,
        }
    }

    fn stages<T: Copy>(self, one: &[T], other: &[T], both: impl Fn(&T, &T) -> T) -> Vec<T> {
        let stage = |at: usize| match (one.get(at), other.get(at)) {
            (Some(a), Some(b)) => Some(both(a, b)),
            (one, other) => one.or(other).copied(),
        };
        (0..self.of(one.len(), other.len())).filter_map(stage).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resnet(stages: &[(u16, u16, u16)]) -> Net {
        let stage = |&(width, depth, kernel): &(u16, u16, u16)| ResnetStage { width, depth, kernel };
        Net::ResnetLike {
            stem: 4,
            stages: stages.iter().map(stage).collect(),
        }
    }

    fn mobile(stages: &[(u16, u16)]) -> Net {
        let stage = |&(width, expansion): &(u16, u16)| MobileStage {
            width,
            depth: 1,
            kernel: 3,
            expansion,
        };
        Net::MobileLike {
            stem: 4,
            stages: stages.iter().map(stage).collect(),
        }
    }

    #[test]
    fn the_hull_has_the_maximum_and_minimum_of_every_stage() {
        let nets = [
            resnet(&[(8, 1, 5), (4, 2, 3)]),
            resnet(&[(6, 2, 3)]),
            resnet(&[(2, 1, 7), (8, 1, 1), (3, 1, 3)]),
        ];
        let shares = Shares::of(&nets).unwrap();
        assert_eq!(*shares.largest(), resnet(&[(8, 2, 7), (8, 2, 3), (3, 1, 3)]));
        assert_eq!(*shares.smallest(), resnet(&[(2, 1, 3)]));
        assert_eq!(Shares::of(&nets[..1]).unwrap().largest(), &nets[0]);
    }

    #[test]
    fn every_variable_is_part_of_a_shared_one() {
        let resnets = [
            resnet(&[(8, 1, 5), (4, 2, 3)]),
            resnet(&[(6, 2, 3)]),
            resnet(&[(2, 1, 7)]),
        ];
        let mobiles = [
            mobile(&[(8, 1), (4, 3)]),
            mobile(&[(6, 4)]),
            mobile(&[(3, 1), (9, 2)]),
        ];
        for nets in [resnets, mobiles] {
            let shares = Shares::of(&nets).unwrap();
            let shared = shares.variables(3, 5).unwrap();
            let shape = |name: &str| {
                &shared
                    .iter()
                    .find(|variable| variable.name == name)
                    .unwrap()
                    .shape
            };
            for net in shares.nets().iter().chain([shares.smallest()]) {
                for variable in variables(net, 3, 5).unwrap() {
                    if !variable.is_buffer() {
                        let whole = shape(&shared_name(net, &variable.name));
                        assert_eq!(whole.len(), variable.shape.len());
                        assert!(variable.shape.iter().zip(whole).all(|(side, most)| side <= most));
                    }
                }
            }
            // The largest net uses each of its shared variables in full, so training it updates every element.
            for variable in variables(shares.largest(), 3, 5).unwrap() {
                assert_eq!(
                    *shape(&shared_name(shares.largest(), &variable.name)),
                    variable.shape
                );
            }
        }
    }

    #[test]
    fn layers_after_the_stages_are_shared_only_by_nets_with_the_same_number_of_stages() {
        let nets = [
            resnet(&[(8, 1, 3), (4, 1, 3)]),
            resnet(&[(6, 1, 3)]),
            resnet(&[(2, 1, 3)]),
        ];
        let shared = Shares::of(&nets).unwrap().variables(1, 5).unwrap();
        let heads = shared
            .iter()
            .filter(|variable| variable.name.ends_with("head.weight"));
        let heads: Vec<(&str, &[i64])> = heads
            .map(|variable| (variable.name.as_str(), variable.shape.as_slice()))
            .collect();
        assert_eq!(
            heads,
            [
                ("after1.head.weight", [5, 6].as_slice()),
                ("after2.head.weight", &[5, 4])
            ]
        );
    }

    #[test]
    fn nets_that_cannot_share_weights_are_rejected() {
        for nets in [
            &[][..],
            &[Net::Resnet18 {}],
            &[resnet(&[(2, 1, 3)]), mobile(&[(2, 1)])],
            &[resnet(&[(2, 1, 3)]), Net::Resnet18 {}],
        ] {
            let error = Shares::of(nets).unwrap_err().to_string();
            assert!(error.contains("cannot share weights; use only"), "{error}");
        }
        let many = vec![resnet(&[(2, 1, 3)]); SHARING_MAX + 1];
        let error = Shares::of(&many).unwrap_err().to_string();
        assert!(error.contains("more than the 10000"), "{error}");
        // An invalid net is detected only when its variables are requested.
        let bad = Shares::of(&[resnet(&[(0, 1, 3)])]).unwrap();
        assert!(bad.variables(1, 2).is_err());
    }
}
