//! A package as a plain ONNX file that takes ordinary pixels. Its graph first stores them in the format, as the codec would, so the net
//! gets what it was trained on.
//!
//! ```text
//! pixels ─▶ border ─▶ level shift ─▶ colours ─▶ DCT of rows and columns ─▶ rounding ─▶ quantisation ─▶ the package's `planes`
//! ```

use super::Package;
use super::graph::Builder;
use super::onnx::{Attribute, Contents, FLOAT, Graph, Model, UINT8, ValueInfo};
use crate::fit::Geometry;
use crate::format::{Format, Size};
use prost::Message;
use std::f64::consts::PI;

/// Coefficients that lie exactly between two integers are common, and the codec rounds them away from zero. The excess over a half
/// covers the error of 32-bit floats.
const ROUNDING: f32 = 0.501;

/// The codec's conversion from red, green and blue to level-shifted luma and colour differences.
pub type Colours = fn([u8; 3]) -> [f64; 3];

impl Package {
    /// The size of the images that its drop-in file takes. That file adds any fixed border itself.
    pub fn drop_in_size(&self) -> Size {
        match self.fit.geometry() {
            Geometry::Inset(inner) => Size {
                height: inner.height.min(self.size.height),
                width: inner.width.min(self.size.width),
            },
            Geometry::Stretch | Geometry::Crop | Geometry::Pad | Geometry::Model(_) => self.size,
        }
    }

    /// `file` is the package of a trained net. The result has its outputs, and the input `pixels`: bytes, as images × rows × columns ×
    /// channels. Its metadata `classes` is a JSON list of their names.
    pub fn drop_in(&self, file: &[u8], colours: Colours) -> Result<Vec<u8>, String> {
        let own = Model::graph_of(file)?;
        let contents = Contents::decode(&own[..]).map_err(|error| error.to_string())?;
        let outputs = Graph::decode(&own[..]).map_err(|error| error.to_string())?.output;

        let mut graph = Builder::new("pixels");
        let mut planes = self.levels(&mut graph);
        if !self.reads_pixels() {
            planes = self.coefficients(&mut graph, planes, colours);
            planes = self.quantised(&mut graph, &planes);
        }
        // A package begins by casting its input to floats, so it takes those too.
        graph.add_as("planes", "Identity", &[&planes], &[]);
        let Size { height, width } = self.drop_in_size();
        let sides = [height, width, self.channels.into()].map(i64::from);
        let before = graph.finish(vec![ValueInfo::of_images("pixels", UINT8, &sides)], outputs);
        let classes = serde_json::to_string(&self.classes).map_err(|error| error.to_string())?;
        Ok(Model::new(
            [before, contents.encode_to_vec()].concat(),
            [("classes", classes)],
        )
        .encode_to_vec())
    }

    /// Images × channels × rows × columns, around zero.
    fn levels(&self, graph: &mut Builder) -> String {
        let mut levels = graph.add("Cast", &["pixels"], &[Attribute::int("to", FLOAT.into())]);
        levels = graph.add("Transpose", &[&levels], &[Attribute::ints("perm", [0, 3, 1, 2])]);
        let inner = self.drop_in_size();
        if inner != self.size {
            let target = self.fit.placement(inner, self.size).target;
            let bottom = self.size.height - inner.height - target.top;
            let right = self.size.width - inner.width - target.left;
            let pads = graph.list(&[0, 0, target.top, target.left, 0, 0, bottom, right].map(i64::from));
            levels = graph.add("Pad", &[&levels, &pads], &[]);
        }
        let middle = graph.numbers(&[], &[128.0]);
        graph.add("Sub", &[&levels, &middle], &[])
    }

    /// The coefficients in the places of `planes`, before rounding.
    fn coefficients(&self, graph: &mut Builder, mut values: String, colours: Colours) -> String {
        let format = self.format;
        let plane = format.plane(self.size);
        if self.channels == 3 {
            let black = colours([0; 3]);
            let units = [[1, 0, 0], [0, 1, 0], [0, 0, 1]].map(colours);
            let matrix = (0..3).flat_map(|made| units.map(|unit| (unit[made] - black[made]) as f32));
            let matrix = graph.numbers(&[3, 3], &Vec::from_iter(matrix));
            values = graph.reshape(&values, &[-1, 3, (self.size.height * self.size.width).into()]);
            values = graph.add("MatMul", &[&matrix, &values], &[]);
        }
        let [is_mirrored_down, is_mirrored_across] = format.shape().mirrors();
        let (across, columns) = dct(graph, format, format.sampling().column_step(), is_mirrored_across);
        let (down, rows) = dct(graph, format, format.sampling().row_step(), is_mirrored_down);
        let across = graph.add("Transpose", &[&across], &[]);
        values = graph.reshape(&values, &[-1, columns]);
        values = graph.add("MatMul", &[&values, &across], &[]);
        values = graph.reshape(&values, &[-1, rows, plane.width.into()]);
        values = graph.add("MatMul", &[&down, &values], &[]);
        graph.reshape(
            &values,
            &[-1, self.channels.into(), plane.height.into(), plane.width.into()],
        )
    }

    fn quantised(&self, graph: &mut Builder, coefficients: &str) -> String {
        let plane = self.format.plane(self.size);
        let sides = [self.channels.into(), plane.height, plane.width].map(i64::from);
        let [offsets, steps, multipliers] = self.steps().map(|numbers| graph.numbers(&sides, &numbers));
        let rounding = graph.numbers(&[], &[ROUNDING]);
        let signs = graph.add("Sign", &[coefficients], &[]);
        let mut values = graph.add("Abs", &[coefficients], &[]);
        values = graph.add("Add", &[&values, &rounding], &[]);
        values = graph.add("Floor", &[&values], &[]);
        values = graph.add("Add", &[&values, &offsets], &[]);
        values = graph.add("Div", &[&values, &steps], &[]);
        values = graph.add("Floor", &[&values], &[]);
        values = graph.add("Mul", &[&values, &multipliers], &[]);
        graph.add("Mul", &[&values, &signs], &[])
    }

    /// For each value of `planes`: what is added to its magnitude, what that is divided by, and the multiplier of the quotient. The
    /// multiplier is 0 for a coefficient that is not kept.
    fn steps(&self) -> [Vec<f32>; 3] {
        let family = self.format.family();
        let quant = self.format.quant();
        let plane = self.format.plane(self.size);
        let side = u32::from(self.format.side());
        let grid = Size {
            height: plane.height / side,
            width: plane.width / side,
        };
        let of_blocks = quant.table.positions().multipliers(grid);
        let mut offsets = Vec::new();
        let mut steps = Vec::new();
        let mut multipliers = Vec::new();
        for (channel, keep) in self
            .format
            .keeps()
            .into_iter()
            .enumerate()
            .take(self.channels.into())
        {
            for (row, column) in (0..plane.height).flat_map(|row| (0..plane.width).map(move |at| (row, at))) {
                let cell = ((row % side) as u16, (column % side) as u16);
                let block = (row / side * grid.width + column / side) as usize;
                let multiplier = if cell == (0, 0) { 1 } else { of_blocks[block] };
                let step = u32::from(quant.step(family, channel, cell).factor) * u32::from(multiplier);
                let is_mean = family.frequencies(cell) == (0, 0);
                let dead_zone = if is_mean { 0 } else { quant.dead_zone };
                // The half keeps a whole quotient from falling below its integer.
                offsets.push((step * (100 - u32::from(dead_zone)) / 200) as f32 + 0.5);
                steps.push(step as f32);
                multipliers.push(f32::from(multiplier * u8::from(family.ring_of(cell).0 < keep)));
            }
        }
        [offsets, steps, multipliers]
    }
}

/// Adds the orthonormal DCT along one side of a block, as kept frequencies × pixels. It reads every `step`th pixel. Also returns the
/// number of pixels.
fn dct(graph: &mut Builder, format: Format, step: u32, is_mirrored: bool) -> (String, i64) {
    let block = u32::from(format.block());
    let weight = |cell: u32, pixel: u32| {
        let frequency = if is_mirrored { block - 1 - cell } else { cell };
        let scale = (if frequency == 0 { 1.0 } else { 2.0 } / f64::from(block)).sqrt();
        let angle = PI * f64::from(frequency) * (f64::from(pixel / step) + 0.5) / f64::from(block);
        (f64::from(pixel.is_multiple_of(step)) * scale * angle.cos()) as f32
    };
    let pixels = block * step;
    let cells = u32::from(format.side());
    let weights = (0..cells).flat_map(|cell| (0..pixels).map(move |pixel| weight(cell, pixel)));
    let matrix = graph.numbers(&[cells.into(), pixels.into()], &Vec::from_iter(weights));
    (matrix, pixels.into())
}
