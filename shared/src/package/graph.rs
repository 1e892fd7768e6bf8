//! A graph under construction: every operation gives its result a new name.

use super::onnx::{Attribute, FLOAT, Graph, INT64, Node, Tensor, ValueInfo};

#[derive(Default)]
pub(super) struct Builder(Graph);

impl Builder {
    /// Adds an operation and returns the name of its result.
    pub(super) fn add(&mut self, operation: &str, inputs: &[&str], attributes: &[Attribute]) -> String {
        let name = format!("v{}", self.0.node.len());
        self.add_as(&name, operation, inputs, attributes);
        name
    }

    /// Adds an operation whose result gets this name.
    pub(super) fn add_as(&mut self, name: &str, operation: &str, inputs: &[&str], attributes: &[Attribute]) {
        self.0.node.push(Node {
            input: inputs.iter().map(ToString::to_string).collect(),
            output: vec![name.into()],
            op_type: operation.into(),
            attribute: attributes.to_vec(),
        });
    }

    /// Adds an array of floats and returns its name.
    pub(super) fn floats(&mut self, name: &str, dims: &[i64], numbers: &[f32]) -> String {
        let bytes = numbers.iter().flat_map(|number| number.to_le_bytes()).collect();
        self.constant(name, FLOAT, dims, bytes)
    }

    /// Adds a list of integers, such as a shape, and returns its name.
    pub(super) fn list(&mut self, numbers: &[i64]) -> String {
        let name = format!("c{}", self.0.initializer.len());
        let bytes = numbers.iter().flat_map(|number| number.to_le_bytes()).collect();
        self.constant(&name, INT64, &[numbers.len() as i64], bytes)
    }

    fn constant(&mut self, name: &str, data_type: i32, dims: &[i64], raw_data: Vec<u8>) -> String {
        self.0.initializer.push(Tensor {
            dims: dims.to_vec(),
            data_type,
            name: name.into(),
            raw_data,
        });
        name.into()
    }

    /// Reshapes a value. A dimension of −1 is inferred from the others.
    pub(super) fn reshape(&mut self, value: &str, sides: &[i64]) -> String {
        let sides = self.list(sides);
        self.add("Reshape", &[value, &sides], &[])
    }

    pub(super) fn finish(mut self, input: ValueInfo, outputs: Vec<ValueInfo>) -> Graph {
        self.0.name = "net".into();
        self.0.input = vec![input];
        self.0.output = outputs;
        self.0
    }
}
