//! The builds that [the tests of all methods](crate::methods::tests) run.

use crate::methods::nets::settings::NetAlgorithm;
use crate::methods::tests::Example;
use crate::methods::trials::settings::HyperSearch;
use crate::migration::{Release, as_of};
use crate::plan::tests::budget::{confirmed, with_short_chain};
use crate::search::Algorithm;
use crate::testing::{over_nets, searching};

pub(crate) fn examples() -> Vec<Example> {
    let halving = with_short_chain(searching(Algorithm::Asha { eta: 3 }, None));
    let mut after_nets = halving.clone();
    after_nets
        .settings
        .put(over_nets(NetAlgorithm::Random {}).search_nets().cloned());
    let mut named = halving.clone();
    named.settings.get_mut::<HyperSearch>().unwrap().format = Some(named.space.split(named.size).0[3]);
    vec![
        Example::new("halving", confirmed(halving)),
        Example::new("on a named format", named),
        Example::new("after nets", after_nets.clone()),
        Example::new("release af1066c7", as_of(Release::Af1066c7, after_nets)),
    ]
}
