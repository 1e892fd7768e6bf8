//! The integration tests of this crate. They are one program, because each program is linked separately.

mod cli_support;
mod data_only_copy;
mod data_resume;
#[path = "../../../../shared/data/tests/integration/data_support/mod.rs"]
mod data_support;
mod data_tools;
mod data_verbs;
mod nets_verbs;
mod output;
mod security;
