//! Networks whose weights are subsets of another network's weights.

use super::{Body, Graph, Network, Pass};
use crate::{Definition, EngineError};
use imgcalc_shared::net::{self, Role, Shares, shared_name};
use imgcalc_shared::training::{InputShape, Net};
use std::collections::BTreeMap;
use tch::{Device, Kind, TchError, Tensor};

impl Network {
    /// The supernet: it contains all nets that share weights, and holds their weights. All variables are 0;
    /// fill it before use.
    pub(crate) fn shared(
        shares: &Shares,
        shape: InputShape,
        classes: u16,
        device: Device,
    ) -> Result<Self, EngineError> {
        let largest = shares.largest();
        net::check_shape(largest, shape)?;
        let variables = shares.variables(shape.channels, classes)?;
        let mut network = Network::flat(variables, Body::Graph(Graph::default()), device)?;
        let mut views = BTreeMap::new();
        for variable in net::variables(largest, shape.channels, classes)? {
            // The largest net uses each of its variables in full, so these are the leaves themselves, which may
            // require gradients later.
            let view = network.views[&shared_name(largest, &variable.name)].shallow_clone();
            views.insert(variable.name, view);
        }
        let layers = net::layers(largest, shape.channels, classes)?;
        network.body = Body::Graph(Graph::new(&layers, &views));
        network.classes = Some(classes.into());
        Ok(network)
    }

    /// A net that uses its subset of the shared weights; gradients flow back into them. Its running statistics
    /// are placeholders.
    pub(crate) fn part(&self, net: &Net, channels: u16, classes: u16) -> Result<Graph, EngineError> {
        let mut views = BTreeMap::new();
        for variable in net::variables(net, channels, classes)? {
            let view = match variable.role {
                Role::Buffer(value) => {
                    let like = (Kind::Float, self.fitted.device());
                    Tensor::f_full(variable.shape.as_slice(), f64::from(value), like)?
                }
                _ => share(self.whole(net, &variable.name)?, &variable.shape)?,
            };
            views.insert(variable.name, view);
        }
        Ok(Graph::new(&net::layers(net, channels, classes)?, &views))
    }

    /// An independent net that starts with a copy of its subset of the shared weights, and without running
    /// statistics.
    pub(crate) fn cut(&self, net: &Net, shape: InputShape, classes: u16) -> Result<Network, EngineError> {
        let mut alone = Network::new(&Definition::from(net), shape, classes, self.fitted.device())?;
        tch::no_grad(|| {
            for variable in &alone.variables {
                let view = alone.views.get_mut(&variable.name).expect("each has a view");
                if !variable.is_buffer() {
                    view.f_copy_(&share(self.whole(net, &variable.name)?, &variable.shape)?)?;
                }
            }
            Ok(alone)
        })
    }

    /// Sets the running statistics to the average over these batches, weighted equally.
    pub(crate) fn measure_statistics(
        &mut self,
        batches: impl IntoIterator<Item = Result<Tensor, EngineError>>,
    ) -> Result<(), EngineError> {
        tch::no_grad(|| {
            for (seen, batch) in (1..).zip(batches) {
                let _ = self.forward(&batch?, Pass::Measure(1.0 / f64::from(seen)))?;
            }
            Ok(())
        })
    }

    fn whole(&self, net: &Net, name: &str) -> Result<&Tensor, EngineError> {
        let shared = shared_name(net, name);
        let missing = || {
            EngineError::BadData(format!(
                "{} needs {shared}, which the shared weights lack",
                net.name()
            ))
        };
        self.views.get(&shared).ok_or_else(missing)
    }
}

/// A slice of a shared variable with this shape: the first channels and the centre of each kernel.
fn share(whole: &Tensor, shape: &[i64]) -> Result<Tensor, TchError> {
    let mut part = whole.shallow_clone();
    for (dimension, (&side, most)) in (0..).zip(shape.iter().zip(whole.size())) {
        if side != most {
            let first = if dimension < 2 { 0 } else { (most - side) / 2 };
            part = part.f_narrow(dimension, first, side)?;
        }
    }
    Ok(part)
}
