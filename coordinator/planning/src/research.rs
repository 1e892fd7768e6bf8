//! Methods that study the design space, and that no search for an answer uses. Only the registry, the spec and the answer name them.

pub mod sensitivity;
