//! Divides images into splits.

use std::cmp::Reverse;
use std::fmt;
use std::str::FromStr;

/// Percentage of the images for each split. The three add up to 100.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Split {
    pub(crate) train: u8,
    pub(crate) validation: u8,
    pub(crate) test: u8,
}

impl Default for Split {
    fn default() -> Split {
        Split {
            train: 80,
            validation: 20,
            test: 0,
        }
    }
}

impl FromStr for Split {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts: Vec<u8> = text.split('/').filter_map(|part| part.parse().ok()).collect();
        let (train, validation, test) = match parts[..] {
            [train, validation] => (train, validation, 0),
            [train, validation, test] => (train, validation, test),
            _ => (0, 0, 0),
        };
        let sum = u16::from(train) + u16::from(validation) + u16::from(test);
        if text.split('/').count() != parts.len() || sum != 100 || train == 0 || validation == 0 {
            return Err(format!(
                "{text:?} is not a split; write percentages that add up to 100, with some to train on and some to \
                 validate on, for example 80/20 or 70/15/15"
            ));
        }
        Ok(Split {
            train,
            validation,
            test,
        })
    }
}

impl fmt::Display for Split {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.train, self.validation)?;
        if self.test > 0 {
            write!(f, "/{}", self.test)
        } else {
            Ok(())
        }
    }
}

/// Images with the same content, which must go to the same split. Usually there is only one.
pub(crate) type Group = Vec<u32>;

/// Divides images into training, validation and test images, with these percentages for the last two.
///
/// `classes` holds the groups of each class in random order. Every class keeps at least one group to train on,
/// and those with three or more also get validation images, even if that takes more images than requested. It keeps its first
/// group if that is to be `by_lot`, and otherwise its largest.
pub(crate) fn divide(mut classes: Vec<Vec<Group>>, validation: u8, test: u8, by_lot: bool) -> [Vec<u32>; 3] {
    if classes.iter().all(|groups| groups.len() < 2) {
        // No class has an image to spare, so the classes themselves are divided.
        classes = vec![classes.concat()];
    }
    let all: usize = classes.iter().flatten().map(Vec::len).sum();
    let mut splits = <[Vec<u32>; 3]>::default();
    for groups in &mut classes {
        let kept = (0..groups.len()).min_by_key(|&group| (!by_lot).then(|| Reverse(groups[group].len())));
        splits[0].extend(kept.map(|group| groups.remove(group)).unwrap_or_default());
    }
    for (split, percent) in [(1, validation), (2, test)] {
        if percent == 0 {
            continue;
        }
        // A class with a single group left may keep it: `shares` takes from only some of these classes.
        let least: Vec<usize> = classes
            .iter()
            .map(|groups| usize::from(groups.len() > 1))
            .collect();
        let most: Vec<usize> = classes
            .iter()
            .map(|groups| groups.iter().map(Vec::len).sum())
            .collect();
        let wanted = (all * usize::from(percent) + 50) / 100;
        let wanted = wanted.max(usize::from(split == 1));
        for (groups, wanted) in classes.iter_mut().zip(shares(wanted, &least, &most)) {
            splits[split].extend(take(groups, wanted));
        }
    }
    splits[0].extend(classes.into_iter().flatten().flatten());
    splits
}

/// Divides `all` into shares: each gets its `least`, and the rest is distributed in proportion to `most - least`. No share
/// exceeds `most`.
pub(crate) fn shares(all: usize, least: &[usize], most: &[usize]) -> Vec<usize> {
    let spare: usize = most.iter().sum::<usize>() - least.iter().sum::<usize>();
    let rest = all.saturating_sub(least.iter().sum()).min(spare);
    // Rounding the running sum keeps the total exact.
    let share_of = |sum: usize| (sum * rest + spare / 2).checked_div(spare).unwrap_or(0);
    let mut sum = 0;
    let share = |(least, most): (&usize, &usize)| {
        let before = share_of(sum);
        sum += most - least;
        least + share_of(sum) - before
    };
    least.iter().zip(most).map(share).collect()
}

/// Removes groups from the end, up to `wanted` images in total, but at least one group unless `wanted` is 0.
fn take(groups: &mut Vec<Group>, wanted: usize) -> Vec<u32> {
    let mut taken = Vec::new();
    for at in (0..groups.len()).rev() {
        if taken.len() + groups[at].len() <= wanted {
            taken.append(&mut groups[at]);
        }
    }
    groups.retain(|group| !group.is_empty());
    if taken.is_empty() && wanted > 0 {
        let smallest = (0..groups.len()).min_by_key(|&group| groups[group].len());
        taken.extend(smallest.map(|group| groups.remove(group)).unwrap_or_default());
    }
    taken
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Divides classes with these group sizes, and returns the number of images in each split of each class.
    fn divided(classes: &[&[usize]], split: &str) -> Vec<[usize; 3]> {
        let split: Split = split.parse().unwrap();
        let (mut next, mut class_of) = (0, Vec::new());
        let mut group = |class: usize, size: usize| -> Group {
            class_of.extend(vec![class; size]);
            next += size as u32;
            (next - size as u32..next).collect()
        };
        let groups = classes.iter().enumerate();
        let groups = groups.map(|(class, sizes)| sizes.iter().map(|&size| group(class, size)).collect());
        let splits = divide(groups.collect(), split.validation, split.test, false);
        let mut counts = vec![[0; 3]; classes.len()];
        for (split, images) in splits.iter().enumerate() {
            for &image in images {
                counts[class_of[image as usize]][split] += 1;
            }
        }
        assert_eq!(counts.iter().flatten().sum::<usize>(), class_of.len());
        counts
    }

    #[test]
    fn every_class_is_divided_like_the_whole() {
        for images in 2..200 {
            for split in ["80/20", "70/15/15", "99/1", "10/90"] {
                let sizes = vec![1; images];
                for [train, validation, test] in divided(&[&sizes, &sizes, &sizes[images / 2..]], split) {
                    let all = train + validation + test;
                    assert!(train > 0 || all == 0, "{images} {split}");
                    assert!(validation > 0 || all < 3, "{images} {split}");
                    assert!(test > 0 || all < 4 || !split.ends_with("/15"), "{images} {split}");
                }
            }
        }
        let even = vec![1; 1000];
        assert_eq!(
            divided(&[&even, &even[..100]], "80/20"),
            [[800, 200, 0], [80, 20, 0]]
        );
        assert_eq!(divided(&[&even, &even], "70/15/15"), [[700, 150, 150]; 2]);
    }

    #[test]
    fn classes_with_few_images_are_trained_on() {
        let pairs = divided(&[&[1, 1][..]; 30], "80/20");
        assert!(pairs.iter().all(|[train, ..]| *train > 0));
        assert_eq!(
            pairs.iter().map(|[_, validation, _]| validation).sum::<usize>(),
            12
        );
        assert_eq!(
            divided(&[&[1], &[1, 1], &[1, 1, 1]], "80/20"),
            [[1, 0, 0], [2, 0, 0], [2, 1, 0]]
        );
        // A class with one image is used for either training or validation.
        let singles = divided(&[&[1][..]; 10], "80/20");
        assert_eq!(singles.iter().filter(|counts| **counts == [0, 1, 0]).count(), 2);
    }

    #[test]
    fn groups_stay_together() {
        assert_eq!(divided(&[&[2; 50], &[2; 50]], "80/20"), [[80, 20, 0]; 2]);
        assert_eq!(divided(&[&[5, 1, 5], &[9, 1]], "80/20"), [[10, 1, 0], [10, 0, 0]]);
        assert_eq!(divided(&[&[7, 7, 7]], "80/20"), [[14, 7, 0]]);
    }

    #[test]
    fn invalid_splits_are_refused() {
        for bad in ["", "80", "80/30", "100/0", "0/100", "a/b", "1/2/3/94", "256/100"] {
            assert!(bad.parse::<Split>().is_err(), "{bad}");
        }
    }
}
