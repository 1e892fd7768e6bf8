//! gzip and deflate, as HTTP and gRPC name them. In both, deflate means the zlib format.

use crate::error::{HttpError, bad};
use crate::limits::{Received, offloaded};
use axum::body::Bytes;
use axum::http::{HeaderValue, StatusCode};
use flate2::Compression;
use flate2::bufread::{GzEncoder, MultiGzDecoder, ZlibDecoder, ZlibEncoder};
use std::io::Read;

#[derive(Clone, Copy)]
pub(crate) enum Coding {
    Gzip,
    Deflate,
}

impl Coding {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Coding::Gzip => "gzip",
            Coding::Deflate => "deflate",
        }
    }

    fn named(name: &str) -> Option<Coding> {
        [Coding::Gzip, Coding::Deflate]
            .into_iter()
            .find(|coding| name.trim().eq_ignore_ascii_case(coding.name()))
    }

    /// The first that an `Accept-Encoding` header allows.
    pub(crate) fn accepted(header: &HeaderValue) -> Option<Coding> {
        header.to_str().ok()?.split(',').find_map(|choice| {
            let (name, weight) = choice.split_once(';').unwrap_or((choice, ""));
            let weight = weight
                .trim()
                .strip_prefix("q=")
                .and_then(|weight| weight.parse::<f32>().ok());
            Coding::named(name).filter(|_| weight != Some(0.0))
        })
    }

    pub(crate) async fn pack(self, bytes: Vec<u8>) -> Result<Vec<u8>, HttpError> {
        offloaded(move || {
            let mut packed = Vec::new();
            let read = match self {
                Coding::Gzip => GzEncoder::new(&bytes[..], Compression::fast()).read_to_end(&mut packed),
                Coding::Deflate => ZlibEncoder::new(&bytes[..], Compression::fast()).read_to_end(&mut packed),
            };
            read.map_err(|error| HttpError(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
            Ok(packed)
        })
        .await
    }
}

/// Undoes the compression that a header names. The limits on requests apply to the result too.
pub(crate) async fn unpack(header: Option<&HeaderValue>, bytes: Bytes) -> Result<Bytes, HttpError> {
    let Some(name) = header.filter(|name| !name.is_empty() && *name != "identity") else {
        return Ok(bytes);
    };
    let coding = name.to_str().ok().and_then(Coding::named).ok_or_else(|| {
        let HttpError(_, why) = bad(format!(
            "only gzip and deflate are supported, not the compression {name:?}"
        ));
        HttpError(StatusCode::UNSUPPORTED_MEDIA_TYPE, why)
    })?;
    offloaded(move || {
        let reader: &mut dyn Read = match coding {
            Coding::Gzip => &mut MultiGzDecoder::new(&bytes[..]),
            Coding::Deflate => &mut ZlibDecoder::new(&bytes[..]),
        };
        let (mut unpacked, mut chunk) = (Received::default(), vec![0; 1 << 16]);
        loop {
            match reader.read(&mut chunk) {
                Ok(0) => return Ok(Bytes::from_owner(unpacked)),
                Ok(length) => unpacked.push(&chunk[..length])?,
                Err(error) => {
                    return Err(bad(format!(
                        "the request is not valid {}: {error}",
                        coding.name()
                    )));
                }
            }
        }
    })
    .await
}
