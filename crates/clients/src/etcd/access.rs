//! Users, roles and permissions of an etcd cluster, and the keys of one keyspace.

use std::collections::{BTreeMap, BTreeSet};

use etcd_client::{
    Client, DeleteOptions, Error, GetOptions, Permission as EtcdPermission, PermissionType,
    RoleRevokePermissionOptions, UserAddOptions,
};
use seedbed_core::bounds::Bound;
use seedbed_core::domain::{
    Access, AccessCall, AccessQuestion, COMPACTION_KEY, Grant, Keyspace, Permission, ROOT,
};

use crate::runtime::lease::Fence;

/// Keys per batch. An answer with their names has to fit into [`Bound::MemberAnswerBytes`].
const BATCH: usize = 64;
/// Most batches that one call deletes.
const BATCHES: usize = 32;
/// etcd's error for a login while authentication is disabled.
const NOT_ENABLED: &str = "authentication is not enabled";
/// Its error for a failed login while authentication is enabled: no such user, or a user without a password.
const ENABLED: &str = "authentication failed";

/// Answers the question with linearizable reads.
pub(super) async fn read(client: &mut Client, question: &AccessQuestion) -> Result<Access, Error> {
    let wanted = |names: &[String]| -> BTreeSet<String> {
        let ours = names.iter().filter(|name| question.names.contains(*name));
        ours.cloned().collect()
    };
    let mut users = BTreeMap::new();
    for user in wanted(client.user_list().await?.users()) {
        let roles = client.user_get(user.as_str()).await?;
        users.insert(user, roles.roles().iter().cloned().collect());
    }
    let mut roles = BTreeMap::new();
    for role in wanted(client.role_list().await?.roles()) {
        let permissions = client.role_get(role.as_str()).await?.permissions();
        let permissions = permissions.iter().take(Bound::Keyspaces.limit());
        roles.insert(role, permissions.map(grant).collect());
    }
    let mut filled = BTreeSet::new();
    for keyspace in &question.keyspaces {
        if !keys(client, keyspace, 1).await?.is_empty() {
            filled.insert(keyspace.prefix.clone());
        }
    }
    let read = client.get(COMPACTION_KEY, None).await?;
    Ok(Access {
        revision: read.header().map_or(0, |header| header.revision()),
        enabled: is_enabled(client).await?,
        users,
        roles,
        filled,
    })
}

/// Whether authentication is enabled. The client has no call for this, so the error of a login tells. The login always fails,
/// because `root` has no password.
async fn is_enabled(client: &mut Client) -> Result<bool, Error> {
    let mut client = client.auth_client();
    let log_in = client.authenticate(ROOT.to_owned(), "-".to_owned());
    match log_in.await {
        Ok(_) => Ok(true),
        Err(Error::GRpcStatus(status)) if status.message().contains(NOT_ENABLED) => Ok(false),
        Err(Error::GRpcStatus(status)) if status.message().contains(ENABLED) => Ok(true),
        Err(error) => Err(error),
    }
}

fn grant(permission: &EtcdPermission) -> Grant {
    Grant {
        key: permission.key().to_vec(),
        range_end: permission.range_end().to_vec(),
        permission: match PermissionType::try_from(permission.get_type()) {
            Ok(PermissionType::Read) => Permission::Read,
            Ok(PermissionType::Readwrite) => Permission::ReadWrite,
            // Unknown types count as write-only, which Seedbed never grants.
            Ok(PermissionType::Write) | Err(_) => Permission::Write,
        },
    }
}

/// Makes one change. Keys are deleted only for as long as `may_change` returns true.
pub(super) async fn change(
    client: &mut Client,
    call: &AccessCall,
    may_change: &Fence,
) -> Result<(), Error> {
    match call {
        AccessCall::AddRole(role) => client.role_add(role.as_str()).await.map(drop),
        AccessCall::DeleteRole(role) => client.role_delete(role.as_str()).await.map(drop),
        AccessCall::Grant { role, grant } => {
            let kind = match grant.permission {
                Permission::Read => PermissionType::Read,
                Permission::Write => PermissionType::Write,
                Permission::ReadWrite => PermissionType::Readwrite,
            };
            let mut permission = EtcdPermission::new(kind, grant.key.clone());
            if !grant.range_end.is_empty() {
                permission = permission.with_range_end(grant.range_end.clone());
            }
            let granted = client.role_grant_permission(role.as_str(), permission);
            granted.await.map(drop)
        }
        AccessCall::Revoke { role, grant } => {
            let range = (!grant.range_end.is_empty()).then(|| {
                RoleRevokePermissionOptions::new().with_range_end(grant.range_end.clone())
            });
            let key = grant.key.clone();
            let revoked = client.role_revoke_permission(role.as_str(), key, range);
            revoked.await.map(drop)
        }
        AccessCall::AddUser(user) => {
            let without = UserAddOptions::new().with_no_pwd();
            let added = client.user_add(user.as_str(), "", Some(without));
            added.await.map(drop)
        }
        AccessCall::DeleteUser(user) => client.user_delete(user.as_str()).await.map(drop),
        AccessCall::GiveRole { user, role } => {
            let given = client.user_grant_role(user.as_str(), role.as_str());
            given.await.map(drop)
        }
        AccessCall::TakeRole { user, role } => {
            let taken = client.user_revoke_role(user.as_str(), role.as_str());
            taken.await.map(drop)
        }
        AccessCall::Enable => client.auth_enable().await.map(drop),
        AccessCall::Compact(revision) => client.compact(*revision, None).await.map(drop),
        AccessCall::DeleteKeys(keyspace) => delete_keys(client, keyspace, may_change).await,
    }
}

/// Deletes up to `BATCHES` batches of keys, in order. A single call for all keys would block every other client.
async fn delete_keys(
    client: &mut Client,
    keyspace: &Keyspace,
    may_change: &Fence,
) -> Result<(), Error> {
    for _ in 0..BATCHES {
        let batch = keys(client, keyspace, BATCH).await?;
        let (Some(first), Some(last)) = (batch.first(), batch.last()) else {
            break;
        };
        if !may_change() {
            break;
        }
        let mut end = last.clone();
        end.push(0);
        let range = DeleteOptions::new().with_range(end);
        client.delete(first.as_slice(), Some(range)).await?;
    }
    Ok(())
}

/// The first `limit` keys of a keyspace.
async fn keys(
    client: &mut Client,
    keyspace: &Keyspace,
    limit: usize,
) -> Result<Vec<Vec<u8>>, Error> {
    let (first, end) = keyspace.range();
    let options = GetOptions::new()
        .with_range(end)
        .with_keys_only()
        .with_limit(i64::try_from(limit).unwrap_or(i64::MAX));
    let found = client.get(first, Some(options)).await?;
    Ok(found.kvs().iter().map(|kv| kv.key().to_vec()).collect())
}
