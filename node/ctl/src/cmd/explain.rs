//! `bindery explain`: shows the query plan of a search.

use bindery_proto::admin::{ExplainReply, ExplainRequest, PlanStep};
use clap::{Args, ValueEnum};
use serde::Serialize;

use crate::connect::{Client, ConnectArgs};
use crate::error::CtlError;
use crate::output::{self, Format, FormatArgs};

/// Show the plan of a search: the indexes it uses and how many entries it reads
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery explain --base dc=example,dc=com '(&(objectClass=person)(sn=Love*))'\n  \
                        bindery explain --base ou=people,dc=example,dc=com --scope one '(description=*net*)' -o json")]
pub struct ExplainArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
    /// Search base [default: all naming contexts]
    #[arg(long, value_name = "DN", default_value = "", hide_default_value = true)]
    base: String,
    /// Search scope
    #[arg(long, value_enum, default_value_t)]
    scope: Scope,
    /// Plan the search as this user [default: the administrator]
    #[arg(long = "as", value_name = "DN", default_value = "", hide_default_value = true)]
    as_dn: String,
    /// Search filter (RFC 4515)
    #[arg(value_name = "FILTER")]
    filter: String,
}

#[derive(Debug, Clone, Copy, Default, ValueEnum)]
enum Scope {
    Base,
    One,
    #[default]
    Sub,
    Children,
}

/// The JSON output. Field names are stable.
#[derive(Debug, Serialize)]
struct Printed<'a> {
    plan: Vec<PrintedStep<'a>>,
    /// `None` means a scan of the whole directory.
    candidates: Option<u64>,
    tested: bool,
}

#[derive(Debug, Serialize)]
struct PrintedStep<'a> {
    depth: u32,
    what: &'a str,
    entries: Option<u64>,
    at_least: bool,
    exact: Option<bool>,
}

pub(crate) async fn run(args: ExplainArgs) -> Result<(), CtlError> {
    let scope = match args.scope {
        Scope::Base => "base",
        Scope::One => "one",
        Scope::Sub => "sub",
        Scope::Children => "children",
    };
    let ask =
        ExplainRequest { base: args.base, filter: args.filter.clone(), scope: scope.to_owned(), as_dn: args.as_dn };
    let mut connection = args.connect.connect().await?;
    let reply = connection.read(ask, Client::explain).await?;
    output::warn(&reply.warnings);
    match args.format.output {
        Format::Json => output::json(&printed(&reply)),
        Format::Table => {
            let mut table = output::table(&["PLAN", "ENTRIES", "MATCH"]);
            for step in &reply.steps {
                table.add_row(row(step));
            }
            output::print_table(&table)?;
            output::line(&format!("\n{}", summary(&reply, &args.filter)))
        }
    }
}

fn printed(reply: &ExplainReply) -> Printed<'_> {
    let steps = reply.steps.iter().map(|step| PrintedStep {
        depth: step.depth,
        what: &step.what,
        entries: step.entries,
        at_least: step.at_least,
        exact: step.exact,
    });
    Printed { plan: steps.collect(), candidates: reply.candidates, tested: reply.tested }
}

fn row(step: &PlanStep) -> Vec<String> {
    let more = if step.at_least { "more than " } else { "" };
    let entries = step.entries.map_or_else(String::new, |entries| format!("{more}{}", output::grouped(entries)));
    let exact = match step.exact {
        Some(true) => "all",
        Some(false) => "to be tested",
        None => "",
    };
    vec![format!("{:pad$}{}", "", step.what, pad = step.depth as usize * 2), entries, exact.to_owned()]
}

fn summary(reply: &ExplainReply, filter: &str) -> String {
    let test = if reply.tested { " and tests each against the filter" } else { "" };
    match reply.candidates {
        Some(candidates) => {
            format!("the search reads {}{test}", output::counted(candidates, "entry", "entries"))
        }
        None if reply.tested && filter.trim_start().starts_with("(!") => {
            "the search reads the whole directory and tests each entry; no index serves a negation alone, so combine \
             it with an indexed item, as in (&(objectClass=person)(!(ATTR=VALUE)))"
                .to_owned()
        }
        None if reply.tested => {
            "the search reads the whole directory and tests each entry; an index on the filter's attributes would help \
             (bindery index add ATTR eq,sub)"
                .to_owned()
        }
        None => "the search reads the whole directory".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_field_names_are_stable() {
        let step = PlanStep { what: "cn eq `x`".into(), entries: Some(3), exact: Some(true), ..PlanStep::default() };
        let reply = ExplainReply { steps: vec![step], candidates: Some(3), ..ExplainReply::default() };
        assert_eq!(
            serde_json::to_string(&printed(&reply)).unwrap(),
            "{\"plan\":[{\"depth\":0,\"what\":\"cn eq `x`\",\"entries\":3,\"at_least\":false,\"exact\":true}],\
             \"candidates\":3,\"tested\":false}"
        );
        assert_eq!(summary(&reply, "(cn=x)"), "the search reads 3 entries");
    }

    #[test]
    fn no_index_is_advised_for_a_negation() {
        let scan = ExplainReply { tested: true, ..ExplainReply::default() };
        let advised =
            ["(cn=x)", "(&(cn=x)(!(sn=y)))", "(!(cn=x))"].map(|own| summary(&scan, own).contains("index add"));
        assert_eq!(advised, [true, true, false]);
    }
}
