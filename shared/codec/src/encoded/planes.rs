//! Decodes files, one after the other, into input for a net.

use super::{EncodedError, Head};
use crate::coding::{RunDecoder, Shape, Workspace};
use crate::multipliers::Multipliers;
use crate::{Layout, Places};
use imgcalc_shared::format::{Format, Size};

/// Decodes files to planes. It keeps its buffers and the tables for the most recent format and size: for small
/// formats, creating them takes longer than decoding.
#[derive(Debug, Default)]
pub struct PlanesDecoder {
    workspace: Workspace,
    values: Vec<i16>,
    planes: Vec<i16>,
    places: Option<(Layout, u16, Places)>,
}

/// One image as input for a net. The values are borrowed from the decoder's buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Planes<'d> {
    /// Format of the file. The values are still divided by its factor.
    pub format: Format,
    /// Size of the image before padding.
    pub size: Size,
    /// Size of the padded image that the planes describe.
    pub stored_size: Size,
    /// 1 (grey) or 3 (YCbCr).
    pub channels: u16,
    /// Rows and columns of a plane.
    pub plane: Size,
    /// Channels × rows × columns, with zeros in place of the coefficients that are not kept.
    pub values: &'d [i16],
}

impl PlanesDecoder {
    /// Decodes a file. The planes are valid until the next call.
    pub fn decode(&mut self, file: &[u8]) -> Result<Planes<'_>, EncodedError> {
        let Head {
            layout,
            format,
            size,
            coded,
        } = Head::open(file)?;
        let keep = format.keep();
        let image_values = layout.values(keep);
        let mut decoder = RunDecoder::open(coded, Shape::FLAT, image_values, &mut self.workspace)?;
        self.values.resize(image_values, 0);
        decoder.read(&mut self.values)?;
        decoder.finish()?;
        Multipliers::new(layout, format.quant()).restore(0, &mut self.values);
        if !matches!(&self.places, Some((last_layout, last_keep, _)) if (*last_layout, *last_keep) == (layout, keep))
        {
            self.places = Some((layout, keep, Places::new(layout, keep)));
        }
        self.planes.resize(layout.plane_values(keep), 0);
        if let Some((_, _, places)) = &self.places {
            places.fill(&layout.split(&self.values, keep), &mut self.planes);
        }
        Ok(Planes {
            format,
            size,
            stored_size: layout.size(),
            channels: layout.channels(),
            plane: layout.plane(keep),
            values: &self.planes,
        })
    }
}
