//! Finds the identities that names stand for (RFC 4513 5.2.1.8), and decides who may act as whom.

use super::emit::SearchItem;
use super::request::{Check, Extras, Flow, SearchOutcome, SearchRequest};
use crate::access::{self, Delegation, Identity, Mapped, Pattern, Rights, Style, Who, normal_name};
use crate::error::{OpError, OpErrorKind};
use crate::groups::LocalUrl;
use crate::settings::ProxyPolicy;
use crate::state::view::ReadView;
use crate::tree::dit::{self, Resolved};
use crate::tree::name::Name;
use crate::tree::scope::Scope;
use bindery_model::dn::{Ava, Dn, Rdn};
use bindery_model::filter::Filter;

/// The number of checks after which the search of a mapping gives up, at about 16,000 entries.
/// Anybody can start it, and it cannot yield.
const CHECKS_MAX: u32 = 256;

impl ReadView {
    /// Returns the identity that has this DN. `is_user` applies if there is no such entry.
    ///
    /// # Errors
    /// Returns `InvalidDnSyntax` or a store error.
    pub fn identity_of(&self, dn: &str, is_user: bool) -> Result<Identity, OpError> {
        let name = Name::parse(dn, self.schema())?;
        if self.settings().is_admin(&name.norm) {
            return Ok(Identity::Admin);
        }
        Ok(match dit::resolve(&self.store, self.settings().naming_contexts(), &name.norm)? {
            Resolved::Root => Identity::Anonymous,
            Resolved::Found { id } => Identity::User { dn: self.dn_of(id)?.unwrap_or_default(), id },
            Resolved::Missing { .. } => Identity::External { dn: normal_name(&name.dn, self.schema()), is_user },
        })
    }

    /// Returns the identity that an authzId asks for. As in slapd, `authz.regexp` also maps a DN,
    /// such as the subject of a certificate. Here it does so only from no entry to an account.
    ///
    /// # Errors
    /// Fails like [`ReadView::named_by`] and [`ReadView::identity_of`].
    pub fn identity_asked_for(&self, authz_id: &str, mechanism: &str) -> Result<Identity, OpError> {
        let dn = self.named_by(authz_id, mechanism)?;
        let named = self.identity_of(&dn, true)?;
        if authz_id.get(..3).is_some_and(|kind| kind.eq_ignore_ascii_case("dn:"))
            && let Identity::External { .. } = named
            && let mapped @ (Identity::User { .. } | Identity::Admin) =
                self.identity_of(&self.mapped(&Name::parse(&dn, self.schema())?.dn)?, true)?
        {
            return Ok(mapped);
        }
        Ok(named)
    }

    /// Returns the identity of a SASL EXTERNAL client that has proved `name`.
    ///
    /// # Errors
    /// Fails like [`ReadView::mapped`] and [`ReadView::identity_of`].
    pub fn external_identity(&self, name: &Dn) -> Result<Identity, OpError> {
        let is_user = self.settings().in_force().unmapped_are_users;
        let (own, mapped) = (normal_name(name, self.schema()), self.mapped(name)?);
        // The certificate of an account that has been deleted or moved must lose the rights of
        // that place in the tree.
        if !is_user && self.config.mapping().builds_dn(&own) {
            let norm = Name::parse(&mapped, self.schema())?.norm;
            let found = dit::resolve(&self.store, self.settings().naming_contexts(), &norm)?;
            if matches!(found, Resolved::Missing { nearest: Some(_), .. }) && !self.settings().is_admin(&norm) {
                return self.identity_of(&own, is_user);
            }
        }
        self.identity_of(&mapped, is_user)
    }

    /// Returns the DN of an identity, which is empty for an anonymous client.
    pub fn dn_of_identity(&self, identity: &Identity) -> String {
        match identity {
            Identity::Admin => self.settings().admin_text().to_owned(),
            other => other.dn().unwrap_or_default().to_owned(),
        }
    }

    /// Returns `name` as the patterns of `authz.regexp` see it.
    pub fn normal_name(&self, name: &Dn) -> String {
        normal_name(name, self.schema())
    }

    /// Returns the DN that `authz.regexp` maps `name` to, or `name` itself if it maps to none.
    ///
    /// # Errors
    /// Fails if a rule searches without an index, or if the store fails.
    pub fn mapped(&self, name: &Dn) -> Result<String, OpError> {
        let name = normal_name(name, self.schema());
        let found = match self.config.mapping().map(&name) {
            Some(Mapped::Dn(dn)) => Some(dn).filter(|dn| !dn.is_empty() && Name::parse(dn, self.schema()).is_ok()),
            Some(Mapped::Search(url)) => self.only_match(&url)?,
            None => None,
        };
        Ok(found.unwrap_or(name))
    }

    /// Returns the DN for an authzId (`dn:DN` or `u:NAME`) or a bare name, which a client of
    /// `mechanism` has given.
    ///
    /// # Errors
    /// Fails like [`ReadView::mapped`], and with `InvalidDnSyntax`.
    pub fn named_by(&self, id: &str, mechanism: &str) -> Result<String, OpError> {
        let invalid = |error| OpError::new(OpErrorKind::InvalidDnSyntax, format!("{error}"));
        let user = match id.split_once(':') {
            Some((kind, dn)) if kind.eq_ignore_ascii_case("dn") => return Ok(dn.to_owned()),
            Some((kind, user)) if kind.eq_ignore_ascii_case("u") => user,
            _ => id,
        };
        let rdns = [("uid", user), ("cn", mechanism), ("cn", "auth")];
        let rdns = rdns.into_iter().map(|(attribute, value)| Rdn::new(vec![Ava::new(attribute, value)]));
        self.mapped(&rdns.collect::<Result<_, _>>().and_then(Dn::new).map_err(invalid)?)
    }

    /// Returns the DN of the entry that `url` finds, if it finds exactly one.
    fn only_match(&self, url: &LocalUrl) -> Result<Option<String>, OpError> {
        let Ok(filter) = Filter::parse(&url.filter) else { return Ok(None) };
        let request = SearchRequest {
            base: &url.base,
            scope: url.scope,
            filter: &filter,
            selection: &[b"1.1"],
            types_only: true,
            manage_dsa_it: true,
            aliases: Default::default(),
            subentries: None,
            size_limit: Some(1),
            resume_after: None,
            page_size: None,
            large_bytes: u64::MAX,
            for_replica: false,
            memo: None,
            extras: Extras::default(),
        };
        let (mut found, mut checks) = (None, 0..CHECKS_MAX);
        let mut check = || checks.next().map_or(Check::TimeUp, |_| Check::Continue);
        let summary = self.search(&request, &Identity::Admin, &mut check, &mut |item| {
            if let SearchItem::Entry { dn, .. } = item {
                found = Some(dn.to_owned());
            }
            Flow::Continue
        });
        match summary.map(|summary| summary.outcome) {
            Ok(SearchOutcome::Done) => Ok(found),
            Ok(SearchOutcome::TimeLimit) => {
                let why = "the search in authz.regexp needs an index: run \"bindery index add\"";
                Err(OpError::new(OpErrorKind::AdminLimitExceeded, why))
            }
            Err(error) if error.kind == OpErrorKind::Internal => Err(error),
            _ => Ok(None),
        }
    }

    /// Returns whether `client` may act as `other`, who is somebody else, as `authz.policy`
    /// decides. The administrator may act as anybody, and nobody else as the administrator.
    ///
    /// # Errors
    /// Fails like [`ReadView::mapped`].
    pub fn may_act_as(&self, client: &Identity, other: &Identity) -> Result<bool, OpError> {
        let to = || self.admits(client, (client, "authzTo"), other);
        let from = || self.admits(client, (other, "authzFrom"), client);
        Ok(match (client, other) {
            (Identity::Anonymous, _) => false,
            (Identity::Admin, _) | (_, Identity::Anonymous) => true,
            (_, Identity::Admin) => false,
            _ => match self.settings().in_force().proxy_policy {
                ProxyPolicy::None => false,
                ProxyPolicy::To => to()?,
                ProxyPolicy::From => from()?,
                ProxyPolicy::Any => to()? || from()?,
                ProxyPolicy::All => to()? && from()?,
            },
        })
    }

    /// Returns `identity` under the DN that its entry has now, rather than that of its bind.
    ///
    /// # Errors
    /// Fails if the store does.
    pub fn as_named_now(&self, identity: &Identity) -> Result<Identity, OpError> {
        let Identity::User { dn, id } = identity else { return Ok(identity.clone()) };
        Ok(Identity::User { dn: self.dn_of(*id)?.unwrap_or_else(|| dn.clone()), id: *id })
    }

    /// Returns whether a value of `attribute` in the entry of `holder` covers `candidate`. As in
    /// slapd, `client` needs the right `auth` on the attribute.
    fn admits(
        &self,
        client: &Identity,
        (holder, attribute): (&Identity, &str),
        candidate: &Identity,
    ) -> Result<bool, OpError> {
        let (Identity::User { id, .. }, Some(known)) = (holder, self.schema().attribute(attribute)) else {
            return Ok(false);
        };
        let rights = self.asker(client).on_id(*id)?;
        for value in self.stored_values(*id, attribute)? {
            if rights.on_value(known.id, &[], &value, self.schema()).has(Rights::AUTH)
                && self.covers(&String::from_utf8_lossy(&value), candidate)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Evaluates one value of `authzTo` or `authzFrom`. A malformed one covers nobody.
    fn covers(&self, value: &str, candidate: &Identity) -> Result<bool, OpError> {
        let who = match Delegation::parse(value, self.schema()) {
            Err(_) => return Ok(false),
            Ok(Delegation::Search(url)) => return self.selects(&url, candidate),
            Ok(Delegation::User { name, mechanism }) => {
                let text = self.named_by(&format!("u:{name}"), mechanism)?;
                Who::Dn(Pattern { style: Style::Base, text, expand: false })
            }
            Ok(Delegation::Who(who)) => who,
        };
        let lookup = self.config.lookup(&self.store, &self.repairs);
        Ok(access::meets(candidate, &who, lookup)?)
    }

    /// Returns whether the search `url` would find the entry of `candidate`.
    fn selects(&self, url: &LocalUrl, candidate: &Identity) -> Result<bool, OpError> {
        let Identity::User { dn, .. } = candidate else { return Ok(false) };
        let (Ok(base), Ok(name)) = (Name::parse(&url.base, self.schema()), Name::parse(dn, self.schema())) else {
            return Ok(false);
        };
        let own = LocalUrl { base: dn.clone(), scope: Scope::Base, ..url.clone() };
        Ok(url.scope.contains(&base.norm, &name.norm) && self.only_match(&own)?.is_some())
    }
}
