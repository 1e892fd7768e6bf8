//! Reads Open Inference Protocol requests.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::de::{DeserializeSeed, Error, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

/// Header with the length of the JSON, if raw tensors follow it (Triton's binary data extension).
pub const JSON_LENGTH: &str = "inference-header-content-length";
pub const INPUT: &str = "image";
/// Maximum number of images in a request. A few bytes can decode to a large image.
const IMAGES_MAX: usize = 256;

/// Parameter in answers and in follow-up requests: the id under which a host keeps the values of the
/// images about which the first net was unsure.
pub const DOUBTS: &str = "doubts";
/// The refusal of a tensor with the parameter `shared_memory_region`.
pub const NO_SHARED_MEMORY: &str =
    "shared memory is not supported; send the images in the request, and take the outputs from the answer";

/// A client's request.
#[derive(Debug, Default, PartialEq)]
pub struct Request {
    /// Echoed in the answer.
    pub id: Option<String>,
    /// Time after which the answer is no longer needed.
    pub timeout: Option<Duration>,
    pub doubts: Option<String>,
    /// The client's own id for this step, which lets it send the next one before this is answered.
    pub step: Option<String>,
    /// The id of the step before, if that has not been answered yet. The batch then has all images of that step.
    pub after: Option<String>,
    /// The sizes that the images had before the client fitted them, as in `480x640,600x800`.
    pub sizes: Option<String>,
    /// Image files, or one batch of images.
    pub files: Vec<Bytes>,
    /// Empty if all are wanted.
    pub outputs: Vec<Requested>,
    /// Whether those are then wanted as raw bytes after the JSON.
    pub is_binary: bool,
}

/// An output that a client asks for.
#[derive(Debug, PartialEq)]
pub struct Requested {
    pub name: String,
    pub is_binary: bool,
    /// If not 0, this many of the most probable classes are wanted instead of the numbers.
    pub classes: usize,
}

#[derive(Deserialize)]
struct Message {
    id: Option<String>,
    parameters: Option<Parameters>,
    #[serde(deserialize_with = "few")]
    inputs: Vec<Tensor>,
    #[serde(default, deserialize_with = "few")]
    outputs: Vec<Output>,
}

#[derive(Deserialize)]
struct Output {
    name: String,
    parameters: Option<Parameters>,
}

#[derive(Deserialize)]
struct Tensor {
    name: String,
    datatype: String,
    parameters: Option<Parameters>,
    #[serde(default, deserialize_with = "flattened")]
    data: Vec<String>,
}

/// The request and tensor parameters that the host understands.
#[derive(Default, Deserialize)]
struct Parameters {
    timeout: Option<u64>,
    doubts: Option<String>,
    imgcalc_step: Option<String>,
    imgcalc_after: Option<String>,
    imgcalc_sizes: Option<String>,
    binary_data_size: Option<u64>,
    binary_data: Option<bool>,
    binary_data_output: Option<bool>,
    classification: Option<usize>,
    shared_memory_region: Option<IgnoredAny>,
}

impl Parameters {
    fn checked(given: Option<Parameters>) -> Result<Parameters, String> {
        let parameters = given.unwrap_or_default();
        match parameters.shared_memory_region {
            Some(_) => Err(NO_SHARED_MEMORY.into()),
            None => Ok(parameters),
        }
    }
}

/// Collects the strings in lists that may be nested like the shape of their tensor.
struct Strings<'a>(&'a mut Vec<String>);

impl<'de> DeserializeSeed<'de> for Strings<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Strings<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at most {IMAGES_MAX} image files in base64")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<(), E> {
        if self.0.len() == IMAGES_MAX {
            return Err(Error::invalid_length(IMAGES_MAX + 1, &self));
        }
        // The program `base64` breaks its lines.
        self.0.push(text.lines().collect());
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        while elements.next_element_seed(Strings(self.0))?.is_some() {}
        Ok(())
    }
}

fn flattened<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let mut all = Vec::new();
    Strings(&mut all).deserialize(deserializer)?;
    Ok(all)
}

/// Reads a short list, or null. In memory, elements can take much more space than in the request.
fn few<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    struct Few<T>(PhantomData<T>);
    impl<'de, T: Deserialize<'de>> Visitor<'de> for Few<T> {
        type Value = Vec<T>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "a list of at most {IMAGES_MAX} elements")
        }

        fn visit_unit<E: Error>(self) -> Result<Vec<T>, E> {
            Ok(Vec::new())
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
    deserializer.deserialize_any(Few(PhantomData))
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
    let mut message: Message = serde_json::from_slice(&body[..length])
        .map_err(|error| format!("the request is not valid: {error}"))?;
    let inputs = message.inputs.iter();
    check(inputs.map(|input| (input.name.as_str(), input.datatype.as_str())))?;
    let input = message.inputs.swap_remove(0);
    let files = match Parameters::checked(input.parameters)?.binary_data_size {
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
    let parameters = message.parameters.unwrap_or_default();
    let is_binary = parameters.binary_data_output.unwrap_or(false);
    let requested = |Output { name, parameters }| {
        let own = Parameters::checked(parameters)?;
        Ok(Requested {
            name,
            is_binary: own.binary_data.unwrap_or(is_binary),
            classes: own.classification.unwrap_or(0),
        })
    };
    Ok(Request {
        id: message.id,
        timeout: parameters.timeout.map(Duration::from_micros),
        doubts: parameters.doubts,
        step: parameters.imgcalc_step,
        after: parameters.imgcalc_after,
        sizes: parameters.imgcalc_sizes,
        outputs: message
            .outputs
            .into_iter()
            .map(requested)
            .collect::<Result<_, String>>()?,
        is_binary,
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
    let mut bytes = Vec::new();
    for string in strings {
        bytes.extend((string.len() as u32).to_le_bytes());
        bytes.extend(string.as_bytes());
    }
    bytes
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
            step: None,
            after: None,
            sizes: None,
            id: Some("7".into()),
            timeout: Some(Duration::from_micros(5)),
            doubts: Some("x".into()),
            files: vec!["a".into(), "bc".into()],
            ..Request::default()
        };
        assert_eq!(read(None, json.into()), Ok(expected));
        let json = r#"{"inputs": [{"name": "image", "datatype": "BYTES", "shape": [2], "parameters": {"binary_data_size": 11}}]}"#;
        let files = request(json, b"\x01\0\0\0a\x02\0\0\0bc").unwrap().files;
        assert_eq!(files, ["a", "bc"]);
    }

    #[test]
    fn data_may_be_nested_and_have_line_breaks_and_optional_fields_may_be_null() {
        let with = |data: &str| {
            let input =
                format!(r#"{{"name": "image", "datatype": "BYTES", "parameters": null, "data": {data}}}"#);
            read(
                None,
                format!(r#"{{"id": null, "parameters": null, "outputs": null, "inputs": [{input}]}}"#).into(),
            )
        };
        assert_eq!(with(r#"[["YQ==\n"], ["Ym\r\nM="]]"#).unwrap().files, ["a", "bc"]);
        assert!(with(r#"["YQ==", null]"#).unwrap_err().contains("base64"));
        assert!(
            with(&format!("{:?}", [[""; 2]; 129]))
                .unwrap_err()
                .contains("at most 256")
        );
        assert!(with(&"[".repeat(100_000)).unwrap_err().contains("recursion"));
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
