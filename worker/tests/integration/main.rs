//! The integration tests of this crate. They are one program, because each program is linked separately.

mod add;
mod agent_base;
mod agent_drain;
mod agent_group;
mod agent_outage;
mod agent_process;
mod agent_support;
mod data_profile;
#[path = "../../../shared/data/tests/integration/data_support/mod.rs"]
mod data_support;
mod devices;
mod embed;
mod proxies;
mod runner_legs;
mod runner_process;
mod stage_support;
mod supernet;
mod train_windows;
