//! `bindery demo` as a child process.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::ports::{free_port, is_free};
use crate::process::{binary, signal};

/// The time the demo may take to start, including its bulk load.
const START_TIMEOUT: Duration = Duration::from_secs(900);

/// Returns a value for `--port-base`.
pub fn free_ports() -> u16 {
    // Stay below the ports of the test clusters. The gRPC ports, 16,000 higher, must also stay
    // below the ephemeral range, because starting nodes open many connections to each other.
    loop {
        let port = free_port() % 5_000 + 2_000;
        if (0..3).all(|i| is_free(port + i)) {
            return port;
        }
    }
}

/// A running demo, which stops on drop.
pub struct Demo {
    child: Child,
    /// The first of the nodes' consecutive LDAP ports.
    pub port: u16,
    /// The output before the `ready` line.
    pub output: String,
}

impl Demo {
    /// Starts the demo on free ports and waits until it is ready.
    pub fn start(directory: &Path, arguments: &[&str]) -> Demo {
        let port = free_ports();
        let mut child = Command::new(binary())
            .arg("demo")
            .args(["--port-base", &port.to_string(), "--dir"])
            .arg(directory)
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the demo starts");
        let output = BufReader::new(child.stdout.take().expect("piped"));
        let began = Instant::now();
        let (sender, lines) = std::sync::mpsc::channel();
        std::thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        let mut all = String::new();
        loop {
            match lines.recv_timeout(START_TIMEOUT.saturating_sub(began.elapsed())) {
                Ok(line) if line.starts_with("ready") => break,
                Ok(line) => all = all + &line + "\n",
                Err(error) => {
                    let _ = child.kill();
                    panic!("the demo is not ready ({error}):\n{all}");
                }
            }
        }
        println!("{all}ready after {:?}", began.elapsed());
        // Drain the output so that the demo never blocks on the pipe.
        std::thread::spawn(move || lines.into_iter().for_each(drop));
        Demo { child, port, output: all }
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        signal(self.child.id(), rustix::process::Signal::INT);
        let end = Instant::now() + Duration::from_secs(30);
        while !matches!(self.child.try_wait(), Ok(Some(_))) && Instant::now() < end {
            std::thread::sleep(Duration::from_millis(50));
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
