//! Checks gRPC requests before they are decoded, because an empty two-byte field can take up a hundred bytes in memory.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

/// Maximum number of fields, and of numbers in shapes, in one request. Each of 256 images may use up to four.
const PARTS_MAX: usize = 1024;
/// Field numbers: the inputs and outputs of a request, the contents of an input, and its shape.
const INPUTS: u32 = 5;
const OUTPUTS: u32 = 6;
const CONTENTS: u32 = 5;
const SHAPE: u32 = 3;

/// Refuses a `ModelInferRequest` that would take much more space in memory than on the wire. Other errors are left to
/// the decoder.
pub fn check(message: &[u8]) -> Result<(), String> {
    match parts(message, &[INPUTS, CONTENTS]) {
        Some(..=PARTS_MAX) | None => Ok(()),
        Some(_) => Err(format!(
            "a request can have at most {PARTS_MAX} images, tensors and parameters"
        )),
    }
}

/// Number of fields in a message, and in the messages inside it along this path. Stops counting soon after the limit
/// is exceeded. `None` if the message is malformed before that point.
fn parts(mut message: &[u8], path: &[u32]) -> Option<usize> {
    let mut count = 0;
    while !message.is_empty() && count <= PARTS_MAX {
        let (field, kind) = decode_key(&mut message).ok()?;
        count += 1;
        if kind != WireType::LengthDelimited {
            skip_field(kind, field, &mut message, DecodeContext::default()).ok()?;
            continue;
        }
        let length = usize::try_from(decode_varint(&mut message).ok()?).ok()?;
        let (content, rest) = message.split_at_checked(length)?;
        message = rest;
        count += match path {
            [next, path @ ..] if *next == field => parts(content, path)?,
            [_, _] if field == OUTPUTS => parts(content, &[])?,
            [_] if field == SHAPE => content.len(),
            _ => 0,
        };
    }
    Some(count)
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_proto::inference::{InputTensor, ModelInferRequest, RequestedOutput, TensorContents};
    use prost::Message;

    fn request(inputs: usize, images: usize, shape: usize) -> Vec<u8> {
        let contents = TensorContents {
            bytes_contents: vec![Vec::new(); images],
        };
        let input = InputTensor {
            shape: vec![1; shape],
            contents: Some(contents),
            ..InputTensor::default()
        };
        let request = ModelInferRequest {
            inputs: vec![input; inputs],
            ..ModelInferRequest::default()
        };
        request.encode_to_vec()
    }

    #[test]
    fn many_small_fields_are_refused_before_they_take_memory() {
        assert_eq!(check(&request(1, 256, 1)), Ok(()));
        for (inputs, images, shape) in [(2000, 0, 0), (1, 2000, 1), (1, 1, 2000), (500, 1, 1)] {
            assert!(
                check(&request(inputs, images, shape)).is_err(),
                "{inputs}, {images}, {shape}"
            );
        }
        let parameters = (0..2000)
            .map(|name| (name.to_string(), Default::default()))
            .collect();
        let outputs = vec![RequestedOutput {
            name: String::new(),
            parameters,
        }];
        assert!(
            check(
                &ModelInferRequest {
                    outputs,
                    ..ModelInferRequest::default()
                }
                .encode_to_vec()
            )
            .is_err()
        );
        let raw = ModelInferRequest {
            raw_input_contents: vec![Vec::new(); 2000],
            ..ModelInferRequest::default()
        };
        assert!(check(&raw.encode_to_vec()).is_err());
    }
}
