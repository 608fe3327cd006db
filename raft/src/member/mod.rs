//! Bootstrap, joining and membership changes.
//!
//! Read `hello` and `form` for a blank node, `admit`, `change` and `transfer` for the leader, then
//! `upkeep`, `address`, `silence` and `quiet` for the background work. `survey` collects the state
//! of the other members, and `floor` evaluates it. `roll_call` counts the voters that are present.

pub(crate) mod address;
mod admit;
mod change;
pub(crate) mod floor;
pub(crate) mod form;
mod hello;
pub(crate) mod quiet;
pub(crate) mod roll_call;
mod silence;
mod survey;
mod transfer;
pub(crate) mod upkeep;
