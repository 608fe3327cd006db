//! Implements the `Admin` gRPC service. [`Gate`](super::auth::gate::Gate) has already authorised
//! every call that arrives here.

use std::sync::Arc;
use std::time::Duration;

use bindery_ctl::connect::UNCONFIRMED_METADATA;
use bindery_directory::command::{ChangeKind, Command, FeatureRaise, Operation, SetAdmin};
use bindery_directory::index::IndexTypes;
use bindery_directory::op::account::prepare_unlock;
use bindery_directory::op::{clock_accept, configure, index_change, modify};
use bindery_directory::{Identity, ReadLevel, ReadView, Settings, generalized_time};
use bindery_model::dn::Dn;
use bindery_model::password::{MAX_CLEAR_BYTES, MIN_LENGTH_ADVISED, is_common};
use bindery_proto::admin::{
    AcceptClockReply, AcceptClockRequest, AddIndexesReply, AddIndexesRequest, AddMemberRequest, AddSchemaReply,
    AddSchemaRequest, BackupReply, BackupRequest, ChangeConfigReply, ChangeConfigRequest, CheckAccessReply,
    CheckAccessRequest, CheckHealthReply, CheckHealthRequest, ConfirmBackupReply, ConfirmBackupRequest,
    DropIndexesReply, DropIndexesRequest, DropSchemaReply, DropSchemaRequest, DumpReply, DumpRequest, ExplainReply,
    ExplainRequest, GetAccountReply, GetAccountRequest, GetConfigReply, GetConfigRequest, GetSchemaReply,
    GetSchemaRequest, HistoryRequest, IndexDefinition, IndexState, IndexStatus, ListIndexesReply, ListIndexesRequest,
    LoadReply, LoadRequest, LockAccountReply, LockAccountRequest, MemberReply, PromoteMemberRequest,
    RaiseFeatureLevelReply, RaiseFeatureLevelRequest, RemoveMemberRequest, ReplaceMemberRequest, RevokeReply,
    RevokeRequest, SetPasswordReply, SetPasswordRequest, StatusReply, StatusRequest, TransferLeaderReply,
    TransferLeaderRequest, UnlockAccountReply, UnlockAccountRequest, VerifyReply, VerifyRequest, WatchRequest,
    admin_server, backup_reply,
};
use bindery_raft::BarrierError;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status, Streaming};

use super::handler::{
    account, check_access, config, dump, explain, feature, health, history, member, revoke, schema, status, verify,
};
use super::shared::{AdminParts, Shared};
use super::snapshot::{self, Messages};
use super::{audit, convert, load};
use crate::host::time::now_s;
use crate::replica::last_backup;
use crate::replica::read::Read;
use crate::replica::write::Written;

/// A leadership transfer takes one election, which starts without waiting for a timeout.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);
/// How often to check whether the new leader is known.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The maximum number of schema files per call.
const SCHEMA_FILES_MAX: usize = 100;
/// The maximum number of index definitions per call.
const INDEXES_MAX: usize = 1_000;

/// The server side of the administration commands.
pub struct AdminService {
    shared: Arc<Shared>,
}

impl AdminService {
    pub(super) fn new(shared: Arc<Shared>) -> AdminService {
        AdminService { shared }
    }

    /// Returns an up-to-date view, or the last applied state if there is no quorum.
    async fn read(&self) -> Result<Read, Status> {
        let AdminParts { reads, cluster, .. } = &self.shared.parts;
        let read = match reads.read(ReadLevel::Prefer, 0).await {
            // `reads.prefer_max_age` is meant for LDAP clients, which get no warning.
            Err(BarrierError::NoQuorum { .. }) if !cluster.has_diverged() => reads.read(ReadLevel::Local, 0).await,
            read => read,
        };
        read.map_err(|error| Status::unavailable(format!("not applied: {error}")))
    }

    /// Answers from the view of [`AdminService::read`], and tells the client if it may be stale.
    async fn answer<T>(&self, work: impl AsyncFnOnce(ReadView) -> Result<T, Status>) -> Result<Response<T>, Status> {
        let Read { view, confirmed } = self.read().await?;
        let mut response = Response::new(work(view).await?);
        if !confirmed {
            response.metadata_mut().insert(UNCONFIRMED_METADATA, MetadataValue::from_static("1"));
        }
        Ok(response)
    }

    /// Returns a view for a dump or a backup. It contains every write that any node has
    /// acknowledged.
    ///
    /// With `local`, returns this node's state, which may be stale. The user has to ask for that,
    /// because missing data would go unnoticed until the copy is needed.
    async fn export_view(&self, local: bool) -> Result<ReadView, Status> {
        let level = if local { ReadLevel::Local } else { ReadLevel::Strict };
        let read = self.shared.parts.reads.read(level, 0).await;
        let view = read
            .map_err(|error| {
                Status::unavailable(format!("{error}; use --local to copy this node's possibly stale data"))
            })?
            .view;
        if !view.settings().is_bootstrapped() {
            return Err(Status::unavailable("this node does not have the directory yet"));
        }
        Ok(view)
    }

    async fn write(&self, command: Command) -> Result<Written, Status> {
        Ok(self.shared.parts.writes.impatient().write(command).await?)
    }

    /// Writes a command that the history attributes to `client`.
    async fn write_for(&self, client: &str, command: Command) -> Result<Written, Status> {
        self.write(Command { client: client.to_owned(), ..command }).await
    }

    /// Writes `commands` one by one. An error says how many of them have been applied.
    async fn write_all(&self, client: &str, commands: Vec<Command>) -> Result<(), Status> {
        let count = commands.len();
        for (made, command) in commands.into_iter().enumerate() {
            self.write_for(client, command).await.map_err(|status| convert::of_step(status, made, count))?;
        }
        Ok(())
    }

    /// Changes the settings from `before`. Takes back a new unique attribute if a client has
    /// written a duplicate meanwhile.
    async fn write_settings(&self, client: &str, commands: Vec<Command>, before: Arc<Settings>) -> Result<(), Status> {
        let count = commands.len();
        // Even a part of the changes can have made an attribute unique.
        let written = self.write_all(client, commands).await;
        let view = self.shared.parts.reads.latest();
        if let Some((command, why)) = self.blocking(move || Ok(configure::revert_if_duplicates(&view, &before))).await?
        {
            tracing::warn!("the setting unique is taken back: {why}");
            let reverted = self.write_for(client, command).await;
            reverted.map_err(|status| {
                Status::unknown(format!("{}\nunique may be set despite this: {why}", status.message()))
            })?;
            written?;
            return Err(convert::of_step(convert::of_refusal(why), count.saturating_sub(1), count));
        }
        written
    }

    /// Runs slow work on a blocking thread.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, Status> + Send + 'static,
    ) -> Result<T, Status> {
        let done = tokio::task::spawn_blocking(work).await;
        done.map_err(|_| Status::unavailable("this node is stopping"))?
    }

    async fn hash(&self, clear: Vec<u8>) -> Result<Vec<u8>, Status> {
        let scheme = self.shared.parts.directory.view().settings().in_force().password_scheme;
        let hashed = self.shared.parts.passwords.hash(scheme, clear).await;
        hashed.map_err(|error| Status::unavailable(format!("not applied: {error}")))
    }
}

#[tonic::async_trait]
impl admin_server::Admin for AdminService {
    async fn get_status(&self, request: Request<StatusRequest>) -> Result<Response<StatusReply>, Status> {
        Ok(Response::new(status::cluster(&self.shared, request).await))
    }

    async fn verify(&self, request: Request<VerifyRequest>) -> Result<Response<VerifyReply>, Status> {
        Ok(Response::new(
            verify::verify(&self.shared, audit::about(request, |asked| format!("repair={}", asked.repair)).repair)
                .await?,
        ))
    }

    async fn transfer_leader(
        &self,
        request: Request<TransferLeaderRequest>,
    ) -> Result<Response<TransferLeaderReply>, Status> {
        // The caller must still be waiting when the reason for a failure arrives.
        let deadline = Instant::now() + TRANSFER_TIMEOUT.min(status::timeout_of(&request) / 4 * 3);
        let to = audit::about(request, |asked| asked.to.clone()).to;
        let to = (!to.is_empty()).then_some(to);
        let cluster = &self.shared.parts.cluster;
        let before = cluster.status();
        cluster.transfer_leader(to.as_deref(), deadline).await.map_err(convert::of_change)?;
        loop {
            let status = cluster.status();
            match status.leader_name {
                // Either the target is already the leader, or a new leader has been elected.
                Some(leader) if to.as_ref().is_some_and(|to| *to == leader) || status.term > before.term => {
                    return Ok(Response::new(TransferLeaderReply { leader }));
                }
                _ if Instant::now() >= deadline => {
                    return Err(Status::unknown(
                        "outcome unknown: the new leader is not known yet; see bindery status",
                    ));
                }
                _ => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }

    async fn add_member(&self, request: Request<AddMemberRequest>) -> Result<Response<MemberReply>, Status> {
        let request = audit::about(request, |asked| format!("{} at {}", asked.name, asked.address));
        member::add(&self.shared, request).await.map(Response::new)
    }

    async fn remove_member(&self, request: Request<RemoveMemberRequest>) -> Result<Response<MemberReply>, Status> {
        member::remove(&self.shared, &audit::about(request, |asked| asked.name.clone()).name).await.map(Response::new)
    }

    async fn replace_member(&self, request: Request<ReplaceMemberRequest>) -> Result<Response<MemberReply>, Status> {
        let request = audit::about(request, |asked| format!("{} by {} at {}", asked.old, asked.name, asked.address));
        member::replace(&self.shared, request).await.map(Response::new)
    }

    async fn promote_member(&self, request: Request<PromoteMemberRequest>) -> Result<Response<MemberReply>, Status> {
        let request = audit::about(request, |asked| asked.name.clone());
        member::promote(&self.shared.parts.cluster, &request.name).await.map(Response::new)
    }

    async fn revoke(&self, request: Request<RevokeRequest>) -> Result<Response<RevokeReply>, Status> {
        let request = audit::about(request, |RevokeRequest { names, serials, undo }| {
            format!("{}{}", if *undo { "undo " } else { "" }, [&names[..], serials].concat().join(", "))
        });
        self.answer(async |view| {
            drop(view);
            revoke::revoke(&self.shared, request).await
        })
        .await
    }

    async fn accept_clock(&self, _: Request<AcceptClockRequest>) -> Result<Response<AcceptClockReply>, Status> {
        let time_us = self.shared.parts.clock.now_us();
        self.write(clock_accept::prepare(time_us)).await?;
        Ok(Response::new(AcceptClockReply { time: generalized_time(self.shared.parts.directory.time_us()) }))
    }

    async fn raise_feature_level(
        &self,
        _: Request<RaiseFeatureLevelRequest>,
    ) -> Result<Response<RaiseFeatureLevelReply>, Status> {
        // A node that lags may not know the newest member. Without a quorum, the status says more.
        let _ = self.shared.parts.reads.reach_quorum().await;
        let status = status::gather(&self.shared, StatusRequest::default()).await;
        for level in feature::missing(&status).map_err(Status::failed_precondition)? {
            let command = configure::prepare(&Identity::Admin, Operation::FeatureRaise(FeatureRaise { level }));
            self.write(command.map_err(convert::of_refusal)?).await?;
        }
        if let Some(command) = feature::missing_schema(&self.read().await?.view) {
            self.write(command).await?;
        }
        Ok(Response::new(RaiseFeatureLevelReply { level: self.shared.parts.directory.feature_level() }))
    }

    async fn add_schema(&self, request: Request<AddSchemaRequest>) -> Result<Response<AddSchemaReply>, Status> {
        let AddSchemaRequest { files, replace } =
            audit::about(request, |asked| audit::list(&asked.files, |file| file.name.clone()));
        if files.len() > SCHEMA_FILES_MAX {
            return Err(Status::invalid_argument(format!("at most {SCHEMA_FILES_MAX} schema files at once")));
        }
        let view = self.shared.view_for_change().await?;
        let (reply, command) = self.blocking(move || schema::prepare(&view, &files, replace)).await?;
        if let Some(command) = command {
            self.write(command).await?;
        }
        Ok(Response::new(reply))
    }

    async fn drop_schema(&self, request: Request<DropSchemaRequest>) -> Result<Response<DropSchemaReply>, Status> {
        let (view, name) =
            (self.shared.view_for_change().await?, audit::about(request, |asked| asked.name.clone()).name);
        let command = self.blocking(move || schema::prepare_drop(&view, &name)).await?;
        self.write(command).await?;
        Ok(Response::new(DropSchemaReply {}))
    }

    async fn add_indexes(&self, request: Request<AddIndexesRequest>) -> Result<Response<AddIndexesReply>, Status> {
        let definitions =
            audit::about(request, |asked| audit::list(&asked.indexes, |index| index.attribute.clone())).indexes;
        if definitions.is_empty() || definitions.len() > INDEXES_MAX {
            return Err(Status::invalid_argument(format!("1 to {INDEXES_MAX} index definitions are expected")));
        }
        // Validate all definitions before adding any.
        let view = self.shared.view_for_change().await?;
        let mut commands = Vec::with_capacity(definitions.len());
        let mut added = 0;
        for definition in &definitions {
            let types = convert::index_types(definition)?;
            let refused = |error| convert::of_refusal_at(&definition.source, error);
            let missing = index_change::missing(&view, &definition.attribute, types).map_err(refused)?;
            if missing.is_empty() {
                continue;
            }
            added += convert::index_kinds(missing).count();
            let command = index_change::prepare_add(&view, &Identity::Admin, &definition.attribute, missing);
            commands.push(command.map_err(refused)?);
        }
        self.write_all("", commands).await?;
        Ok(Response::new(AddIndexesReply { added: u32::try_from(added).unwrap_or(u32::MAX) }))
    }

    async fn list_indexes(&self, _: Request<ListIndexesRequest>) -> Result<Response<ListIndexesReply>, Status> {
        self.answer(async |view| Ok(ListIndexesReply { indexes: list_indexes(&view)? })).await
    }

    async fn set_password(&self, request: Request<SetPasswordRequest>) -> Result<Response<SetPasswordReply>, Status> {
        let client = audit::client(&request);
        let SetPasswordRequest { dn, password } =
            audit::about(request, |asked| asked.dn.as_deref().unwrap_or("the administrator").to_owned());
        if password.is_empty() || password.len() > MAX_CLEAR_BYTES {
            return Err(Status::invalid_argument(format!("a password must be 1 to {MAX_CLEAR_BYTES} bytes long")));
        }
        let view = self.shared.view_for_change().await?;
        // The administrator is stored in the settings, not as an entry.
        let entry = match dn {
            None => None,
            Some(dn) => {
                let name = Dn::parse(&dn).and_then(|name| name.normalize(view.schema()));
                let name = name.map_err(|error| Status::invalid_argument(format!("{dn}: {error}")))?;
                (!view.settings().is_admin(&name)).then_some(dn)
            }
        };
        let hashed = self.hash(password.to_vec()).await?;
        let command = match entry.clone() {
            None => {
                configure::prepare(&Identity::Admin, Operation::SetAdmin(SetAdmin { dn: None, password: Some(hashed) }))
            }
            Some(dn) => {
                let changes = vec![(ChangeKind::Replace, "userPassword".to_owned(), vec![hashed])];
                modify::prepare(&view, &Identity::Admin, modify::ModifyRequest { dn, changes })
            }
        };
        self.write_for(&client, command.map_err(convert::of_refusal)?).await?;
        let guessable = password.len() < MIN_LENGTH_ADVISED || is_common(&password);
        let has_others =
            entry.is_some_and(|dn| account::has_several_passwords(&self.shared.parts.directory.view(), &dn));
        Ok(Response::new(SetPasswordReply { guessable, has_others }))
    }

    type LoadStream = ReceiverStream<Result<LoadReply, Status>>;

    async fn load(&self, request: Request<Streaming<LoadRequest>>) -> Result<Response<Self::LoadStream>, Status> {
        load::start(&self.shared, audit::client(&request), request.into_inner()).await.map(Response::new)
    }

    type DumpStream = ReceiverStream<Result<DumpReply, Status>>;

    async fn dump(&self, request: Request<DumpRequest>) -> Result<Response<Self::DumpStream>, Status> {
        let request = audit::about(request, |asked| asked.base.clone());
        let turn = self.shared.export_turn().await;
        let mut view = self.export_view(request.local).await?;
        // Unlike a backup, LDIF cannot carry the work that remains. That work needs a quorum.
        if view.unfinished_repairs() > 0 && !request.local {
            drop(view);
            view = self.shared.parts.reads.fully_repaired().await;
        }
        dump::start(view, request, turn).map(Response::new)
    }

    type HistoryStream = history::Replies;

    async fn history(&self, request: Request<HistoryRequest>) -> Result<Response<Self::HistoryStream>, Status> {
        let request = audit::about(request, |asked| asked.filter.clone().unwrap_or_default().dn);
        self.answer(async |view| history::list(&self.shared, &view, request)).await
    }

    type WatchStream = history::Replies;

    async fn watch(&self, request: Request<WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let request = audit::about(request, |asked| asked.filter.clone().unwrap_or_default().dn);
        history::watch(&self.shared, request).await.map(Response::new)
    }

    type BackupStream = ReceiverStream<Result<BackupReply, Status>>;

    async fn backup(&self, request: Request<BackupRequest>) -> Result<Response<Self::BackupStream>, Status> {
        let messages = Messages {
            data: |data| BackupReply { message: Some(backup_reply::Message::Data(data)) },
            last: |summary| BackupReply { message: Some(backup_reply::Message::Summary(summary)) },
        };
        let turn = self.shared.export_turn().await;
        // The snapshot will be at least as recent as this view.
        self.export_view(request.into_inner().local).await?;
        Ok(Response::new(snapshot::start(self.shared.parts.directory.clone(), messages, Some(turn))))
    }

    async fn confirm_backup(&self, _: Request<ConfirmBackupRequest>) -> Result<Response<ConfirmBackupReply>, Status> {
        self.write(last_backup::confirm(now_s()).map_err(convert::of_refusal)?).await?;
        Ok(Response::new(ConfirmBackupReply {}))
    }

    async fn get_config(&self, _: Request<GetConfigRequest>) -> Result<Response<GetConfigReply>, Status> {
        self.answer(async |view| Ok(config::get(&view))).await
    }

    async fn change_config(
        &self,
        request: Request<ChangeConfigRequest>,
    ) -> Result<Response<ChangeConfigReply>, Status> {
        let client = audit::client(&request);
        let request = audit::about(request, |asked| audit::list(&asked.changes, config::describe));
        let mut view = self.shared.view_for_change().await?;
        if view.unfinished_repairs() > 0 && request.changes.iter().any(config::concerns_references) {
            drop(view);
            view = self.shared.parts.reads.fully_repaired().await;
        }
        let before = view.settings().clone();
        let (commands, warnings) = self.blocking(move || config::prepare(&view, request)).await?;
        let count = commands.len();
        // A caller that leaves, or times out, must not cancel the check that follows the writes.
        let service = AdminService::new(self.shared.clone());
        let written = tokio::spawn(async move { service.write_settings(&client, commands, before).await });
        written.await.map_err(|_| Status::unknown("this node is stopping"))??;
        Ok(Response::new(ChangeConfigReply { changed: u32::try_from(count).unwrap_or(u32::MAX), warnings }))
    }

    async fn drop_indexes(&self, request: Request<DropIndexesRequest>) -> Result<Response<DropIndexesReply>, Status> {
        let DropIndexesRequest { attribute, kinds } = audit::about(request, |asked| asked.attribute.clone());
        let view = self.shared.view_for_change().await?;
        let index = view.schema().attribute(&attribute).and_then(|attribute| view.indexes().find(attribute.id));
        let present = index.map(|index| index.maintained()).unwrap_or_default();
        let wanted = if kinds.is_empty() {
            present
        } else {
            convert::index_types(&IndexDefinition { source: String::new(), attribute: attribute.clone(), kinds })?
        };
        let dropped = present.without(present.without(wanted));
        if dropped.is_empty() {
            let what = format!("there is no such index on {attribute}; \"bindery index list\" shows all indexes");
            return Err(Status::not_found(what));
        }
        let command = index_change::prepare_drop(&view, &Identity::Admin, &attribute, dropped);
        self.write(command.map_err(convert::of_refusal)?).await?;
        let rebuilt = dropped.without(IndexTypes::EQUALITY) != dropped
            && index.is_some_and(|index| view.requires_index(index.attribute));
        let dropped = u32::try_from(convert::index_kinds(dropped).count()).unwrap_or(u32::MAX);
        Ok(Response::new(DropIndexesReply { dropped, rebuilt }))
    }

    async fn get_schema(&self, request: Request<GetSchemaRequest>) -> Result<Response<GetSchemaReply>, Status> {
        let name = request.into_inner().name;
        self.answer(async |view| Ok(GetSchemaReply { definitions: schema::definitions(view.schema(), &name)? })).await
    }

    async fn explain(&self, request: Request<ExplainRequest>) -> Result<Response<ExplainReply>, Status> {
        let request = request.into_inner();
        self.answer(async |view| self.blocking(move || explain::explain(&view, &request)).await).await
    }

    async fn check_access(&self, request: Request<CheckAccessRequest>) -> Result<Response<CheckAccessReply>, Status> {
        let request = request.into_inner();
        self.answer(async |view| self.blocking(move || check_access::check(&view, &request)).await).await
    }

    async fn check_health(&self, request: Request<CheckHealthRequest>) -> Result<Response<CheckHealthReply>, Status> {
        // Check the contents first. Reading them may uncover a corrupt page, which the status then
        // reports.
        let view = self.shared.parts.directory.view();
        let passes_through = self.shared.parts.config.pass_through.is_some();
        let of_contents = self.blocking(move || Ok(health::of_contents(&view, passes_through))).await?;
        let status = status::gather_within(
            &self.shared,
            StatusRequest { local: false, activity: true },
            status::timeout_of(&request),
        )
        .await;
        let mut findings = health::of_status(&status, false, now_s());
        findings.extend(of_contents);
        Ok(Response::new(CheckHealthReply { findings }))
    }

    async fn get_account(&self, request: Request<GetAccountRequest>) -> Result<Response<GetAccountReply>, Status> {
        let now_us = i64::try_from(self.shared.parts.clock.now_us()).unwrap_or(i64::MAX);
        let request = audit::about(request, |asked| asked.dn.clone());
        let passes_through = self.shared.parts.config.pass_through.is_some();
        self.answer(async |view| self.blocking(move || account::show(&view, &request.dn, now_us, passes_through)).await)
            .await
    }

    async fn lock_account(&self, request: Request<LockAccountRequest>) -> Result<Response<LockAccountReply>, Status> {
        let client = audit::client(&request);
        let request = audit::about(request, |asked| asked.dn.clone());
        let (command, changed) =
            account::lock(&self.shared.view_for_change().await?, &request.dn).map_err(convert::of_refusal)?;
        self.write_for(&client, command).await?;
        Ok(Response::new(LockAccountReply { changed }))
    }

    async fn unlock_account(
        &self,
        request: Request<UnlockAccountRequest>,
    ) -> Result<Response<UnlockAccountReply>, Status> {
        let client = audit::client(&request);
        let request = audit::about(request, |asked| asked.dn.clone());
        let command = prepare_unlock(&self.shared.view_for_change().await?, &Identity::Admin, &request.dn);
        let written = self.write_for(&client, command.map_err(convert::of_refusal)?).await?;
        Ok(Response::new(UnlockAccountReply { changed: written.done.entries > 0 }))
    }
}

/// Returns all indexes, sorted by attribute name.
fn list_indexes(view: &ReadView) -> Result<Vec<IndexStatus>, Status> {
    let mut listed = Vec::new();
    for index in view.indexes().iter() {
        let Some(attribute) = view.schema().attribute_by_id(index.attribute) else { continue };
        let progress = view.index_progress(index).map_err(|error| Status::internal(error.to_string()))?;
        for kind in convert::index_kinds(index.maintained()) {
            let building = convert::index_kinds(index.building).any(|building| building == kind);
            listed.push(IndexStatus {
                attribute: attribute.name().to_owned(),
                kind: kind.into(),
                state: if building { IndexState::Building } else { IndexState::Ready }.into(),
                entries_done: building.then_some(progress.0),
                entries_total: building.then_some(progress.1),
            });
        }
    }
    // The sort is stable, so the kinds of each attribute stay in order.
    listed.sort_by_key(|index| index.attribute.to_ascii_lowercase());
    Ok(listed)
}
