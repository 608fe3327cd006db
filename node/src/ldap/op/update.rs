//! Runs Add, Delete, Modify and Modify DN so that a lagging node refuses nothing that the others
//! would accept.
//!
//! A write is prepared on the local state without a read barrier, because apply checks it again.
//! Nothing checks a refusal again, so only a refusal pays for the barrier.

use bindery_wire::request::{AddRequest, DeleteRequest, ModifyDnRequest, ModifyRequest};
use bindery_wire::result_code::ResultCode;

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
    /// Performs the request. Repeats it if this node refused it on a state that proves outdated.
    pub async fn run(self, connection: &mut Connection, controls: &RequestControls) -> Answer {
        // These must run only once, because a wrong old password counts as a failed login.
        if self.changes_password(connection) {
            return match connection.catch_up().await {
                Ok(_) => self.perform(connection, controls).await,
                Err(answer) => answer,
            };
        }
        let seen = connection.server.reads.latest().applied_index();
        connection.has_proposed = false;
        let answer = self.perform(connection, controls).await;
        let is_about_state =
            ![ResultCode::BUSY, ResultCode::UNAVAILABLE, ResultCode::PROTOCOL_ERROR].contains(&answer.code());
        if connection.has_proposed || !is_about_state {
            return answer;
        }
        match connection.catch_up().await {
            Ok(view) if view.applied_index() == seen => return answer,
            Ok(_) => {}
            Err(answer) => return answer,
        }
        self.perform(connection, controls).await
    }

    fn changes_password(self, connection: &Connection) -> bool {
        let Update::Modify(request) = self else { return false };
        let view = connection.server.reads.latest();
        request
            .changes
            .iter()
            .any(|change| password::is_password(&view, &description_text(change.modification.description)))
    }

    async fn perform(self, connection: &mut Connection, controls: &RequestControls) -> Answer {
        match self {
            Update::Add(request) => add::add(connection, request, controls).await,
            Update::Delete(request) => delete::delete(connection, request, controls).await,
            Update::Modify(request) => modify::modify(connection, request, controls).await,
            Update::ModifyDn(request) => modify_dn::modify_dn(connection, request, controls).await,
        }
    }
}
