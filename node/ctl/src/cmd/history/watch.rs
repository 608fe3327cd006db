//! `bindery watch`: prints changes as they happen.

use std::cell::Cell;
use std::time::{Duration, Instant};

use bindery_proto::admin::WatchRequest;
use clap::Args;
use tonic::{Code, Status};

use super::filter::FilterArgs;
use super::print;
use crate::connect::{Client, ConnectArgs, Dialer};
use crate::error::CtlError;
use crate::output::{self, Format, FormatArgs};

/// How long a watch looks for a node before it gives up: enough for a machine to reboot.
const RECONNECT_TIME: Duration = Duration::from_secs(300);
/// The pause between attempts. An election takes about as long.
const RECONNECT_PAUSE: Duration = Duration::from_millis(500);
/// An idle node replies about once per second, so a shorter `--timeout` would drop healthy nodes.
const SILENCE_MIN: Duration = Duration::from_secs(5);

/// Print changes as they happen
///
/// If its node fails, the command continues on any node in --endpoint, and neither skips nor
/// repeats a change. With "-o json", it prints one object per line, with a cookie for --after.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery watch\n  \
                        bindery watch ou=people,dc=example,dc=com --subtree --since 10m -o json")]
pub struct WatchArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
    #[command(flatten)]
    filter: FilterArgs,
    /// Continue after the change with this cookie
    #[arg(long, value_name = "COOKIE", conflicts_with = "since")]
    after: Option<String>,
}

struct Watch {
    dialer: Dialer,
    /// Its cookie advances with every reply.
    request: WatchRequest,
    format: Format,
    last_reply: Option<Instant>,
    /// The history no longer reaches the cookie.
    is_overtaken: Cell<bool>,
}

pub(crate) async fn run(args: WatchArgs) -> Result<(), CtlError> {
    let request = WatchRequest { filter: Some(args.filter.into_message()), after: args.after };
    let mut watch = Watch {
        dialer: args.connect.dialer()?,
        request,
        format: args.format.output,
        last_reply: None,
        is_overtaken: Cell::new(false),
    };
    loop {
        match watch.follow().await {
            Err(CtlError::Unreachable(_)) if watch.last_reply.is_some_and(|last| last.elapsed() < RECONNECT_TIME) => {
                tokio::time::sleep(RECONNECT_PAUSE).await;
                watch.dialer.refresh(&args.connect);
            }
            Err(CtlError::Unreachable(why)) => return Err(CtlError::Unreachable(why + &watch.advice())),
            Err(CtlError::Refused(why)) => return Err(CtlError::Refused(why + &watch.advice())),
            end => return end,
        }
    }
}

impl Watch {
    /// Says how to continue after a failure, since the table has no cookies.
    fn advice(&self) -> String {
        let cookie = self.request.after.as_deref().filter(|_| self.last_reply.is_some() && !self.is_overtaken.get());
        cookie
            .map(|cookie| format!("\nto continue later, pass --after {}", output::shell_word(cookie)))
            .unwrap_or_default()
    }

    /// Prints what one node sends. Succeeds only if the reader of the output has left.
    async fn follow(&mut self) -> Result<(), CtlError> {
        let mut connection = self.dialer.clone().connect().await?;
        let note = |status: &Status| self.is_overtaken.set(status.code() == Code::OutOfRange);
        let open = async |client: &mut Client, request| client.watch(request).await.inspect_err(note);
        let mut replies = connection.open(self.request.clone(), open).await?;
        self.dialer.try_last(&connection.target);
        let mut is_first = true;
        let why = loop {
            let next = tokio::time::timeout(connection.timeout.max(SILENCE_MIN), replies.message()).await;
            let reply = match next.map(|reply| reply.inspect_err(note)) {
                Ok(Ok(Some(reply))) => reply,
                Ok(Ok(None)) => break "the node ended the stream".to_owned(),
                Ok(Err(status)) => match status.code() {
                    Code::OutOfRange | Code::ResourceExhausted => return Err(CtlError::of_read(&status)),
                    _ => break status.message().to_owned(),
                },
                Err(_) => break "the node is silent".to_owned(),
            };
            if std::mem::take(&mut is_first) {
                output::note(&format!("watching on {}", connection.target));
            }
            if print::reply(&reply, self.format)?.is_break() || output::has_no_reader(std::io::stdout()) {
                return Ok(());
            }
            self.last_reply = Some(Instant::now());
            self.request.after = reply.cookie.or(self.request.after.take());
        };
        let lost = format!("lost {}: {why}", connection.target);
        if self.last_reply.is_some() {
            output::note(&format!("{lost}; reconnecting"));
        }
        Err(CtlError::Unreachable(lost))
    }
}
