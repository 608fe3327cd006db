//! Password work for both front ends.
//!
//! `pool` hashes and verifies passwords with bounded concurrency, in `workspaces`. `throttle`
//! slows down guessing at one account. `flood` and `log_limit` bound what all wrong passwords
//! together cost the node.

mod flood;
mod log_limit;
mod pool;
pub mod throttle;
mod workspaces;

pub use flood::{Attempt, LastLogin};
pub use log_limit::LogLimit;
pub use pool::{Lender, LoginError, Passwords, PasswordsStopped, generate};
