//! `Explain`: reports the plan of a search.

use bindery_directory::{Identity, ReadView, Scope};
use bindery_model::dn::Dn;
use bindery_model::filter::Filter;
use bindery_proto::admin::{ExplainReply, ExplainRequest, PlanStep};
use tonic::Status;

use crate::admin::{convert, undefined};

/// Plans a search and counts its candidates. This reads indexes, so call it on a blocking thread.
pub fn explain(view: &ReadView, request: &ExplainRequest) -> Result<ExplainReply, Status> {
    let refuse = |what: String| Status::invalid_argument(what);
    let filter = match request.filter.as_str() {
        "" => "(objectClass=*)",
        filter => filter,
    };
    let filter = Filter::parse(filter).map_err(|error| refuse(format!("invalid filter: {error}")))?;
    let scope = match request.scope.as_str() {
        "base" => Scope::Base,
        "one" => Scope::OneLevel,
        "sub" | "" => Scope::Subtree,
        "children" => Scope::Subordinates,
        other => return Err(refuse(format!("{other:?} is not a valid scope; use base, one, sub or children"))),
    };
    let identity = identity(view, &request.as_dn)?;
    let explained = view.explain(&request.base, scope, &filter, &identity);
    let explained = explained.map_err(convert::of_refusal)?;
    let steps = explained.steps.into_iter().map(|step| PlanStep {
        depth: u32::try_from(step.depth).unwrap_or(u32::MAX),
        what: step.what,
        entries: step.entries,
        at_least: step.at_least,
        exact: step.exact,
    });
    let warnings = Vec::from_iter(undefined::in_search(&filter, view.schema()));
    Ok(ExplainReply { steps: steps.collect(), candidates: explained.candidates, tested: explained.tested, warnings })
}

/// Resolves `dn` to an identity. An empty DN means the administrator.
pub(super) fn identity(view: &ReadView, dn: &str) -> Result<Identity, Status> {
    if dn.is_empty() {
        return Ok(Identity::Admin);
    }
    let name = Dn::parse(dn).and_then(|name| name.normalize(view.schema()));
    let name = name.map_err(|error| Status::invalid_argument(format!("{dn}: {error}")))?;
    if view.settings().is_admin(&name) {
        return Ok(Identity::Admin);
    }
    let id = view.locate(dn, &Identity::Admin).map_err(convert::of_refusal)?;
    Ok(Identity::User { dn: dn.to_owned(), id })
}
