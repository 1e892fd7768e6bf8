//! Ways to rank nets without training each. No other module of the engine uses them.

mod proxies;
mod supernet;

pub use proxies::proxies;
pub use supernet::supernet;
