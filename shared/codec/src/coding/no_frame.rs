//! Replaces the `frame` module in browsers, where Zstandard is unavailable: frames are never written and cannot be decoded.

use super::{Coding, CodingError};
use crate::sealed::Fields;

pub(super) fn encode(_: &[i16], _: &mut Vec<u8>) {
    unreachable!("a frame is never the smallest choice");
}

pub(super) fn trial_bytes(_: &[i16]) -> usize {
    usize::MAX
}

#[derive(Debug)]
pub(super) enum FrameDecoder {}

impl FrameDecoder {
    pub(super) fn open(_: &mut Fields, _: usize) -> Result<Self, CodingError> {
        Err(CodingError::Coding(Coding::Frame as u8))
    }

    pub(super) fn read(&mut self, _: &mut [i16]) -> Result<(), CodingError> {
        match *self {}
    }
}
