//! The order in which the coefficients of a block are kept.
//!
//! A shape sorts the cells (i, j) of a block into rings. Keep k stores rings 0 to k − 1, which lie within the
//! upper-left k × k cells. The rings of a block of 4:
//!
//! ```text
//! triangles   square     wide       tall
//! 0 1 2 3     0 1 2 3    0 1 2 3    0 2 . .
//! 1 2 3 4     1 1 2 3    2 2 2 3    1 2 . .
//! 2 3 4 5     2 2 2 3    . . . .    2 2 . .
//! 3 4 5 6     3 3 3 3    . . . .    3 3 . .
//! ```

use super::{Family, Sampling};

/// Which part of a block is kept. The four triangles are the pruning strategies of Sirin and Idreos, "The Image
/// Calculator", SIGMOD 2024.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum BlockShape {
    /// `square`: the ring of a cell is max(i, j).
    Square,
    /// `upper-left`: the ring of a cell is i + j, its anti-diagonal.
    #[default]
    UpperLeft,
    /// `wide`: the ring of a cell is max(2i, j).
    Wide,
    /// `tall`: the ring of a cell is max(i, 2j).
    Tall,
    /// `upper-right`: the cells of `upper-left`, with the horizontal frequencies in reverse order.
    UpperRight,
    /// `lower-left`: the cells of `upper-left`, with the vertical frequencies in reverse order.
    LowerLeft,
    /// `lower-right`: the cells of `upper-left`, with all frequencies in reverse order.
    LowerRight,
}

impl BlockShape {
    /// All shapes, starting with those that keep the most of an image's coarse structure.
    pub const ALL: [BlockShape; 7] = [
        BlockShape::Square,
        BlockShape::UpperLeft,
        BlockShape::Wide,
        BlockShape::Tall,
        BlockShape::UpperRight,
        BlockShape::LowerLeft,
        BlockShape::LowerRight,
    ];

    /// For a rectangle, the number of rings from one row of cells to the next, and from one column to the next.
    /// `None` for a triangle.
    #[inline]
    pub fn strides(self) -> Option<(u16, u16)> {
        match self {
            BlockShape::Square => Some((1, 1)),
            BlockShape::Wide => Some((2, 1)),
            BlockShape::Tall => Some((1, 2)),
            BlockShape::UpperLeft
            | BlockShape::UpperRight
            | BlockShape::LowerLeft
            | BlockShape::LowerRight => None,
        }
    }

    /// Whether the vertical frequencies are in reverse order, and whether the horizontal ones are.
    pub fn mirrors(self) -> [bool; 2] {
        match self {
            BlockShape::Square | BlockShape::UpperLeft | BlockShape::Wide | BlockShape::Tall => {
                [false, false]
            }
            BlockShape::UpperRight => [false, true],
            BlockShape::LowerLeft => [true, false],
            BlockShape::LowerRight => [true, true],
        }
    }

    /// Whether cell (0, 0) holds a high frequency instead of the block's mean. Such planes cannot be turned into
    /// small pictures.
    pub fn is_mirrored(self) -> bool {
        self.mirrors() != [false, false]
    }
}

impl Family {
    /// The family that keeps the upper-left triangle.
    pub const fn new(sampling: Sampling, block: u16) -> Family {
        Family {
            sampling,
            block,
            shape: BlockShape::UpperLeft,
        }
    }

    /// Number of rings, which is the largest keep: 2B − 1 for a triangle and B for a rectangle.
    #[inline]
    pub fn rings(self) -> u16 {
        match self.shape.strides() {
            None => 2 * self.block - 1,
            Some(_) => self.block,
        }
    }

    /// Number of cells in the first `keep` rings of a block.
    #[inline]
    pub fn kept(self, keep: u16) -> u32 {
        let (block, keep) = (u32::from(self.block), u32::from(keep.min(self.rings())));
        match self.shape.strides() {
            Some((down, across)) => keep.div_ceil(down.into()) * keep.div_ceil(across.into()),
            None if keep <= block => keep * (keep + 1) / 2,
            None => {
                let missing = 2 * block - 1 - keep;
                block * block - missing * (missing + 1) / 2
            }
        }
    }

    /// Number of cells in a ring.
    #[inline]
    pub fn ring_length(self, ring: u16) -> u16 {
        (self.kept(ring + 1) - self.kept(ring)) as u16
    }

    /// The cells (i, j) of a ring in storage order: by ascending i, then by ascending j.
    pub fn cells(self, ring: u16) -> impl Iterator<Item = (u16, u16)> {
        (0..self.ring_length(ring)).map(move |nth| match self.shape.strides() {
            None => {
                let i = ring.saturating_sub(self.block - 1) + nth;
                (i, ring - i)
            }
            Some((down, across)) => match nth.checked_sub(above(ring, down, across)) {
                None => (nth, ring / across),
                Some(j) => (ring / down, j),
            },
        })
    }

    /// The ring of a cell, and the cell's position among [`Family::cells`] of that ring.
    #[inline]
    pub fn ring_of(self, (i, j): (u16, u16)) -> (u16, u16) {
        let Some((down, across)) = self.shape.strides() else {
            return (i + j, i - (i + j).saturating_sub(self.block - 1));
        };
        match down * i < across * j {
            true => (across * j, i),
            false => (down * i, above(down * i, down, across) + j),
        }
    }

    /// The vertical and the horizontal frequency of the coefficient in a cell.
    pub fn frequencies(self, (i, j): (u16, u16)) -> (u16, u16) {
        let [vertical, horizontal] = self.shape.mirrors();
        let mirrored = |at: u16, is_mirrored: bool| if is_mirrored { self.block - 1 - at } else { at };
        (mirrored(i, vertical), mirrored(j, horizontal))
    }
}

/// Number of cells that a ring of a rectangle adds to the rows of earlier rings.
#[inline]
fn above(ring: u16, down: u16, across: u16) -> u16 {
    if ring.is_multiple_of(across) {
        ring.div_ceil(down)
    } else {
        0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rings_are_those_of_the_definition() {
        for shape in BlockShape::ALL {
            let defined = |&(i, j): &(u16, u16)| match shape {
                BlockShape::Square => i.max(j),
                BlockShape::Wide => (2 * i).max(j),
                BlockShape::Tall => i.max(2 * j),
                _ => i + j,
            };
            for block in [2, 3, 8, 13, 32] {
                let family = Family {
                    shape,
                    ..Family::new(Sampling::Full, block)
                };
                let all = || (0..block).flat_map(|i| (0..block).map(move |j| (i, j)));
                for ring in 0..family.rings() {
                    let expected: Vec<_> = all().filter(|cell| defined(cell) == ring).collect();
                    assert_eq!(
                        family.cells(ring).collect::<Vec<_>>(),
                        expected,
                        "{family}, ring {ring}"
                    );
                    assert!(!expected.is_empty());
                    for (nth, cell) in (0..).zip(expected) {
                        assert_eq!(family.ring_of(cell), (ring, nth), "{family}");
                    }
                    let kept = all().filter(|cell| defined(cell) <= ring).count();
                    assert_eq!(family.kept(ring + 1) as usize, kept, "{family}, ring {ring}");
                }
            }
        }
    }
}
