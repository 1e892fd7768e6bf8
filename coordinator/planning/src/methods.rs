//! The search methods.

pub mod chain;
pub mod design;
pub mod embedding;
pub(crate) mod formats;
pub mod joint;
pub mod model;
pub mod nets;
pub mod sensitivity;
pub mod students;
#[cfg(test)]
mod tests;
pub mod trials;

#[cfg(test)]
mod of_chain {
    super::tests::suite!(chain, super::chain::examples::examples());
}
#[cfg(test)]
mod of_embedding {
    super::tests::suite!(embedding, super::embedding::examples::examples());
}
#[cfg(test)]
mod of_design {
    super::tests::suite!(design, super::design::examples::examples());
}
#[cfg(test)]
mod of_sensitivity {
    super::tests::suite!(sensitivity, super::sensitivity::examples::examples());
}
#[cfg(test)]
mod of_nets {
    super::tests::suite!(nets, super::nets::examples::examples());
}
#[cfg(test)]
mod of_trials {
    super::tests::suite!(trials, super::trials::examples::examples());
}
#[cfg(test)]
mod of_joint {
    super::tests::suite!(joint, super::joint::examples::examples());
}
#[cfg(test)]
mod of_model {
    super::tests::suite!(model, super::model::examples::examples());
}
#[cfg(test)]
mod of_students {
    super::tests::suite!(students, super::students::examples::examples());
}
