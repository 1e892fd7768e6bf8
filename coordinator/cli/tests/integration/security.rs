//! The certificates that `imgcalc certs` creates, and the connections that they allow and refuse.

mod certs;
mod lines;
mod support;
