//! Health checks on the status of the cluster and the contents of the directory. Every finding
//! that reports a problem includes a remedy.

mod contents;
mod finding;
mod groups;
mod passwords;
mod policy_use;
mod status;

pub use contents::of_contents;
pub use finding::warnings;
pub use status::{age_text, leaders, of_status};
