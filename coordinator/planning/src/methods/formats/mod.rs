//! What the searches among formats share: the chain, the embedding, the design and the sensitivity analysis.

pub(crate) mod searched_format;
