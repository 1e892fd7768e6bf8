//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::nets::settings::NetAlgorithm;
use crate::methods::tests::Example;
use crate::migration::{Release, as_of};
use crate::plan::tests::budget::{confirmed, with_short_chain};
use crate::testing::over_nets;

pub(crate) fn examples() -> Vec<Example> {
    let build = |algorithm| with_short_chain(over_nets(algorithm));
    let random = build(NetAlgorithm::Random {});
    vec![
        Example::new("random", confirmed(random.clone())),
        Example::new("supernet", build(NetAlgorithm::Supernet { epochs: Some(2) })),
        Example::new("release af1066c7", as_of(Release::Af1066c7, random)),
    ]
}
