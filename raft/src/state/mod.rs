//! The state of a node. The modules above this one add their operations as methods of `Inner` and
//! `Running`.
//!
//! Read `inner` and `running` first. `requests`, `admission`, `proposals`, `clocks`, `contacts`,
//! `lease`, `shown` and `tenure` define parts of that state. `leader`, `voters` and `outage` are
//! queries that several modules share.

pub(crate) mod admission;
pub(crate) mod clocks;
pub(crate) mod contacts;
pub(crate) mod inner;
pub(crate) mod leader;
pub(crate) mod lease;
pub(crate) mod outage;
pub(crate) mod proposals;
pub(crate) mod requests;
pub(crate) mod running;
pub(crate) mod shown;
pub(crate) mod tenure;
pub(crate) mod voters;
