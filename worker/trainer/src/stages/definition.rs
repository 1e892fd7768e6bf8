//! Loads what a net is built from: nothing for a built-in net, otherwise its script in the base.

use imgcalc_data::{Base, nets};
use imgcalc_engine::Definition;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::Failure;
use imgcalc_shared::training::Net;

/// A task refers to a script by its digest.
pub(crate) fn of(base: &Base, net: &Net) -> Result<Definition, Failure> {
    let Net::Torchscript { script } = net else {
        return Ok(net.into());
    };
    let digest: Digest = script
        .parse()
        .map_err(|error| Failure::application(format!("the net's script: {error}")))?;
    Ok(Definition::of_script(&*nets::load_script(base, &digest)?))
}
