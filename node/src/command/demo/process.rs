//! Starts, restarts and stops the node processes.

use std::fs::OpenOptions;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::watch;

use super::plan::Node;

/// A killed node stays down this long, so that the user can watch the cluster run without it.
const RESTART_AFTER: Duration = Duration::from_secs(10);
/// A node is killed if it does not shut down within this time.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);
/// The number of log lines shown when a node fails to start.
const LOG_TAIL_LINES: usize = 12;

/// A node's process. Its stdin is stored separately because [`Child::wait`] would close it.
pub struct Running {
    child: Child,
    /// Closing this pipe stops the node.
    _stdin: Option<ChildStdin>,
}

impl Running {
    /// Returns `None` once the process has been reaped.
    pub fn pid(&self) -> Option<u32> {
        self.child.id()
    }

    /// Returns the exit status if the process has exited.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }
}

/// Starts a node with a pipe as its stdin. If this process dies for any reason, the pipe closes
/// and the node stops.
pub fn spawn(node: &Node) -> Result<Running, String> {
    let failed = |error: std::io::Error| format!("{} cannot be started: {error}", node.name);
    let program = std::env::current_exe().map_err(failed)?;
    let log = OpenOptions::new()
        .create(true)
        .append(true)
        .open(&node.log_file)
        .map_err(|error| format!("{}: {error}", node.log_file.display()))?;
    let mut command = Command::new(program);
    // Do not inherit settings that are meant for another node.
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("BINDERY_") {
            command.env_remove(name);
        }
    }
    command
        .args(["serve", "--stop-with-stdin", "--config"])
        .arg(&node.config_file)
        // Without jemalloc, each thread would otherwise keep the 19 MiB of its last password hash.
        .env("MALLOC_MMAP_THRESHOLD_", "524288")
        .stdin(Stdio::piped())
        .stdout(log.try_clone().map_err(failed)?)
        .stderr(log)
        // Ctrl-C must reach only this process, which then shuts the nodes down gracefully.
        .process_group(0)
        .kill_on_drop(true);
    let mut child = command.spawn().map_err(failed)?;
    let stdin = child.stdin.take();
    Ok(Running { child, _stdin: stdin })
}

/// Returns the last lines of a node's log.
pub fn log_tail(node: &Node) -> String {
    let text = std::fs::read(&node.log_file).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
}

/// Describes how a process exited, for example "was killed by signal 9".
pub fn describe(status: ExitStatus) -> String {
    match (status.signal(), status.code()) {
        (Some(signal), _) => format!("was killed by signal {signal}"),
        (None, Some(code)) => format!("exited with status {code}"),
        (None, None) => "exited".to_owned(),
    }
}

/// Restarts a node whenever it exits, and stops it once `stop` becomes true.
pub async fn keep(node: Node, mut running: Running, mut stop: watch::Receiver<bool>) {
    loop {
        let pid = running.pid().unwrap_or_default();
        tokio::select! {
            _ = stopped(&mut stop) => return end(&node, running).await,
            status = running.child.wait() => {
                let how = status.map_or_else(|error| format!("cannot be monitored ({error})"), describe);
                say!("{} (pid {pid}) {how}; restarting in {} s", node.name, RESTART_AFTER.as_secs());
            }
        }
        loop {
            tokio::select! {
                _ = stopped(&mut stop) => return,
                () = tokio::time::sleep(RESTART_AFTER) => {}
            }
            match spawn(&node) {
                Ok(started) => {
                    say!("{} started again, pid {}", node.name, started.pid().unwrap_or_default());
                    running = started;
                    break;
                }
                Err(why) => say!("{why}; next attempt in {} s", RESTART_AFTER.as_secs()),
            }
        }
    }
}

/// Waits until `stop` is true or its sender is dropped.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}

/// Asks a node to stop, and kills it if it does not.
pub async fn end(node: &Node, mut running: Running) {
    let pid = running.pid().and_then(|pid| i32::try_from(pid).ok()).and_then(Pid::from_raw);
    if let Some(pid) = pid {
        // The process may have exited, but it has not been reaped, so its pid cannot be reused.
        let _ = kill_process(pid, Signal::TERM);
    }
    if tokio::time::timeout(STOP_TIMEOUT, running.child.wait()).await.is_err() {
        say!("{} did not stop in time; killing it (its data is safe)", node.name);
        if let Err(error) = running.child.kill().await {
            say!("{} cannot be killed: {error}", node.name);
        }
    }
}
