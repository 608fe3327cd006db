//! `bindery top`: shows the live activity of the cluster.
//!
//! This file polls the status. `sample` computes rates from two replies, and `screen` draws them.

mod sample;
mod screen;

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use bindery_proto::admin::{StatusReply, StatusRequest};
use clap::Args;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};

use crate::connect::{Client, ConnectArgs, Connection};
use crate::error::CtlError;
use crate::output::{self, Format, FormatArgs};
use sample::Sample;

/// The number of samples kept for the sparkline. It exceeds the width of any terminal.
const HISTORY_MAX: usize = 1_000;
const KEY_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Show live operation rates, latencies, node states and expensive searches
///
/// On a terminal, press q to quit. Redirected output has one set of tables, or one JSON object,
/// per interval.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery top\n  bindery top --count 1 -o json | jq '.operations'")]
pub struct TopArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
    /// Time between updates
    #[arg(long, value_name = "SECONDS", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=3600))]
    interval: u64,
    /// Exit after this many updates
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
}

pub(crate) async fn run(args: TopArgs) -> Result<(), CtlError> {
    let mut connection = args.connect.connect().await?;
    let before = poll_status(&mut connection).await?;
    if args.format.output == Format::Table && std::io::stdout().is_terminal() {
        let mut terminal =
            ratatui::try_init().map_err(|error| CtlError::Local(format!("cannot use the terminal: {error}")))?;
        let ended = watch(&args, connection, before, |sample, history, from| {
            let drawn = terminal.draw(|frame| screen::draw(frame, sample, history, from));
            drawn.map(drop).map_err(|error| CtlError::stdout(&error))
        });
        let ended = ended.await;
        ratatui::restore();
        return ended;
    }
    watch(&args, connection, before, |sample, _, _| match args.format.output {
        Format::Json => output::json(sample),
        Format::Table => print(sample),
    })
    .await
}

/// Calls `show` after each interval, until `--count` is reached or the user quits.
async fn watch(
    args: &TopArgs,
    mut connection: Connection,
    mut before: (StatusReply, Instant),
    mut show: impl FnMut(&Sample, &[u64], &str) -> Result<(), CtlError>,
) -> Result<(), CtlError> {
    let interval = Duration::from_secs(args.interval);
    let screen = args.format.output == Format::Table && std::io::stdout().is_terminal();
    let mut history = Vec::new();
    let mut left = args.count;
    while left != Some(0) && !output::reader_has_left() {
        left = left.map(|left| left - 1);
        let next = async {
            tokio::time::sleep_until((before.1 + interval).into()).await;
            if let Ok(now) = poll_status(&mut connection).await {
                return Ok(now);
            }
            // The node may be down. Any other node can report on the whole cluster.
            connection = args.connect.connect().await?;
            poll_status(&mut connection).await
        };
        // On the screen, Ctrl-C is only a key. It must work while a node keeps us waiting.
        let now = tokio::select! {
            now = next => now?,
            pressed = wait_for_quit_key(), if screen => return pressed,
        };
        let sample = sample::between(&before.0, &now.0, now.1 - before.1);
        let total: f64 = sample.operations.iter().map(|operation| operation.per_s).sum();
        if history.len() == HISTORY_MAX {
            history.remove(0);
        }
        history.push(total.round() as u64);
        show(&sample, &history, &now.0.answered_by)?;
        before = now;
    }
    Ok(())
}

async fn poll_status(connection: &mut Connection) -> Result<(StatusReply, Instant), CtlError> {
    let reply = connection.read(StatusRequest { local: false, activity: true }, Client::get_status).await?;
    Ok((reply, Instant::now()))
}

/// Waits until the user presses q, Esc or Ctrl-C.
async fn wait_for_quit_key() -> Result<(), CtlError> {
    let failed = |error: std::io::Error| CtlError::Local(format!("cannot read the keyboard: {error}"));
    loop {
        // Do not block here, because the runtime must keep serving the connection.
        if !event::poll(Duration::ZERO).map_err(failed)? {
            tokio::time::sleep(KEY_POLL_INTERVAL).await;
            continue;
        }
        if let Event::Key(key) = event::read().map_err(failed)?
            && key.kind == KeyEventKind::Press
        {
            let interrupt = key.code == KeyCode::Char('c') && key.modifiers.contains(KeyModifiers::CONTROL);
            if interrupt || matches!(key.code, KeyCode::Char('q') | KeyCode::Esc) {
                return Ok(());
            }
        }
    }
}

/// Prints the operations and the nodes as plain tables, for redirected output.
fn print(sample: &Sample) -> Result<(), CtlError> {
    let ms = |ms: Option<f64>| ms.map_or_else(|| output::NOTHING.to_owned(), |ms| format!("{ms:.3}"));
    let mut table = output::table(&["OPERATION", "PER SECOND", "REFUSED", "MEAN MS", "P50 MS", "P99 MS"]);
    for operation in &sample.operations {
        let [mean, p50, p99] = [operation.mean_ms, operation.p50_ms, operation.p99_ms].map(ms);
        let refused = screen::rate(operation.refused_per_s);
        table.add_row([operation.name.clone(), screen::rate(operation.per_s), refused, mean, p50, p99]);
    }
    output::print_table(&table)?;
    let mut table = output::table(&["NODE", "STATE", "PER SECOND", "CLIENTS", "LAG"]);
    for node in &sample.nodes {
        let per_s = node.per_s.map_or_else(|| output::NOTHING.to_owned(), screen::rate);
        let (clients, lag) = (output::known(node.connections), output::known(node.lag));
        table.add_row([node.name.clone(), node.state.clone(), per_s, clients, lag]);
    }
    output::print_table(&table)?;
    output::line("")
}
