//! Prepares Add, Delete, Modify and Modify DN so that a lagging node refuses nothing that the
//! others would accept.
//!
//! A write is prepared on the local state without a read barrier, because apply checks it again.
//! Nothing checks a refusal again, so a refusal pays for the barrier. So does a write with a
//! password, or by an account that apply does not check.

use bindery_directory::Identity;
use bindery_directory::command::Command;
use bindery_model::password::clear_of;
use bindery_wire::request::{AddRequest, DeleteRequest, ModifyDnRequest, ModifyRequest};
use bindery_wire::result_code::ResultCode;
use bindery_wire::tag::ResponseTag;

use super::request::description_text;
use super::{add, delete, modify, modify_dn, password};
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;

/// A request that changes an entry.
#[derive(Clone, Copy)]
pub enum Update<'a> {
    Add(&'a AddRequest<'a>),
    Delete(&'a DeleteRequest<'a>),
    Modify(&'a ModifyRequest<'a>),
    ModifyDn(&'a ModifyDnRequest<'a>),
}

impl Update<'_> {
    pub fn response_tag(self) -> ResponseTag {
        match self {
            Update::Add(_) => ResponseTag::Add,
            Update::Delete(_) => ResponseTag::Delete,
            Update::Modify(_) => ResponseTag::Modify,
            Update::ModifyDn(_) => ResponseTag::ModifyDn,
        }
    }

    /// Builds the command. Tries again if this node refused it on a state that proves outdated.
    pub async fn prepare(self, connection: &mut Connection, controls: &RequestControls) -> Result<Command, Answer> {
        let confirms = match controls.rare().transaction {
            // A transaction confirms an active account once, when it commits.
            Some(_) => connection.has_confirmed_account() && connection.require_active_now().is_err(),
            None => connection.must_confirm_account(),
        };
        let judges_password = self.judges_password(connection);
        if judges_password && matches!(self, Update::Modify(_)) {
            Box::pin(connection.server.accounts.outlast_rehashes()).await;
        }
        if confirms || judges_password {
            connection.catch_up().await?;
            return self.attempt(connection, controls).await;
        }
        let seen = connection.latest().applied_index();
        let refusal = match self.attempt(connection, controls).await {
            Ok(command) => return Ok(command),
            Err(refusal) => refusal,
        };
        let is_about_state =
            ![ResultCode::BUSY, ResultCode::UNAVAILABLE, ResultCode::PROTOCOL_ERROR].contains(&refusal.code());
        if !is_about_state || connection.catch_up().await?.applied_index() == seen {
            return Err(refusal);
        }
        self.attempt(connection, controls).await
    }

    /// Builds the command before the connection's previous write is applied. Returns `None`, and
    /// has no effect, if the request would be refused or would wait for a barrier, a hash or the
    /// check of a subtree.
    pub async fn prepare_ahead(self, connection: &mut Connection, controls: &RequestControls) -> Option<Command> {
        if controls.rare().tree_delete
            || connection.must_confirm_account()
            || self.judges_password(connection)
            || self.checks_new_password(connection)
        {
            return None;
        }
        self.attempt(connection, controls).await.ok()
    }

    /// Returns whether a new entry has a password, other than a hash from the administrator.
    fn checks_new_password(self, connection: &Connection) -> bool {
        let (Update::Add(request), view) = (self, connection.latest()) else { return false };
        let passwords =
            request.attributes.iter().filter(|own| password::is_password(&view, &description_text(own.description)));
        passwords
            .flat_map(|own| own.values.iter())
            .any(|value| connection.identity != Identity::Admin || clear_of(value).is_some())
    }

    /// Returns whether this node must judge a password on the latest state.
    fn judges_password(self, connection: &Connection) -> bool {
        let view = connection.latest();
        let is_password = |description| password::is_password(&view, &description_text(description));
        match self {
            // A change must run only once: a wrong old password counts as a failed login.
            Update::Modify(request) => request.changes.iter().any(|own| is_password(own.modification.description)),
            Update::Add(request) => {
                connection.has_confirmed_account() && request.attributes.iter().any(|own| is_password(own.description))
            }
            Update::Delete(_) | Update::ModifyDn(_) => false,
        }
    }

    async fn attempt(self, connection: &mut Connection, controls: &RequestControls) -> Result<Command, Answer> {
        match self {
            Update::Add(request) => add::add(connection, request, controls).await,
            Update::Delete(request) => delete::delete(connection, request, controls).await,
            Update::Modify(request) => modify::modify(connection, request, controls).await,
            Update::ModifyDn(request) => modify_dn::modify_dn(connection, request, controls),
        }
    }
}
