//! The ONNX messages that packages use. Field numbers and names match `onnx.proto3` in the ONNX specification.

use prost::Message;

/// Version of the file format. Every runtime since 2022 reads it.
const IR_VERSION: i64 = 8;
/// Version of the operator set.
const OPSET: i64 = 17;

pub(super) const FLOAT: i32 = 1;
pub(super) const UINT8: i32 = 2;
pub(super) const INT16: i32 = 5;
pub(super) const INT64: i32 = 7;
pub(super) const FLOAT16: i32 = 10;

#[derive(Clone, PartialEq, Message)]
pub(super) struct Model {
    #[prost(int64, tag = "1")]
    ir_version: i64,
    #[prost(string, tag = "2")]
    producer_name: String,
    /// An encoded [`Graph`]. It is kept as bytes so that it can be checked before it is decoded.
    #[prost(bytes = "vec", tag = "7")]
    pub(super) graph: Vec<u8>,
    #[prost(message, repeated, tag = "8")]
    opset_import: Vec<Opset>,
    #[prost(message, repeated, tag = "14")]
    metadata_props: Vec<Property>,
}

#[derive(Clone, PartialEq, Message)]
struct Opset {
    #[prost(string, tag = "1")]
    domain: String,
    #[prost(int64, tag = "2")]
    version: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Property {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Graph {
    #[prost(message, repeated, tag = "1")]
    pub(super) node: Vec<Node>,
    #[prost(string, tag = "2")]
    pub(super) name: String,
    #[prost(message, repeated, tag = "5")]
    pub(super) initializer: Vec<Tensor>,
    #[prost(message, repeated, tag = "11")]
    pub(super) input: Vec<ValueInfo>,
    #[prost(message, repeated, tag = "12")]
    pub(super) output: Vec<ValueInfo>,
}

/// The nodes and arrays of a [`Graph`]. They stay encoded, so that they keep the fields that other programs have set.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Contents {
    #[prost(bytes = "vec", repeated, tag = "1")]
    node: Vec<Vec<u8>>,
    #[prost(bytes = "vec", repeated, tag = "5")]
    initializer: Vec<Vec<u8>>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Node {
    #[prost(string, repeated, tag = "1")]
    pub(super) input: Vec<String>,
    #[prost(string, repeated, tag = "2")]
    pub(super) output: Vec<String>,
    #[prost(string, tag = "4")]
    pub(super) op_type: String,
    #[prost(message, repeated, tag = "5")]
    pub(super) attribute: Vec<Attribute>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Attribute {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(float, tag = "2")]
    f: f32,
    #[prost(int64, tag = "3")]
    i: i64,
    #[prost(string, tag = "4")]
    s: String,
    #[prost(int64, repeated, tag = "8")]
    ints: Vec<i64>,
    #[prost(int32, tag = "20")]
    kind: i32,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Tensor {
    #[prost(int64, repeated, tag = "1")]
    pub(super) dims: Vec<i64>,
    #[prost(int32, tag = "2")]
    pub(super) data_type: i32,
    #[prost(string, tag = "8")]
    pub(super) name: String,
    #[prost(bytes = "vec", tag = "9")]
    pub(super) raw_data: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ValueInfo {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(message, optional, tag = "2")]
    kind: Option<Type>,
}

#[derive(Clone, PartialEq, Message)]
struct Type {
    #[prost(message, optional, tag = "1")]
    tensor_type: Option<TensorType>,
}

#[derive(Clone, PartialEq, Message)]
struct TensorType {
    #[prost(int32, tag = "1")]
    elem_type: i32,
    #[prost(message, optional, tag = "2")]
    shape: Option<Shape>,
}

#[derive(Clone, PartialEq, Message)]
struct Shape {
    #[prost(message, repeated, tag = "1")]
    dim: Vec<Dimension>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Dimension {
    #[prost(int64, optional, tag = "1")]
    pub(super) dim_value: Option<i64>,
    #[prost(string, optional, tag = "2")]
    dim_param: Option<String>,
}

impl Model {
    pub(super) fn new(graph: Vec<u8>, metadata: impl IntoIterator<Item = (&'static str, String)>) -> Model {
        let property = |(key, value): (&str, String)| Property {
            key: key.into(),
            value,
        };
        Model {
            ir_version: IR_VERSION,
            producer_name: "imgcalc".into(),
            graph,
            opset_import: vec![Opset {
                domain: String::new(),
                version: OPSET,
            }],
            metadata_props: metadata.into_iter().map(property).collect(),
        }
    }

    /// The bytes that add an entry to the metadata of any file to which they are appended.
    pub(super) fn entry(key: &str, value: String) -> Vec<u8> {
        Model {
            metadata_props: vec![Property {
                key: key.into(),
                value,
            }],
            ..Model::default()
        }
        .encode_to_vec()
    }

    /// The encoded graph in a file.
    pub(super) fn graph_of(file: &[u8]) -> Result<Vec<u8>, String> {
        let model = Model::decode(file).map_err(|error| format!("the net is not an ONNX file: {error}"))?;
        let other = model
            .opset_import
            .iter()
            .find(|set| set.domain.is_empty() && set.version != OPSET);
        match other {
            Some(set) => Err(format!(
                "the net has version {} of ONNX's operators, but packages have {OPSET}",
                set.version
            )),
            None => Ok(model.graph),
        }
    }

    pub(super) fn metadata(&self, key: &str) -> Option<&str> {
        let property = self.metadata_props.iter().find(|property| property.key == key)?;
        Some(&property.value)
    }
}

impl Attribute {
    pub(super) fn float(name: &str, f: f32) -> Attribute {
        Attribute {
            name: name.into(),
            f,
            kind: 1,
            ..Attribute::default()
        }
    }

    pub(super) fn int(name: &str, i: i64) -> Attribute {
        Attribute {
            name: name.into(),
            i,
            kind: 2,
            ..Attribute::default()
        }
    }

    pub(super) fn text(name: &str, s: &str) -> Attribute {
        Attribute {
            name: name.into(),
            s: s.into(),
            kind: 3,
            ..Attribute::default()
        }
    }

    pub(super) fn ints(name: &str, ints: impl Into<Vec<i64>>) -> Attribute {
        Attribute {
            name: name.into(),
            ints: ints.into(),
            kind: 7,
            ..Attribute::default()
        }
    }
}

impl Dimension {
    pub(super) fn fixed(side: i64) -> Dimension {
        Dimension {
            dim_value: Some(side),
            dim_param: None,
        }
    }
}

impl ValueInfo {
    /// Floats whose shape is left to the runtime.
    pub(super) fn of_floats(name: &str) -> ValueInfo {
        let tensor_type = Some(TensorType {
            elem_type: FLOAT,
            shape: None,
        });
        ValueInfo {
            name: name.into(),
            kind: Some(Type { tensor_type }),
        }
    }

    /// A value whose first dimension is the number of images, which is not fixed; `sides` are the other dimensions.
    pub(super) fn of_images(name: &str, elem_type: i32, sides: &[i64]) -> ValueInfo {
        let images = Dimension {
            dim_value: None,
            dim_param: Some("images".into()),
        };
        let sides = sides.iter().copied().map(Dimension::fixed);
        ValueInfo::of(name, elem_type, std::iter::once(images).chain(sides).collect())
    }

    pub(super) fn of(name: &str, elem_type: i32, dim: Vec<Dimension>) -> ValueInfo {
        ValueInfo {
            name: name.into(),
            kind: Some(Type {
                tensor_type: Some(TensorType {
                    elem_type,
                    shape: Some(Shape { dim }),
                }),
            }),
        }
    }

    /// The type of its elements, and its dimensions; `None` unless it is a tensor with a shape.
    pub(super) fn tensor(&self) -> Option<(i32, &[Dimension])> {
        let tensor = self.kind.as_ref()?.tensor_type.as_ref()?;
        Some((tensor.elem_type, &tensor.shape.as_ref()?.dim))
    }
}
