//! Members whose syncs take seconds.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::support::{Nodes, soon};
use bindery_raft::{ChangeError, LogFile, LogFiles, OsFiles};
use bytes::Bytes;
use tokio::time::Instant;

/// A file system whose syncs take a configurable number of milliseconds.
#[derive(Clone, Debug, Default)]
struct SlowFiles(Arc<AtomicU64>);

#[derive(Debug)]
struct SlowFile(Arc<dyn LogFile>, SlowFiles);

impl LogFiles for SlowFiles {
    fn open(&self, path: &Path, create: bool) -> std::io::Result<Arc<dyn LogFile>> {
        Ok(Arc::new(SlowFile(OsFiles.open(path, create)?, self.clone())))
    }
    fn remove(&self, path: &Path) -> std::io::Result<()> {
        OsFiles.remove(path)
    }
    fn rename(&self, from: &Path, to: &Path) -> std::io::Result<()> {
        OsFiles.rename(from, to)
    }
    fn list(&self, directory: &Path) -> std::io::Result<Vec<String>> {
        OsFiles.list(directory)
    }
    fn create_directory(&self, directory: &Path) -> std::io::Result<()> {
        OsFiles.create_directory(directory)
    }
    fn sync_directory(&self, directory: &Path) -> std::io::Result<()> {
        OsFiles.sync_directory(directory)
    }
}

impl LogFile for SlowFile {
    fn length(&self) -> std::io::Result<u64> {
        self.0.length()
    }
    fn allocate(&self, length: u64) -> std::io::Result<()> {
        self.0.allocate(length)
    }
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> std::io::Result<()> {
        self.0.read_at(buffer, offset)
    }
    fn write_at(&self, bytes: &[u8], offset: u64) -> std::io::Result<()> {
        self.0.write_at(bytes, offset)
    }
    fn sync(&self) -> std::io::Result<()> {
        let began = Instant::now();
        while began.elapsed() < Duration::from_millis(self.1.0.load(Ordering::Relaxed)) {
            std::thread::sleep(Duration::from_millis(5));
        }
        self.0.sync()
    }
}

/// Returns three voters and `replicas` replicas, whose disks are still fast.
async fn with_slow_files(replicas: usize) -> (Nodes, Vec<SlowFiles>) {
    let mut nodes = Nodes::new(3 + replicas, |options| options.expect = 3);
    let disks: Vec<SlowFiles> = nodes
        .nodes
        .iter_mut()
        .map(|node| {
            let disk = SlowFiles::default();
            node.options.files = Arc::new(disk.clone());
            disk
        })
        .collect();
    for node in &mut nodes.nodes[..3] {
        node.start().await;
    }
    nodes.agree_on_leader().await;
    for node in &mut nodes.nodes[3..] {
        node.options.replica = true;
        node.start().await;
    }
    nodes.all_members().await;
    // Otherwise a disk might hang before its node has first answered the leader, or a late
    // acknowledgement might count as progress.
    let (last, leader) = (nodes.write(0, "before=1").await, nodes.leader().await);
    let synced = |n: &Nodes| n.cluster(leader).status().members.iter().all(|member| member.matched >= Some(last));
    nodes.until("all members have synced", synced).await;
    (nodes, disks)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_with_a_very_slow_disk_hands_over() {
    let (nodes, disks) = with_slow_files(0).await;
    let slow = nodes.leader().await;
    let other = (slow + 1) % 3;
    let writing = Arc::new(AtomicBool::new(true));
    let writers: Vec<_> = (0..8)
        .map(|writer| {
            let (cluster, writing) = (nodes.cluster(other).clone(), writing.clone());
            tokio::spawn(async move {
                while writing.load(Ordering::Relaxed) {
                    // The test machine does not deduplicate commands, but this one is idempotent.
                    cluster.propose_repeatable(Bytes::from(format!("w{writer}=1")), soon()).await.unwrap();
                }
            })
        })
        .collect();
    disks[slow].0.store(3000, Ordering::Relaxed);
    nodes
        .until("another leads", |n| {
            let status = n.cluster(other).status();
            status.leader.is_some() && status.leader != n.cluster(slow).status().node_id
        })
        .await;
    let started = Instant::now();
    nodes.write(other, "after=1").await;
    assert!(started.elapsed() < Duration::from_secs(3), "writes still wait for the slow disk");
    writing.store(false, Ordering::Relaxed);
    for writer in writers {
        writer.await.unwrap();
    }
    disks[slow].0.store(0, Ordering::Relaxed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_reports_followers_whose_disks_hang() {
    let (nodes, disks) = with_slow_files(0).await;
    let leader = nodes.leader().await;
    let (first, second) = ((leader + 1) % 3, (leader + 2) % 3);
    let silent = |nodes: &Nodes| -> Vec<String> {
        let members = nodes.cluster(leader).status().members.into_iter();
        members.filter(|member| member.last_contact_ms > Some(2000)).map(|member| member.name).collect()
    };
    let leads = |nodes: &Nodes| nodes.cluster(leader).status().leader.is_some();
    disks[first].0.store(u64::MAX, Ordering::Relaxed);
    nodes.write(leader, "a=1").await;
    nodes.until("one follower counts as silent", |n| silent(n) == [n.nodes[first].name.clone()] && leads(n)).await;

    disks[second].0.store(u64::MAX, Ordering::Relaxed);
    tokio::join!(nodes.write(leader, "a=2"), async {
        nodes.until("the leader reports that it has no quorum", |n| !leads(n)).await;
        disks.iter().for_each(|disk| disk.0.store(0, Ordering::Relaxed));
    });
    nodes.until("both followers are back", |n| silent(n).is_empty() && leads(n)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_whose_disk_hangs_blocks_neither_a_stop_nor_its_removal() {
    let (mut nodes, disks) = with_slow_files(0).await;
    let leader = nodes.leader().await;
    let (hung, healthy) = ((leader + 1) % 3, (leader + 2) % 3);
    disks[hung].0.store(u64::MAX, Ordering::Relaxed);
    nodes.write(leader, "a=1").await;
    nodes.cluster(leader).remove_member(&nodes.nodes[hung].name, soon()).await.unwrap();
    tokio::time::timeout_at(soon(), nodes.nodes[leader].stop()).await.unwrap();
    nodes.nodes[leader].start().await;
    nodes.write(healthy, "a=2").await;
    disks[hung].0.store(0, Ordering::Relaxed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removal_does_not_count_on_a_voter_whose_disk_hangs() {
    let (nodes, disks) = with_slow_files(0).await;
    let leader = nodes.leader().await;
    let (hung, healthy) = ((leader + 1) % 3, &nodes.nodes[(leader + 2) % 3].name);
    disks[hung].0.store(u64::MAX, Ordering::Relaxed);
    nodes.write(leader, "a=1").await;
    let removal = nodes.cluster(leader).remove_member(healthy, soon()).await;
    disks[hung].0.store(0, Ordering::Relaxed);
    let Err(ChangeError::Refused { why }) = removal else { panic!("{removal:?}") };
    assert!(why.starts_with(&format!("{} cannot keep up", nodes.nodes[hung].name)), "{why}");
    nodes.cluster(leader).remove_member(healthy, soon()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removal_that_waits_for_a_voter_continues_on_the_next_leader() {
    let (nodes, disks) = with_slow_files(0).await;
    let first = nodes.leader().await;
    let (hung, next) = ((first + 1) % 3, &nodes.nodes[(first + 2) % 3].name);
    disks[hung].0.store(u64::MAX, Ordering::Relaxed);
    nodes.write(first, "a=1").await;
    let (removal, ()) = tokio::join!(nodes.cluster(first).remove_member(&nodes.nodes[first].name, soon()), async {
        nodes.cluster(first).transfer_leader(Some(next), soon()).await.unwrap();
        disks[hung].0.store(0, Ordering::Relaxed);
    });
    removal.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_to_a_lagging_node_causes_no_election() {
    let disk = SlowFiles::default();
    let mut nodes = Nodes::new(3, |options| options.election_ms = (1000, 2000));
    nodes.nodes[2].options.files = Arc::new(disk.clone());
    nodes.start_all().await;
    nodes.agree_on_leader().await;
    nodes.cluster(0).transfer_leader(Some("n1"), soon()).await.unwrap();
    nodes.write(2, "a=1").await;
    disk.0.store(u64::MAX, Ordering::Relaxed);
    let last = nodes.write(0, "b=1").await;
    nodes.until("the status shows the write", |n| n.cluster(0).status().last_log >= Some(last)).await;
    let term = nodes.cluster(0).status().term;
    let transfer = nodes.cluster(0).transfer_leader(Some("n3"), Instant::now() + Duration::from_secs(4)).await;
    disk.0.store(0, Ordering::Relaxed);
    assert_eq!(nodes.cluster(0).status().term, term);
    let error = transfer.unwrap_err().to_string();
    assert!(error.contains("n3 is behind"), "{error}");
    nodes.cluster(0).transfer_leader(Some("n3"), soon()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_waits_for_the_first_commit_of_a_new_leader() {
    let (nodes, disks) = with_slow_files(1).await;
    let first = nodes.leader().await;
    let next = (first + 1) % 3;
    for disk in &disks {
        disk.0.store(100, Ordering::Relaxed);
    }
    nodes.cluster(first).transfer_leader(Some(&nodes.nodes[next].name), soon()).await.unwrap();
    let heard = |nodes: &Nodes| {
        nodes
            .cluster(next)
            .status()
            .members
            .iter()
            .all(|member| member.name == nodes.nodes[next].name || member.last_contact_ms.is_some())
    };
    nodes.until("the new leader hears the others", heard).await;
    nodes.cluster(next).remove_member("n4", soon()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_full_voters_survive_the_loss_of_the_first() {
    let disks = SlowFiles::default();
    let mut nodes = Nodes::new(3, |options| (options.expect, options.files) = (1, Arc::new(disks.clone())));
    nodes.start_all().await;
    nodes.all_members().await;
    // This prolongs the joint phase of the promotions.
    disks.0.store(150, Ordering::Relaxed);
    let voters = |n: &Nodes| n.cluster(0).status().members.iter().filter(|member| member.full_voter).count();
    nodes.until("all vote", |n| voters(n) == 3).await;
    nodes.nodes[0].kill().await;
    disks.0.store(0, Ordering::Relaxed);
    nodes.write(nodes.leader().await, "a=1").await;
}
