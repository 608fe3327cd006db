//! The last step of every write operation: replicates the command and returns the outcome.

use bindery_directory::command::Command;

use super::policy_notice;
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;
use crate::replica::write::Written;

/// Replicates a prepared command and remembers its index for this connection's later reads.
pub async fn replicate(connection: &mut Connection, command: Command) -> Result<Written, Answer> {
    connection.require_active_now()?;
    let command = Command { client: connection.link.address(), ..command };
    let written = connection.server.writes.write(command).await?;
    connection.wrote(written.index);
    if written.done.repair != 0 {
        let index = connection.server.reads.wait_for_repair(written.done.repair).await;
        connection.wrote(index);
    }
    Ok(written)
}

/// Replicates a command with the request's assertion, if any, and returns the LDAP result.
pub async fn answer_write(connection: &mut Connection, command: Command, controls: &RequestControls) -> Answer {
    let command = command.asserting(controls.assertion.as_ref());
    let policy = policy_notice::subject(&command);
    match replicate(connection, command).await {
        Ok(_) => policy.map_or_else(Answer::success, |dn| policy_notice::success(connection, &dn)),
        Err(answer) => answer,
    }
}
