//! Makes the subtrees that a load covers equal to its input.
//!
//! `survey` compares the two and changes nothing. `converge` then removes the differences with
//! ordinary commands, with the help of `rename`. Each command leaves a valid directory, and no
//! state outlives the load, so an interrupted run is completed by running it again.
//!
//! Lists are kept in temporary files (`replay`). Memory holds a few bits for each entry.

mod converge;
mod rename;
mod replay;
mod survey;
mod target;
mod wanted;

pub use survey::Mirror;
pub use target::{Difference, Doubt, MirrorError, Refusal, Tally, Target};
