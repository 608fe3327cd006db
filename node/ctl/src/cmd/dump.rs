//! `bindery dump`: exports the directory as LDIF.

use std::path::PathBuf;

use bindery_proto::admin::{DumpReply, DumpRequest, dump_reply};
use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};

use super::receive::{Part, Source};
pub use super::sink::Sink;
use crate::connect::{Client, ConnectArgs};
use crate::error::CtlError;
use crate::output;

/// Export the directory as LDIF
///
/// The dump includes operational attributes, and "bindery load" can read it. Parents precede their
/// children, and every node uses the same order, so dumps can be compared.
///
/// It contains password hashes, so keep it safe.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  bindery dump -o backup.ldif\n  bindery dump --base ou=people,dc=example,dc=com\n  \
                        bindery dump --filter '(objectClass=posixAccount)' | gzip > accounts.ldif.gz\n  \
                        bindery dump --from directory.bindery --base ou=people,dc=example,dc=com -o lost.ldif"
)]
pub struct DumpArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    /// Export only this subtree
    #[arg(long, value_name = "DN", default_value = "", hide_default_value = true)]
    pub base: String,
    /// Export only entries that match this filter (RFC 4515)
    #[arg(long, value_name = "FILTER", default_value = "", hide_default_value = true)]
    pub filter: String,
    /// Output file, which appears only once it is complete [default: standard output]
    #[arg(short = 'o', long = "out", value_name = "FILE", value_parser = ldif_path())]
    out: Option<PathBuf>,
    /// Do not fold long lines, so that grep and sed see whole values
    #[arg(long)]
    pub no_wrap: bool,
    /// Export this node's data even without a quorum; acknowledged writes may be missing
    #[arg(long, conflicts_with = "from")]
    local: bool,
    /// Read a backup instead of a running node, to recover lost entries; unpacks it in TMPDIR
    #[arg(long, value_name = "BACKUP")]
    pub from: Option<PathBuf>,
}

/// Parses the file after `-o`. Refuses the values that select the format in other commands.
pub fn ldif_path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| match path.to_str() {
        Some(name @ ("json" | "table")) => {
            Err(format!("a dump is always LDIF, and -o names its file; write ./{name} for a file of that name"))
        }
        _ => Ok(path),
    })
}

impl DumpArgs {
    /// Opens the output.
    ///
    /// # Errors
    /// The file cannot be created, or is the backup that is being read.
    pub fn sink(&self) -> Result<Sink, CtlError> {
        let real = |path: &Option<PathBuf>| path.as_ref()?.canonicalize().ok();
        if real(&self.from).is_some_and(|backup| Some(backup) == real(&self.out)) {
            return Err(CtlError::Usage("the dump would replace the backup; name another file with -o".to_owned()));
        }
        Sink::open(self.out.as_deref())
    }

    /// Prints the number of entries to standard error if `--out` was given.
    pub fn tell(&self, entries: u64) {
        if let Some(out) = &self.out {
            output::note(&format!("{} written to {}", output::counted(entries, "entry", "entries"), out.display()));
        }
    }
}

pub(crate) async fn run(args: DumpArgs) -> Result<(), CtlError> {
    let mut connection = args.connect.connect().await?;
    let request =
        DumpRequest { base: args.base.clone(), filter: args.filter.clone(), local: args.local, no_wrap: args.no_wrap };
    let replies = connection.open(request, Client::dump).await?;
    let source = Source { what: "dump", target: &connection.target, timeout: connection.timeout };
    let part = |reply: DumpReply| match reply.message {
        Some(dump_reply::Message::Data(data)) => Part::Data(data),
        Some(dump_reply::Message::Summary(summary)) => Part::Last(summary),
        None => Part::Unknown,
    };
    let summary = source.receive(replies, args.sink()?, part).await?;
    if args.no_wrap && !summary.no_wrap {
        return Err(CtlError::Refused("the lines are folded, because this node is too old for --no-wrap".to_owned()));
    }
    output::warn(&summary.warnings);
    args.tell(summary.entries);
    Ok(())
}
