//! A graph under construction: every operation gives its result a new name.

use super::onnx::{Attribute, FLOAT, FLOAT16, Graph, INT64, Node, Tensor, ValueInfo};
use half::f16;
use prost::Message;

pub(super) struct Builder {
    graph: Graph,
    /// Keeps its names apart from those in the other parts of a package.
    prefix: &'static str,
    /// Whether its arrays of floats have 16 bits.
    pub(super) is_float16: bool,
}

impl Builder {
    pub(super) fn new(prefix: &'static str) -> Builder {
        Builder {
            graph: Graph::default(),
            prefix,
            is_float16: false,
        }
    }

    /// Adds an operation and returns the name of its result.
    pub(super) fn add(&mut self, operation: &str, inputs: &[&str], attributes: &[Attribute]) -> String {
        let name = format!("{}.v{}", self.prefix, self.graph.node.len());
        self.add_as(&name, operation, inputs, attributes);
        name
    }

    /// Adds an operation whose result gets this name.
    pub(super) fn add_as(&mut self, name: &str, operation: &str, inputs: &[&str], attributes: &[Attribute]) {
        self.push(&[name], operation, inputs, attributes);
    }

    /// The `count` largest numbers in each row, in descending order, and their indices. Ties go to the lower index.
    pub(super) fn largest(&mut self, rows: &str, count: i64) -> [String; 2] {
        let names = ["v", "i"].map(|kind| format!("{}.{kind}{}", self.prefix, self.graph.node.len()));
        let count = self.list(&[count]);
        self.push(&[&names[0], &names[1]], "TopK", &[rows, &count], &[]);
        names
    }

    fn push(&mut self, outputs: &[&str], operation: &str, inputs: &[&str], attributes: &[Attribute]) {
        self.graph.node.push(Node {
            input: inputs.iter().map(ToString::to_string).collect(),
            output: outputs.iter().map(ToString::to_string).collect(),
            op_type: operation.into(),
            attribute: attributes.to_vec(),
        });
    }

    /// Adds an array of floats and returns its name.
    pub(super) fn floats(&mut self, name: &str, dims: &[i64], numbers: &[f32]) -> String {
        if self.is_float16 {
            let bytes = numbers
                .iter()
                .flat_map(|number| f16::from_f32(*number).to_le_bytes());
            return self.constant(name, FLOAT16, dims, bytes.collect());
        }
        let bytes = numbers.iter().flat_map(|number| number.to_le_bytes()).collect();
        self.constant(name, FLOAT, dims, bytes)
    }

    /// Converts a value to the type of its arrays of floats.
    pub(super) fn cast(&mut self, value: &str) -> String {
        let to = if self.is_float16 { FLOAT16 } else { FLOAT };
        self.add("Cast", &[value], &[Attribute::int("to", to.into())])
    }

    /// Adds a list of integers, such as a shape, and returns its name.
    pub(super) fn list(&mut self, numbers: &[i64]) -> String {
        let name = self.constant_name();
        let bytes = numbers.iter().flat_map(|number| number.to_le_bytes()).collect();
        self.constant(&name, INT64, &[numbers.len() as i64], bytes)
    }

    /// Adds an array of floats that needs no name of its own.
    pub(super) fn numbers(&mut self, dims: &[i64], numbers: &[f32]) -> String {
        self.floats(&self.constant_name(), dims, numbers)
    }

    fn constant_name(&self) -> String {
        format!("{}.c{}", self.prefix, self.graph.initializer.len())
    }

    fn constant(&mut self, name: &str, data_type: i32, dims: &[i64], raw_data: Vec<u8>) -> String {
        self.graph.initializer.push(Tensor {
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

    /// The encoded graph.
    pub(super) fn finish(mut self, inputs: Vec<ValueInfo>, outputs: Vec<ValueInfo>) -> Vec<u8> {
        self.graph.name = "net".into();
        self.graph.input = inputs;
        self.graph.output = outputs;
        self.graph.encode_to_vec()
    }
}
