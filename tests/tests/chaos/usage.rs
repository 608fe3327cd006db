//! Measures what the nodes use, and decides whether it stays flat.

use std::fmt;

use bindery_tests::process::{Node, ProcessCluster};

struct Resource {
    name: &'static str,
    /// The growth that is only noise, such as a few log segments or a step of the store's file.
    noise: u64,
    /// The most that a healthy node of these runs needs.
    ceiling: u64,
}

const RESOURCES: [Resource; 5] = [
    Resource { name: "KiB of anonymous memory", noise: 8 << 10, ceiling: 128 << 10 },
    Resource { name: "descriptors", noise: 6, ceiling: 80 },
    Resource { name: "threads", noise: 4, ceiling: 60 },
    Resource { name: "KiB of Raft log", noise: 2 << 10, ceiling: 16 << 10 },
    Resource { name: "KiB on disk", noise: 8 << 10, ceiling: 64 << 10 },
];
/// With fewer samples, the caches and the log are still filling, so only the ceilings apply.
const SAMPLES_FOR_A_TREND: usize = 40;

/// The figures for [`RESOURCES`].
#[derive(Clone, Copy)]
pub struct Usage([u64; RESOURCES.len()]);

impl Usage {
    /// Measures the process of the first node, and the files of the node that has most.
    pub fn of(cluster: &ProcessCluster) -> Usage {
        let most_kib = |bytes: fn(&Node) -> u64| cluster.nodes.iter().map(bytes).max().unwrap() >> 10;
        let first = &cluster.nodes[0];
        let threads = std::fs::read_dir(format!("/proc/{}/task", first.pid())).unwrap().count() as u64;
        let (log, disk) = (most_kib(log_bytes), most_kib(Node::disk_bytes));
        Usage([anonymous_kib(first), first.descriptors() as u64, threads, log, disk])
    }

    fn percentile(samples: &[Usage], percent: usize) -> Usage {
        Usage(std::array::from_fn(|resource| {
            let mut figures: Vec<u64> = samples.iter().map(|sample| sample.0[resource]).collect();
            figures.sort_unstable();
            figures[(figures.len() - 1) * percent / 100]
        }))
    }
}

impl fmt::Display for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<String> =
            RESOURCES.iter().zip(self.0).map(|(of, figure)| format!("{figure} {}", of.name)).collect();
        f.write_str(&parts.join(", "))
    }
}

/// Leaves out the program's code, which the kernel pages in and out as it likes.
fn anonymous_kib(node: &Node) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    status.split_whitespace().skip_while(|word| *word != "RssAnon:").nth(1).unwrap().parse().unwrap()
}

fn log_bytes(node: &Node) -> u64 {
    let files = std::fs::read_dir(node.data().join("raft/log")).unwrap();
    files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).sum()
}

/// Returns the resources that grew from the second quarter of the run to the last, or that end
/// above their ceilings. It compares medians, because each fault causes a peak.
pub fn growing(samples: &[Usage]) -> Vec<&'static str> {
    let medians =
        [0, 1, 2, 3].map(|n| Usage::percentile(&samples[n * samples.len() / 4..(n + 1) * samples.len() / 4], 50));
    for (quarter, median) in medians.iter().enumerate() {
        println!("median of quarter {}: {median}", quarter + 1);
    }
    println!("highest of {} samples: {}", samples.len(), Usage::percentile(samples, 100));
    let grew = |(n, resource): &(usize, &Resource)| {
        let (early, late) = (medians[1].0[*n], medians[3].0[*n]);
        late > resource.ceiling || (samples.len() >= SAMPLES_FOR_A_TREND && late > early + resource.noise)
    };
    RESOURCES.iter().enumerate().filter(grew).map(|(_, resource)| resource.name).collect()
}

#[test]
fn a_leak_counts_as_growth_but_warming_up_and_peaks_do_not() {
    let sample = |n: u64| Usage([n.min(20) << 12, 30 + n / 6, 100, if n == 90 { 1 << 20 } else { 0 }, 0]);
    assert_eq!(growing(&(0..100).map(sample).collect::<Vec<_>>()), ["descriptors", "threads"]);
}
