//! Counts the syncs of the log when they take no time, which is the worst case for group commit.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::support::{Nodes, soon};
use bindery_raft::{LogFile, LogFiles, OsFiles};
use bytes::Bytes;

const CLIENTS: usize = 64;
const WRITES_EACH: usize = 100;
/// The CPU time that a client needs between two writes. It spreads their arrivals, as parsing
/// requests does in a server.
const PREPARATION: Duration = Duration::from_micros(200);

/// Files whose syncs are only counted.
#[derive(Debug)]
struct Counted<T>(T, Arc<AtomicU64>);

impl LogFiles for Counted<OsFiles> {
    fn open(&self, path: &Path, create: bool) -> io::Result<Arc<dyn LogFile>> {
        Ok(Arc::new(Counted(self.0.open(path, create)?, self.1.clone())))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.0.remove(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        self.0.list(directory)
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        self.0.create_directory(directory)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        self.0.sync_directory(directory)
    }
}

impl LogFile for Counted<Arc<dyn LogFile>> {
    fn length(&self) -> io::Result<u64> {
        self.0.length()
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.0.allocate(length)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.1.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

/// Writes from many clients, spread over `count` nodes. Returns the mean syncs per write and node.
async fn syncs_per_write(count: usize) -> f64 {
    let syncs = Arc::new(AtomicU64::new(0));
    let nodes = Nodes::formed(count, |options| options.files = Arc::new(Counted(OsFiles, syncs.clone()))).await;
    nodes.write(0, "a=1").await;
    syncs.store(0, Ordering::Relaxed);
    let client = |n: usize| {
        let cluster = nodes.cluster(n % count).clone();
        tokio::spawn(async move {
            for _ in 0..WRITES_EACH {
                let began = Instant::now();
                while began.elapsed() < PREPARATION {
                    std::hint::spin_loop();
                }
                cluster.propose_repeatable(Bytes::from_static(b"a=2"), soon()).await.unwrap();
            }
        })
    };
    futures_util::future::try_join_all((0..CLIENTS).map(client)).await.unwrap();
    syncs.load(Ordering::Relaxed) as f64 / (count * CLIENTS * WRITES_EACH) as f64
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn many_clients_share_syncs_even_if_those_are_instant() {
    let _cores = crate::CORES.lock().await;
    let ratios = [syncs_per_write(1).await, syncs_per_write(3).await];
    println!("syncs per write on one node and on three: {ratios:.3?}");
    assert!(ratios.iter().all(|ratio| *ratio < 0.1), "{ratios:?}");
}
