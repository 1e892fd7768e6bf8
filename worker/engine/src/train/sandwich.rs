//! The sandwich rule: each step trains the largest of the nets that share weights, the smallest, and some
//! drawn at random, so that all of them learn (Yu and Huang, "Universally Slimmable Networks and Improved
//! Training Techniques", sections 3.1 and 3.2). Their gradients are summed. The largest net learns from the
//! labels, and all others learn from its output; this needs neither a separate teacher net nor another pass.
//!
//! A step does not change variables that none of its nets uses: neither weight decay nor momentum is applied to them.
//! Only layers after the stages can have such variables, because the largest net uses all the rest.

use crate::EngineError;
use crate::net::{Network, Pass};
use imgcalc_shared::net::{NETS_PER_STEP, Shares};
use imgcalc_shared::random::Random;
use tch::{Kind, Tensor};

/// Trains additional nets alongside the largest one.
pub(super) struct Sandwich {
    shares: Shares,
    channels: u16,
    classes: u16,
}

impl Sandwich {
    pub(super) fn new(shares: Shares, channels: u16, classes: u16) -> Self {
        Sandwich {
            shares,
            channels,
            classes,
        }
    }

    /// Adds the gradients of the other nets to those of the largest one, whose output is `logits`.
    pub(super) fn backward(
        &self,
        network: &Network,
        input: &Tensor,
        logits: &Tensor,
        random: &mut Random,
    ) -> Result<(), EngineError> {
        let soft_labels = logits.f_detach()?.f_softmax(-1, Kind::Float)?;
        let nets = self.shares.nets();
        let mut others = vec![self.shares.smallest()];
        others.extend((2..NETS_PER_STEP).map(|_| &nets[random.below(nets.len() as u64) as usize]));
        for net in others {
            let part = network.part(net, self.channels, self.classes)?;
            let logits = part.forward(input, Pass::Train(random))?;
            let logits = logits.f_to_kind(Kind::Float)?;
            let loss = logits.f_cross_entropy_loss::<&Tensor>(
                &soft_labels,
                None,
                tch::Reduction::Mean,
                -100,
                0.0,
            )?;
            loss.f_backward()?;
        }
        Ok(())
    }
}
