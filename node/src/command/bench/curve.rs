//! `bindery bench curve` measures throughput and latency with a growing number of connections, up
//! to peak throughput and far beyond it.

use std::path::Path;

use bindery_ctl::output;
use bindery_ctl::{EXIT_DONE, EXIT_REFUSED};
use serde::Serialize;

use super::chart::{self, Point};
use super::client::{BenchError, Client};
use super::driver;
use super::plan::{CONNECTIONS_MAX, Format, Plan};
use crate::command::support::print_error;

/// The curve ends at this multiple of the connection count that gave peak throughput. A server
/// must not collapse under that load.
const PAST_PEAK: u32 = 10;

#[derive(Debug, Serialize)]
struct Printed<'a> {
    kind: &'a str,
    outstanding: u32,
    cores: usize,
    points: &'a [Point],
}

/// Measures with 1, 2, 4, ... connections, up to [`PAST_PEAK`] times the count that gave peak
/// throughput.
pub async fn run(plan: &Plan, format: Format, save: Option<&Path>) -> Result<u8, BenchError> {
    let mut points: Vec<Point> = Vec::new();
    if format == Format::Table {
        output::say(&format!(
            "{:>12} {:>14} {:>10} {:>10} {:>10}",
            "connections", "operations/s", "p50 ms", "p99 ms", "refused"
        ));
    }
    let (mut clients, mut too_many, mut doubts) = (Vec::new(), None, Vec::new());
    while let Some(connections) = next(&points) {
        let outcome = match driver::run(&Plan { connections, ..plan.clone() }, &mut clients).await {
            Err(BenchError::BindTimeout | BenchError::Io(_)) if !points.is_empty() && is_server_up(plan).await => {
                too_many = Some(connections);
                break;
            }
            outcome => outcome?,
        };
        if doubts.is_empty() {
            doubts.extend(outcome.doubts(plan));
        }
        let latency = |q: f64| outcome.latency.quantile_us(q) as f64 / 1000.0;
        let point = Point {
            connections,
            rate_per_s: outcome.done as f64 / outcome.elapsed.as_secs_f64(),
            p50_ms: latency(0.5),
            p99_ms: latency(0.99),
            refused: outcome.refused,
        };
        if format == Format::Table {
            let Point { connections, rate_per_s, p50_ms, p99_ms, refused } = &point;
            output::say(&format!("{connections:>12} {rate_per_s:>14.0} {p50_ms:>10.3} {p99_ms:>10.3} {refused:>10}"));
        }
        points.push(point);
    }
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let printed = Printed { kind: plan.kind.name(), outstanding: plan.outstanding, cores, points: &points };
    let json = serde_json::to_string_pretty(&printed).expect("numbers and strings always serialise");
    if format == Format::Json {
        output::say(&json);
    } else if let (Some(peak), Some(last)) = (peak(&points), points.last()) {
        let share = 100.0 * last.rate_per_s / peak.rate_per_s;
        output::say(&format!(
            "highest rate with {} connections; with {} it is {share:.0} % of that",
            peak.connections, last.connections
        ));
    }
    doubts.iter().for_each(|doubt| print_error(doubt));
    if let Some(connections) = too_many {
        print_error(&format!("the server takes fewer than {connections} connections, so the curve ends early"));
    }
    for (extension, content) in [("json", json), ("svg", chart::draw(plan.kind.name(), &points))] {
        let Some(name) = save else { continue };
        let path = format!("{}.{extension}", name.display());
        if let Err(error) = std::fs::write(&path, content) {
            print_error(&format!("{path}: {error}"));
            return Ok(EXIT_REFUSED);
        }
    }
    Ok(EXIT_DONE)
}

/// Distinguishes a server at its connection limit from one that is down. At the limit, a server
/// either leaves new connections waiting or closes those that were idle while the others bound.
async fn is_server_up(plan: &Plan) -> bool {
    let bind = async {
        let mut client = Client::connect(&plan.servers[0]).await?;
        client.bind(&plan.user, &plan.password).await
    };
    matches!(bind.await, Ok(()) | Err(BenchError::BindTimeout))
}

fn peak(points: &[Point]) -> Option<&Point> {
    points.iter().max_by(|a, b| a.rate_per_s.total_cmp(&b.rate_per_s))
}

/// Returns the next connection count, or `None` once the curve is far enough past the peak.
fn next(points: &[Point]) -> Option<u32> {
    let (Some(last), Some(peak)) = (points.last(), peak(points)) else { return Some(1) };
    let end = peak.connections.saturating_mul(PAST_PEAK).min(CONNECTIONS_MAX);
    (last.connections < end).then(|| last.connections.saturating_mul(2).min(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_curve_ends_at_ten_times_the_peak_connection_count() {
        let rate = |connections: u32| f64::from(connections.min(16)) - f64::from(connections) / 1000.0;
        let mut points = Vec::new();
        while let Some(connections) = next(&points) {
            points.push(Point { connections, rate_per_s: rate(connections), p50_ms: 1.0, p99_ms: 2.0, refused: 0 });
        }
        let steps: Vec<u32> = points.iter().map(|point| point.connections).collect();
        assert_eq!(steps, [1, 2, 4, 8, 16, 32, 64, 128, 160]);
        let drawn = chart::draw("search", &points);
        assert!(drawn.starts_with("<svg") && drawn.ends_with("</svg>\n"));
        assert_eq!(drawn.matches("<polyline").count(), 3);
        assert!(!drawn.contains("NaN") && !drawn.contains("inf"), "{drawn}");
    }
}
