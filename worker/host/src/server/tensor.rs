//! Reads Open Inference Protocol requests.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

/// Header with the length of the JSON, if raw tensors follow it (Triton's binary data extension).
pub const JSON_LENGTH: &str = "inference-header-content-length";
const INPUT: &str = "image";
/// Maximum number of images in a request. A few bytes can decode to a large image.
const IMAGES_MAX: usize = 256;

/// Parameter in answers and in follow-up requests: the id under which a host keeps the values of the
/// images about which the first net was unsure.
pub const DOUBTS: &str = "doubts";

/// A client's request.
#[derive(Debug, Default, PartialEq)]
pub struct Request {
    /// Echoed in the answer.
    pub id: Option<String>,
    /// Time after which the answer is no longer needed.
    pub timeout: Option<Duration>,
    pub doubts: Option<String>,
    /// Image files, or one batch of images.
    pub files: Vec<Bytes>,
}

#[derive(Deserialize)]
struct Message {
    id: Option<String>,
    #[serde(default)]
    parameters: Parameters,
    #[serde(deserialize_with = "few")]
    inputs: Vec<Tensor>,
}

#[derive(Deserialize)]
struct Tensor {
    name: String,
    datatype: String,
    #[serde(default)]
    parameters: Parameters,
    #[serde(default, deserialize_with = "few")]
    data: Vec<String>,
}

/// The request and tensor parameters that the host understands.
#[derive(Default, Deserialize)]
struct Parameters {
    timeout: Option<u64>,
    doubts: Option<String>,
    binary_data_size: Option<u64>,
}

/// Reads a list that may have one element for each image. In memory, elements can take much more space than in the request.
fn few<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    struct Few<T>(PhantomData<T>);
    impl<'de, T: Deserialize<'de>> Visitor<'de> for Few<T> {
        type Value = Vec<T>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "a list of at most {IMAGES_MAX} elements")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Vec<T>, A::Error> {
            let mut all = Vec::new();
            while let Some(element) = elements.next_element()? {
                if all.len() == IMAGES_MAX {
                    return Err(Error::invalid_length(IMAGES_MAX + 1, &self));
                }
                all.push(element);
            }
            Ok(all)
        }
    }
    deserializer.deserialize_seq(Few(PhantomData))
}

/// Reads the files in a request, or reports what is wrong with it. `json_length` is the value of the header [`JSON_LENGTH`].
pub fn read(json_length: Option<&[u8]>, body: Bytes) -> Result<Request, String> {
    let length = match json_length {
        None => body.len(),
        Some(text) => {
            let length = str::from_utf8(text).ok().and_then(|text| text.parse().ok());
            let length = length.filter(|length| *length <= body.len());
            length.ok_or_else(|| format!("{JSON_LENGTH}: must be the length of the JSON in the body"))?
        }
    };
    let message: Message = serde_json::from_slice(&body[..length])
        .map_err(|error| format!("the request is not valid: {error}"))?;
    let inputs = message.inputs.iter();
    check(inputs.map(|input| (input.name.as_str(), input.datatype.as_str())))?;
    let input = &message.inputs[0];
    let files = match input.parameters.binary_data_size {
        Some(size) if size != (body.len() - length) as u64 => {
            return Err(format!(
                "binary_data_size = {size}: {} bytes follow the JSON",
                body.len() - length
            ));
        }
        Some(_) => binary(body.slice(length..))?,
        None => {
            let decode = |(at, text): (usize, &String)| {
                let bytes = STANDARD.decode(text);
                bytes
                    .map(Bytes::from)
                    .map_err(|error| format!("image {at} is not base64: {error}"))
            };
            input
                .data
                .iter()
                .enumerate()
                .map(decode)
                .collect::<Result<_, _>>()?
        }
    };
    check_count(files.len())?;
    Ok(Request {
        id: message.id,
        timeout: message.parameters.timeout.map(Duration::from_micros),
        doubts: message.parameters.doubts,
        files,
    })
}

/// Refuses inputs, given by name and datatype, other than the one that every net has.
pub fn check<'a>(inputs: impl Iterator<Item = (&'a str, &'a str)>) -> Result<(), String> {
    let inputs: Vec<(&str, &str)> = inputs.collect();
    match inputs[..] == [(INPUT, "BYTES")] {
        true => Ok(()),
        false => Err(format!(
            "inputs = {inputs:?}: must be a single input {INPUT:?} of type BYTES, with one image file per element"
        )),
    }
}

/// Refuses a request without images, or with too many.
pub fn check_count(images: usize) -> Result<(), String> {
    match images {
        1..=IMAGES_MAX => Ok(()),
        _ => Err(format!(
            "input {INPUT:?} must have 1 to {IMAGES_MAX} images; split larger sets across several requests"
        )),
    }
}

/// Elements of a `BYTES` tensor: each begins with a four-byte length.
pub fn binary(mut rest: Bytes) -> Result<Vec<Bytes>, String> {
    let wrong = || format!("input {INPUT:?}: the lengths of its elements do not match the data");
    let mut files = Vec::new();
    // One too many is enough for [`check_count`] to refuse the request.
    while !rest.is_empty() && files.len() <= IMAGES_MAX {
        let length = rest.first_chunk::<4>().ok_or_else(wrong)?;
        let end = 4 + u32::from_le_bytes(*length) as usize;
        if end > rest.len() {
            return Err(wrong());
        }
        files.push(rest.split_to(end).slice(4..));
    }
    Ok(files)
}

/// Packs strings into the form that [`binary`] reads.
pub fn packed<'a>(strings: impl Iterator<Item = &'a str>) -> Vec<u8> {
    let each = strings.map(|string| [&(string.len() as u32).to_le_bytes(), string.as_bytes()].concat());
    each.flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(json: &str, binary: &[u8]) -> Result<Request, String> {
        let length = json.len().to_string();
        read(Some(length.as_bytes()), [json.as_bytes(), binary].concat().into())
    }

    #[test]
    fn images_arrive_as_base64_or_after_the_json() {
        let json = r#"{"id": "7", "parameters": {"timeout": 5, "doubts": "x"}, "inputs": [{"name": "image", "datatype": "BYTES", "shape": [2], "data": ["YQ==", "YmM="]}]}"#;
        let expected = Request {
            id: Some("7".into()),
            timeout: Some(Duration::from_micros(5)),
            doubts: Some("x".into()),
            files: vec!["a".into(), "bc".into()],
        };
        assert_eq!(read(None, json.into()), Ok(expected));
        let json = r#"{"inputs": [{"name": "image", "datatype": "BYTES", "shape": [2], "parameters": {"binary_data_size": 11}}]}"#;
        let files = request(json, b"\x01\0\0\0a\x02\0\0\0bc").unwrap().files;
        assert_eq!(files, ["a", "bc"]);
    }

    #[test]
    fn lengths_that_lie_are_refused() {
        let json = |size: u64| {
            format!(
                r#"{{"inputs": [{{"name": "image", "datatype": "BYTES", "parameters": {{"binary_data_size": {size}}}}}]}}"#
            )
        };
        for (size, data) in [
            (5, &b"\xff\xff\xff\xffa"[..]),
            (3, b"\x01\0\0"),
            (u64::MAX, b"\x01\0\0\0a"),
            (0, b""),
        ] {
            assert!(request(&json(size), data).is_err(), "{size}");
        }
    }
}
