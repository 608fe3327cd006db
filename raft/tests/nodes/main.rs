//! Tests of in-process nodes over loopback TCP. They share one binary, because each additional
//! binary would compile the consensus code again.

mod cluster;
mod leadership;
mod members;
mod reads;
mod slow_disks;
#[path = "../support/mod.rs"]
mod support;
mod syncs;
mod throughput;
mod transfers;

/// Held by the tests that keep the cores busy and measure batches, whose size depends on timing.
static CORES: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
