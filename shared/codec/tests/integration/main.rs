//! The integration tests of this crate. They are one program, because each program is linked separately.

mod batch;
mod codebook;
mod coding;
mod column;
mod common;
mod contexts;
mod corpus;
mod encoded;
mod examples;
mod extended;
mod golden;
mod huffman;
mod oracle;
mod place;
mod reader;
mod sparse;
mod transform;
