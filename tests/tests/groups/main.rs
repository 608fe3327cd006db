//! Groups, references, ID allocation and following changes, with real processes.

mod costs;
mod driver;
mod follower;
mod ids;
mod integrity;
mod model;
mod perf;
mod protocol;
mod slapd;
mod support;
mod upgrade;
