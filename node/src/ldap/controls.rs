//! Parses request controls, and refuses unsupported critical ones (RFC 4511 4.1.11).

use std::sync::LazyLock;

use bindery_directory::command::{ReadWanted, WriteControls};
use bindery_directory::{Dereference, ListTarget, ListView, PROTOCOL_LEVEL, SortKey};
use bindery_model::filter::Filter;
use bindery_model::modify::Leniency;
use bindery_wire::control::paged_results::PagedResults;
use bindery_wire::control::persistent_search::PersistentSearch;
use bindery_wire::control::session_tracking::SessionTracking;
use bindery_wire::control::sort::SortRequest;
use bindery_wire::control::sync::{SyncMode, SyncRequest};
use bindery_wire::control::virtual_list_view::{VlvRequest, VlvTarget};
use bindery_wire::control::{
    Controls, deref, matched_values, proxied_authorization, read_entry, search_options, subentries,
};
use bindery_wire::oid::control;
use bindery_wire::tag::RequestTag::{self, Add, Bind, Compare, Delete, Extended, Modify, ModifyDn, Search};
use bindery_wire::{Control, DecodeError, Limits, OctetStrings};

use super::convert;
use super::respond::Answer;
use crate::limits;

const ANSWERED: &[RequestTag] = &[Add, Bind, Compare, Delete, Extended, Modify, ModifyDn, Search];
const AUTHORIZED: &[RequestTag] = &[Add, Compare, Delete, Extended, Modify, ModifyDn, Search];
const ON_ENTRIES: &[RequestTag] = &[Add, Compare, Delete, Modify, ModifyDn, Search];
/// The extended operation is Password Modify.
const UPDATES: &[RequestTag] = &[Add, Delete, Modify, ModifyDn, Extended];

/// Every control that is implemented, with its operations and the feature level that it needs.
const SUPPORTED: &[(&str, &[RequestTag], u32)] = &[
    (control::PAGED_RESULTS, &[Search], 1),
    (control::MANAGE_DSA_IT, ON_ENTRIES, 1),
    (control::DONT_USE_COPY, &[Search, Compare, Bind, Extended], 1),
    (control::COPY_USED, &[Search, Compare, Bind], 1),
    (control::PASSWORD_POLICY, ANSWERED, 1),
    (control::ASSERTION, ON_ENTRIES, 1),
    (control::SUBENTRIES, &[Search], 1),
    (control::DOMAIN_SCOPE, &[Search], 1),
    (control::SEARCH_OPTIONS, &[Search], 1),
    (control::SYNC_REQUEST, &[Search], 2),
    (control::PERSISTENT_SEARCH, &[Search], 2),
    (control::SORT_REQUEST, &[Search], 1),
    (control::VLV_REQUEST, &[Search], 1),
    (control::MATCHED_VALUES, &[Search], 1),
    (control::DEREFERENCE, &[Search], 1),
    (control::ACCOUNT_USABILITY, &[Search], 1),
    (control::AUTHZ_ID_REQUEST, &[Bind], 1),
    (control::PROXIED_AUTHORIZATION, AUTHORIZED, 1),
    (control::PROXIED_AUTHORIZATION_V1, AUTHORIZED, 1),
    (control::SESSION_TRACKING, ANSWERED, 1),
    (control::PRE_READ, &[Delete, Modify, ModifyDn], PROTOCOL_LEVEL),
    (control::POST_READ, &[Add, Modify, ModifyDn], PROTOCOL_LEVEL),
    (control::PERMISSIVE_MODIFY, &[Modify], PROTOCOL_LEVEL),
    (control::RELAX_RULES, &[Add, Delete, Modify, ModifyDn], PROTOCOL_LEVEL),
    (control::TREE_DELETE, &[Delete], PROTOCOL_LEVEL),
    (control::NO_OP, UPDATES, PROTOCOL_LEVEL),
    (control::NO_OP_DRAFT, UPDATES, PROTOCOL_LEVEL),
    (control::TRANSACTION, UPDATES, PROTOCOL_LEVEL),
];

/// Ignoring these would make a change that the client does not want, critical or not.
const NEVER_IGNORED: [&str; 3] = [control::NO_OP, control::NO_OP_DRAFT, control::TRANSACTION];

/// The format of a session identifier that is a user name (draft-wahl-ldap-session 2.3).
const USER_NAME_FORMAT: &[u8] = b"1.3.6.1.4.1.21008.108.63.1.3";

/// Returns the controls that work at a feature level, for the root DSE.
pub fn supported(level: u32) -> impl Iterator<Item = &'static str> {
    SUPPORTED.iter().filter(move |(.., needed)| *needed <= level).map(|(oid, ..)| *oid)
}

/// The parsed controls of one request.
#[derive(Default)]
pub struct RequestControls {
    /// Paged results (RFC 2696).
    pub paged: Option<Paged>,
    /// Treat referral objects as entries (RFC 3296).
    pub manage_dsa_it: bool,
    /// The response must reflect every write acknowledged before the request (RFC 6171).
    pub dont_use_copy: bool,
    /// Flag the response if it may be stale.
    pub copy_used: bool,
    /// Report password policy warnings and errors (draft-behera-ldap-password-policy 6.1).
    pub password_policy: bool,
    /// Return only subentries if true, and only normal entries if false (RFC 3672 3).
    pub subentries: Option<bool>,
    rare: Option<Box<RareControls>>,
}

/// The controls that few requests have. They would make every request larger.
#[derive(Default)]
pub struct RareControls {
    /// Perform the operation only if the entry matches this filter (RFC 4528).
    pub assertion: Option<Filter>,
    pub follow: Option<Follow>,
    /// The sort keys, and whether sorting is critical.
    pub sort: Option<(Vec<SortKey>, bool)>,
    pub list_view: Option<ListView>,
    pub matched_values: Option<Filter>,
    /// The attributes to follow, and whether that is critical.
    pub dereference: Option<(Vec<Dereference>, bool)>,
    pub account_usability: bool,
    /// The client wants no referrals. It may say so with two controls.
    pub omits_referrals: bool,
    /// Some control is critical that a search cannot honour while it follows changes.
    pub needs_plain_search: bool,
    /// Return the identity after a bind (RFC 3829).
    pub wants_authz_id: bool,
    /// The authzId to act as (RFC 4370).
    pub proxied: Option<String>,
    /// The end user's session, in printable ASCII.
    pub session: String,
    /// The identifier of the transaction that the update belongs to.
    pub transaction: Option<Vec<u8>>,
    pub tree_delete: bool,
    pub write: WriteControls,
}

/// The two ways to follow changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Follow {
    Sync { cookie: Vec<u8>, persists: bool },
    Persistent(PersistentSearch),
}

/// The paged-results request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Paged {
    /// The page size. Zero asks for an estimate or ends the paged search (RFC 2696 3).
    pub size: u32,
    /// The cookie from the previous page. It is empty for the first page.
    pub cookie: Vec<u8>,
}

/// Returns whether this is a search options control that asks for more than the domain scope.
fn has_unknown_option(control: &Control<'_>) -> bool {
    control.oid == control::SEARCH_OPTIONS.as_bytes()
        && search_options::decode(control.value.unwrap_or_default())
            .is_ok_and(|flags| flags > search_options::DOMAIN_SCOPE)
}

fn set(flag: &mut bool) -> bool {
    std::mem::replace(flag, true)
}

fn owned(list: OctetStrings<'_>) -> Vec<Vec<u8>> {
    list.iter().map(<[u8]>::to_vec).collect()
}

impl RequestControls {
    /// Parses the controls of a request. Ignores unsupported ones unless they are critical.
    /// `level` returns the cluster's feature level.
    pub fn recognise(
        controls: &Controls<'_>,
        operation: RequestTag,
        level: impl Fn() -> u32,
    ) -> Result<RequestControls, Answer> {
        let mut found = RequestControls::default();
        for control in controls.iter() {
            let known = SUPPORTED
                .iter()
                .find(|(oid, fitting, _)| oid.as_bytes() == control.oid && fitting.contains(&operation))
                .filter(|_| !has_unknown_option(&control));
            let (oid, needed) = match known {
                Some((oid, _, needed)) => (*oid, *needed),
                None if control.critical => {
                    return Err(Answer::unavailable_critical_extension(&String::from_utf8_lossy(control.oid)));
                }
                None => continue,
            };
            if needed > 1 && needed > level() {
                if control.critical || NEVER_IGNORED.contains(&oid) {
                    return Err(Answer::needs_level(&format!("control {oid}"), needed));
                }
                continue;
            }
            if found.read(oid, &control).map_err(|error| Answer::protocol(format!("control {oid}: {error}")))? {
                return Err(Answer::protocol(format!("control {oid} appears more than once")));
            }
        }
        Ok(found)
    }

    /// Takes in one control, and returns whether the request had it already.
    fn read(&mut self, oid: &str, control: &Control<'_>) -> Result<bool, DecodeError> {
        let value = control.value.unwrap_or_default();
        Ok(match oid {
            control::PAGED_RESULTS => {
                let PagedResults { size, cookie } = PagedResults::decode(value)?;
                self.paged.replace(Paged { size: size.unsigned_abs(), cookie: cookie.to_vec() }).is_some()
            }
            control::MANAGE_DSA_IT => set(&mut self.manage_dsa_it),
            control::DONT_USE_COPY => set(&mut self.dont_use_copy),
            control::COPY_USED => set(&mut self.copy_used),
            control::PASSWORD_POLICY => set(&mut self.password_policy),
            control::SUBENTRIES => self.subentries.replace(subentries::decode(value)?).is_some(),
            _ => self.rare.get_or_insert_default().read(oid, control)?,
        })
    }

    pub fn rare(&self) -> &RareControls {
        static NONE: LazyLock<RareControls> = LazyLock::new(RareControls::default);
        self.rare.as_deref().unwrap_or_else(|| &NONE)
    }

    /// Returns whether a write wants a copy of the entry, relaxed rules or only a trial.
    pub fn has_special_write(&self) -> bool {
        let write = &self.rare().write;
        *write != WriteControls { permissive: write.permissive, ..WriteControls::default() }
    }

    pub fn leniency(&self) -> Leniency {
        let WriteControls { permissive, relaxed, .. } = self.rare().write;
        Leniency { permissive, relaxed }
    }
}

impl RareControls {
    /// See [`RequestControls::read`].
    fn read(&mut self, oid: &str, control: &Control<'_>) -> Result<bool, DecodeError> {
        let (value, critical, limits) = (control.value.unwrap_or_default(), control.critical, &Limits::DEFAULT);
        let wanted = || Ok(ReadWanted { attributes: owned(read_entry::decode_request(value, limits)?), critical });
        let flag = |flag: &mut bool| control.expect_no_value().map(|()| set(flag));
        self.needs_plain_search |= critical
            && [control::SORT_REQUEST, control::VLV_REQUEST, control::DEREFERENCE, control::ACCOUNT_USABILITY]
                .contains(&oid);
        Ok(match oid {
            control::SYNC_REQUEST => {
                let sync = SyncRequest::decode(value)?;
                let cookie = sync.cookie.unwrap_or_default().to_vec();
                let follow = Follow::Sync { cookie, persists: sync.mode == SyncMode::RefreshAndPersist };
                self.follow.replace(follow).is_some()
            }
            control::PERSISTENT_SEARCH => {
                self.follow.replace(Follow::Persistent(PersistentSearch::decode(value)?)).is_some()
            }
            control::ASSERTION => {
                let filter =
                    bindery_wire::Filter::decode(value, &Limits { filter_depth: limits::ASSERTION_DEPTH, ..*limits })?;
                self.assertion.replace(convert::filter(&filter)).is_some()
            }
            control::SORT_REQUEST => {
                let keys = SortRequest::decode(value, limits)?.keys.iter().map(|key| SortKey {
                    attribute: key.attribute.to_vec(),
                    rule: key.ordering_rule.filter(|rule| !rule.is_empty()).map(<[u8]>::to_vec),
                    reverse: key.reverse,
                });
                self.sort.replace((keys.collect(), critical)).is_some()
            }
            control::VLV_REQUEST => self.list_view.replace(list_view(&VlvRequest::decode(value)?)).is_some(),
            control::MATCHED_VALUES => {
                let items = matched_values::decode(value, limits)?.iter().map(convert::filter).collect();
                self.matched_values.replace(Filter::Or(items)).is_some()
            }
            control::DEREFERENCE => {
                let asked = deref::decode_request(value, limits)?.iter();
                let asked =
                    asked.map(|own| Dereference { attribute: own.attribute.to_vec(), wanted: owned(own.wanted) });
                self.dereference.replace((asked.collect(), critical)).is_some()
            }
            control::PROXIED_AUTHORIZATION => {
                self.proxied.replace(String::from_utf8_lossy(control.required_value()?).into_owned()).is_some()
            }
            control::PROXIED_AUTHORIZATION_V1 => {
                let dn = String::from_utf8_lossy(proxied_authorization::decode_v1(value)?);
                self.proxied.replace(format!("dn:{dn}")).is_some()
            }
            // Each proxy on the way adds one.
            control::SESSION_TRACKING => {
                self.track(&SessionTracking::decode(value)?);
                false
            }
            control::DOMAIN_SCOPE => flag(&mut self.omits_referrals).map(|_| false)?,
            control::SEARCH_OPTIONS => {
                self.omits_referrals |= search_options::decode(value)? == search_options::DOMAIN_SCOPE;
                false
            }
            control::TRANSACTION => self.transaction.replace(value.to_vec()).is_some(),
            control::PRE_READ => self.write.pre_read.replace(wanted()?).is_some(),
            control::POST_READ => self.write.post_read.replace(wanted()?).is_some(),
            control::ACCOUNT_USABILITY => flag(&mut self.account_usability)?,
            control::AUTHZ_ID_REQUEST => flag(&mut self.wants_authz_id)?,
            control::PERMISSIVE_MODIFY => flag(&mut self.write.permissive)?,
            control::RELAX_RULES => flag(&mut self.write.relaxed)?,
            control::TREE_DELETE => flag(&mut self.tree_delete)?,
            control::NO_OP | control::NO_OP_DRAFT => flag(&mut self.write.no_op)?,
            _ => unreachable!("every control in SUPPORTED has an arm"),
        })
    }

    /// Describes a session as slapd's log does.
    fn track(&mut self, tracking: &SessionTracking<'_>) {
        let kind = if tracking.format_oid == USER_NAME_FORMAT { "USERNAME" } else { "ID" };
        for (label, value) in [("IP", tracking.source_ip), ("NAME", tracking.source_name), (kind, tracking.identifier)]
        {
            if !value.is_empty() {
                let (gap, value) =
                    (if self.session.is_empty() { "" } else { " " }, &value[..value.len().min(limits::SESSION_BYTES)]);
                self.session += &format!("{gap}{label}={}", value.escape_ascii());
                self.session.truncate(limits::SESSION_BYTES);
            }
        }
    }
}

fn list_view(request: &VlvRequest<'_>) -> ListView {
    let target = match request.target {
        VlvTarget::Offset { offset, content_count } => {
            ListTarget::Offset { offset: offset.unsigned_abs(), count: content_count.unsigned_abs() }
        }
        VlvTarget::GreaterOrEqual(value) => ListTarget::Value(value.to_vec()),
    };
    ListView { before: request.before.unsigned_abs(), after: request.after.unsigned_abs(), target }
}
