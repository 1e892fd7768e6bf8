//! Random sequences of jobs, with the actors and seeds that the data crate uses for its commands.

mod conversions;
#[path = "../../data/src/sequences/seeds.rs"]
mod seeds;
#[path = "../../data/src/sequences/turns.rs"]
#[expect(dead_code, reason = "only the data crate asks whether an actor is killed")]
mod turns;

pub(crate) use seeds::seeds;
