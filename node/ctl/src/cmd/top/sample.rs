//! Computes rates and latencies from two status replies. Does no I/O.

use std::time::Duration;

use bindery_proto::admin::{Activity, NodeStatus, OperationActivity, SearchShape, StatusReply};
use serde::Serialize;

use crate::cmd::status::role;

/// The first latency bucket ends at 2^4 microseconds, and each further bucket doubles the bound.
const FIRST_BOUND_LOG2: u32 = 4;

/// The activity in one interval. This is the JSON output, so field names are stable.
#[derive(Debug, Serialize, PartialEq)]
pub struct Sample {
    pub seconds: f64,
    pub leader: Option<String>,
    /// Summed over all nodes.
    pub operations: Vec<Operation>,
    pub entries_per_s: f64,
    pub nodes: Vec<Node>,
    /// Expensive searches since each node started, by descending total time.
    pub searches: Vec<Search>,
}

#[derive(Debug, Serialize, PartialEq)]
pub struct Operation {
    pub name: String,
    pub per_s: f64,
    pub refused_per_s: f64,
    pub mean_ms: Option<f64>,
    /// Percentiles are rounded up to the bound of their histogram bucket.
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
}

#[derive(Debug, Serialize, PartialEq)]
pub struct Node {
    pub name: String,
    pub state: String,
    pub lag: Option<u64>,
    pub connections: Option<u64>,
    pub per_s: Option<f64>,
    pub resident_bytes: Option<u64>,
    pub memory_bytes: Option<u64>,
    pub disk_free_bytes: Option<u64>,
    pub trouble: Option<String>,
}

#[derive(Debug, Serialize, PartialEq)]
pub struct Search {
    pub node: String,
    pub filter: String,
    pub searches: u64,
    pub unindexed: u64,
    pub mean_ms: f64,
    pub entries: u64,
    pub candidates: u64,
}

/// Returns the activity between two status replies.
pub fn between(before: &StatusReply, now: &StatusReply, elapsed: Duration) -> Sample {
    let seconds = elapsed.as_secs_f64().max(1e-3);
    let mut operations: Vec<OperationActivity> = Vec::new();
    let mut entries = 0;
    let mut nodes = Vec::new();
    let mut searches = Vec::new();
    for node in &now.nodes {
        let earlier = before.nodes.iter().find(|earlier| earlier.name == node.name);
        // If the node missed the last poll, its counters cover an unknown time and give no rate.
        let earlier = earlier.and_then(|earlier| earlier.activity.as_ref());
        let changed = node.activity.as_ref().zip(earlier).map(|(now, before)| difference(now, before));
        let done =
            changed.as_ref().map(|changed| changed.operations.iter().map(|operation| operation.count).sum::<u64>());
        nodes.push(of_node(now, node, done.map(|done| done as f64 / seconds)));
        if let Some(changed) = changed {
            entries += changed.entries_sent;
            changed.operations.iter().for_each(|operation| add(&mut operations, operation));
        }
        searches.extend(node.activity.iter().flat_map(|activity| &activity.searches).map(|shape| search(node, shape)));
    }
    searches.sort_by(|a, b| (b.mean_ms * b.searches as f64).total_cmp(&(a.mean_ms * a.searches as f64)));
    Sample {
        seconds,
        leader: (!now.leader.is_empty()).then(|| now.leader.clone()),
        operations: operations.iter().map(|operation| rates(operation, seconds)).collect(),
        entries_per_s: entries as f64 / seconds,
        nodes,
        searches,
    }
}

/// Subtracts a node's earlier counters. If they are higher, the node has restarted, and the
/// current counters are returned unchanged.
fn difference(now: &Activity, before: &Activity) -> Activity {
    let total = |activity: &Activity| activity.operations.iter().map(|operation| operation.count).sum::<u64>();
    if total(before) > total(now) {
        return now.clone();
    }
    let operations = now.operations.iter().map(|operation| {
        let Some(earlier) = before.operations.iter().find(|earlier| earlier.name == operation.name) else {
            return operation.clone();
        };
        let by_time = operation.by_time.iter().zip(&earlier.by_time).map(|(now, before)| now.saturating_sub(*before));
        OperationActivity {
            name: operation.name.clone(),
            count: operation.count.saturating_sub(earlier.count),
            refused: operation.refused.saturating_sub(earlier.refused),
            time_us: operation.time_us.saturating_sub(earlier.time_us),
            by_time: by_time.collect(),
        }
    });
    Activity {
        operations: operations.collect(),
        entries_sent: now.entries_sent.saturating_sub(before.entries_sent),
        ..Activity::default()
    }
}

fn add(sums: &mut Vec<OperationActivity>, more: &OperationActivity) {
    let Some(sum) = sums.iter_mut().find(|sum| sum.name == more.name) else { return sums.push(more.clone()) };
    sum.count += more.count;
    sum.refused += more.refused;
    sum.time_us += more.time_us;
    sum.by_time.iter_mut().zip(&more.by_time).for_each(|(sum, more)| *sum += more);
}

fn rates(operation: &OperationActivity, seconds: f64) -> Operation {
    Operation {
        name: operation.name.clone(),
        per_s: operation.count as f64 / seconds,
        refused_per_s: operation.refused as f64 / seconds,
        mean_ms: (operation.count > 0).then(|| operation.time_us as f64 / 1e3 / operation.count as f64),
        p50_ms: quantile_ms(&operation.by_time, 0.5),
        p99_ms: quantile_ms(&operation.by_time, 0.99),
    }
}

/// Returns the upper bound of the bucket that contains the quantile. The last bucket is unbounded,
/// so its lower bound is used.
fn quantile_ms(by_time: &[u64], quantile: f64) -> Option<f64> {
    let count: u64 = by_time.iter().sum();
    let rank = (count as f64 * quantile).ceil() as u64;
    let mut seen = 0;
    let bucket = by_time.iter().position(|in_bucket| {
        seen += in_bucket;
        count > 0 && seen >= rank
    })?;
    let bucket = bucket.min(by_time.len().saturating_sub(2)) as u32;
    Some(f64::from(2_u32.saturating_pow(bucket + FIRST_BOUND_LOG2)) / 1e3)
}

fn of_node(status: &StatusReply, node: &NodeStatus, per_s: Option<f64>) -> Node {
    let lag = status.commit.zip(node.applied).map(|(commit, applied)| commit.saturating_sub(applied));
    Node {
        name: node.name.clone(),
        state: if node.reachable { role(node.role()) } else { "unreachable" }.to_owned(),
        lag,
        connections: node.connections,
        per_s,
        resident_bytes: node.resident_bytes,
        memory_bytes: node.memory_bytes,
        disk_free_bytes: node.disk_free_bytes,
        trouble: (!node.trouble.is_empty()).then(|| node.trouble.clone()),
    }
}

fn search(node: &NodeStatus, shape: &SearchShape) -> Search {
    Search {
        node: node.name.clone(),
        filter: shape.filter.clone(),
        searches: shape.searches,
        unindexed: shape.unindexed,
        mean_ms: shape.time_us as f64 / 1e3 / shape.searches.max(1) as f64,
        entries: shape.entries,
        candidates: shape.candidates,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(count: u64) -> StatusReply {
        let node = |name: &str| {
            let search = OperationActivity {
                name: "search".into(),
                count,
                refused: count / 10,
                time_us: count * 40,
                // 90 % took at most 32 us, and the rest at most 64 us.
                by_time: vec![0, count / 10 * 9, count / 10, 0],
            };
            let activity = Activity { operations: vec![search], entries_sent: 2 * count, ..Activity::default() };
            NodeStatus { name: name.into(), reachable: true, activity: Some(activity), ..NodeStatus::default() }
        };
        StatusReply { nodes: vec![node("a"), node("b")], ..StatusReply::default() }
    }

    #[test]
    fn a_node_that_missed_a_poll_causes_no_spike() {
        let mut before = status(1_000_000);
        before.nodes[1].activity = None;
        let sample = between(&before, &status(1_000_010), Duration::from_secs(1));
        assert_eq!((sample.operations[0].per_s, sample.nodes[1].per_s), (10.0, None));
    }

    #[test]
    fn rates_are_summed_over_all_nodes() {
        let sample = between(&status(100), &status(300), Duration::from_secs(2));
        let [search] = &sample.operations[..] else { panic!("{sample:?}") };
        assert_eq!((search.per_s, search.refused_per_s, search.mean_ms), (200.0, 20.0, Some(0.04)));
        assert_eq!((search.p50_ms, search.p99_ms), (Some(0.032), Some(0.064)));
        assert_eq!((sample.entries_per_s, sample.nodes[0].per_s), (400.0, Some(100.0)));
    }

    #[test]
    fn a_node_that_was_restarted_counts_from_its_start() {
        let sample = between(&status(1_000), &status(50), Duration::from_secs(1));
        assert_eq!(sample.operations[0].per_s, 100.0);
        let quiet = between(&status(50), &status(50), Duration::from_secs(1));
        assert_eq!((quiet.operations[0].per_s, quiet.operations[0].p99_ms), (0.0, None));
    }
}
