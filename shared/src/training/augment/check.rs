//! Checks that strengths are in range and that a format can express an augmentation.

use super::{Augment, Grid};
use crate::field::{FieldError, ensure};
use crate::format::{BlockShape, Format, Sampling, Size};

/// The image properties that the checks need.
struct Images {
    /// Used in messages: `format 1x1-b8-k8-q20` or `training on pixels`.
    what: String,
    grid: Grid,
    /// What the grid consists of: `block` or `pixel`.
    cell: &'static str,
    channels: u16,
    /// Whether rows and columns are sampled with the same step.
    even: bool,
    /// Used in messages: how to avoid images that consist of a single cell.
    larger: String,
}

/// Whether a step can be done on blocks of this shape. Most steps rely on the frequencies being in their usual order, and
/// a quarter turn would make a wide rectangle tall.
fn suits(field: &str, shape: BlockShape) -> bool {
    match field {
        "translation" | "cutout" | "chroma" => true,
        "rotation" => !shape.is_mirrored() && shape.strides().is_none_or(|(down, across)| down == across),
        _ => !shape.is_mirrored(),
    }
}

impl Augment {
    /// Checks that every strength is within its range.
    pub fn check_ranges(&self) -> Result<(), FieldError> {
        for (field, value) in self.strengths() {
            // A crop or cutout of the whole image would leave nothing. The conditions are written so that NaN fails.
            let (fine, allowed) = match field {
                "crop" | "cutout" => ((0.0..1.0).contains(&value), "must be at least 0 and below 1"),
                _ => ((0.0..=1.0).contains(&value), "must be from 0 to 1"),
            };
            ensure(fine, field, value, allowed)?;
        }
        Ok(())
    }

    /// Checks that images of this size and number of channels can be augmented this way when they are stored
    /// in this format.
    pub fn check(&self, format: Format, size: Size, channels: u16) -> Result<(), FieldError> {
        let (plane, side) = (format.plane(size), u32::from(format.side()));
        let sampling = format.sampling();
        self.check_shape(format)?;
        self.check_images(&Images {
            what: format!("format {format}"),
            grid: Grid {
                rows: plane.height / side,
                columns: plane.width / side,
            },
            cell: "block",
            channels,
            even: matches!(sampling, Sampling::Full | Sampling::Both),
            larger: format!("leave {} out of `space.blocks`", format.block()),
        })
    }

    /// Checks that images of this size and number of channels can be augmented this way when a net is trained
    /// on pixels.
    pub fn check_pixels(&self, size: Size, channels: u16) -> Result<(), FieldError> {
        self.check_images(&Images {
            what: "training on pixels".into(),
            grid: Grid {
                rows: size.height,
                columns: size.width,
            },
            cell: "pixel",
            channels,
            even: true,
            larger: "import larger images".into(),
        })
    }

    /// The effective augmentation in this format: strengths that amount to less than one block, or that do not suit its
    /// shape, become 0.
    pub fn in_format(self, format: Format, size: Size) -> Augment {
        let (plane, side) = (format.plane(size), u32::from(format.side()));
        let grid = Grid {
            rows: plane.height / side,
            columns: plane.width / side,
        };
        let still = Grid { rows: 0, columns: 0 };
        let cutout = self.cutout_size(grid);
        let unless = |is_nothing: bool, strength: f64| if is_nothing { 0.0 } else { strength };
        let if_suited = |field: &str, strength: f64| unless(!suits(field, format.shape()), strength);
        Augment {
            horizontal_flip: if_suited("horizontal_flip", self.horizontal_flip),
            vertical_flip: if_suited("vertical_flip", self.vertical_flip),
            rotation: if_suited("rotation", self.rotation),
            brightness: if_suited("brightness", self.brightness),
            contrast: if_suited("contrast", self.contrast),
            crop: if_suited("crop", unless(self.crop_sizes(grid).len() < 2, self.crop)),
            translation: unless(self.translation_max(grid) == still, self.translation),
            cutout: unless(cutout.rows == 0 || cutout.columns == 0, self.cutout),
            ..self
        }
    }

    /// Checks that images with this grid of blocks can be augmented this way, assuming that rows and columns
    /// are sampled alike. `what` names the images in messages.
    pub fn check_grid(&self, what: &str, grid: Grid, channels: u16) -> Result<(), FieldError> {
        self.check_images(&Images {
            what: what.into(),
            grid,
            cell: "block",
            channels,
            even: true,
            larger: "use smaller blocks".into(),
        })
    }

    fn check_shape(&self, format: Format) -> Result<(), FieldError> {
        let shape = format.shape();
        for (field, strength) in self.strengths() {
            if strength != 0.0 && !suits(field, shape) {
                let allowed = format!(
                    "this cannot be done on the coefficients of format {format}; set it to 0 or leave `{shape}` out of `space.shapes`"
                );
                return Err(FieldError::new(field, strength, allowed));
            }
        }
        Ok(())
    }

    fn check_images(&self, images: &Images) -> Result<(), FieldError> {
        self.check_rotation(images)?;
        self.check_blocks(images)?;
        self.check_colour(images)
    }

    fn check_rotation(&self, images: &Images) -> Result<(), FieldError> {
        let Grid { rows, columns } = images.grid;
        let cell = images.cell;
        let refuse = |reason: String, remedy: &str| {
            let allowed = format!("{} {reason}; set it to 0 or {remedy}", images.what);
            Err(FieldError::new("rotation", self.rotation, allowed))
        };
        if self.rotation == 0.0 {
            return Ok(());
        }
        if !images.even {
            return refuse(
                "samples rows and columns differently, so it cannot store a rotated image".into(),
                "leave `2x2-r` and `2x2-c` out of `space.samplings`",
            );
        }
        if rows != columns {
            return refuse(
                format!("results in images of {rows} × {columns} {cell}s, but only squares can be rotated"),
                "import the images as squares",
            );
        }
        Ok(())
    }

    fn check_blocks(&self, images: &Images) -> Result<(), FieldError> {
        let grid = images.grid;
        let Grid { rows, columns } = grid;
        let (most, least) = (rows.max(columns), rows.min(columns));
        let share = |blocks: u32| (blocks > 1).then(|| 1.0 / f64::from(blocks));
        let checks = [
            (
                "crop",
                self.crop,
                self.crop_sizes(grid).len() > 1,
                grid.least_crop(),
            ),
            (
                "translation",
                self.translation,
                self.translation_max(grid) != Grid { rows: 0, columns: 0 },
                share(most),
            ),
            (
                "cutout",
                self.cutout,
                self.cutout_size(grid).rows > 0 && self.cutout_size(grid).columns > 0,
                share(least),
            ),
        ];
        for (field, strength, expressible, least) in checks {
            if strength == 0.0 || expressible {
                continue;
            }
            let Images { what, cell, .. } = images;
            let allowed = match least {
                Some(least) => format!(
                    "that is less than one {cell}: {what} results in images of {rows} × {columns} {cell}s; use 0 or at least {}",
                    // Round up, so that the suggested value works.
                    (least * 1000.0).ceil() / 1000.0
                ),
                None => format!(
                    "{what} results in images of {rows} × {columns} {cell}s, which is too few; set it to 0 or {}",
                    images.larger
                ),
            };
            return Err(FieldError::new(field, strength, allowed));
        }
        Ok(())
    }

    fn check_colour(&self, images: &Images) -> Result<(), FieldError> {
        let channels = images.channels;
        let refuse = |field, strength, reason: &str| {
            let allowed = format!("{channels}-channel images {reason}; set it to 0");
            Err(FieldError::new(field, strength, allowed))
        };
        if channels == 1 && self.chroma != 0.0 {
            return refuse("chroma", self.chroma, "have no colour");
        }
        let strengths = [
            ("brightness", self.brightness),
            ("contrast", self.contrast),
            ("chroma", self.chroma),
        ];
        match strengths.into_iter().find(|(_, strength)| *strength != 0.0) {
            Some((field, strength)) if channels != 1 && channels != 3 => {
                refuse(field, strength, "are neither grey nor RGB")
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn augment(field: &str, strength: f64) -> Augment {
        serde_json::from_str(&format!(r#"{{"{field}":{strength}}}"#)).unwrap()
    }

    fn check(field: &str, strength: f64, format: &str, (height, width): (u32, u32)) -> Result<(), String> {
        augment(field, strength)
            .check(format.parse().unwrap(), Size { height, width }, 3)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn the_error_names_a_strength_out_of_range() {
        let fields = [
            "horizontal_flip",
            "vertical_flip",
            "rotation",
            "crop",
            "translation",
        ];
        for field in fields
            .into_iter()
            .chain(["cutout", "brightness", "contrast", "chroma"])
        {
            augment(field, 0.0).check_ranges().unwrap();
            augment(field, 0.99).check_ranges().unwrap();
            for strength in [-0.1, 1.01] {
                let error = augment(field, strength).check_ranges().unwrap_err();
                assert_eq!(error.field, field);
                assert_eq!(error.value, strength.to_string());
            }
        }
        let rest = Augment::default();
        Augment {
            horizontal_flip: 1.0,
            ..rest
        }
        .check_ranges()
        .unwrap();
        for strange in [f64::NAN, f64::INFINITY, f64::NEG_INFINITY] {
            Augment {
                chroma: strange,
                ..rest
            }
            .check_ranges()
            .unwrap_err();
            Augment {
                crop: strange,
                ..rest
            }
            .check_ranges()
            .unwrap_err();
        }
        augment("crop", 1.0).check_ranges().unwrap_err();
        augment("cutout", 1.0).check_ranges().unwrap_err();
    }

    #[test]
    fn only_evenly_sampled_squares_can_be_rotated() {
        check("rotation", 0.5, "1x1-b8-k8-q1", (64, 64)).unwrap();
        check("rotation", 0.5, "4x4-b8-k3-q50", (64, 64)).unwrap();
        let error = check("rotation", 0.5, "1x1-b8-k8-q1", (64, 32)).unwrap_err();
        assert!(
            error.contains("8 × 4 blocks") && error.contains("as squares"),
            "{error}"
        );
        let size = Size {
            height: 64,
            width: 32,
        };
        let error = augment("rotation", 0.5).check_pixels(size, 3).unwrap_err();
        assert!(error.to_string().contains("64 × 32 pixels"), "{error}");
        // A 64 × 32 image whose rows are sampled is square, but its pixels are not.
        for (format, size) in [("2x2-r-b8-k8-q1", (64, 32)), ("2x2-c-b8-k8-q1", (64, 64))] {
            let error = check("rotation", 0.5, format, size).unwrap_err();
            assert!(error.contains("space.samplings"), "{error}");
        }
        check("rotation", 0.0, "2x2-r-b8-k8-q1", (64, 64)).unwrap();
        check("vertical_flip", 1.0, "2x2-r-b8-k8-q1", (64, 32)).unwrap();
    }

    #[test]
    fn the_error_names_the_smallest_strength_that_works() {
        let advice = [
            ("crop", 0.2, "at least 0.235"),
            ("translation", 0.12, "at least 0.125"),
            ("cutout", 0.1, "at least 0.125"),
        ];
        for (field, strength, advised) in advice {
            let error = check(field, strength, "1x1-b8-k8-q20", (64, 64)).unwrap_err();
            assert!(error.starts_with(field) && error.ends_with(advised), "{error}");
            let least: f64 = advised.rsplit(' ').next().unwrap().parse().unwrap();
            check(field, least, "1x1-b8-k8-q20", (64, 64)).unwrap();
        }
        // A cutout must cover at least one block in both directions, a translation in only one.
        check("translation", 0.25, "1x1-b8-k8-q20", (16, 32)).unwrap();
        let error = check("cutout", 0.25, "1x1-b8-k8-q20", (16, 32)).unwrap_err();
        assert!(
            error.contains("2 × 4 blocks") && error.ends_with("at least 0.5"),
            "{error}"
        );
    }

    #[test]
    fn a_single_block_cannot_be_cropped_moved_or_cut() {
        for field in ["crop", "translation", "cutout"] {
            let error = check(field, 0.9, "1x1-b64-k8-q20", (64, 64)).unwrap_err();
            assert!(
                error.starts_with(field) && error.contains("leave 64 out of `space.blocks`"),
                "{error}"
            );
        }
        let error = check("cutout", 0.9, "1x1-b64-k8-q20", (64, 128)).unwrap_err();
        assert!(error.contains("1 × 2 blocks"), "{error}");
    }

    #[test]
    fn colour_changes_need_grey_or_rgb_images() {
        let size = Size { height: 8, width: 8 };
        for (field, channels, fine) in [
            ("chroma", 1, false),
            ("chroma", 3, true),
            ("contrast", 1, true),
            ("brightness", 1, true),
            ("brightness", 2, false),
            ("horizontal_flip", 2, true),
        ] {
            let found = augment(field, 0.5).check_pixels(size, channels);
            assert_eq!(found.is_ok(), fine, "{field} {channels}: {found:?}");
            assert!(found.is_ok() || found.unwrap_err().field == field);
        }
    }
}
