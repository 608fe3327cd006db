//! Prepares the test whether a group lists the client, once for all `by group` clauses of a kind.

use crate::error::DirectoryError;
use crate::groups::Repair;
use crate::index::idset::IdSet;
use crate::index::record::{Kind, inline_key};
use crate::index::{IndexTypes, Indexes, posting};
use crate::tree::records::Records;
use bindery_model::filter::{Assertion, Filter, ResolvedFilter};
use bindery_model::schema::Schema;

pub(super) struct Listing {
    /// The class of the groups, and the attribute for their members.
    pub(super) kind: [String; 2],
    /// True for a group that lists the client.
    pub(super) filter: ResolvedFilter,
    /// If set, the filter is true for no other entries.
    pub(super) candidates: Option<IdSet>,
}

impl Listing {
    /// Pass `indexes` only if `records` has no unwritten changes of them.
    pub(super) fn new(
        kind @ [class, attribute]: [&str; 2],
        dn: &str,
        (records, indexes): (&impl Records, Option<&Indexes>),
        repairs: &[Repair],
        schema: &Schema,
    ) -> Result<Listing, DirectoryError> {
        let (mut lists, mut candidates) = (equality(attribute, dn, schema), None);
        if let ResolvedFilter::Item { attribute, assertion: Assertion::Equality { rule, key } } = &lists {
            // Just after a rename, a group may still list the client's former name.
            if let Some(key) = repairs.iter().find_map(|repair| repair.former(key)) {
                let (attribute, assertion) = (attribute.clone(), Assertion::Equality { rule: *rule, key });
                lists = ResolvedFilter::Or(vec![lists, ResolvedFilter::Item { attribute, assertion }]);
            } else if let Some(named) = attribute.named.and_then(|id| schema.attribute_by_id(id))
                && named.equality == Some(*rule)
                && let Some(tree) = indexes.and_then(|indexes| indexes.ready(named.id, IndexTypes::EQUALITY))
            {
                candidates = Some(posting::read(records, tree, &inline_key(Kind::Equality, key), 0)?);
            }
        }
        let filter = ResolvedFilter::And(vec![equality("objectClass", class, schema), lists]);
        Ok(Listing { kind: kind.map(str::to_owned), filter, candidates })
    }
}

pub(super) fn equality(attribute: &str, value: &str, schema: &Schema) -> ResolvedFilter {
    Filter::Equality { description: attribute.into(), value: value.into() }.resolve(schema)
}
