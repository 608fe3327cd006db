//! Long runs of real nodes under random faults. Use `--nocapture` to see the progress.
//!
//! | Variable | Meaning | Full size |
//! |---|---|---|
//! | `BINDERY_SEED` | chooses the faults; their timing still differs between runs | 1 |
//! | `BINDERY_CHAOS_SECONDS` | the length of `mixed` | 3,600 |
//! | `BINDERY_KILLS` | the kills in `kills`; a whole cluster counts as one | 10,000 |
//! | `BINDERY_CLUSTERS` | the clusters that share these kills | 6 |
//!
//! A failed run keeps the nodes' files and the last round's history, and prints where they are.

mod kills;
mod linearizability;
mod mixed;
mod network;
mod registers;
mod rig;
mod usage;
