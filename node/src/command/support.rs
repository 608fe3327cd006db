//! Helpers that the commands share: printing an error, and running a gRPC client to completion.

use std::io::IsTerminal;

use bindery_ctl::{CtlError, EXIT_DONE, EXIT_REFUSED, output};

/// Prints an error to stderr. The first line starts with the program name to make it stand out.
pub fn print_error(text: &str) {
    use std::io::Write;
    let mut lines = text.lines().map(output::escaped);
    let first = lines.next().unwrap_or_default();
    let mut stderr = std::io::stderr().lock();
    let name = if stderr.is_terminal() { "\x1b[1;31mbindery:\x1b[0m" } else { "bindery:" };
    // Ignore write errors, such as a closed pipe.
    let _ = writeln!(stderr, "{name} {first}");
    lines.for_each(|line| drop(writeln!(stderr, "  {line}")));
}

/// Runs a client command, prints any error and returns the exit status.
pub fn run_client(work: impl Future<Output = Result<u8, CtlError>>) -> u8 {
    // The worker answers the node's pings while the command blocks on a prompt or a full pipe.
    let runtime = match tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            print_error(&format!("cannot start: {error}"));
            return EXIT_REFUSED;
        }
    };
    let status = match runtime.block_on(work) {
        Ok(status) => status,
        Err(CtlError::OutputClosed) => EXIT_DONE,
        Err(error) => {
            print_error(&error.to_string());
            error.exit_status()
        }
    };
    // A pending blocking read of standard input must not keep the process alive.
    runtime.shutdown_background();
    status
}
